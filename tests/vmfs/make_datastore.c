// SPDX-License-Identifier: Apache-2.0
// make-datastore 5|6 plain|fragmented DIRECTORY IMAGE OFFSET
// Writes a VMFS partition with the directory's contents into a sparse file, from that offset on.
// A file whose name contains "lazy", "large" or "double" gets that style of builder.h, and one with
// "locked" a lock.
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "tests/vmfs/builder.h"

struct image {
    int descriptor;
    uint64_t start;
};

static void write_image(void *context, uint64_t offset, const void *from, size_t bytes)
{
    const struct image *image = context;
    if (!memory_is_zero(from, bytes))
        CHECK(pwrite(image->descriptor, from, bytes, (off_t)(image->start + offset)) ==
              (ssize_t)bytes);
}

static bool read_file(const void *context, uint64_t offset, void *to, size_t bytes)
{
    int descriptor = *(const int *)context;
    off_t data = lseek(descriptor, (off_t)offset, SEEK_DATA);
    if (data < 0 || (uint64_t)data >= offset + bytes)
        return false;
    CHECK(pread(descriptor, to, bytes, (off_t)offset) == (ssize_t)bytes);
    return true;
}

static enum builder_style style_of(const char *name)
{
    if (strstr(name, "lazy") != NULL)
        return BUILDER_LAZY;
    if (strstr(name, "large") != NULL)
        return BUILDER_LARGE;
    return strstr(name, "double") != NULL ? BUILDER_DOUBLE : BUILDER_THIN;
}

static struct builder_entry add_directory(struct builder *builder, int folder, const char *name);

static struct builder_entry add(struct builder *builder, int folder, const char *name)
{
    char target[PATH_MAX] = "";
    struct stat status;
    if (readlinkat(folder, name, target, sizeof(target) - 1) > 0)
        return builder_add_text(builder, name, BUILDER_LINK, target);
    CLEANUP_CLOSE int descriptor = openat(folder, name, O_RDONLY);
    CHECK(descriptor >= 0 && fstat(descriptor, &status) == 0);
    if (S_ISDIR(status.st_mode))
        return add_directory(builder, descriptor, name);
    const struct builder_content content = {(uint64_t)status.st_size, style_of(name),
                                            strstr(name, "locked") != NULL, read_file, &descriptor};
    return builder_add_file(builder, name, &content);
}

static int is_child(const struct dirent *entry)
{
    return strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0;
}

// The root has no name, and finishes the builder.
static struct builder_entry add_directory(struct builder *builder, int folder, const char *name)
{
    CLEANUP_FREE struct dirent **children = NULL;
    struct builder_entry directory = {0};
    int count = scandirat(folder, ".", &children, is_child, alphasort);
    CHECK(count >= 0);
    CLEANUP_FREE struct builder_entry *entries = memory_new(((size_t)count + 1) * sizeof(*entries));
    for (int i = 0; i < count; i++)
        entries[i] = add(builder, folder, children[i]->d_name);
    if (name == NULL)
        builder_finish(builder, entries, (size_t)count);
    else
        directory = builder_add_directory(builder, name, entries, (size_t)count);
    for (int i = 0; i < count; i++)
        free(children[i]);
    return directory;
}

int main(int argc, char **argv)
{
    if (argc != 6) {
        fputs("usage: make-datastore 5|6 plain|fragmented DIRECTORY IMAGE OFFSET\n", stderr);
        return 2;
    }
    CLEANUP_CLOSE int folder = open(argv[3], O_RDONLY | O_DIRECTORY);
    struct image image = {open(argv[4], O_WRONLY | O_CREAT | O_TRUNC, 0644),
                          strtoull(argv[5], NULL, 10)};
    CHECK(folder >= 0 && image.descriptor >= 0);
    // With room for the second copy of a GPT.
    CHECK(ftruncate(image.descriptor, (off_t)(image.start + BUILDER_PARTITION_BYTES + (1 << 20))) ==
          0);
    const struct builder_options options = {
        argv[1][0] == '5' ? 5 : 6, strcmp(argv[2], "fragmented") == 0, write_image, &image};
    add_directory(builder_new(&options), folder, NULL);
    return close(image.descriptor) == 0 ? 0 : 1;
}

// SPDX-License-Identifier: Apache-2.0
// Images name their parents, so those are opened only beneath the two directories. An image that
// cannot be read is no part of a chain that the revert could break.
#include "fs/trees/tool_revert_chains.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/trees/tool_tree_lock.h"
#include "vhd/host/chain.h"
#include "vhd/host/name.h"

bool tool_revert_chains_is_image(const char *name)
{
    enum vhd_format format = vhd_format_of_name(name);
    return format == VHD_FORMAT_VHD || format == VHD_FORMAT_VHDX;
}

// --- an image that is only read ------------------------------------------------------------------

struct image_file {
    struct vhd_file file; // first
    int fd;
};

static int read_file(struct vhd_file *file, uint64_t offset, void *buffer, size_t length)
{
    ssize_t count = pread(((struct image_file *)file)->fd, buffer, length, (off_t)offset);
    return count == (ssize_t)length ? 0 : -EIO;
}

static int find_data(struct vhd_file *file, uint64_t offset, uint64_t *begin, uint64_t *end)
{
    *begin = offset < file->size_bytes ? offset : file->size_bytes;
    *end = file->size_bytes;
    return 0;
}

static void close_file(struct vhd_file *file)
{
    close(((struct image_file *)file)->fd);
    free(file);
}

// NULL if there is none.
static struct vhd_image *open_image(const struct tool_directory *top, const char *path,
                                    enum vhd_format format)
{
    static const struct vhd_file_operations operations = {
        .read = read_file, .find_data = find_data, .close = close_file};
    struct stat status;
    struct vhd_image *image;
    TEXT(ignored, 256);
    CLEANUP_CLOSE int fd = path_beneath_open(top->fd, path, O_RDONLY, 0);
    if (fd < 0 || fstat(fd, &status) != 0)
        return NULL;
    struct image_file *opened = memory_new(sizeof(*opened));
    opened->file = (struct vhd_file){.operations = &operations,
                                     .size_bytes = (uint64_t)status.st_size,
                                     .modified_s = status.st_mtim.tv_sec,
                                     .identity = {status.st_dev, status.st_ino},
                                     .is_read_only = true};
    opened->fd = fd;
    fd = -1;
    return vhd_image_open(&opened->file, format, &image, &ignored) == 0 ? image : NULL;
}

// --- one child and its parent --------------------------------------------------------------------

struct chains {
    const struct tool_directory *directory, *staged;
    const struct tool_directory *walked; // one of the two
    struct text path;                    // of the present entry, below `walked`
    struct text *why;
};

static bool has_file(const struct tool_directory *top, const char *path)
{
    CLEANUP_CLOSE int file = path_beneath_open(top->fd, path, O_RDONLY, 0);
    return file >= 0;
}

static void cut_last_name(struct text *path)
{
    const char *slash = strrchr(path->bytes, '/');
    path->length = slash != NULL ? (size_t)(slash - path->bytes) : 0;
    path->bytes[path->length] = '\0';
}

// The path of `relative`, seen from the directory of `child`. False if it leaves the tree. Paths
// begin with ".".
static bool locate(const char *child, const char *relative, struct text *path)
{
    text_init(path, path->bytes, path->capacity);
    text_add(path, "%s", child);
    cut_last_name(path);
    for (const char *name = relative; *name != '\0' && path->length > 0;) {
        size_t length = strcspn(name, "/");
        if (length == 2 && strncmp(name, "..", 2) == 0)
            cut_last_name(path);
        else if (length > 1 || (length == 1 && name[0] != '.'))
            text_add(path, "/%.*s", (int)length, name);
        name += length + (name[length] == '/');
    }
    return relative[0] != '/' && path->length > 0 && !path->truncated;
}

// As vhd/host/chain.h looks for it: where the child says, else beside the child. False if it may be
// outside the tree.
static bool locate_parent(const struct chains *chains, const char *named, struct text *path)
{
    const char *child = chains->path.bytes, *slash = strrchr(named, '/');
    const char *const candidates[] = {named, slash != NULL ? slash + 1 : named};
    for (size_t i = 0; i < 2; i++) {
        if (locate(child, candidates[i], path) &&
            (has_file(chains->staged, path->bytes) || has_file(chains->directory, path->bytes)))
            return true;
    }
    return locate(child, named, path);
}

static bool is_parent(const struct vhd_image *child, enum vhd_format format,
                      const struct tool_directory *top, const char *path)
{
    TEXT(ignored, 256);
    struct vhd_image *parent = open_image(top, path, format);
    bool matches = parent != NULL && vhd_chain_check_parent(child, parent, 0, &ignored) == 0;
    vhd_image_close(parent);
    return matches;
}

static bool check_pair(const struct chains *chains, const struct vhd_image *child,
                       enum vhd_format format, const char *parent)
{
    const struct tool_directory *directory = chains->directory, *staged = chains->staged;
    const char *name = chains->path.bytes + strlen("./");
    bool replaces_parent = has_file(staged, parent);
    if (is_parent(child, format, replaces_parent ? staged : directory, parent))
        return true;
    if (chains->walked == directory)
        return !replaces_parent || !is_parent(child, format, directory, parent) ||
               tool_tree_refuse(chains->why, directory, name,
                                "this image is not reverted, and would lose its parent %s; remove "
                                "or convert it first, or use --force",
                                parent);
    if (!replaces_parent)
        return tool_tree_refuse(chains->why, directory, name,
                                "its parent %s has changed or is missing, and is not reverted with "
                                "it; revert both, or use --force",
                                parent);
    tool_tree_warn(directory, name,
                   "it does not match its parent in the snapshot; see `lunvhd rebase --relink`");
    return true;
}

static bool check_image(const struct chains *chains)
{
    struct vhd_information information;
    TEXT(parent, PATH_MAX);
    const char *path = chains->path.bytes;
    if (chains->walked == chains->directory && has_file(chains->staged, path))
        return true; // it is replaced
    struct vhd_image *child = open_image(chains->walked, path, vhd_format_of_name(path));
    if (child == NULL)
        return true;
    vhd_image_information(child, &information);
    bool is_good = information.parent_name == NULL ||
                   !locate_parent(chains, information.parent_name, &parent) ||
                   check_pair(chains, child, information.format, parent.bytes);
    vhd_image_close(child);
    return is_good;
}

// --- the walk ------------------------------------------------------------------------------------

// What the caller cannot list, or a path cannot name, is passed over.
static bool check_entry(void *context, const struct tool_directory *parent, const char *name,
                        unsigned char type)
{
    struct chains *chains = context;
    TOOL_DIRECTORY(directory);
    TEXT(ignored, 1);
    bool is_good = true;
    if (chains->path.length + strlen(name) + 2 > chains->path.capacity)
        return true;
    text_add(&chains->path, "/%s", name);
    if (type == DT_REG && tool_revert_chains_is_image(name))
        is_good = check_image(chains);
    else if (type == DT_DIR && strcmp(name, TOOL_SNAPSHOTS) != 0 &&
             tool_tree_enter(parent, name, &directory, &ignored))
        is_good = tool_tree_visit(&directory, check_entry, chains, chains->why);
    cut_last_name(&chains->path);
    return is_good;
}

bool tool_revert_chains_check(const struct tool_directory *directory,
                              const struct tool_directory *staged, struct text *why)
{
    char path[PATH_MAX];
    struct chains chains = {directory, staged, .walked = staged, .why = why};
    text_init(&chains.path, path, sizeof(path));
    text_add(&chains.path, ".");
    if (!tool_tree_visit(staged, check_entry, &chains, why))
        return false;
    chains.walked = directory;
    return tool_tree_visit(directory, check_entry, &chains, why);
}

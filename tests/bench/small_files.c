// SPDX-License-Identifier: Apache-2.0
// One operation on each of many small files: small_files create|stat|unlink COUNT MOUNT DIRECTORY
//
// The files are DIRECTORY/0 to DIRECTORY/COUNT-1 below MOUNT. Each call walks the path from the
// root of the mount, as a program that uses absolute paths does. Prints the mean microseconds.
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/bench/bench.h"

enum { FILE_BYTES = 4096 };

static void create_file(int root, const char *path)
{
    static const char data[FILE_BYTES] = "data";
    int file = openat(root, path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    must(file, path);
    must(write(file, data, sizeof(data)), path);
    must(close(file), path);
}

static void stat_file(int root, const char *path)
{
    struct stat attributes;
    must(fstatat(root, path, &attributes, 0), path);
}

static void unlink_file(int root, const char *path)
{
    must(unlinkat(root, path, 0), path);
}

static const struct verb {
    const char *name;
    void (*run)(int root, const char *path);
} verbs[] = {{"create", create_file}, {"stat", stat_file}, {"unlink", unlink_file}};

static const struct verb *find_verb(const char *name)
{
    for (size_t i = 0; i < sizeof(verbs) / sizeof(verbs[0]); i++) {
        if (strcmp(verbs[i].name, name) == 0)
            return &verbs[i];
    }
    return NULL;
}

int main(int argc, char **argv)
{
    const struct verb *verb = argc == 5 ? find_verb(argv[1]) : NULL;
    long count = verb != NULL ? strtol(argv[2], NULL, 10) : 0;
    if (count < 1) {
        fputs("usage: small_files create|stat|unlink COUNT MOUNT DIRECTORY\n", stderr);
        return 2;
    }
    int root = open(argv[3], O_PATH | O_DIRECTORY | O_CLOEXEC);
    must(root, argv[3]);
    int64_t begin_ns = clock_ns();
    for (long i = 0; i < count; i++) {
        char path[PATH_MAX];
        snprintf(path, sizeof(path), "%s/%ld", argv[4], i);
        verb->run(root, path);
    }
    printf("%.1f\n", (double)(clock_ns() - begin_ns) / 1000 / (double)count);
    return 0;
}

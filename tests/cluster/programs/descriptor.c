// SPDX-License-Identifier: Apache-2.0
//
// Keeps one file open and does to it what standard input says: descriptor FILE r|w|a
// It answers the open and each command with one line: "ok", a value, or the name of the errno.
//
//   lock ofd|posix|flock r|w|u START LENGTH     wait START LENGTH (for a POSIX write lock)
//   write OFFSET LETTER (4096 of them)          read OFFSET (answers the letter, or 0)
//   truncate SIZE                               sync
//   store OFFSET LETTER (one, into a mapping)   cached OFFSET (answers y or n)
//   clone PATH (as a group of one, into FILE)    append LETTER (one)
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fs/protocol/clone_request.h"

enum { BLOCK = 4096, MAPPED_BYTES = 1 << 20 };

// The start of the file, mapped at the first use and until the end. NULL with errno.
static char *mapping_of(int file)
{
    static char *mapping = MAP_FAILED;
    bool is_writable = (fcntl(file, F_GETFL) & O_ACCMODE) == O_RDWR;
    if (mapping == MAP_FAILED)
        mapping = mmap(NULL, MAPPED_BYTES, PROT_READ | (is_writable ? PROT_WRITE : 0), MAP_SHARED,
                       file, 0);
    return mapping != MAP_FAILED ? mapping : NULL;
}

static int store(int file, long long offset, char letter)
{
    char *mapping = mapping_of(file);
    if (mapping == NULL)
        return -1;
    mapping[offset] = letter;
    return 0;
}

static int is_cached(int file, long long offset)
{
    unsigned char resident;
    char *mapping = mapping_of(file);
    if (mapping == NULL || mincore(mapping + offset, 1, &resident) != 0)
        return -1;
    return (resident & 1) != 0 ? 'y' : 'n';
}

static int clone_group(int file, const char *path)
{
    struct lunfs_clone_part part;
    int source = open(path, O_RDONLY | O_CLOEXEC);
    if (source < 0 || ioctl(source, LUNFS_IOC_CLONE_SOURCE, &part.source) != 0)
        return -1;
    part.group = part.source;
    if (ioctl(file, LUNFS_IOC_CLONE_PART, &part) != 0 ||
        ioctl(file, LUNFS_IOC_CLONE_GROUP, &part.group) != 0)
        return -1;
    return close(source);
}

static int take_lock(int file, const char *kind, char type, long long start, long long length)
{
    struct flock lock = {.l_whence = SEEK_SET, .l_start = start, .l_len = length};
    lock.l_type = type == 'r' ? F_RDLCK : type == 'w' ? F_WRLCK : F_UNLCK;
    if (strcmp(kind, "flock") == 0)
        return flock(file, LOCK_NB | (type == 'r' ? LOCK_SH : type == 'w' ? LOCK_EX : LOCK_UN));
    if (strcmp(kind, "wait") == 0)
        return fcntl(file, F_SETLKW, &lock);
    return fcntl(file, strcmp(kind, "ofd") == 0 ? F_OFD_SETLK : F_SETLK, &lock);
}

// -1 with errno, 0, or the character to answer.
static int run(int file, const char *line)
{
    char kind[8], letter, block[BLOCK] = "";
    long long first, second;
    errno = EINVAL;
    if (sscanf(line, "lock %7s %c %lld %lld", kind, &letter, &first, &second) == 4)
        return take_lock(file, kind, letter, first, second);
    if (sscanf(line, "wait %lld %lld", &first, &second) == 2)
        return take_lock(file, "wait", 'w', first, second);
    if (sscanf(line, "write %lld %c", &first, &letter) == 2)
        return pwrite(file, memset(block, letter, BLOCK), BLOCK, first) == BLOCK ? 0 : -1;
    if (sscanf(line, "append %c", &letter) == 1)
        return write(file, &letter, 1) == 1 ? 0 : -1;
    if (sscanf(line, "read %lld", &first) == 1)
        return pread(file, block, BLOCK, first) < 0 ? -1 : block[0] != 0 ? block[0] : '0';
    if (sscanf(line, "truncate %lld", &first) == 1)
        return ftruncate(file, first);
    if (sscanf(line, "store %lld %c", &first, &letter) == 2)
        return store(file, first, letter);
    if (sscanf(line, "cached %lld", &first) == 1)
        return is_cached(file, first);
    if (sscanf(line, "clone %4095[^\n]", block) == 1)
        return clone_group(file, block);
    return strcmp(line, "sync\n") == 0 ? fsync(file) : -1;
}

static void answer(int result)
{
    if (result > 0)
        printf("%c\n", result);
    else
        puts(result == 0 ? "ok" : strerrorname_np(errno));
    fflush(stdout);
}

int main(int argc, char **argv)
{
    char line[512];
    if (argc != 3) {
        fputs("usage: descriptor FILE r|w|a\n", stderr);
        return 2;
    }
    int flags = argv[2][0] == 'r' ? O_RDONLY : O_RDWR | O_CREAT;
    int file = open(argv[1], flags | (argv[2][0] == 'a' ? O_APPEND : 0) | O_CLOEXEC, 0644);
    answer(file < 0 ? -1 : 0);
    while (file >= 0 && fgets(line, sizeof(line), stdin) != NULL && strcmp(line, "close\n") != 0)
        answer(run(file, line));
    answer(close(file));
    return 0;
}

// SPDX-License-Identifier: Apache-2.0
//
// Keeps one file open and does to it what standard input says: descriptor FILE r|w|a
// It answers the open and each command with one line: "ok", a value, or the name of the errno.
//
//   lock ofd|posix|flock r|w|u START LENGTH     wait START LENGTH (for a POSIX write lock)
//   write OFFSET LETTER (4096 of them)          read OFFSET (answers the letter, or 0)
//   truncate SIZE                               sync
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

enum { BLOCK = 4096 };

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
    if (sscanf(line, "read %lld", &first) == 1)
        return pread(file, block, BLOCK, first) < 0 ? -1 : block[0] != 0 ? block[0] : '0';
    if (sscanf(line, "truncate %lld", &first) == 1)
        return ftruncate(file, first);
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
    char line[128];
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

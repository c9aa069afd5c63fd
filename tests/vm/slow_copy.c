// SPDX-License-Identifier: Apache-2.0
// For LD_PRELOAD in both ends of a replication. A receiver's copy takes most of a second for each
// MiB. Meanwhile the file "copying" has its process ID, and a sender's ten minutes pass in three
// seconds.
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { STEP_BYTES = 1 << 20, STEP_US = 700000, SECOND_MS = 1000, FAST_MS = 5, NS_PER_MS = 1000000 };

ssize_t pread64(int file, void *bytes, size_t length, off64_t offset)
{
    FILE *mark = length == STEP_BYTES && getenv("RECEIVER") != NULL ? fopen("copying", "w") : NULL;
    if (mark != NULL) {
        fprintf(mark, "%d\n", getpid());
        fclose(mark);
        usleep(STEP_US);
        if (offset + STEP_BYTES == lseek(file, 0, SEEK_END))
            unlink("copying");
    }
    return syscall(SYS_pread64, file, bytes, length, offset);
}

ssize_t pread(int file, void *bytes, size_t length, off_t offset)
{
    return pread64(file, bytes, length, offset);
}

int poll(struct pollfd *files, nfds_t count, int limit_ms)
{
    if (limit_ms == SECOND_MS && access("copying", F_OK) == 0)
        limit_ms = FAST_MS;
    struct timespec limit = {limit_ms / SECOND_MS, (long)(limit_ms % SECOND_MS) * NS_PER_MS};
    return ppoll(files, count, limit_ms >= 0 ? &limit : NULL, NULL);
}

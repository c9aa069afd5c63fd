// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/ha/watcher_presence.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "hypervisor/vm/vm.h"

enum { SILENT_S = 45 }; // longer than a watcher ever rests

static const char *const paths[] = {
    [WATCHER_OF_SERVICE] = VM_RUN "/.watcher", [WATCHER_STAND_IN] = VM_RUN "/.watcher-stand-in"};

// A lock of the process, which a child that hangs on a volume does not inherit.
int watcher_presence_take(enum watcher_kind kind)
{
    mkdir(VM_RUN, S_IRWXU);
    int file = open(paths[kind], O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (file >= 0 && fcntl(file, F_SETLK, &(struct flock){.l_type = F_WRLCK}) != 0) {
        close(file);
        return -1;
    }
    watcher_presence_renew(file);
    return file;
}

void watcher_presence_renew(int file)
{
    if (file >= 0)
        futimens(file, NULL);
}

bool watcher_is_present(enum watcher_kind kind)
{
    CLEANUP_CLOSE int file = open(paths[kind], O_RDONLY | O_CLOEXEC);
    struct flock lock = {.l_type = F_WRLCK};
    struct stat found;
    return file >= 0 && fcntl(file, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK &&
           fstat(file, &found) == 0 &&
           llabs((long long)clock_now_s(CLOCK_REALTIME) - found.st_mtime) < SILENT_S;
}

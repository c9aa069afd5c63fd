// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/kept_memory.h"

#include <glob.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/child.h"
#include "base/host/local_socket.h"
#include "base/host/socket_files.h"
#include "hypervisor/link/moving/standby_wire.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/vm.h"

enum { LISTENER = 3, MEMORY, ANSWER_MS = 5000 };

static uint32_t key_of(const struct arrival *arrival)
{
    return crc32c(0, arrival->manifest.directory, strlen(arrival->manifest.directory));
}

static void name_socket(const struct arrival *arrival, uint64_t standby,
                        char path[VM_RUN_PATH_BYTES])
{
    (void)snprintf(path, VM_RUN_PATH_BYTES, VM_RUN "/kept-%" PRIx32 "-%" PRIx64, key_of(arrival),
                   standby);
}

// A supervisor blocks SIGTERM, for which a host's shutdown would wait.
_Noreturn static void hold(const char *path)
{
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    prctl(PR_SET_NAME, "lunvm-kept");
    poll(&(struct pollfd){LISTENER, POLLIN, 0}, 1, STANDBY_CATCH_UP_MS);
    unlink(path);
    int taker = accept4(LISTENER, NULL, NULL, SOCK_CLOEXEC);
    if (taker >= 0)
        socket_files_send(taker, &(struct iovec){(void *)"", 1}, 1, &(int){MEMORY}, 1, 0);
    close(MEMORY);
    _exit(0);
}

void kept_memory_leave(const struct arrival *arrival, uint64_t standby, int file)
{
    char path[VM_RUN_PATH_BYTES];
    CLEANUP_CHILD struct child holder = {.pid = 0};
    name_socket(arrival, standby, path);
    CLEANUP_CLOSE int listener = local_socket_listen(path, 1);
    const struct child_options options = {.errors = CHILD_NOTHING,
                                          .files = {listener, file},
                                          .closes_files = true,
                                          .has_session = true};
    int result = listener >= 0 ? child_fork(&holder, &options) : listener;
    if (result == 0 && holder.pid == 0)
        hold(path);
    child_detach(&holder);
    if (result == 0)
        return;
    vm_log("cannot keep the guest's memory for the next standby: %s", strerror(-result));
    unlink(path);
}

// It waits for the holder's end, so that closing the file frees the memory.
static int take_from(const char *path)
{
    char byte;
    int file = -1;
    CLEANUP_CLOSE int holder = local_socket_connect_at_once(path);
    bool has_come = holder >= 0 &&
                    poll(&(struct pollfd){holder, POLLRDHUP, 0}, 1, ANSWER_MS) == 1 &&
                    socket_files_receive(holder, &byte, 1, &file, 1, 0);
    return has_come ? file : -1;
}

bool kept_memory_sort_out(const struct arrival *arrival)
{
    char wanted[VM_RUN_PATH_BYTES];
    glob_t found = {.gl_pathc = 0};
    TEXT(pattern, VM_RUN_PATH_BYTES);
    text_add(&pattern, VM_RUN "/kept-%" PRIx32 "-*", key_of(arrival));
    name_socket(arrival, arrival->lost_standby, wanted);
    glob(pattern.bytes, 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        if (strcmp(found.gl_pathv[i], wanted) != 0)
            cleanup_close_descriptor(&(int){take_from(found.gl_pathv[i])});
    }
    globfree(&found);
    return local_socket_is_bound(wanted);
}

int kept_memory_take(const struct arrival *arrival)
{
    char path[VM_RUN_PATH_BYTES];
    name_socket(arrival, arrival->lost_standby, path);
    return arrival->lost_standby != 0 ? take_from(path) : -1;
}

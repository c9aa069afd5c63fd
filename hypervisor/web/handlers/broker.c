// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/handlers/broker.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <sys/wait.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/web/api/channel.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/broker/inventory.h"
#include "hypervisor/web/broker/people_store.h"
#include "hypervisor/web/handlers/worker.h"

enum { USERS_COPY_S = 30 };

static int take_signals(sigset_t *ours)
{
    sigemptyset(ours);
    sigaddset(ours, SIGINT);
    sigaddset(ours, SIGTERM);
    sigaddset(ours, SIGCHLD);
    CHECK(sigprocmask(SIG_BLOCK, ours, NULL) == 0);
    int signals = signalfd(-1, ours, SFD_CLOEXEC);
    CHECK(signals >= 0);
    return signals;
}

static void start_inventory(struct child *child, int delay_ms)
{
    const struct child_options options = {
        .death_signal = SIGKILL, .closes_files = true, .has_session = true};
    if (child_fork(child, &options) != 0 || child->pid != 0)
        return;
    poll(NULL, 0, delay_ms);
    inventory_keep();
}

// Returns how many workers have ended. Nobody must take a dead keeper's inventory for current.
static unsigned reap(struct child *inventory)
{
    unsigned count = 0;
    for (pid_t pid; (pid = waitpid(-1, NULL, WNOHANG)) > 0;) {
        if (pid != inventory->pid) {
            count++;
            continue;
        }
        child_detach(inventory);
        child_release(inventory);
        unlink(INVENTORY_FILE);
        start_inventory(inventory, INVENTORY_RESTART_MS);
    }
    return count;
}

// A node that nobody uses would otherwise not know of a second factor when its LUN hangs.
static void start_copying_users(struct child *child)
{
    const struct child_options options = {
        .death_signal = SIGKILL, .closes_files = true, .has_session = true};
    if (child_fork(child, &options) != 0 || child->pid != 0)
        return;
    for (struct vm_log_once failure = {0};; sleep(USERS_COPY_S)) {
        PEOPLE(people);
        TEXT(why, CALLER_DOUBT_BYTES);
        people_store_read(&people, PEOPLE_ASK_HOSTS);
        bool has_space = people.source != PEOPLE_CURRENT || people_store_reserve(&why);
        if (people.source != PEOPLE_CURRENT || people.doubt[0] != '\0')
            vm_log_once(&failure, "cannot renew this host's copy of the users: %s", people.doubt);
        else if (!has_space)
            vm_log_once(&failure, "cannot set space aside for changes of users: %s", why.bytes);
        else
            failure = (struct vm_log_once){0};
    }
}

bool broker_run(int control, const char *programs)
{
    sigset_t ours;
    struct child inventory; // it ends with this process
    CLEANUP_CHILD struct child copier;
    start_copying_users(&copier);
    CLEANUP_CLOSE int signals = take_signals(&ours);
    start_inventory(&inventory, 0);
    for (unsigned workers = 0;;) {
        struct pollfd files[] = {{signals, POLLIN, 0}, {control, POLLIN, 0}};
        struct signalfd_siginfo signal;
        if (poll(files, 2, -1) < 0)
            continue;
        if (files[0].revents != 0 && read(signals, &signal, sizeof(signal)) == sizeof(signal) &&
            signal.ssi_signo != SIGCHLD)
            return true;
        unsigned ended = reap(&inventory);
        workers -= ended < workers ? ended : workers;
        if (files[1].revents == 0)
            continue;
        CLEANUP_CLOSE int channel = channel_accept(control);
        if (channel < 0 && errno != EPROTO)
            return false;
        // The front takes a channel that closes at once for a busy service.
        pid_t worker = channel >= 0 && workers < WEB_WORKERS ? fork() : -1;
        if (worker == 0) {
            close(control);
            close(signals);
            setsid(); // Ctrl-C would end it before it has stopped its command
            sigprocmask(SIG_UNBLOCK, &ours, NULL);
            worker_serve(channel, programs);
            exit(0);
        }
        workers += worker > 0;
    }
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/signal_cleanup.h"

#include <errno.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

static const int stop_signals[] = {SIGINT, SIGTERM, SIGHUP};
enum { STOP_SIGNAL_COUNT = sizeof(stop_signals) / sizeof(stop_signals[0]) };

// At file scope because a signal handler has no context.
static struct {
    pid_t child; // 0: there is none
    int socket;  // a byte orders the child to clean; the end of the stream only ends it
    struct sigaction previous[STOP_SIGNAL_COUNT];
} cleaner;

static void wait_for_child(void)
{
    while (waitpid(cleaner.child, NULL, 0) < 0 && errno == EINTR)
        continue;
}

static void on_signal(int number)
{
    // The main thread must stand still, or it could publish what is being removed.
    if (gettid() != getpid()) {
        tgkill(getpid(), getpid(), number);
        return;
    }
    if (send(cleaner.socket, "", 1, MSG_NOSIGNAL) == 1)
        wait_for_child();
    for (int i = 0; i < STOP_SIGNAL_COUNT; i++)
        sigaction(stop_signals[i], &cleaner.previous[i], NULL);
    raise(number);
}

static void install_handlers(const sigset_t *blocked)
{
    const struct sigaction action = {
        .sa_handler = on_signal, .sa_mask = *blocked, .sa_flags = SA_RESTART};
    for (int i = 0; i < STOP_SIGNAL_COUNT; i++) {
        sigaction(stop_signals[i], NULL, &cleaner.previous[i]);
        if (cleaner.previous[i].sa_handler != SIG_IGN)
            sigaction(stop_signals[i], &action, NULL);
    }
}

void signal_cleanup_begin(void (*clean)(void *context), void *context)
{
    int pair[2];
    char order;
    sigset_t blocked, before;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
        return;
    // They stay blocked in the child: Ctrl-C reaches the whole process group.
    sigemptyset(&blocked);
    for (int i = 0; i < STOP_SIGNAL_COUNT; i++)
        sigaddset(&blocked, stop_signals[i]);
    sigprocmask(SIG_BLOCK, &blocked, &before);
    pid_t child = fork();
    if (child == 0) {
        close(pair[0]);
        if (read(pair[1], &order, 1) == 1)
            clean(context);
        _exit(0);
    }
    close(pair[1]);
    if (child > 0) {
        cleaner.child = child;
        cleaner.socket = pair[0];
        install_handlers(&blocked);
    } else {
        close(pair[0]);
    }
    sigprocmask(SIG_SETMASK, &before, NULL);
}

void signal_cleanup_end(void)
{
    if (cleaner.child == 0)
        return;
    for (int i = 0; i < STOP_SIGNAL_COUNT; i++)
        sigaction(stop_signals[i], &cleaner.previous[i], NULL);
    shutdown(cleaner.socket, SHUT_WR);
    wait_for_child();
    close(cleaner.socket);
    cleaner.child = 0;
}

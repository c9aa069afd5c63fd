// SPDX-License-Identifier: Apache-2.0
// A process for each connection needs no locks around the image, and a client that stalls or
// provokes a fault affects no other.
#include "fs/nbd/nbd_server.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/nbd/nbd_session.h"
#include "base/nbd/nbd_socket.h"
#include "fs/client/tool.h"
#include "fs/nbd/tcp_peer.h"

static void serve(int socket, struct nbd_export *export, pid_t server)
{
    struct nbd_socket connection = nbd_socket_of(socket);
    struct nbd_session session = {.peer = &connection.peer, .export = export};
    const int on = 1;
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != server)
        return;
    // A Unix socket has neither option, and needs neither.
    (void)setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    (void)setsockopt(socket, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
    alarm(NBD_HANDSHAKE_S_MAX); // ends the process
    bool is_open = nbd_session_negotiate(&session);
    alarm(0);
    if (is_open)
        nbd_session_transmit(&session);
    if (session.violation != NULL)
        tool_fail(TOOL_EXIT_OK, "disconnected a client: %s", session.violation);
}

static sigset_t held_signals(void)
{
    struct sigaction hangup;
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGCHLD);
    if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN) // nohup
        sigaddset(&signals, SIGHUP);
    return signals;
}

void nbd_server_hold_signals(void)
{
    sigset_t signals = held_signals();
    sigprocmask(SIG_BLOCK, &signals, NULL);
}

// Whether a process was started.
static bool admit(int listener, bool checks_user, struct nbd_export *export)
{
    pid_t server = getpid();
    CLEANUP_CLOSE int socket = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    uid_t user = 0;
    if (socket >= 0 && checks_user &&
        !(tcp_peer_find_user(socket, &user) && (user == 0 || user == geteuid()))) {
        tool_fail(TOOL_EXIT_OK, "refused a client of another user");
        return false;
    }
    pid_t child = socket >= 0 ? fork() : -1;
    if (child == 0) {
        close(listener);
        serve(socket, export, server);
        _exit(0);
    }
    return child > 0;
}

bool nbd_server_run(int listener, bool checks_user, struct nbd_export *export)
{
    sigset_t held = held_signals();
    CLEANUP_CLOSE int signals = signalfd(-1, &held, SFD_CLOEXEC);
    if (signals < 0 || fcntl(listener, F_SETFL, O_NONBLOCK) != 0)
        return false;
    for (unsigned count = 0;;) {
        struct pollfd files[] = {{signals, POLLIN, 0},
                                 {count < NBD_CONNECTIONS_MAX ? listener : -1, POLLIN, 0}};
        struct signalfd_siginfo signal;
        if (TEMP_FAILURE_RETRY(poll(files, 2, -1)) < 0)
            return false;
        if (files[0].revents != 0 && read(signals, &signal, sizeof(signal)) == sizeof(signal) &&
            signal.ssi_signo != SIGCHLD)
            return true;
        while (count > 0 && waitpid(-1, NULL, WNOHANG) > 0)
            count--;
        if (files[1].revents != 0 && admit(listener, checks_user, export))
            count++;
    }
}

// SPDX-License-Identifier: Apache-2.0
// lunvm view: where viewers connect, and the start of one.
#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/host/local_socket.h"
#include "base/text.h"
#include "hypervisor/link/viewing/screen_link.h"
#include "hypervisor/link/viewing/view_server.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/program.h"

enum { PASSWORD_LENGTH = 8 }; // VNC ignores further characters

struct viewer {
    const char *program;
    const char *before_port; // in its argument; NULL: it takes the path of a UNIX socket
};

static const struct viewer viewers[] = {
    {"xtigervncviewer", NULL},
    {"remote-viewer", "vnc://127.0.0.1:"},
    {"vncviewer", "127.0.0.1::"},
};

struct place {
    int listener;
    char path[PATH_MAX]; // empty for a port
    unsigned port;
    char password[PASSWORD_LENGTH + 1];
};

// --- where viewers connect -----------------------------------------------------------------------

static void choose_password(char password[PASSWORD_LENGTH + 1])
{
    [[gnu::nonstring]] static const char letters[32] = "abcdefghijkmnpqrstuvwxyz23456789";
    uint8_t numbers[PASSWORD_LENGTH];
    CHECK(getrandom(numbers, sizeof(numbers), 0) == sizeof(numbers));
    for (size_t i = 0; i < PASSWORD_LENGTH; i++)
        password[i] = letters[numbers[i] % sizeof(letters)];
    password[PASSWORD_LENGTH] = '\0';
}

// Every user of this host can reach the port, so it has a password. Port 0 is any free one.
static bool listen_at_port(struct place *place, uint16_t port, struct text *why)
{
    struct sockaddr_in address = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {0}};
    socklen_t length = sizeof(address);
    const int on = 1;
    int listener = place->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (listener < 0 || setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) != 0 ||
        bind(listener, (struct sockaddr *)&address, length) != 0 || listen(listener, 4) != 0 ||
        getsockname(listener, (struct sockaddr *)&address, &length) != 0) {
        text_fail(why, CODE_SCREEN, "cannot listen on 127.0.0.1, port %u: %s", port,
                  strerror(errno));
        return false;
    }
    place->port = ntohs(address.sin_port);
    choose_password(place->password);
    return true;
}

static bool listen_at_path(struct place *place, const char *path, struct text *why)
{
    struct stat status;
    if (lstat(path, &status) == 0 && (!S_ISSOCK(status.st_mode) || local_socket_is_bound(path))) {
        text_fail(why, CODE_SCREEN, "%s: %s", path,
                  S_ISSOCK(status.st_mode) ? "the socket is in use" : "exists and is not a socket");
        return false;
    }
    place->listener = local_socket_listen(path, 4);
    if (place->listener < 0)
        text_fail(why, CODE_SCREEN, "%s: %s", path, strerror(-place->listener));
    else
        text_copy(place->path, sizeof(place->path), path);
    return place->listener >= 0;
}

// A predictable name, for ssh. A second command for the same VM gets another one.
static bool listen_at_default(struct place *place, const struct vm *vm, struct text *why)
{
    TEXT(usual, VM_RUN_PATH_BYTES);
    TEXT(other, VM_RUN_PATH_BYTES);
    mkdir(VM_RUN, 0700); // if no VM has run on this host yet
    text_add(&usual, VM_RUN "/%.60s.vnc", vm->name);
    text_add(&other, VM_RUN "/%.60s.%d.vnc", vm->name, getpid());
    return listen_at_path(place, local_socket_is_bound(usual.bytes) ? other.bytes : usual.bytes,
                          why);
}

static void say_how_to_connect(const struct place *place, const struct vm *vm)
{
    char host[HOST_NAME_MAX + 1] = "";
    TEXT(address, PATH_MAX);
    gethostname(host, sizeof(host) - 1);
    if (place->port != 0)
        text_add(&address, "127.0.0.1:%u", place->port);
    else
        text_add(&address, "%s", place->path);
    tool_say("Serving the screen of %s with VNC at %s until Ctrl-C.", vm->name, address.bytes);
    tool_say("From another computer, run `ssh -N -L 5900:%s root@%s` and connect a viewer to "
             "localhost:5900.",
             address.bytes, host);
}

// --- a viewer on this host -----------------------------------------------------------------------

static bool is_installed(const char *program)
{
    const char *folders = getenv("PATH");
    for (; folders != NULL && *folders != '\0'; folders += *folders == ':') {
        size_t length = strcspn(folders, ":");
        TEXT(path, PATH_MAX);
        text_add(&path, "%.*s/%s", (int)length, folders, program);
        if (access(path.bytes, X_OK) == 0)
            return true;
        folders += length;
    }
    return false;
}

static bool is_set(const char *variable)
{
    const char *value = getenv(variable);
    return value != NULL && *value != '\0';
}

static const struct viewer *find_viewer(const struct cli_call *call)
{
    if (cli_has(call, "socket") || cli_has(call, "port") || cli_has(call, "no-viewer") ||
        !(is_set("DISPLAY") || is_set("WAYLAND_DISPLAY")))
        return NULL;
    for (size_t i = 0; i < sizeof(viewers) / sizeof(viewers[0]); i++) {
        if (is_installed(viewers[i].program))
            return &viewers[i];
    }
    return NULL;
}

static bool start_viewer(struct child *child, const struct viewer *viewer,
                         const struct place *place)
{
    TEXT(address, PATH_MAX);
    if (viewer->before_port != NULL)
        text_add(&address, "%s%u", viewer->before_port, place->port);
    else
        text_add(&address, "%s", place->path);
    return program_start(child, CHILD_ARGUMENTS(viewer->program, address.bytes),
                         &(struct child_options){0});
}

static bool is_readable(int file)
{
    return poll(&(struct pollfd){file, POLLIN, 0}, 1, 0) > 0;
}

// False if it has failed by itself. TigerVNC also exits with 1 after a signal.
static bool end_viewer(struct child *viewer, int signals)
{
    bool has_ended = is_readable(viewer->ended) && !is_readable(signals);
    child_signal(viewer, SIGTERM);
    child_wait(viewer, CHILD_NO_LIMIT);
    return viewer->status <= 0 || !has_ended;
}

// --- the command ---------------------------------------------------------------------------------

static int take_signals(void)
{
    sigset_t ours;
    sigemptyset(&ours);
    sigaddset(&ours, SIGINT);
    sigaddset(&ours, SIGTERM);
    sigaddset(&ours, SIGHUP);
    CHECK(sigprocmask(SIG_BLOCK, &ours, NULL) == 0);
    return signalfd(-1, &ours, SFD_CLOEXEC);
}

// The server itself would keep trying in silence.
static bool can_reach(const struct vm *vm, struct text *why)
{
    struct screen_link link = {.frame = NULL};
    bool is_reached = tool_check_screen(vm, why) && screen_link_open(&link, vm, why);
    screen_link_close(&link);
    return is_reached;
}

static int serve(const struct vm *vm, const struct place *place, const struct viewer *viewer,
                 int signals)
{
    TEXT(why, PATH_MAX + 200);
    if (viewer == NULL)
        say_how_to_connect(place, vm);
    if (place->port != 0)
        tool_say("Password: %s", place->password);
    fflush(stdout);
    CLEANUP_CHILD struct child child = {.ended = -1};
    if (viewer != NULL && !start_viewer(&child, viewer, place))
        return tool_fail(CODE_PROGRAM_MISSING,
                         "the viewer has not started; to connect by hand, add --no-viewer");
    const struct view_server_config config = {
        vm, place->listener, place->port != 0 ? place->password : NULL, {signals, child.ended}};
    bool is_done = view_server_run(&config, &why);
    if (viewer != NULL && !end_viewer(&child, signals) && is_done)
        return tool_fail(CODE_SCREEN, "%s failed; to connect by hand, add --no-viewer",
                         viewer->program);
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_SCREEN, &why);
}

static int view(struct vm *vm, const struct tool_options *options)
{
    static const struct value_rule rule = {.name = "--port", .example = "5900", .max = UINT16_MAX};
    const struct cli_call *call = options->call;
    const struct viewer *viewer = find_viewer(call);
    struct place place = {.listener = -1};
    uint64_t port = 0;
    TEXT(why, PATH_MAX + 500);
    if (cli_has(call, "port") && cli_has(call, "socket"))
        return tool_refuse("give either --port or --socket");
    if (cli_has(call, "port") && !value_parse_number(cli_value(call, "port"), &rule, &port, &why))
        return tool_refuse("%s", why.bytes);
    CLEANUP_CLOSE int signals = take_signals(); // before a link starts a thread
    bool has_port = cli_has(call, "port") || (viewer != NULL && viewer->before_port != NULL);
    bool listens =
        can_reach(vm, &why) &&
        (has_port                  ? listen_at_port(&place, (uint16_t)port, &why)
         : cli_has(call, "socket") ? listen_at_path(&place, cli_value(call, "socket"), &why)
                                   : listen_at_default(&place, vm, &why));
    int status = listens ? serve(vm, &place, viewer, signals) : tool_fail_why(CODE_SCREEN, &why);
    if (place.path[0] != '\0')
        unlink(place.path);
    cleanup_close_descriptor(&place.listener);
    return status;
}

static int run_view(const struct cli_call *call)
{
    return tool_on_vm(call, view);
}

const struct cli_command tool_view_command = {
    .name = "view",
    .operands = "NAME",
    .summary = "Show the screen of a VM with VNC",
    .notes = "On a desktop, it opens TigerVNC, remote-viewer or vncviewer. Otherwise it serves "
             "/run/lunvm/NAME.vnc and prints how to connect. Viewers stay connected when the guest "
             "reboots or the VM migrates.",
    .examples = "lunvm view web\n"
                "ssh -t -L 5900:/run/lunvm/web.vnc root@h1 lunvm view web\n",
    .options = {CLI_OPTIONS(
        {.name = "no-viewer", .help = "Serve the default socket, and open no viewer"},
        {.name = "socket", .value = "SOCKET", .help = "Serve this UNIX socket, and open no viewer"},
        {.name = "port",
         .value = "N",
         .help = "Serve this TCP port of 127.0.0.1, with a random password; 0 is any free port"})},
    .run = run_view,
};

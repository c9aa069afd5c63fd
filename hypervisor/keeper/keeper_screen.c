// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_screen.h"

#include <errno.h>
#include <event2/event.h>
#include <string.h>
#include <sys/socket.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/host/socket_files.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/link/screen/screen_files.h"
#include "hypervisor/link/screen/screen_keys.h"
#include "hypervisor/link/side_loop.h"
#include "hypervisor/vm/log/vm_log.h"

enum { HOLD_MS = 100, HOLD_MS_MAX = 10000, RELEASE_AGAIN_US = 20000 };

// A socket, or a user of the screen. The event owns its descriptor.
struct entry {
    struct keeper_screen *screen;
    struct event *event; // NULL: unused
    bool is_vnc;         // then a viewer's descriptor is the pidfd of its lunvm-vnc
};

struct keeper_screen {
    struct side_loop *loop;
    struct screen_files files;
    struct entry listeners[2], viewers[KEEPER_SCREEN_VIEWERS_MAX];
    _Atomic unsigned viewer_count;
    struct screen_chord held; // by send-key
    struct event *hold_timer, *release_timer;
    char node[NODE_TEXT_BYTES]; // this host in corosync, which a query must not wait for; or empty
};

static const char *socket_name(bool is_vnc)
{
    return is_vnc ? "vnc" : "screen";
}

static void watch(struct entry *entry, struct event_base *base, int file, event_callback_fn call)
{
    entry->event = event_new(base, file, EV_READ | EV_PERSIST, call, entry);
    CHECK(entry->event != NULL && event_add(entry->event, NULL) == 0);
}

static int unwatch(struct entry *entry)
{
    int file = event_get_fd(entry->event);
    event_free(entry->event);
    entry->event = NULL;
    return file;
}

// The supervisor never waits for the VM process.
static bool send_input(const struct keeper_screen *screen, uint8_t kind, uint8_t key)
{
    const struct screen_input input = {.kind = kind, .key = key};
    return send(screen->files.sent_inputs, &input, sizeof(input), MSG_DONTWAIT | MSG_NOSIGNAL) > 0;
}

// A viewer's last inputs may have filled the socket.
static void release_all(int none, short what, void *context)
{
    struct keeper_screen *screen = context;
    (void)none, (void)what;
    if (!send_input(screen, SCREEN_RELEASE, 0) && errno == EAGAIN)
        CHECK(event_add(screen->release_timer, &(struct timeval){0, RELEASE_AGAIN_US}) == 0);
}

// --- viewers -------------------------------------------------------------------------------------

static void drop(struct entry *viewer)
{
    int file = unwatch(viewer);
    if (viewer->is_vnc)
        screen_helper_stop(file);
    else
        close(file);
}

// A link that holds nothing down ends with a byte, so that a screenshot does not release the keys
// of another viewer.
static void on_viewer_gone(int file, short what, void *context)
{
    struct entry *viewer = context;
    struct keeper_screen *screen = viewer->screen;
    char byte;
    (void)what;
    bool holds_nothing = !viewer->is_vnc && recv(file, &byte, 1, MSG_DONTWAIT) == 1;
    drop(viewer);
    bool is_last = --screen->viewer_count == 0;
    if (is_last || !holds_nothing)
        release_all(-1, 0, screen);
    if (is_last)
        screen_files_trim(&screen->files);
}

// These two take the connection, and return what is readable at the viewer's end, or -1.
static int serve_vnc(const struct keeper_screen *screen, int connection)
{
    TEXT(why, PATH_MAX + 100);
    int helper = screen_helper_start(&screen->files, SCREEN_JOB_VNC, connection, NULL, &why);
    close(connection);
    if (helper < 0)
        vm_log_failure(&why);
    return helper;
}

static int share_files(const struct keeper_screen *screen, int connection)
{
    const int files[] = {screen->files.shown_frame, screen->files.sent_inputs};
    if (socket_files_send(connection, &(struct iovec){(void *)"", 1}, 1, files, 2, MSG_DONTWAIT))
        return connection;
    close(connection);
    return -1;
}

static void add_viewer(struct keeper_screen *screen, bool is_vnc, int file)
{
    struct entry *viewer = screen->viewers;
    side_loop_enter(screen->loop);
    while (viewer->event != NULL)
        viewer++;
    *viewer = (struct entry){.screen = screen, .is_vnc = is_vnc};
    watch(viewer, side_loop_get_base(screen->loop), file, on_viewer_gone);
    side_loop_leave(screen->loop);
}

// The viewer is counted first, because both threads take connections.
static void on_connection(int socket, short what, void *context)
{
    const struct entry *listener = context;
    struct keeper_screen *screen = listener->screen;
    int connection = accept4(socket, NULL, NULL, SOCK_CLOEXEC);
    (void)what;
    if (connection < 0)
        return;
    int file = -1;
    if (screen->viewer_count++ >= KEEPER_SCREEN_VIEWERS_MAX)
        close(connection);
    else
        file = listener->is_vnc ? serve_vnc(screen, connection) : share_files(screen, connection);
    if (file >= 0)
        add_viewer(screen, listener->is_vnc, file);
    else
        screen->viewer_count--;
}

// --- QMP -----------------------------------------------------------------------------------------

int keeper_screen_query(struct keeper *keeper, struct json_object **result, const char **why)
{
    TEXT(path, VM_RUN_PATH_BYTES + 10);
    (void)why;
    *result = json_object_new_object();
    json_add_flag(*result, "enabled", keeper->screen != NULL);
    if (keeper->screen == NULL)
        return 0;
    char folder[VM_RUN_PATH_BYTES];
    keeper_get_folder(keeper, folder);
    text_add(&path, "%s/%s", folder, socket_name(true));
    json_add_text(*result, "family", "unix");
    json_add_text(*result, "host", path.bytes);
    json_add_text(*result, "auth", "none");
    if (*keeper->screen->node != '\0')
        json_add_text(*result, "node", keeper->screen->node);
    return 0;
}

static void release_held(int none, short what, void *context)
{
    struct keeper_screen *screen = context;
    (void)none, (void)what;
    while (screen->held.count > 0) {
        if (!send_input(screen, SCREEN_KEY_UP, screen->held.keys[--screen->held.count]))
            release_all(-1, 0, screen);
    }
}

// {"type": "qcode", "data": a name} or {"type": "number", "data": a key}; 0 if it is neither.
static uint8_t read_key(struct json_object *key)
{
    const char *type = json_text_or(key, "type", NULL);
    struct json_object *data = json_object_object_get(key, "data");
    if (type != NULL && strcmp(type, "qcode") == 0 && json_object_is_type(data, json_type_string))
        return screen_key_of_name(json_object_get_string(data));
    int64_t number = json_object_is_type(data, json_type_int) ? json_object_get_int64(data) : 0;
    bool is_number = type != NULL && strcmp(type, "number") == 0;
    return is_number && number > 0 && number <= UINT8_MAX ? (uint8_t)number : 0;
}

static bool read_chord(struct json_object *keys, struct screen_chord *chord)
{
    size_t count = json_length(keys);
    if (count > SCREEN_CHORD_KEYS_MAX)
        return false;
    for (chord->count = 0; chord->count < count; chord->count++) {
        chord->keys[chord->count] = read_key(json_object_array_get_idx(keys, chord->count));
        if (chord->keys[chord->count] == 0)
            return false;
    }
    return count > 0;
}

int keeper_screen_send_key(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct keeper_screen *screen = keeper->screen;
    struct json_object *hold = json_object_object_get(arguments, "hold-time");
    int64_t ms = hold == NULL                               ? HOLD_MS
                 : json_object_is_type(hold, json_type_int) ? json_object_get_int64(hold)
                                                            : -1;
    struct screen_chord chord;
    *why = screen == NULL
               ? "the VM has no keyboard; add one with `lunvm set --display vga`"
               : "expected the arguments keys (1 to 8 objects such as {\"type\": "
                 "\"qcode\", \"data\": \"ret\"}) and optionally hold-time (0 to 10000 ms)";
    if (screen == NULL || ms < 0 || ms > HOLD_MS_MAX ||
        !read_chord(json_object_object_get(arguments, "keys"), &chord))
        return -EINVAL;
    release_held(-1, 0, screen);
    screen->held = chord;
    CHECK(event_add(screen->hold_timer, &(struct timeval){ms / 1000, ms % 1000 * 1000}) == 0);
    bool is_sent = true;
    for (unsigned i = 0; i < chord.count && is_sent; i++)
        is_sent = send_input(screen, SCREEN_KEY_DOWN, chord.keys[i]);
    *why = "the VM process does not respond";
    return is_sent ? 0 : -EIO;
}

// --- life ----------------------------------------------------------------------------------------

// The start of lunvm-vnc closes its copy of the VM's lock, which may wait for the volume.
static bool listen_at(struct keeper *keeper, bool is_vnc)
{
    struct entry *listener = &keeper->screen->listeners[is_vnc];
    char path[VM_RUN_PATH_BYTES];
    vm_run_path(keeper->vm, socket_name(is_vnc), path);
    int socket = local_socket_listen(path, KEEPER_SCREEN_VIEWERS_MAX);
    if (socket < 0) {
        vm_log("%s: %s", path, strerror(-socket));
        return false;
    }
    *listener = (struct entry){.screen = keeper->screen, .is_vnc = is_vnc};
    side_loop_enter(keeper->shell.loop);
    watch(listener, is_vnc ? keeper->base : side_loop_get_base(keeper->shell.loop), socket,
          on_connection);
    side_loop_leave(keeper->shell.loop);
    return true;
}

static void find_node(struct keeper_screen *screen)
{
    struct nodes nodes;
    TEXT(ignored, 1); // a single host needs no corosync
    if (nodes_read(&nodes, &ignored))
        text_copy(screen->node, sizeof(screen->node), nodes.each[nodes.own].name);
}

bool keeper_screen_open(struct keeper *keeper)
{
    struct machine_options *machine = &keeper->vm->machine;
    TEXT(why, 200);
    if (machine->hardware.display == HARDWARE_DISPLAY_NONE)
        return true;
    struct keeper_screen *screen = keeper->screen = memory_new(sizeof(*screen));
    find_node(screen);
    screen->loop = keeper->shell.loop;
    screen->hold_timer = evtimer_new(side_loop_get_base(screen->loop), release_held, screen);
    screen->release_timer = evtimer_new(side_loop_get_base(screen->loop), release_all, screen);
    CHECK(screen->hold_timer != NULL && screen->release_timer != NULL);
    if (!screen_files_open(&screen->files, &why)) {
        vm_log_failure(&why);
        return false;
    }
    machine->files[MACHINE_FILE_SCREEN] = screen->files.frame;
    machine->files[MACHINE_FILE_INPUT] = screen->files.inputs;
    return listen_at(keeper, false) && listen_at(keeper, true);
}

static void stop_listening(const struct vm *vm, struct entry *listener)
{
    char path[VM_RUN_PATH_BYTES];
    if (listener->event == NULL)
        return;
    vm_run_path(vm, socket_name(listener->is_vnc), path);
    unlink(path);
    close(unwatch(listener));
}

void keeper_screen_close(struct keeper *keeper)
{
    struct keeper_screen *screen = keeper->screen;
    if (screen == NULL)
        return;
    side_loop_enter(keeper->shell.loop);
    stop_listening(keeper->vm, &screen->listeners[false]);
    stop_listening(keeper->vm, &screen->listeners[true]);
    for (unsigned i = 0; i < KEEPER_SCREEN_VIEWERS_MAX; i++) {
        if (screen->viewers[i].event != NULL)
            drop(&screen->viewers[i]);
    }
    event_free(screen->hold_timer);
    event_free(screen->release_timer);
    screen_files_close(&screen->files);
    free(screen);
    keeper->screen = NULL;
    side_loop_leave(keeper->shell.loop);
}

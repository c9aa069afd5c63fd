// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/devices/screen.h"

#include <errno.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/engine/qemu/devices/usb_controller.h"
#include "hypervisor/engine/qemu/peers/vnc_client.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/screen/screen_files.h"
#include "hypervisor/link/screen/screen_keys.h"
#include "hypervisor/vm/log/vm_log.h"

// The ROM is larger than any build of the VGA BIOS, because its size must agree between hosts.
enum { ROM_BYTES = 0x10000, IDLE_MS = 5000, KEYS = 256 };
// QEMU's keyboard has room for 16 bytes.
enum { KEY_GAP_US = 4000 };

struct screen {
    struct driver *driver;
    struct screen_frame *frame; // NULL: the VM has no screen
    int resumed;                // an eventfd: the guest runs again, and may have missed releases
    // The thread's own:
    struct vnc_client client;
    bool is_used; // the client is open
    bool wants_capture, is_capturing, has_failed;
    bool has_pressed; // the guest may take a key or a button for held
    bool held[KEYS];
    bool suspect[KEYS]; // pressed since the guest has last certainly got its release
    struct pointer_event pointer;
};

// --- the connection ------------------------------------------------------------------------------

static bool connect_client(struct screen *screen)
{
    struct monitor *monitor = &screen->driver->monitor;
    TEXT(why, 400);
    int pair[2];
    if (screen->is_used)
        return true;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
        return false;
    if (monitor_give_file(monitor, "screen", pair[1], &why))
        driver_command(screen->driver, "add_client",
                       MEMBERS(STRING("protocol", "vnc"), STRING("fdname", "screen")));
    close(pair[1]);
    screen->is_used = true;
    return vnc_client_open(&screen->client, pair[0]);
}

// QEMU releases the keys of a client that has gone. A reader repeats its request for a capture.
static void disconnect_client(struct screen *screen)
{
    vnc_client_close(&screen->client);
    screen->is_used = screen->wants_capture = screen->is_capturing = false;
    memset(screen->held, 0, sizeof(screen->held));
}

// --- inputs --------------------------------------------------------------------------------------

static bool pass_key(struct screen *screen, uint8_t key, bool is_down)
{
    bool is_sent = vnc_client_send_key(&screen->client, key, is_down);
    screen->held[key] = is_down;
    screen->suspect[key] |= is_down;
    usleep(KEY_GAP_US);
    return is_sent;
}

static bool holds_any(const struct screen *screen)
{
    return screen->pointer.buttons != 0 || !memory_is_zero(screen->held, sizeof(screen->held));
}

static bool release_all(struct screen *screen)
{
    for (unsigned key = 0; key < KEYS; key++) {
        if (screen->held[key] && !pass_key(screen, (uint8_t)key, false))
            return false;
    }
    if (screen->pointer.buttons == 0)
        return true;
    screen->pointer = (struct pointer_event){.x = screen->pointer.x, .y = screen->pointer.y};
    return connect_client(screen) && vnc_client_send_pointer(&screen->client, &screen->pointer);
}

static bool pass_input(struct screen *screen, const struct screen_input *input)
{
    if (input->kind == SCREEN_KEY_DOWN ||
        (input->kind == SCREEN_POINTER && input->pointer.buttons != 0))
        screen->has_pressed = true;
    switch (input->kind) {
    case SCREEN_CAPTURE:
        screen->wants_capture = true;
        return connect_client(screen);
    case SCREEN_KEY_DOWN:
    case SCREEN_KEY_UP:
        return connect_client(screen) &&
               pass_key(screen, input->key, input->kind == SCREEN_KEY_DOWN);
    case SCREEN_POINTER:
        screen->pointer = input->pointer;
        return connect_client(screen) && vnc_client_send_pointer(&screen->client, &input->pointer);
    case SCREEN_RELEASE:
        return release_all(screen);
    default:
        return true;
    }
}

// False: the guest does not run.
static bool send_release(struct screen *screen, const char *type, struct json_object *data)
{
    struct json_object *events = json_object_new_array();
    TEXT(ignored, 1); // the caller gets the result
    json_add_flag(data, "down", false);
    json_object_array_add(events, MEMBERS(STRING("type", type), OBJECT("data", data)));
    return monitor_do(&screen->driver->monitor, "input-send-event",
                      MEMBERS(OBJECT("events", events)), &ignored);
}

static bool release_key(struct screen *screen, uint8_t key)
{
    if (!screen_key_exists(key) || screen->held[key] || !screen->suspect[key])
        return true;
    struct json_object *number = MEMBERS(STRING("type", "number"), NUMBER("data", key));
    bool runs = send_release(screen, "key", MEMBERS(OBJECT("key", number)));
    screen->suspect[key] = !runs;
    usleep(KEY_GAP_US);
    return runs;
}

static bool release_button(struct screen *screen, uint8_t button, const char *name)
{
    return (screen->pointer.buttons & button) != 0 ||
           send_release(screen, "btn", MEMBERS(STRING("button", name)));
}

// QEMU drops input while the guest is paused, and a destination does not know which keys the guest
// takes for held. So they are released again, by the monitor: the VNC server would leave out those
// that it has not seen pressed. The modifiers come first, because they fit into the keyboard's
// buffer however slowly the guest reads it.
static void release_after_pause(struct screen *screen)
{
    static const uint8_t modifiers[] = {0x1d, 0x2a, 0x36, 0x38, 0x9d, 0xb8, 0xdb, 0xdc};
    bool runs = release_button(screen, POINTER_LEFT, "left") &&
                release_button(screen, POINTER_MIDDLE, "middle") &&
                release_button(screen, POINTER_RIGHT, "right");
    for (size_t i = 0; i < sizeof(modifiers) && runs; i++)
        runs = release_key(screen, modifiers[i]);
    for (unsigned key = 0; key < KEYS && runs; key++)
        runs = release_key(screen, (uint8_t)key);
    screen->has_pressed = !runs || holds_any(screen);
}

// --- the thread ----------------------------------------------------------------------------------

static bool advance_capture(struct screen *screen)
{
    struct vnc_client *client = &screen->client;
    if (client->is_asking)
        return true;
    if (screen->is_capturing)
        screen_frame_finish(
            screen->frame, &client->picture,
            screen_frame_put_shown(screen->frame, &client->picture, client->memory));
    screen->is_capturing = screen->wants_capture;
    screen->wants_capture = false;
    if (!screen->is_capturing)
        return true;
    screen_frame_begin(screen->frame);
    return vnc_client_ask(client);
}

static bool may_hang_up(const struct screen *screen)
{
    return screen->is_used && !screen->is_capturing && !holds_any(screen);
}

// False: the connection has failed.
static bool work(struct screen *screen, struct pollfd *inputs)
{
    struct pollfd sources[] = {*inputs,
                               {screen->is_used ? screen->client.socket : -1, POLLIN, 0},
                               {screen->resumed, POLLIN, 0}};
    struct screen_input input = {0};
    eventfd_t ignored;
    if (poll(sources, 3, may_hang_up(screen) ? IDLE_MS : -1) == 0)
        disconnect_client(screen);
    if (sources[2].revents != 0 && eventfd_read(screen->resumed, &ignored) == 0 &&
        screen->has_pressed)
        release_after_pause(screen);
    if (sources[0].revents != 0 && !screen_receive(inputs->fd, &input))
        inputs->fd = sources[0].revents & POLLHUP ? -1 : inputs->fd;
    return (sources[1].revents == 0 || vnc_client_hear(&screen->client)) &&
           pass_input(screen, &input) && advance_capture(screen);
}

static void *run(void *context)
{
    struct screen *screen = context;
    struct pollfd inputs = {screen->driver->machine->files[MACHINE_FILE_INPUT], POLLIN, 0};
    for (;;) {
        if (work(screen, &inputs))
            continue;
        disconnect_client(screen);
        TEXT(ignored, 1); // only tells whether QEMU still runs
        if (!screen->has_failed &&
            monitor_do(&screen->driver->monitor, "query-name", NULL, &ignored))
            vm_log("the connection to QEMU's screen has failed; the next input makes a new one");
        screen->has_failed = true;
    }
    return NULL;
}

// --- the part ------------------------------------------------------------------------------------

// The keyboard is the chipset's PS/2 keyboard.
static void assemble(void *own, struct driver *driver, struct assembly *assembly)
{
    struct screen *screen = own;
    if (driver->machine->hardware.display != HARDWARE_DISPLAY_VGA)
        return;
    screen->driver = driver;
    screen->has_pressed = json_flag(driver->facts, "screen_used");
    memset(screen->suspect, screen->has_pressed, sizeof(screen->suspect));
    screen->frame = screen_frame_map(driver->machine->files[MACHINE_FILE_SCREEN], true);
    screen->resumed = screen->frame != NULL ? eventfd(0, EFD_CLOEXEC) : -1;
    if (screen->resumed < 0)
        assembly_fail(assembly, CODE_HOST_RESOURCES, "cannot map the screen's memory: %s",
                      strerror(errno));
    assembly_add_to_root(assembly, ROOT_SLOT_DISPLAY,
                         MEMBERS(STRING("driver", "VGA"), STRING("id", "screen"),
                                 NUMBER("vgamem_mb", VGA_MEMORY_BYTES >> 20),
                                 NUMBER("xmax", VGA_WIDTH_MAX), NUMBER("ymax", VGA_HEIGHT_MAX),
                                 NUMBER("romsize", ROM_BYTES)));
    usb_controller_add(assembly);
    assembly_add(assembly, ASSEMBLY_DEVICE,
                 MEMBERS(STRING("driver", "usb-tablet"), STRING("bus", USB_BUS),
                         STRING("port", name_of("", USB_PORT_TABLET).text)));
    assembly_add_option(assembly, "-vnc", "none,display=screen,key-delay-ms=0");
}

static bool start(void *own, struct driver *driver, struct text *why)
{
    struct screen *screen = own;
    (void)driver, (void)why;
    if (screen->frame != NULL)
        driver_start_thread(run, screen);
    return true;
}

static bool tell(void *own, struct driver *driver, struct json_object *facts, struct text *why)
{
    const struct screen *screen = own;
    (void)driver, (void)why;
    // A viewer may press a key after this, while the memory is copied.
    if (screen->frame != NULL)
        json_add_flag(facts, "screen_used", true);
    return true;
}

static void hear(void *own, struct driver *driver, const char *event, struct json_object *data)
{
    const struct screen *screen = own;
    (void)driver, (void)data;
    if (screen->frame != NULL && strcmp(event, "RESUME") == 0)
        eventfd_write(screen->resumed, 1);
}

const struct part screen_part = {.own_bytes = sizeof(struct screen),
                                 .assemble = assemble,
                                 .start = start,
                                 .hear = hear,
                                 .tell = tell};

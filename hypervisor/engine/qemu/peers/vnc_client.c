// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/peers/vnc_client.h"

#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/endian.h"
#include "base/memory.h"
#include "hypervisor/engine/qemu/peers/exchange.h"

#define VERSION "RFB 003.008\n"

enum { SECURITY_NONE = 1, IS_SHARED = 1, PIXEL_BYTES = 4, SKIPPED_BYTES_MAX = 1 << 20 };
enum { SET_FORMAT = 0, SET_ENCODINGS = 2, ASK = 3, POINTER = 5, QEMU_MESSAGE = 255 };
enum { UPDATE = 0, BELL = 2 };
enum { ENCODING_RAW = 0, ENCODING_SIZE = -223, ENCODING_LEDS = -261 };
enum { LEFT = 1, MIDDLE = 2, RIGHT = 4, WHEEL_UP = 8, WHEEL_DOWN = 16 };

struct area_wire {
    be16_t x, y, width, height;
};

static bool skip(const struct vnc_client *client, size_t count)
{
    uint8_t ignored[4096];
    if (count > SKIPPED_BYTES_MAX)
        return false;
    for (size_t step; count > 0; count -= step) {
        step = MIN(count, sizeof(ignored));
        if (!exchange_get(client->socket, ignored, step))
            return false;
    }
    return true;
}

static void resize(struct vnc_client *client, be16_t width, be16_t height)
{
    uint16_t *vbe = client->picture.registers.vbe;
    client->width = be16_get(width);
    client->height = be16_get(height);
    client->is_whole = false;
    vbe[VGA_VBE_WIDTH] = MIN(client->width, VGA_WIDTH_MAX);
    vbe[VGA_VBE_HEIGHT] = MIN(client->height, VGA_HEIGHT_MAX);
}

// --- the beginning -------------------------------------------------------------------------------

static bool greet(struct vnc_client *client)
{
    static const uint8_t choices[] = {SECURITY_NONE, IS_SHARED};
    struct {
        be32_t result;
        be16_t width, height;
        uint8_t format[16];
        be32_t name_length;
    } welcome;
    uint8_t security_count;
    if (!skip(client, strlen(VERSION)) || !exchange_put(client->socket, VERSION, strlen(VERSION)) ||
        !exchange_get(client->socket, &security_count, 1) || !skip(client, security_count) ||
        !exchange_put(client->socket, choices, sizeof(choices)) ||
        !exchange_get(client->socket, &welcome, sizeof(welcome)) || be32_get(welcome.result) != 0)
        return false;
    resize(client, welcome.width, welcome.height);
    return skip(client, be32_get(welcome.name_length));
}

// For a client that does not ask for the LEDs, QEMU presses Caps Lock and Num Lock by itself.
static bool choose_formats(const struct vnc_client *client)
{
    // 32 bits, 24 of them used, little-endian, true colour; the maxima and shifts of R, G and B.
    static const uint8_t format[20] = {SET_FORMAT, 0, 0,   0, 32,  24, 0, 1, 0,
                                       255,        0, 255, 0, 255, 16, 8, 0};
    const struct {
        uint8_t kind, padding;
        be16_t count;
        be32_t each[3];
    } encodings = {SET_ENCODINGS,
                   0,
                   be16_make(3),
                   {be32_make(ENCODING_RAW), be32_make((uint32_t)ENCODING_SIZE),
                    be32_make((uint32_t)ENCODING_LEDS)}};
    return exchange_put_both(client->socket, format, sizeof(format), &encodings, sizeof(encodings));
}

// The memory is a mapping of its own, so that the host gets it back when the client is closed.
bool vnc_client_open(struct vnc_client *client, int socket)
{
    void *memory =
        mmap(NULL, VGA_MEMORY_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED) {
        close(socket);
        return false;
    }
    *client = (struct vnc_client){
        .socket = socket,
        .memory = memory,
        .picture.registers = {.vbe = {[VGA_VBE_DEPTH] = 32, [VGA_VBE_ENABLE] = VGA_VBE_ENABLED},
                              .attribute_index = VGA_ATTRIBUTE_SHOWS}};
    return greet(client) && choose_formats(client);
}

void vnc_client_close(struct vnc_client *client)
{
    if (client->memory == NULL)
        return;
    munmap(client->memory, VGA_MEMORY_BYTES);
    close(client->socket);
    *client = (struct vnc_client){0};
}

// --- the picture ---------------------------------------------------------------------------------

// An incremental request gets no answer from a screen that is still. One for a single pixel does,
// and QEMU adds all that has changed. It looks at a still screen only every 3 s, unless there is
// input, for which the release of a key that does not exist will do.
bool vnc_client_ask(struct vnc_client *client)
{
    const struct {
        uint8_t kind, is_incremental;
        struct area_wire area;
    } request = {.kind = ASK,
                 .area = {.width = be16_make(client->is_whole ? 1 : client->width),
                          .height = be16_make(client->is_whole ? 1 : client->height)}};
    client->is_asking = client->is_whole = true;
    return exchange_put(client->socket, &request, sizeof(request)) &&
           vnc_client_send_key(client, 0, false);
}

static bool get_pixels(const struct vnc_client *client, const struct area_wire *area)
{
    const uint16_t *vbe = client->picture.registers.vbe;
    size_t x = be16_get(area->x), width = be16_get(area->width), columns = vbe[VGA_VBE_WIDTH];
    size_t top = be16_get(area->y), bottom = top + be16_get(area->height);
    if (x + width > client->width || bottom > client->height)
        return false;
    for (size_t y = top; y < bottom; y++) {
        size_t kept = y < vbe[VGA_VBE_HEIGHT] && x < columns ? MIN(width, columns - x) : 0;
        uint8_t *place = client->memory + (kept > 0 ? (y * columns + x) * PIXEL_BYTES : 0);
        if (!exchange_get(client->socket, place, kept * PIXEL_BYTES) ||
            !skip(client, (width - kept) * PIXEL_BYTES))
            return false;
    }
    return true;
}
_Static_assert(VGA_WIDTH_MAX *VGA_HEIGHT_MAX *PIXEL_BYTES <= VGA_MEMORY_BYTES, "a picture fits");

// A new size and the LEDs come in updates of their own, which answer no request.
static bool get_rectangle(struct vnc_client *client)
{
    struct {
        struct area_wire area;
        be32_t encoding;
    } head;
    uint8_t leds = 0;
    if (!exchange_get(client->socket, &head, sizeof(head)))
        return false;
    int32_t encoding = (int32_t)be32_get(head.encoding);
    if (encoding == ENCODING_RAW) {
        client->is_asking = false;
        return get_pixels(client, &head.area);
    }
    if (encoding == ENCODING_SIZE) {
        resize(client, head.area.width, head.area.height);
        return true;
    }
    if (encoding != ENCODING_LEDS || !exchange_get(client->socket, &leds, 1))
        return false;
    client->picture.leds = leds; // the bits are those of a PS/2 keyboard
    return true;
}

bool vnc_client_hear(struct vnc_client *client)
{
    uint8_t kind;
    be16_t count;
    if (!exchange_get(client->socket, &kind, 1))
        return false;
    if (kind != UPDATE)
        return kind == BELL;
    if (!skip(client, 1) || !exchange_get(client->socket, &count, sizeof(count)))
        return false;
    if (be16_get(count) == 0)
        client->is_asking = false;
    for (unsigned i = 0; i < be16_get(count); i++) {
        if (!get_rectangle(client))
            return false;
    }
    return client->is_asking || client->is_whole || vnc_client_ask(client);
}

// --- input ---------------------------------------------------------------------------------------

// QEMU's extended key event numbers the keys as we do.
bool vnc_client_send_key(const struct vnc_client *client, uint8_t key, bool is_down)
{
    const uint8_t event[12] = {QEMU_MESSAGE, [3] = is_down, [11] = key};
    return exchange_put(client->socket, event, sizeof(event));
}

static be16_t pixel_of(uint16_t position, uint16_t size)
{
    uint32_t pixel = ((uint32_t)position * size + UINT16_MAX / 2) / UINT16_MAX;
    return be16_make((uint16_t)(pixel > 0 && pixel == size ? pixel - 1 : pixel));
}

static bool send_buttons(const struct vnc_client *client, const struct pointer_event *event,
                         unsigned buttons)
{
    const struct {
        uint8_t kind, buttons;
        be16_t x, y;
    } message = {POINTER, (uint8_t)buttons, pixel_of(event->x, client->width),
                 pixel_of(event->y, client->height)};
    return exchange_put(client->socket, &message, sizeof(message));
}

// For a guest that has no driver for the tablet, QEMU turns the positions into movements.
bool vnc_client_send_pointer(const struct vnc_client *client, const struct pointer_event *event)
{
    unsigned held = (event->buttons & POINTER_LEFT ? LEFT : 0) |
                    (event->buttons & POINTER_MIDDLE ? MIDDLE : 0) |
                    (event->buttons & POINTER_RIGHT ? RIGHT : 0);
    bool is_sent = send_buttons(client, event, held);
    for (int step = 0; step < MAX(event->wheel, -event->wheel) && is_sent; step++)
        is_sent = send_buttons(client, event, held | (event->wheel > 0 ? WHEEL_DOWN : WHEEL_UP)) &&
                  send_buttons(client, event, held);
    return is_sent;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/vnc/vnc_session.h"

#include <errno.h>
#include <rfb/rfb.h>
#include <rfb/rfbregion.h>

#include "base/host/clock.h"
#include "hypervisor/link/screen/screen_files.h"
#include "hypervisor/link/vnc/canvas.h"
#include "hypervisor/link/vnc/vnc_input.h"

enum {
    FRAME_MS = 30,
    BLINK_MS = 500,
    CAPTURE_TIMEOUT_MS = 2000,
    LOGIN_TIMEOUT_MS = 120000, // a user may have to type the password
    TILE_PIXELS = 32,
    SAMPLE_BITS = 8,
    SAMPLES = 3,
};

struct session {
    const struct screen_frame *frame;
    int sent_inputs;
    bool has_failed; // to send an input
    rfbScreenInfoPtr screen;
    struct canvas canvas;
    struct vnc_input input;
    unsigned begun; // captures, when we last asked for one
    uint64_t asked_ms, drawn_ms;
};

// --- from the viewer -----------------------------------------------------------------------------

// A writer that only does not read may be reconnecting, and the viewer waits for that.
static void send_input(void *context, const struct screen_input *input)
{
    struct session *session = context;
    while (!session->has_failed && !screen_send(session->sent_inputs, input))
        session->has_failed = errno != EAGAIN;
}

static void on_keysym(rfbBool is_down, rfbKeySym keysym, rfbClientPtr client)
{
    struct session *session = client->screen->screenData;
    vnc_input_keysym(&session->input, keysym, is_down, session->frame->picture.leds);
}

static void on_pointer(int buttons, int x, int y, rfbClientPtr client)
{
    struct session *session = client->screen->screenData;
    vnc_input_pointer(&session->input, (unsigned)buttons, x, y, session->canvas.size);
}

// QEMU's extended key events carry the key itself, so that any layout in the guest works. The
// server accepts them with an update of one empty rectangle in that encoding.
static rfbBool accept_extended_keys(rfbClientPtr client, void **data, int encoding)
{
    const struct {
        rfbFramebufferUpdateMsg update;
        rfbFramebufferUpdateRectHeader rectangle;
    } message = {{.type = rfbFramebufferUpdate, .nRects = htons(1)},
                 {.encoding = htonl(rfbEncodingQemuExtendedKeyEvent)}};
    (void)data;
    if ((uint32_t)encoding != rfbEncodingQemuExtendedKeyEvent)
        return FALSE;
    client->enableSupportedMessages = FALSE; // the library's list would deny them again
    rfbWriteExact(client, (const char *)&message, sizeof(message));
    return TRUE;
}

static rfbBool on_extended_key(rfbClientPtr client, void *data, const rfbClientToServerMsg *first)
{
    struct session *session = client->screen->screenData;
    rfbQemuExtendedKeyEventMsg event;
    (void)data;
    // The library has read the type. It closes the connection if we return FALSE.
    if (first->type != rfbQemuEvent ||
        rfbReadExact(client, (char *)&event + 1, sz_rfbQemuExtendedKeyEventMsg - 1) <= 0 ||
        event.subtype != 0)
        return FALSE;
    uint32_t key = ntohl(event.keycode);
    if (key > 0 && key <= UINT8_MAX)
        vnc_input_key(&session->input, (uint8_t)key, event.down != 0);
    else
        on_keysym(event.down != 0, ntohl(event.keysym), client);
    return TRUE;
}

// --- to the viewer -------------------------------------------------------------------------------

static uint32_t tile_end(uint32_t first, uint32_t size)
{
    return first + TILE_PIXELS < size ? first + TILE_PIXELS : size;
}

static void mark_tile(const struct session *session, uint32_t left, uint32_t top)
{
    const struct canvas *canvas = &session->canvas;
    uint32_t right = tile_end(left, canvas->size.width),
             bottom = tile_end(top, canvas->size.height);
    for (size_t y = top; y < bottom; y++) {
        size_t at = y * canvas->size.width + left;
        if (memcmp(canvas->pixels + at, canvas->previous + at, (right - left) * sizeof(uint32_t)) !=
            0) {
            rfbMarkRectAsModified(session->screen, (int)left, (int)top, (int)right, (int)bottom);
            return;
        }
    }
}

static void show(const struct session *session, rfbClientPtr client)
{
    rfbScreenInfoPtr screen = session->screen;
    struct screen_size size = session->canvas.size;
    screen->frameBuffer = (char *)session->canvas.pixels;
    if ((int)size.width == screen->width && (int)size.height == screen->height) {
        for (uint32_t top = 0; top < size.height; top += TILE_PIXELS) {
            for (uint32_t left = 0; left < size.width; left += TILE_PIXELS)
                mark_tile(session, left, top);
        }
        return;
    }
    rfbNewFramebuffer(screen, screen->frameBuffer, (int)size.width, (int)size.height, SAMPLE_BITS,
                      SAMPLES, sizeof(uint32_t));
    // The library does not resize its scaled copies, and an old viewer cannot follow at all.
    if (!client->useNewFBSize || client->scaledScreen != screen)
        rfbCloseClient(client);
}

// Work follows the viewer's requests, so a slow or minimized one causes little of it.
static void refresh(struct session *session, rfbClientPtr client)
{
    uint64_t now = clock_now_ms(CLOCK_MONOTONIC);
    if (client->state != RFB_NORMAL || sraRgnEmpty(client->requestedRegion) ||
        now - session->drawn_ms < FRAME_MS)
        return;
    session->drawn_ms = now;
    if (canvas_draw(&session->canvas, session->frame, now / BLINK_MS % 2 == 0))
        show(session, client);
    if (screen_frame_is_newer(session->frame, session->begun) ||
        now - session->asked_ms > CAPTURE_TIMEOUT_MS) {
        session->begun = session->frame->begun;
        session->asked_ms = now;
        send_input(session, &(struct screen_input){.kind = SCREEN_CAPTURE});
    }
}

// --- the session ---------------------------------------------------------------------------------

static bool make_screen(struct session *session, const char **passwords)
{
    struct screen_size size = session->canvas.size;
    rfbScreenInfoPtr screen = session->screen = rfbGetScreen(
        NULL, NULL, (int)size.width, (int)size.height, SAMPLE_BITS, SAMPLES, sizeof(uint32_t));
    if (screen == NULL)
        return false;
    screen->screenData = session;
    screen->frameBuffer = (char *)session->canvas.pixels;
    screen->desktopName = "lunvm";
    screen->cursor = NULL; // the guest draws its own
    screen->deferUpdateTime = 0;
    screen->kbdAddEvent = on_keysym;
    screen->ptrAddEvent = on_pointer;
    if (passwords[0] != NULL) {
        screen->authPasswdData = (void *)passwords;
        screen->passwordCheck = rfbCheckPasswordByList;
    }
    return true;
}

static void serve(struct session *session, rfbClientPtr client)
{
    uint64_t login_end_ms = clock_now_ms(CLOCK_MONOTONIC) + LOGIN_TIMEOUT_MS;
    while (client->sock != RFB_INVALID_SOCKET && !session->has_failed &&
           (client->state == RFB_NORMAL || clock_now_ms(CLOCK_MONOTONIC) < login_end_ms)) {
        rfbCheckFds(session->screen, FRAME_MS * 1000L);
        refresh(session, client);
        rfbUpdateClient(client);
    }
}

bool vnc_session_run(int connection, const struct screen_frame *frame, int sent_inputs,
                     const char *password)
{
    static int encodings[] = {(int)rfbEncodingQemuExtendedKeyEvent, 0};
    static rfbProtocolExtension extended_keys = {.pseudoEncodings = encodings,
                                                 .enablePseudoEncoding = accept_extended_keys,
                                                 .handleMessage = on_extended_key};
    const char *passwords[] = {password, NULL};
    struct session session = {.frame = frame, .sent_inputs = sent_inputs, .begun = frame->begun};
    session.input = (struct vnc_input){.send = send_input, .context = &session};
    rfbLogEnable(false);
    rfbRegisterProtocolExtension(&extended_keys);
    screen_capture(frame, sent_inputs, CAPTURE_TIMEOUT_MS); // the handshake tells the size
    canvas_draw(&session.canvas, frame, true);
    rfbClientPtr client =
        make_screen(&session, passwords) ? rfbNewClient(session.screen, connection) : NULL;
    if (client != NULL)
        serve(&session, client);
    return client != NULL;
}

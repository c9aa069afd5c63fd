// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/viewing/screen_link.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/host/socket_files.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/pages.h"
#include "hypervisor/link/screen/screen_files.h"
#include "hypervisor/vm/vm.h"

enum { CAPTURE_TIMEOUT_MS = 1000 * LINK_PATIENCE_S / 2 };

// --- on this node --------------------------------------------------------------------------------

static bool fail(const struct screen_link *link)
{
    text_fail(link->why, CODE_SCREEN, "%s",
              errno == EPIPE || errno == ECONNRESET ? "the VM has stopped or left its host"
              : errno == EPROTO ? "the VM was started by an incompatible version of lunvm"
              : errno == ETIMEDOUT || errno == EAGAIN ? "the VM process does not respond"
                                                      : strerror(errno));
    return false;
}

// `supervisor` is the link's if this succeeds.
static bool take_files(struct screen_link *link, int supervisor)
{
    const struct timeval timeout = {.tv_sec = CAPTURE_TIMEOUT_MS / 1000};
    int files[2] = {-1, -1};
    char byte;
    setsockopt(supervisor, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
    if (!socket_files_receive(supervisor, &byte, 1, files, 2, 0)) {
        text_fail(link->why, CODE_SCREEN,
                  "the VM's supervisor refuses the connection, probably because the "
                  "screen has too many viewers");
        return false;
    }
    CLEANUP_CLOSE int frame = files[0];
    link->frame = screen_frame_map(frame, false);
    link->supervisor = supervisor;
    link->inputs = files[1];
    if (link->frame != NULL)
        return true;
    fail(link);
    close(link->inputs);
    return false;
}

bool screen_link_open_local(struct screen_link *link, const char *path, struct text *why)
{
    *link = (struct screen_link){.why = why};
    int supervisor = local_socket_connect(path);
    if (supervisor < 0)
        text_fail(why, CODE_SCREEN, "%s: %s", path, strerror(-supervisor));
    else if (!take_files(link, supervisor))
        close(supervisor);
    return link->frame != NULL;
}

static void note_input(struct screen_link *link, const struct screen_input *input)
{
    if (input->kind == SCREEN_KEY_DOWN || input->kind == SCREEN_KEY_UP) {
        link->is_held[input->key] = input->kind == SCREEN_KEY_DOWN;
    } else if (input->kind == SCREEN_POINTER) {
        link->buttons = input->pointer.buttons;
    } else if (input->kind == SCREEN_RELEASE) {
        memset(link->is_held, 0, sizeof(link->is_held));
        link->buttons = 0;
    }
}

bool screen_link_refresh(struct screen_link *link, struct screen_picture *picture)
{
    if (!screen_capture(link->frame, link->inputs, CAPTURE_TIMEOUT_MS))
        return fail(link);
    *picture = link->frame->picture;
    return true;
}

static bool capture_local(struct screen_link *link, struct screen_frame *frame)
{
    struct screen_picture picture;
    if (!screen_link_refresh(link, &picture))
        return false;
    screen_frame_finish(frame, &picture,
                        screen_frame_put_shown(frame, &picture, link->frame->memory));
    return true;
}

// --- on another node -----------------------------------------------------------------------------

// Corosync's name for the VM's node, which need not be its host name, and the socket there. Only
// the supervisor knows its folder (vm_run_name).
static bool ask_for_place(struct screen_link *link, const struct vm *vm, struct text *path)
{
    struct json_object *answer = NULL;
    int socket = vm_connect(vm, "control", link->why);
    if (socket < 0 || !control_call(socket, "query-vnc", NULL, &answer, link->why))
        return false;
    const char *node = json_text_or(answer, "node", NULL);
    text_copy(link->node, sizeof(link->node), node != NULL ? node : "");
    const char *vnc = json_text(answer, "host"), *end = strrchr(vnc, '/');
    if (end != NULL)
        text_add(path, "%.*s/screen", (int)(end - vnc), vnc);
    else
        text_fail(link->why, CODE_SCREEN, "the VM runs without a screen");
    json_object_put(answer);
    return end != NULL;
}

static bool is_own_node(const char *node)
{
    struct nodes nodes;
    TEXT(ignored, 1); // the way to another node then says why
    return *node == '\0' ||
           (nodes_read(&nodes, &ignored) && strcmp(nodes.each[nodes.own].name, node) == 0);
}

static bool open_relay(struct screen_link *link, const char *path)
{
    struct section_stream *relay = &link->relay;
    return link_connect(relay, link->node, link->why) &&
           section_put(relay, "screen", path, strlen(path)) && section_expect(relay, "screen") &&
           (section_number(relay) == SCREEN_VERSION ||
            section_stream_refuse(relay, CODE_OTHER_RELEASE,
                                  "it has an incompatible version of lunvm"));
}

static bool put_page(void *frame, uint64_t page, const void *bytes)
{
    static const uint8_t zeroes[SCREEN_PAGE_BYTES];
    screen_frame_put_page(frame, (uint32_t)page, bytes != NULL ? bytes : zeroes);
    return true;
}

static bool capture_remote(struct screen_link *link, struct screen_frame *frame)
{
    struct section_stream *relay = &link->relay;
    struct screen_picture picture;
    bool has_new_pages = false;
    if (!section_say(relay, "capture") || !section_get(relay))
        return false;
    for (; section_is(relay, "pages"); has_new_pages = true) {
        if (!pages_unpack(relay, &(struct page_store){SCREEN_PAGES, put_page, frame}) ||
            !section_get(relay))
            return false;
    }
    if (!section_require(relay, "picture") || relay->length != sizeof(picture))
        return section_stream_fail(relay, "it sent an invalid picture");
    memcpy(&picture, relay->bytes, sizeof(picture));
    screen_frame_finish(frame, &picture, has_new_pages);
    return true;
}

// --- both ----------------------------------------------------------------------------------------

bool screen_link_open(struct screen_link *link, const struct vm *vm, struct text *why)
{
    TEXT(path, VM_RUN_PATH_BYTES);
    *link = (struct screen_link){.why = why};
    if (!ask_for_place(link, vm, &path))
        return false;
    return is_own_node(link->node) ? screen_link_open_local(link, path.bytes, why)
                                   : open_relay(link, path.bytes);
}

bool screen_link_is_open(const struct screen_link *link)
{
    return link->frame != NULL || link->relay.bytes != NULL;
}

void screen_link_close(struct screen_link *link)
{
    if (link->frame != NULL) {
        // Without this byte, the supervisor releases all keys and buttons.
        if (link->buttons == 0 && memory_is_zero(link->is_held, sizeof(link->is_held)))
            send(link->supervisor, "", 1, MSG_DONTWAIT | MSG_NOSIGNAL);
        screen_frame_unmap(link->frame);
        close(link->inputs);
        close(link->supervisor);
    }
    link->frame = NULL;
    link_close(&link->relay);
}

bool screen_link_send(struct screen_link *link, const struct screen_input *input)
{
    if (link->frame == NULL)
        return section_put(&link->relay, "input", input, sizeof(*input));
    if (!screen_send(link->inputs, input))
        return fail(link);
    note_input(link, input);
    return true;
}

bool screen_link_capture(struct screen_link *link, struct screen_frame *frame)
{
    screen_frame_begin(frame);
    return link->frame != NULL ? capture_local(link, frame) : capture_remote(link, frame);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/viewing/screen_relay.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "hypervisor/link/pages.h"
#include "hypervisor/link/viewing/screen_link.h"
#include "hypervisor/vm/vm.h"

struct relay {
    struct section_stream *peer;
    struct screen_link link;
    uint8_t *copy; // video memory as the peer has it
    bool is_sent[SCREEN_PAGES];
    struct page_sender sender;
};

static bool read_copy(const void *copy, uint64_t page, size_t count, void *bytes)
{
    memcpy(bytes, (const uint8_t *)copy + page * SCREEN_PAGE_BYTES, count * SCREEN_PAGE_BYTES);
    return true;
}

// True if the peer needs the page.
static bool update_copy(struct relay *relay, size_t page)
{
    const uint8_t *shown = relay->link.frame->memory + page * SCREEN_PAGE_BYTES;
    uint8_t *copy = relay->copy + page * SCREEN_PAGE_BYTES;
    if (relay->is_sent[page] && memcmp(copy, shown, SCREEN_PAGE_BYTES) == 0)
        return false;
    memcpy(copy, shown, SCREEN_PAGE_BYTES);
    relay->is_sent[page] = true;
    return true;
}

static bool send_capture(struct relay *relay)
{
    struct screen_picture picture;
    if (!screen_link_refresh(&relay->link, &picture))
        return false;
    for (struct screen_pages left = screen_picture_pages(&picture); left.first < left.end;) {
        struct page_list list = {.count = 0};
        for (; left.first < left.end && list.count < PAGES_MAX; left.first++) {
            if (update_copy(relay, left.first))
                list.pages[list.count++] = left.first;
        }
        if (list.count > 0 && !page_sender_send(&relay->sender, &list, relay->peer))
            return false;
    }
    return section_put(relay->peer, "picture", &picture, sizeof(picture));
}

static bool follow(struct relay *relay)
{
    struct section_stream *peer = relay->peer;
    struct screen_input input;
    if (section_is(peer, "capture"))
        return send_capture(relay);
    if (!section_require(peer, "input") || peer->length != sizeof(input))
        return section_stream_fail(peer, "it sent an invalid input");
    memcpy(&input, peer->bytes, sizeof(input));
    return screen_link_send(&relay->link, &input);
}

static bool open_link(struct relay *relay)
{
    const char *path = (const char *)relay->peer->bytes;
    if (fnmatch(VM_RUN "/*-*/screen", path, FNM_PATHNAME) != 0)
        return section_stream_fail(relay->peer, "it did not name the screen of a VM");
    return screen_link_open_local(&relay->link, path, relay->peer->why);
}

void screen_relay_serve(struct section_stream *peer)
{
    struct relay relay = {.peer = peer, .copy = memory_new(VGA_MEMORY_BYTES)};
    page_sender_init(&relay.sender, read_copy, relay.copy, true);
    bool continues = open_link(&relay) && section_put_number(peer, "screen", SCREEN_VERSION);
    while (continues)
        continues = section_get(peer) && follow(&relay);
    page_sender_deinit(&relay.sender);
    free(relay.copy);
    screen_link_close(&relay.link);
}

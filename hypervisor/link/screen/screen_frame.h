// SPDX-License-Identifier: Apache-2.0
// How a VM's screen reaches the programs that show it. They share a *frame*, which only the VM
// process can write, and send it *inputs* on a socket that keeps messages apart:
//
//   VM process ── copies registers and shown memory ─► frame ─► lunvm-vnc, lunvm screenshot ...
//              ◄────────────── keys, pointer, "capture" ──────┘
//
// The frame changes only on request, so an unwatched VM does no work for it. Video memory itself
// cannot be shared: it is part of the guest's RAM, which may be private and which no viewer may
// see.
//
// Neither side trusts the other. A reader copies the picture before it interprets it.
#pragma once

#include <stdatomic.h>

#include "hypervisor/link/screen/pointer_event.h"
#include "hypervisor/link/screen/vga_registers.h"

enum {
    SCREEN_VERSION = 1, // of the structures here: a VM outlives an upgrade of its viewers
    SCREEN_PAGE_BYTES = 4096,
    SCREEN_PAGES = VGA_MEMORY_BYTES / SCREEN_PAGE_BYTES,
};

struct screen_picture {
    struct vga_registers registers;
    uint16_t leds; // of the keyboard
};
_Static_assert(sizeof(struct screen_picture) == 854, "changing it needs a new SCREEN_VERSION");

struct screen_frame {
    uint32_t version;
    atomic_uint begun, finished; // captures
    atomic_uint changes;         // grows after a capture that has changed something
    struct screen_picture picture;
    _Alignas(SCREEN_PAGE_BYTES) uint8_t memory[VGA_MEMORY_BYTES]; // valid in vga_shown_range
};

enum screen_input_kind {
    SCREEN_CAPTURE = 1,
    SCREEN_KEY_DOWN,
    SCREEN_KEY_UP,
    SCREEN_POINTER,
    SCREEN_RELEASE, // all keys and buttons
};

struct screen_input {
    uint8_t kind;
    uint8_t key; // screen_keys.h
    struct pointer_event pointer;
};
_Static_assert(sizeof(struct screen_input) == 12, "changing it needs a new SCREEN_VERSION");

// --- the writer ----------------------------------------------------------------------------------

// The pages of video memory that `picture` shows.
struct screen_pages {
    uint32_t first, end;
};
struct screen_pages screen_picture_pages(const struct screen_picture *picture);

// A capture is begun, gets its pages, and is finished. Putting a page returns whether it differed.
void screen_frame_begin(struct screen_frame *frame);
bool screen_frame_put_page(struct screen_frame *frame, uint32_t page, const uint8_t *bytes);
// Puts all pages that `picture` shows, from the video memory at `memory`.
bool screen_frame_put_shown(struct screen_frame *frame, const struct screen_picture *picture,
                            const uint8_t *memory);
void screen_frame_finish(struct screen_frame *frame, const struct screen_picture *picture,
                         bool has_new_pages);

// --- a reader ------------------------------------------------------------------------------------

// Whether a capture has finished that began after `begun` was read from the frame.
bool screen_frame_is_newer(const struct screen_frame *frame, unsigned begun);

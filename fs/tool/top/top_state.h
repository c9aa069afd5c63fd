// SPDX-License-Identifier: Apache-2.0
// What the user of lunfs top has chosen, by options and then by keys, and the samples on show.
#pragma once

#include <stdint.h>
#include <wchar.h>

#include "fs/tool/top/top_views.h"

struct text;

enum { TOP_FILTER_BYTES = 256, TOP_INTERVAL_MS_MIN = 200, TOP_INTERVAL_MS_MAX = 3600 * 1000 };

struct top_state {
    const char *mount;
    enum top_view_id view;
    struct top_order orders[TOP_VIEW_COUNT];
    char filter[TOP_FILTER_BYTES];
    uint64_t interval_ms;
    struct json_object *before, *now; // owned; may be NULL

    // Of the screen.
    bool is_paused, is_editing, shows_help, has_quit;
    int first_row, page_rows; // drawing corrects the first, and sets the second
};

void top_state_init(struct top_state *state, const char *mount);
void top_state_deinit(struct top_state *state);
// Takes the sample over.
void top_state_add_sample(struct top_state *state, struct json_object *sample);
// The rows of the present view, filtered and sorted. The caller releases them.
struct json_object *top_state_rows(const struct top_state *state);
// "3 hosts, 2 VMs, read 1200/s 4.69M/s, write 0/s 0/s"
void top_state_add_summary(const struct top_state *state, struct text *text);
// "20:41:03", of the newer sample.
void top_state_add_time(const struct top_state *state, struct text *text);

// A character, or if `is_function` a KEY_ code of curses.
void top_state_press(struct top_state *state, wint_t key, bool is_function);

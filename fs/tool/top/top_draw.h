// SPDX-License-Identifier: Apache-2.0
// Draws lunfs top on the screen of curses. Colour only repeats what the text or reverse video says.
#pragma once

struct top_state;

// Once, after curses has started. Honours NO_COLOR.
void top_draw_init(void);
// Also sets state->page_rows, and brings state->first_row into range.
void top_draw(struct top_state *state);

// SPDX-License-Identifier: Apache-2.0
// lunfs top in a terminal. A thread takes the samples, so keys work whatever the cluster does.
#pragma once

#include <stdbool.h>

struct top_sampler;
struct top_state;

// Runs until the user quits, and restores the terminal, also before a signal ends the process.
// Takes over `sampler`, which is from malloc. False: the terminal cannot show a screen, and nothing
// was taken over.
bool top_screen_run(struct top_state *state, struct top_sampler *sampler);

// SPDX-License-Identifier: Apache-2.0
// What a mover counts of the checkpoints that its standby has confirmed. The supervisor reads it
// meanwhile. Zeroed: there were none.
#pragma once

#include <stdatomic.h>
#include <stdint.h>

struct json_object;

enum { EPOCH_FIGURES_RECENT = 256 };

struct epoch_figures {
    _Atomic uint64_t count, dirty_bytes, sent_bytes, pause_us, commit_us;
    _Atomic uint64_t heartbeats, compared_bytes, repaired_pages;
    _Atomic uint64_t recent_pauses_us[EPOCH_FIGURES_RECENT];
};

// `commit_ns`: from the checkpoint to the standby's answer.
void epoch_figures_add(struct epoch_figures *figures, uint64_t pause_ns, uint64_t commit_ns);
// Adds the members of query-ft.
void epoch_figures_to_json(const struct epoch_figures *figures, struct json_object *object);

// SPDX-License-Identifier: Apache-2.0
// What `lunvm declare` is going to do: operations, and the changes that they make. All are worked
// out before the first one runs, so invalid input changes nothing, and a dry run stops there.
#pragma once

#include "base/cli/cli.h"
#include "base/host/paths.h"
#include "hypervisor/vm/vm.h"

// The order in which they run. A device may stand in the way of a setting, or need it.
enum step_phase { STEP_REMOVE, STEP_SET, STEP_ADD, STEP_FILE, STEP_PHASES };

enum step_kind {
    STEP_CREATE,
    STEP_SETTINGS,
    STEP_ATTACH,
    STEP_REPLACE_NIC,
    STEP_DETACH,
    STEP_RESIZE,
    STEP_NETWORK,
    STEP_LINK,
    STEP_LABELS,
    STEP_RENAME,
    STEP_DECLARE, // the options of the declaration itself (stored_call.h)
};

// Its values are options and operands of the subcommand for that operation, because its event
// shows them as such.
struct step {
    enum step_phase phase;
    enum step_kind kind;
    struct cli_given *given;
    int given_count;
    struct paths values; // of `given`
    struct paths operands;
};

struct steps {
    const struct cli_call *call; // of lunvm declare
    const char *target;          // the VM's ID, or the name of a new one
    const char *new_id;          // NULL, or the ID of a new one
    struct step *each;
    size_t count;
    struct json_object *changes; // [{"member", "from", "to"}]
    const char *needs_stop;      // what a running VM must not get, such as "detach a disk"; or NULL
};

void steps_deinit(struct steps *steps);
#define STEPS(name, of_call, of_target)                                                            \
    __attribute__((cleanup(steps_deinit))) struct steps name = {                                   \
        .call = (of_call), .target = (of_target), .changes = json_object_new_array()}

// The result is valid until the next call.
struct step *steps_add(struct steps *steps, enum step_phase phase, enum step_kind kind);
// `value` may be NULL.
void step_add_option(struct step *step, const char *name, const char *value);
// Records a change. NULL: there was, or will be, no such value.
void steps_note(struct steps *steps, const char *member, const char *from, const char *to);
// The same for each member in which two declarations differ. Returns whether there is one.
bool steps_note_differences(struct steps *steps, struct json_object *from, struct json_object *to);
// Whether the member for this option has a change.
bool steps_change(const struct steps *steps, const char *option);

// step_wishes.c
const struct cli_command *step_command(enum step_kind kind);
// Stops at the first that fails, with its sentence in `why`.
bool steps_run(const struct steps *steps, struct text *why);

// The values of an option that repeats, except for the word that stands for an empty list.
void steps_list_given(const struct steps *steps, const char *option, const char *empty,
                      struct paths *values);

// --- planning ------------------------------------------------------------------------------------

// Each adds the steps that give a VM what the call declares. False with a sentence in `why`.

// plan_creation.c. `id` may be "".
bool plan_creation(struct steps *steps, const char *id, struct text *why);
// plan_settings.c. `next` is the VM at its next boot, and `wanted` the same with the call's
// settings.
bool plan_settings(struct steps *steps, const struct vm *next, const struct vm *wanted,
                   struct text *why);
bool plan_labels(struct steps *steps, const struct vm *vm, struct text *why);
// plan_disks.c
bool plan_disks(struct steps *steps, const struct vm *vm, struct text *why);
bool plan_new_disks(const struct steps *steps, struct step *create, struct text *why);
// plan_nics.c. `wanted` gets the declared NICs, which point into `items`.
bool plan_nics(struct steps *steps, const struct vm *vm, struct paths *items,
               struct machine_options *wanted, struct text *why);

// SPDX-License-Identifier: Apache-2.0
// Makes a wish of each step, and calls its operation.
#include <string.h>
#include <strings.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/operations/devices/attach.h"
#include "hypervisor/operations/devices/nic.h"
#include "hypervisor/operations/devices/resize.h"
#include "hypervisor/operations/rename.h"
#include "hypervisor/operations/settings/settings.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/tool/declare/steps.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_cloud_init.h"
#include "hypervisor/tool/tool_create.h"
#include "hypervisor/tool/tool_labels.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/events/command_cause.h"
#include "hypervisor/vm/events/command_rows.h"

struct step_order {
    const struct steps *steps;
    enum step_kind kind;
    struct cli_call call;
    struct text *why;
};

// The declaration reports its changes itself, so only warnings are shown.
static void show_warning(void *context, enum remark_kind kind, int code, const char *sentence)
{
    static const char label[] = "warning: ";
    (void)context;
    (void)code;
    if (kind != REMARK_NOTE && kind != REMARK_HINT)
        tool_say_warning(
            "%s%s", label,
            sentence + (strncasecmp(sentence, label, strlen(label)) == 0 ? strlen(label) : 0));
}

static const struct remarks warnings = {.take = show_warning};

static bool interpret(const struct step_order *order, struct tool_options *options)
{
    return tool_interpret(&order->call, options, &warnings, order->why) ||
           change_refuse(order->why);
}

// --- the wishes ----------------------------------------------------------------------------------

static bool create(const struct step_order *order)
{
    bool is_dry = cli_has(&order->call, "dry-run");
    struct tool_options options;
    struct create_result result = {.directory = ""};
    CREATE_WISH(wish);
    TEXT(notes, 2 * PATH_MAX);
    if (!interpret(order, &options))
        return false;
    options.target = options.directories[0];
    if (!(is_dry ? vm_name_foresee : vm_name_resolve)(order->steps->target, ".",
                                                      options.directories[0], order->why))
        return failure_or(order->why, CODE_CHANGE);
    wish.id = order->steps->new_id;
    wish.notes = &notes;
    bool is_done = tool_create_prepare(&options, &wish, order->why) &&
                   (is_dry || create_run(&wish, &result, &warnings, order->why));
    tool_create_report(&result, false);
    if (is_done)
        tool_create_tell_notes(notes.bytes, &warnings);
    return is_done;
}

static bool set(struct vm *vm, const struct step_order *order)
{
    struct tool_options options;
    struct settings_result result;
    SETTINGS_WISH(wish);
    if (!interpret(order, &options) ||
        !tool_cloud_init_parse(&wish.cloud_init, &order->call, order->why))
        return false;
    tool_settings_wish(&options, &wish);
    wish.allows_pending = true;
    bool is_done = settings_apply(vm, &wish, &result, &warnings, order->why);
    json_object_put(result.pending);
    return is_done;
}

static bool plug(struct vm *vm, const struct step_order *order)
{
    const struct cli_given *device = &order->call.given[0];
    struct attach_wish wish = {.replaces = order->kind == STEP_REPLACE_NIC};
    if (device->option->id == TOOL_OPTION_DISK)
        wish.disks[wish.disk_count++] = device->value;
    else if (!nic_parse_new(&wish.cards[wish.card_count++], device->value, &warnings, order->why))
        return change_refuse(order->why);
    return (order->kind == STEP_DETACH ? detach_run : attach_run)(vm, &wish, &warnings, order->why);
}

static bool resize(struct vm *vm, const struct step_order *order)
{
    char *const *operands = order->call.operands;
    return resize_disk(vm, operands[1], operands[2], &warnings, order->why) ||
           failure_or(order->why, CODE_STORAGE);
}

static bool set_network(struct vm *vm, const struct step_order *order)
{
    return nic_connect(vm, order->call.operands[1], order->call.operands[2], &warnings, order->why);
}

static bool set_link(struct vm *vm, const struct step_order *order)
{
    bool is_up = strcmp(order->call.operands[2], "up") == 0;
    return nic_set_cable(vm, order->call.operands[1], is_up, order->why);
}

static bool label(struct vm *vm, const struct step_order *order)
{
    struct vm_labels labels;
    LABELS_WISH(wish);
    return tool_labels_parse(&wish, &order->call, order->why) &&
           labels_change(vm, &wish, &labels, order->why);
}

static bool give_name(struct vm *vm, const struct step_order *order)
{
    TEXT(target, 2 * PATH_MAX);
    text_add(&target, "%.*s%s", (int)(vm->name - vm->directory), vm->directory,
             order->call.operands[1]);
    return rename_run(vm, target.bytes, false, &warnings, order->why);
}

static const struct {
    const struct cli_command *command;
    bool (*change)(struct vm *vm, const struct step_order *order);
} kinds[] = {
    [STEP_CREATE] = {&tool_create_command, NULL},
    [STEP_SETTINGS] = {&tool_set_command, set},
    [STEP_ATTACH] = {&tool_attach_command, plug},
    [STEP_REPLACE_NIC] = {&tool_attach_command, plug},
    [STEP_DETACH] = {&tool_detach_command, plug},
    [STEP_RESIZE] = {&tool_resize_command, resize},
    [STEP_NETWORK] = {&tool_nic_command, set_network},
    [STEP_LINK] = {&tool_link_command, set_link},
    [STEP_LABELS] = {&tool_label_command, label},
    [STEP_RENAME] = {&tool_rename_command, give_name},
    [STEP_DECLARE] = {&tool_declare_command, NULL},
};

const struct cli_command *step_command(enum step_kind kind)
{
    return kinds[kind].command;
}

// --- in their order ------------------------------------------------------------------------------

// The VM is found anew each time, because another command may have renamed or changed it.
static bool change(const struct step_order *order)
{
    const char *id = order->steps->target;
    char directory[PATH_MAX];
    struct vm vm;
    if (!vm_name_resolve(id, NULL, directory, order->why) ||
        !target_load(&vm, directory, id, order->why))
        return false;
    bool is_done = kinds[order->kind].change(&vm, order);
    vm_unload(&vm);
    return is_done;
}

static bool carry_out(void *context)
{
    const struct step_order *order = context;
    bool is_new = order->kind == STEP_CREATE;
    if (is_new ? create(order) : change(order))
        return true;
    text_set_code(order->why, is_new ? CODE_FAILED : CODE_CHANGE);
    command_event_note_error(order->why->bytes);
    command_event_note_cause(command_cause_of(order->why->code));
    return false;
}

static bool run(const struct steps *steps, const struct step *step, struct text *why)
{
    struct step_order order = {.steps = steps,
                               .kind = step->kind,
                               .why = why,
                               .call = {.program = steps->call->program,
                                        .command = step_command(step->kind),
                                        .given = step->given,
                                        .given_count = step->given_count,
                                        .operands = step->operands.each,
                                        .operand_count = (int)step->operands.count}};
    struct text name;
    text_init(&name, order.call.name, sizeof(order.call.name));
    text_add(&name, "lunvm %s", order.call.command->name);
    text_init(why, why->bytes, why->capacity);
    return command_event_run_part(lunvm_command_rows, &order.call, carry_out, &order);
}

bool steps_run(const struct steps *steps, struct text *why)
{
    bool has_begun = false;
    for (enum step_phase phase = 0; phase < STEP_PHASES; phase++) {
        for (size_t i = 0; i < steps->count; i++) {
            if (steps->each[i].phase != phase)
                continue;
            if (!run(steps, &steps->each[i], why)) {
                text_add(why, "%s", has_begun ? " (some other changes were made)" : "");
                return false;
            }
            has_begun = true;
        }
    }
    return true;
}

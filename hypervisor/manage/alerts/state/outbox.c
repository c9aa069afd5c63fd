// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/state/outbox.h"

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/alerts/state/settings.h"
#include "hypervisor/manage/records/record_folder.h"

// The ledger can outgrow its spare on a full volume, which is when alerts matter. So /run has it
// too.
struct json_object *outbox_choose_ledger(const char *name, struct json_object *stored)
{
    CLEANUP_JSON struct json_object *own = record_read_own(name, UINT64_MAX);
    struct json_object *newer =
        json_number(stored, "serial") > json_number(own, "serial") ? stored : own;
    return newer != NULL ? json_object_get(newer) : json_object_new_object();
}

struct json_object *outbox_read_ledger(struct json_object *settings)
{
    CLEANUP_CLOSE int folder =
        record_folder_open(json_text(settings, "volume"), SETTINGS_SENDER_FOLDER, false);
    CLEANUP_JSON struct json_object *stored =
        folder >= 0 ? record_read(folder, STORED_LEDGER) : NULL;
    return outbox_choose_ledger(STORED_LEDGER, stored);
}

void destination_add_id(struct text *id, struct json_object *destination)
{
    text_add(id, "%s %llu", json_text(destination, "name"), json_number(destination, "added_ms"));
}

struct json_object *ledger_outbox(struct json_object *state, struct json_object *destination)
{
    TEXT(id, DESTINATION_ID_BYTES);
    destination_add_id(&id, destination);
    return json_object_object_get(json_object_object_get(state, "outboxes"), id.bytes);
}

const char *outbox_error(struct json_object *outbox)
{
    return json_text_or(outbox, "error", json_string(outbox, "omission"));
}

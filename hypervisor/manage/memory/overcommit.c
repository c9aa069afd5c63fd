// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/memory/overcommit.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/store/host_copy.h"
#include "hypervisor/store/record_file.h"

enum { WHOLE = 100, TEXT_BYTES = 32 };

struct overcommit {
    struct json_object *stored;
    uint64_t version, percent;
};

const struct layout overcommit_layout =
    LAYOUT(struct overcommit, LAYOUT_MEMBER(struct overcommit, version, LAYOUT_NUMBER),
           LAYOUT_MEMBER(struct overcommit, percent, LAYOUT_NUMBER, .is_required = true));

bool overcommit_parse(const char *text, uint64_t *percent, struct text *why)
{
    TEXT(plain, TEXT_BYTES);
    char *unit;
    for (const char *at = text; *at != '\0'; at++) {
        if (strchr(" \t\r\n", *at) == NULL)
            text_add(&plain, "%c", *at);
    }
    *percent = OVERCOMMIT_AUTO;
    if (strcasecmp(plain.bytes, "auto") == 0)
        return true;
    double value = strtod(plain.bytes, &unit);
    if (*unit == '\0' || strcmp(unit, ":1") == 0)
        value *= WHOLE;
    else if (strcmp(unit, "%") != 0)
        value = 0;
    if (plain.truncated || !(value >= WHOLE && value <= OVERCOMMIT_PERCENT_MAX))
        return failure(why, CODE_SETTING,
                       "invalid ratio '%.40s': give auto, or 1 to %d (examples: 1.5, 150%%)", text,
                       OVERCOMMIT_PERCENT_MAX / WHOLE);
    *percent = (uint64_t)(2 * value + 1) / 2;
    return true;
}

void overcommit_format(uint64_t percent, struct text *text)
{
    if (percent == OVERCOMMIT_AUTO)
        text_add(text, "auto");
    else
        text_add(text, "%g", (double)percent / WHOLE);
}

bool overcommit_store(uint64_t percent, struct text *why)
{
    RECORD(record);
    const struct overcommit setting = {.version = RECORD_VERSION, .percent = percent};
    if (!record_take_any(&record, &overcommit_records, overcommit_records.only_name, why))
        return false;
    if (percent == OVERCOMMIT_AUTO)
        return record.value == NULL || record_remove(&record, why);
    return record_store(&record, &overcommit_layout, &setting, why);
}

static bool decode(struct json_object *value, uint64_t *percent, struct text *why)
{
    struct overcommit setting = {.percent = OVERCOMMIT_AUTO};
    bool is_read = value == NULL || layout_read(&overcommit_layout, value, &setting, why);
    *percent = setting.percent;
    layout_release(&overcommit_layout, &setting);
    return is_read ||
           failure(why, CODE_SETTINGS, "the overcommit ratio is damaged: %s", why->bytes);
}

bool overcommit_refresh(uint64_t *percent, struct text *why)
{
    RECORD(record);
    return record_find(&record, &overcommit_records, overcommit_records.only_name, why) &&
           decode(record.value, percent, why) && host_copy_follow(&record, why);
}

bool overcommit_recall(uint64_t *percent, struct text *why)
{
    HOST_COPY(copy);
    CLEANUP_FREE struct nodes *nodes = memory_new(sizeof(*nodes));
    host_copy_read(&overcommit_records, &copy);
    *percent = OVERCOMMIT_AUTO;
    if (copy.value == NULL && !copy.is_unreadable)
        return true;
    if (!nodes_read_if_running(nodes, why) || nodes->count == 0)
        return why->length == 0;
    return host_copy_check(&overcommit_records, &copy, why) && decode(copy.value, percent, why);
}

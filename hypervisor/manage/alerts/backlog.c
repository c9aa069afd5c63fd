// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/backlog.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/alerts/ledger.h"
#include "hypervisor/manage/records/record_folder.h"

#define FOLDER "alert-backlog"

static int open_folder(const char *volume, bool creates)
{
    return record_volume_is_usable(volume) ? record_folder_open(volume, FOLDER, creates) : -1;
}

static void append_range(struct json_object *to, struct json_object *from, size_t begin, size_t end)
{
    for (size_t i = begin; i < MIN(end, json_length(from)); i++)
        json_object_array_add(to, json_object_get(json_at(from, i)));
}

static bool write_page(struct json_object *outbox, size_t ahead, const char *volume)
{
    struct json_object *notices = json_object_object_get(outbox, "notices");
    CLEANUP_JSON struct json_object *content = json_object_new_object();
    CLEANUP_CLOSE int folder = open_folder(volume, true);
    TEXT(file, NAME_MAX);
    text_add(&file, "%llx.json", (unsigned long long)clock_now_ns(CLOCK_REALTIME));
    append_range(json_add_array(content, "notices"), notices, ahead, ahead + BACKLOG_PAGE_NOTICES);
    if (folder < 0 || !record_write(folder, file.bytes, content))
        return false;
    if (json_count(outbox, "backlog") == 0)
        json_add_array(outbox, "backlog");
    struct json_object *page = json_append_object(json_object_object_get(outbox, "backlog"));
    json_add_text(page, "volume", volume);
    json_add_text(page, "file", file.bytes);
    json_object_array_del_idx(notices, ahead, BACKLOG_PAGE_NOTICES);
    json_add_number(outbox, "ahead", ahead);
    return true;
}

// False if it is out of reach. The receiver is told of one that is gone or damaged.
static bool read_page(struct json_object *outbox, size_t index, size_t ahead)
{
    struct json_object *page = json_element(outbox, "backlog", index);
    if (!record_volume_is_usable(json_text(page, "volume")))
        return false;
    CLEANUP_CLOSE int folder = record_folder_open(json_text(page, "volume"), FOLDER, false);
    CLEANUP_JSON struct json_object *content =
        folder >= 0 ? record_read(folder, json_text(page, "file")) : NULL;
    if (content == NULL && errno != ENOENT && errno != EBADMSG)
        return false;
    if (content == NULL)
        json_add_number(outbox, "dropped", json_number(outbox, "dropped") + BACKLOG_PAGE_NOTICES);
    CLEANUP_JSON struct json_object *before =
        json_object_get(json_object_object_get(outbox, "notices"));
    struct json_object *notices = json_add_array(outbox, "notices");
    append_range(notices, before, 0, ahead);
    append_range(notices, json_object_object_get(content, "notices"), 0, SIZE_MAX);
    json_add_number(outbox, "ahead", json_length(notices));
    append_range(notices, before, ahead, SIZE_MAX);
    json_object_array_del_idx(json_object_object_get(outbox, "backlog"), index, 1);
    return true;
}

void backlog_balance(struct json_object *outbox, const char *volume)
{
    size_t errors = ledger_sort_outbox(outbox);
    size_t ahead = json_count(outbox, "backlog") > 0 ? MIN(json_number(outbox, "ahead"), errors)
                                                     : LEDGER_BATCH_MAX;
    while (errors >= ahead + BACKLOG_PAGE_NOTICES && write_page(outbox, ahead, volume))
        errors -= BACKLOG_PAGE_NOTICES;
    for (size_t i = 0; ahead < LEDGER_BATCH_MAX && i < json_count(outbox, "backlog"); i++) {
        if (read_page(outbox, i, ahead))
            break;
    }
}

static void remove_unless_listed(struct json_object *page, struct json_object *outbox)
{
    for (size_t i = 0; i < json_count(outbox, "backlog"); i++) {
        if (json_object_equal(page, json_element(outbox, "backlog", i)))
            return;
    }
    CLEANUP_CLOSE int folder = open_folder(json_text(page, "volume"), false);
    if (folder >= 0 && strchr(json_text(page, "file"), '/') == NULL)
        unlinkat(folder, json_text(page, "file"), 0);
}

void backlog_sweep(struct json_object *earlier, struct json_object *later)
{
    struct json_object *before = json_object_object_get(earlier, "outboxes");
    struct json_object *after = json_object_object_get(later, "outboxes");
    if (!json_object_is_type(before, json_type_object))
        return;
    json_object_object_foreach(before, id, outbox)
    {
        for (size_t i = 0; i < json_count(outbox, "backlog"); i++)
            remove_unless_listed(json_element(outbox, "backlog", i),
                                 json_object_object_get(after, id));
    }
}

size_t backlog_count_waiting(struct json_object *outbox)
{
    return json_count(outbox, "notices") +
           (size_t)json_count(outbox, "backlog") * BACKLOG_PAGE_NOTICES;
}

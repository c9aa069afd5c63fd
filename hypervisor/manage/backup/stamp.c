// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/stamp.h"

#include <sys/param.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "hypervisor/store/record.h"

#define NAME "stamp"

struct stamp {
    struct json_object *stored;
    uint64_t version, latest;
};

static const struct layout stamp_layout =
    LAYOUT(struct stamp, LAYOUT_MEMBER(struct stamp, version, LAYOUT_NUMBER),
           LAYOUT_MEMBER(struct stamp, latest, LAYOUT_NUMBER));

// A record that is damaged begins again from the caller's series.
uint64_t stamp_next(uint64_t least)
{
    struct stamp stamp = {.latest = 0};
    RECORD(record);
    TEXT(ignored, 1); // the run reports it when it stores the cluster's settings
    bool is_taken =
        record_take_any(&record, &recovery_records, NAME, &ignored) || record.is_damaged;
    if (!is_taken) {
        record_close(&record);
        record_find(&record, &recovery_records, NAME, &ignored);
    }
    record.value = record.value ?: json_folder_new_value();
    record_decode(&record, &stamp_layout, &stamp, &ignored);
    uint64_t next = MAX(MAX(stamp.latest, least) + 1, clock_now_s(CLOCK_REALTIME));
    stamp.latest = next;
    if (is_taken)
        record_store(&record, &stamp_layout, &stamp, &ignored);
    layout_release(&stamp_layout, &stamp);
    return next;
}

uint64_t stamp_of(struct json_object *about)
{
    return json_number(about, "stamp") ?: json_number(about, "time");
}

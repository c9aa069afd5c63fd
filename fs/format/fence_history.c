// SPDX-License-Identifier: Apache-2.0
#include "fs/format/fence_history.h"

#include <string.h>

#include "base/check.h"
#include "base/error.h"

// --- records ---------------------------------------------------------------------------------

void fence_record_set_name(struct fence_record *record, const char *name)
{
    size_t length = strlen(name);
    memset(record->name, 0, sizeof(record->name));
    if (length < sizeof(record->name))
        memcpy(record->name, name, length);
}

const char *fence_record_method_name(enum fence_record_method method)
{
    static const char *const names[] = {
        [FENCE_RECORD_UNKNOWN] = "unknown", [FENCE_RECORD_DRAINED] = "drained",
        [FENCE_RECORD_LEASE] = "lease",     [FENCE_RECORD_CONFIRMED] = "confirmed",
        [FENCE_RECORD_COMMAND] = "command", [FENCE_RECORD_RESERVATION] = "reservation",
        [FENCE_RECORD_CLEARED] = "cleared",
    };
    CHECK(method >= FENCE_RECORD_UNKNOWN && method <= FENCE_RECORD_CLEARED);
    return names[method];
}

const char *fence_cause_text(enum fence_cause cause)
{
    static const char *const texts[] = {
        [FENCE_CAUSE_UNKNOWN] = "",
        [FENCE_CAUSE_LEFT_CLUSTER] = "it is no longer in the cluster",
        [FENCE_CAUSE_DAEMON_STOPPED] = "its daemon has stopped",
        [FENCE_CAUSE_COLD_START] = "it did not unmount before the cluster last stopped",
    };
    CHECK(cause <= FENCE_CAUSE_COLD_START);
    return texts[cause];
}

// A total order, so that all nodes pick the same record. Of two times, the earlier is the closer to
// the fence.
static bool is_better(const struct fence_record *a, const struct fence_record *b)
{
    if (a->incarnation != b->incarnation)
        return a->incarnation > b->incarnation;
    if (a->node_id != b->node_id)
        return a->node_id > b->node_id;
    if (a->method != b->method)
        return a->method > b->method;
    if (a->time_s != b->time_s)
        return a->time_s < b->time_s;
    if (a->fencer_node_id != b->fencer_node_id)
        return a->fencer_node_id > b->fencer_node_id;
    if (a->cause != b->cause)
        return a->cause > b->cause;
    return strcmp(a->name, b->name) > 0;
}

// --- the history -----------------------------------------------------------------------------

static struct fence_record *find(struct fence_history *history, uint32_t node_id)
{
    for (uint32_t i = 0; i < history->count; i++) {
        if (history->records[i].node_id == node_id)
            return &history->records[i];
    }
    return NULL;
}

// Removes the oldest record, unless `record` is older still.
static bool make_space(struct fence_history *history, const struct fence_record *record)
{
    uint32_t oldest = 0;
    for (uint32_t i = 1; i < history->count; i++) {
        if (is_better(&history->records[oldest], &history->records[i]))
            oldest = i;
    }
    if (!is_better(record, &history->records[oldest]))
        return false;
    history->count--;
    for (uint32_t i = oldest; i < history->count; i++)
        history->records[i] = history->records[i + 1];
    return true;
}

static void insert(struct fence_history *history, const struct fence_record *record)
{
    CHECK(history->count < FENCE_HISTORY_RECORDS_MAX);
    uint32_t index = history->count++;
    for (; index > 0 && history->records[index - 1].node_id > record->node_id; index--)
        history->records[index] = history->records[index - 1];
    history->records[index] = *record;
}

void fence_history_add(struct fence_history *history, const struct fence_record *record)
{
    if (record->node_id == 0)
        return;
    struct fence_record *present = find(history, record->node_id);
    if (present != NULL && is_better(record, present))
        *present = *record;
    if (present != NULL)
        return;
    if (history->count < FENCE_HISTORY_RECORDS_MAX || make_space(history, record))
        insert(history, record);
}

void fence_history_merge(struct fence_history *history, const struct fence_history *other)
{
    for (uint32_t i = 0; i < other->count; i++)
        fence_history_add(history, &other->records[i]);
}

void fence_history_clear(struct fence_history *history, uint32_t node_id, uint64_t incarnation)
{
    const struct fence_record cleared = {
        .incarnation = incarnation, .node_id = node_id, .method = FENCE_RECORD_CLEARED};
    fence_history_add(history, &cleared);
}

void fence_history_note_mount(struct fence_history *history, uint32_t node_id, uint64_t incarnation)
{
    const struct fence_record *record = find(history, node_id);
    if (record != NULL && record->incarnation < incarnation)
        fence_history_clear(history, node_id, record->incarnation);
}

// A block that a recoverer wrote is no evidence. If a joiner dies before its first heartbeat, the
// block gets the joiner's incarnation and keeps the node id of the slot's previous user.
void fence_history_note_heartbeat(struct fence_history *history, uint32_t node_id,
                                  uint64_t incarnation, uint64_t recovered_incarnation)
{
    if (incarnation != recovered_incarnation)
        fence_history_note_mount(history, node_id, incarnation);
}

bool fence_history_equal(const struct fence_history *a, const struct fence_history *b)
{
    if (a->count != b->count)
        return false;
    for (uint32_t i = 0; i < a->count; i++) {
        if (is_better(&a->records[i], &b->records[i]) || is_better(&b->records[i], &a->records[i]))
            return false;
    }
    return true;
}

uint64_t fence_history_incarnation_max(const struct fence_history *history)
{
    uint64_t max = 0;
    for (uint32_t i = 0; i < history->count; i++) {
        if (history->records[i].incarnation > max)
            max = history->records[i].incarnation;
    }
    return max;
}

// --- blocks ----------------------------------------------------------------------------------

static struct block_expectation expectation(const struct geometry *g, uint32_t slot)
{
    return (struct block_expectation){
        .format_id = g->format_id,
        .address = geometry_fence_history_block(g, slot),
        .owner = slot,
        .type = BLOCK_TYPE_FENCE_HISTORY,
    };
}

static void encode_record(struct fence_record_disk *disk, const struct fence_record *record)
{
    disk->incarnation = le64_make(record->incarnation);
    disk->time_s = le64_make(record->time_s);
    disk->node_id = le32_make(record->node_id);
    disk->fencer_node_id = le32_make(record->fencer_node_id);
    disk->method = (uint8_t)record->method;
    disk->cause = (uint8_t)record->cause;
    memcpy(disk->name, record->name, strlen(record->name));
}

void fence_history_encode(void *block, const struct geometry *g, uint32_t slot,
                          const struct fence_history *history)
{
    const struct block_expectation identity = expectation(g, slot);
    struct fence_history_disk *disk = block;
    memset(disk, 0, sizeof(*disk));
    format_block_init(disk, &identity);
    disk->layout = le32_make(FENCE_HISTORY_LAYOUT);
    disk->record_count = le32_make(history->count);
    for (uint32_t i = 0; i < history->count; i++)
        encode_record(&disk->records[i], &history->records[i]);
    format_block_seal(disk, 0);
}

static bool record_is_valid(const struct fence_record_disk *disk)
{
    return disk->method >= FENCE_RECORD_UNKNOWN && disk->method <= FENCE_RECORD_CLEARED &&
           disk->cause <= FENCE_CAUSE_COLD_START && disk->name[sizeof(disk->name) - 1] == 0;
}

static bool content_is_valid(const struct fence_history_disk *disk)
{
    uint32_t count = le32_get(disk->record_count);
    if (le32_get(disk->layout) != FENCE_HISTORY_LAYOUT || count > FENCE_HISTORY_RECORDS_MAX)
        return false;
    for (uint32_t i = 0; i < count; i++) {
        if (!record_is_valid(&disk->records[i]))
            return false;
    }
    return true;
}

static struct fence_record decode_record(const struct fence_record_disk *disk)
{
    struct fence_record record = {
        .incarnation = le64_get(disk->incarnation),
        .time_s = le64_get(disk->time_s),
        .node_id = le32_get(disk->node_id),
        .fencer_node_id = le32_get(disk->fencer_node_id),
        .method = (enum fence_record_method)disk->method,
        .cause = (enum fence_cause)disk->cause,
    };
    fence_record_set_name(&record, (const char *)disk->name);
    return record;
}

int fence_history_merge_block(struct fence_history *history, const void *block,
                              const struct geometry *g, uint32_t slot)
{
    const struct block_expectation expected = expectation(g, slot);
    const struct fence_history_disk *disk = block;
    int result = format_block_verify(block, &expected);
    if (result != 0)
        return result;
    if (!content_is_valid(disk))
        return -ERROR_BLOCK_CONTENT;
    for (uint32_t i = 0; i < le32_get(disk->record_count); i++) {
        const struct fence_record record = decode_record(&disk->records[i]);
        fence_history_add(history, &record);
    }
    return 0;
}

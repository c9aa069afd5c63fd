// SPDX-License-Identifier: Apache-2.0
#include "fs/data/intent_log.h"

#include <string.h>
#include <sys/param.h>

// Each record begins at a multiple of this, so that a filling one has space for its header.
enum { UNIT_BYTES = 512 };
static_assert(sizeof(struct change_record) <= UNIT_BYTES);

static struct change_record *record_at(const struct intent_log *log, uint64_t position)
{
    return (void *)(uintptr_t)(log->bytes + position % log->capacity);
}

void intent_log_reset(struct intent_log *log, uint64_t capacity)
{
    log->head = 0;
    log->tail = 0;
    log->version = INTENT_LOG_VERSION;
    log->capacity = (uint32_t)MIN(MAX(capacity, INTENT_LOG_BYTES_MIN), INTENT_LOG_BYTES_MAX) /
                    UNIT_BYTES * UNIT_BYTES;
    log->progress.started_ticket = 0;
    log->progress.durable_ticket = 0;
    log->sealed_ticket = 0;
    log->is_being_repeated = false;
    log->has_lost_lock = false;
}

// An empty log begins again at the start of its memory, of which most is then never touched.
static void end_durable(struct intent_log *log)
{
    uint64_t tail = log->tail;
    while (tail < log->head && record_at(log, tail)->ticket <= log->progress.durable_ticket)
        tail += record_at(log, tail)->bytes;
    if (tail == log->head)
        tail = roundup(tail, log->capacity);
    log->tail = tail;
    log->head = MAX(tail, log->head);
}

bool intent_log_is_durable(struct intent_log *log, uint64_t position)
{
    end_durable(log);
    return log->tail >= position;
}

static uint32_t text_bytes(const char *text)
{
    return text != NULL ? (uint32_t)strlen(text) + 1 : 0;
}

static char *put(char *place, const void *bytes, size_t count)
{
    return count > 0 ? mempcpy(place, bytes, count) : place;
}

uint64_t intent_log_add(struct intent_log *log, const struct change_request *change,
                        const struct change_trace *trace, uint64_t earlier)
{
    const uint32_t name_bytes = text_bytes(change->name);
    const uint32_t second_bytes = text_bytes(change->second_name);
    const uint64_t bytes = roundup(
        sizeof(struct change_record) + name_bytes + second_bytes + change->data_bytes, UNIT_BYTES);
    end_durable(log);
    const uint64_t left = log->capacity - log->head % log->capacity;
    const uint64_t position = log->head + (bytes > left ? left : 0);
    if (position + bytes - log->tail > log->capacity)
        return 0;
    if (position != log->head)
        *record_at(log, log->head) = (struct change_record){.bytes = (uint32_t)left};
    struct change_record *record = record_at(log, position);
    *record = (struct change_record){.bytes = (uint32_t)bytes,
                                     .name_bytes = name_bytes,
                                     .second_bytes = second_bytes,
                                     .data_bytes = (uint32_t)change->data_bytes,
                                     .ticket = trace->ticket,
                                     .earlier = earlier,
                                     .trace = *trace,
                                     .of = change->of};
    char *end = put(record->text, change->name, name_bytes);
    put(put(end, change->second_name, second_bytes), change->data, change->data_bytes);
    log->head = position + bytes;
    return position + 1;
}

void intent_log_set_pending(struct intent_log *log, uint64_t last, uint64_t ticket, uint64_t stamp)
{
    while (last != 0) {
        struct change_record *record = record_at(log, last - 1);
        last = record->earlier;
        record->trace.inodes[0].stamp = stamp;
        record->ticket = ticket;
    }
}

void intent_log_note_seal(struct intent_log *log, struct sealed_inode inode)
{
    if (log->sealed_ticket != log->progress.started_ticket + 1) {
        log->sealed_count = 0;
        log->sealed_ticket = log->progress.started_ticket + 1;
    }
    if (log->sealed_count < INTENT_LOG_SEALED_MAX) {
        log->sealed[log->sealed_count] = inode;
        log->sealed_count++;
    }
}

void intent_log_keep_mtime(struct intent_log *log, uint64_t last)
{
    for (; last != 0; last = record_at(log, last - 1)->earlier)
        record_at(log, last - 1)->keeps_mtime = true;
}

static bool is_terminated(const char *text, uint32_t bytes)
{
    return bytes == 0 || text[bytes - 1] == '\0';
}

// The worker that wrote it may have died of a fault in its memory.
static bool is_valid(const struct change_record *record, uint64_t bytes_max)
{
    const uint64_t used =
        sizeof(*record) + (uint64_t)record->name_bytes + record->second_bytes + record->data_bytes;
    return record->bytes % UNIT_BYTES == 0 && used <= record->bytes && record->bytes <= bytes_max &&
           record->of.kind <= CHANGE_WRITE && record->trace.count <= CHANGE_INODES_MAX &&
           (record->trace.count > 0 || record->of.kind == CHANGE_FILLER) &&
           is_terminated(record->text, record->name_bytes) &&
           is_terminated(record->text + record->name_bytes, record->second_bytes);
}

const struct change_record *intent_log_next(const struct intent_log *log, uint64_t *position)
{
    if (log->version != INTENT_LOG_VERSION || log->capacity < INTENT_LOG_BYTES_MIN ||
        log->capacity > INTENT_LOG_BYTES_MAX || *position % UNIT_BYTES != 0 ||
        log->head - log->tail > log->capacity)
        return NULL;
    while (*position < log->head) {
        const struct change_record *record = record_at(log, *position);
        if (!is_valid(record, log->capacity - *position % log->capacity))
            return NULL;
        *position += record->bytes;
        if (record->of.kind != CHANGE_FILLER)
            return record;
    }
    return NULL;
}

struct change_request change_of_record(const struct change_record *record)
{
    const char *second = record->text + record->name_bytes;
    return (struct change_request){.of = record->of,
                                   .name = record->name_bytes > 0 ? record->text : NULL,
                                   .second_name = record->second_bytes > 0 ? second : NULL,
                                   .data = second + record->second_bytes,
                                   .data_bytes = record->data_bytes};
}

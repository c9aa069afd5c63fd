// SPDX-License-Identifier: Apache-2.0
// Errors of the file are ignored: it only matters if the worker also dies before it can write.
#include "fs/events/event_queue.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/event_post.h"

static bool has_space(const struct event_queue *queue, const struct event_record *record)
{
    uint32_t class = event_record_class(record), same = 0;
    for (uint32_t i = 0; i < queue->count; i++)
        same += queue->events[i]->class == class;
    return same < EVENT_QUEUE_CLASS_MAX &&
           queue->count < (record->level == EVENT_INFO ? EVENT_QUEUE_INFO_MAX : EVENT_QUEUE_MAX);
}

static struct queued_event *insert(struct event_queue *queue, const struct event_record *record,
                                   uint64_t now_ns)
{
    uint8_t bytes[EVENT_RECORD_BYTES_MAX];
    size_t length = event_record_encode(record, queue->seed, bytes);
    struct queued_event *event = memory_new(sizeof(*event) + length);
    memcpy(event->bytes, bytes, length);
    CHECK(event_record_decode(event->bytes, length, queue->seed, &event->record) == length);
    event->class = event_record_class(&event->record);
    event->change = ++*queue->change_count;
    event->queued_ns = now_ns;
    event->length = length;
    CHECK(queue->count < EVENT_QUEUE_MAX);
    queue->events[queue->count++] = event;
    return event;
}

static void load(struct event_queue *queue)
{
    const size_t bytes_max = (size_t)EVENT_QUEUE_MAX * EVENT_RECORD_BYTES_MAX;
    struct event_record record;
    struct stat status;
    CLEANUP_CLOSE int file = open(queue->path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (file < 0 || fstat(file, &status) != 0)
        return;
    size_t size = (size_t)status.st_size < bytes_max ? (size_t)status.st_size : bytes_max;
    CLEANUP_FREE uint8_t *bytes = memory_new(size + 1);
    ssize_t got = read(file, bytes, size);
    size = got > 0 ? (size_t)got : 0;
    for (size_t offset = 0, length; queue->count < EVENT_QUEUE_MAX; offset += length) {
        length = event_record_decode(bytes + offset, size - offset, queue->seed, &record);
        if (length == 0)
            break;
        insert(queue, &record, 0);
    }
    event_queue_save(queue); // without a partial record at its end
}

void event_queue_init(struct event_queue *queue, const char *path, uint32_t seed,
                      uint64_t *change_count)
{
    queue->count = 0;
    queue->seed = seed;
    queue->change_count = change_count;
    text_copy(queue->path, sizeof(queue->path), path != NULL ? path : "");
    if (path != NULL)
        load(queue);
}

void event_queue_deinit(struct event_queue *queue)
{
    event_queue_remove(queue, 0, queue->count);
}

static void write_file(const struct event_queue *queue, int flags, const void *bytes, size_t length)
{
    CLEANUP_CLOSE int file =
        open(queue->path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW | flags, 0600);
    if (file >= 0 && write(file, bytes, length) < 0)
        return;
}

bool event_queue_add(struct event_queue *queue, const struct event_record *record, uint64_t now_ns)
{
    if (!has_space(queue, record))
        return false;
    const struct queued_event *event = insert(queue, record, now_ns);
    if (queue->path[0] != '\0')
        write_file(queue, O_APPEND, event->bytes, event->length);
    return true;
}

void event_queue_remove(struct event_queue *queue, uint32_t first, uint32_t count)
{
    CHECK(first + count <= queue->count);
    for (uint32_t i = first; i < first + count; i++)
        free(queue->events[i]);
    queue->count -= count;
    for (uint32_t i = first; i < queue->count; i++)
        queue->events[i] = queue->events[i + count];
}

void event_queue_save(const struct event_queue *queue)
{
    size_t length = 0;
    if (queue->path[0] == '\0')
        return;
    if (queue->count == 0) {
        unlink(queue->path);
        return;
    }
    CLEANUP_FREE uint8_t *bytes = memory_resize(NULL, queue->count, EVENT_RECORD_BYTES_MAX);
    for (uint32_t i = 0; i < queue->count; i++) {
        memcpy(bytes + length, queue->events[i]->bytes, queue->events[i]->length);
        length += queue->events[i]->length;
    }
    write_file(queue, O_TRUNC, bytes, length);
}

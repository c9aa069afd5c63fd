// SPDX-License-Identifier: Apache-2.0
// A gap is a run of sections that cannot be read. A file's changes ascend, so the gap has had those
// between the last good one and the next:
//
//   file a │ data 0+1M │ ▒▒▒▒▒▒▒▒ │ data 3M+1M │ file b       a loses 1M to 3M
//
// A gap can also hide the beginning of another file. The index tells that. Without one, the changes
// after a gap are used only if it cannot have done so.
#include "hypervisor/storage/restoring/backup_salvage.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/host/progress.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"

enum {
    HEAD_BYTES = sizeof(struct section_head_wire),
    DATA_OVERHEAD_BYTES = HEAD_BYTES + sizeof(le64_t),
    BLOCK_BYTES = 4096,
    SEARCH_BYTES = 64 << 10,
};

enum gap { GAP_NONE, GAP_OF_DATA, GAP_UNKNOWN };

// The ranges of the stream whose reads have failed.
struct misses {
    struct miss {
        uint64_t at, length;
    } * each;
    size_t count;
};

struct salvage {
    struct misses *misses;
    struct backup_input input;
    struct backup_target *target;
    uint64_t size, at; // of the stream
    struct json_object *index;
    size_t next_entry;
    enum gap gap;
    uint64_t gap_at;
    bool has_file, may_lack_names;
    struct backup_file file;
    uint64_t done; // the end of its last change
};

// --- outages -------------------------------------------------------------------------------------

static void add_miss(const struct salvage *s, uint64_t at, uint64_t length)
{
    s->misses->each = memory_resize(s->misses->each, s->misses->count + 1, sizeof(struct miss));
    s->misses->each[s->misses->count++] = (struct miss){at, length};
}

static ssize_t read_at(const struct salvage *s, void *bytes, size_t length, uint64_t at)
{
    ssize_t count = pread(s->input.stream.file, bytes, length, (off_t)at);
    if (count < (ssize_t)length && at + length <= s->size)
        add_miss(s, at, length);
    return count;
}

// 0 if it can be read now.
static int read_again(const struct salvage *s, struct miss miss)
{
    for (ssize_t count = 1; count > 0 && miss.length > 0;
         miss.at += (uint64_t)count, miss.length -= (uint64_t)count) {
        count = pread(s->input.stream.file, s->input.stream.bytes,
                      MIN(miss.length, (uint64_t)SEARCH_BYTES), (off_t)miss.at);
        if (count < 0)
            return errno;
    }
    return 0;
}

static bool is_bad_block(int error)
{
    return error == EIO || error == EUCLEAN || error == EBADMSG || error == ENODATA;
}

// A bad sector fails each time, while its file system answers before and after.
static bool check_no_outage(const struct salvage *s)
{
    struct statfs status;
    bool is_damage = s->misses->count == 0 || fstatfs(s->input.stream.file, &status) == 0;
    for (size_t i = 0; is_damage && i < s->misses->count; i++)
        is_damage = is_bad_block(read_again(s, s->misses->each[i])) &&
                    fstatfs(s->input.stream.file, &status) == 0;
    if (!is_damage)
        text_fail(s->target->why, CODE_PLACE,
                  "the backup's storage has failed for a while, which is no damage; try again");
    return is_damage;
}

// --- finding sections ----------------------------------------------------------------------------

static bool read_head(const struct salvage *s, uint64_t at, struct section_head_wire *head)
{
    return read_at(s, head, HEAD_BYTES, at) == HEAD_BYTES && section_head_is_valid(head);
}

static bool read_section(struct salvage *s, uint64_t at)
{
    struct section_stream *from = &s->input.stream;
    text_init(from->why, from->why->bytes, from->why->capacity);
    struct section_head_wire head;
    from->error = 0;
    if (lseek(from->file, (off_t)at, SEEK_SET) >= 0 && section_get(from))
        return true;
    if (from->error != 0 && at < s->size)
        add_miss(s, at, HEAD_BYTES + (read_head(s, at, &head) ? le32_get(head.length) : 0));
    return false;
}

static void read_index(struct salvage *s)
{
    const struct section_stream *from = &s->input.stream;
    le32_t length;
    if (s->size > sizeof(length) &&
        read_at(s, &length, sizeof(length), s->size - sizeof(length)) == sizeof(length) &&
        read_section(s, s->size - le32_get(length) - HEAD_BYTES) && section_is(from, "end") &&
        from->length > sizeof(length))
        s->index = json_parse((const char *)from->bytes, from->length - sizeof(length),
                              JSON_TOKENER_DEFAULT_DEPTH, 0)
                       .value;
}

// A guest's disk can contain a backup. Its sections lead no further than to our next head.
static bool leads_on(const struct salvage *s, uint64_t from)
{
    struct section_head_wire head;
    for (uint64_t at = from; at != s->size; at += HEAD_BYTES + le32_get(head.length)) {
        if (!read_head(s, at, &head))
            return false;
        if (at - from >= BACKUP_DATA_BYTES_MAX)
            break;
    }
    return true;
}

static uint64_t find_section(const struct salvage *s)
{
    uint8_t *bytes = s->input.stream.bytes;
    for (uint64_t at = s->at; at < s->size; at += SEARCH_BYTES) {
        ssize_t count =
            read_at(s, bytes, MIN((uint64_t)SEARCH_BYTES + HEAD_BYTES, s->size - at), at);
        for (ssize_t i = 1; i + HEAD_BYTES <= count; i++) {
            struct section_head_wire head;
            memcpy(&head, bytes + i, HEAD_BYTES);
            if (*head.name != '\0' && section_head_is_valid(&head) && leads_on(s, at + (uint64_t)i))
                return at + (uint64_t)i;
        }
    }
    return s->size;
}

// --- using them ----------------------------------------------------------------------------------

static void end_file(struct salvage *s)
{
    if (s->has_file && s->gap != GAP_NONE)
        backup_target_lose(s->target, s->done, s->file.size);
    s->may_lack_names |= s->index == NULL && s->gap == GAP_UNKNOWN;
    s->has_file = false;
}

static bool begin_file(struct salvage *s, const struct backup_file *file)
{
    end_file(s);
    s->file = *file;
    s->has_file = true;
    s->done = 0;
    return backup_target_begin_file(s->target, file);
}

static bool follow_index(struct salvage *s)
{
    for (; s->next_entry < json_length(s->index); s->next_entry++) {
        struct json_object *entry = json_at(s->index, s->next_entry);
        struct backup_file file = {.size = json_number(entry, "size")};
        if (json_number(entry, "at") > s->at)
            break;
        text_copy(file.name, sizeof(file.name), json_text(entry, "name"));
        if (!begin_file(s, &file) ||
            (json_flag(entry, "whole") &&
             !backup_target_change(s->target, &(struct backup_change){.length = file.size})))
            return false;
    }
    return true;
}

// Without an index, the gap must have exactly the size of the data in between.
static bool is_of_same_file(const struct salvage *s, const struct backup_change *change)
{
    uint64_t data = change->offset - s->done, heads = s->at - s->gap_at - data;
    return s->index != NULL || s->gap != GAP_UNKNOWN ||
           (change->offset > s->done && heads % DATA_OVERHEAD_BYTES == 0 &&
            heads / DATA_OVERHEAD_BYTES <= data / BLOCK_BYTES);
}

static bool take_change(struct salvage *s)
{
    struct backup_change change;
    if (!s->has_file || !backup_input_decode(&s->input, &s->file, &change) ||
        !is_of_same_file(s, &change)) {
        s->gap = GAP_UNKNOWN;
        end_file(s);
        return true;
    }
    if (s->gap != GAP_NONE)
        backup_target_lose(s->target, s->done, change.offset);
    s->gap = GAP_NONE;
    if (change.data != NULL || change.length < s->file.size)
        s->done = change.offset + change.length;
    return backup_target_change(s->target, &change);
}

static bool take_section(struct salvage *s)
{
    struct backup_file file;
    if (section_is(&s->input.stream, "backup"))
        return true;
    if (!section_is(&s->input.stream, "file") || !backup_input_file(&s->input, &file))
        return take_change(s);
    bool is_begun = s->index != NULL || begin_file(s, &file);
    s->gap = GAP_NONE;
    return is_begun;
}

// `name` is that of the section, or "" if its head is damaged too.
static void widen_gap(struct salvage *s, const char *name)
{
    bool is_data = strcmp(name, "data") == 0 || strcmp(name, "zstd") == 0;
    if (s->gap == GAP_NONE)
        s->gap_at = s->at;
    s->gap = is_data && s->gap != GAP_UNKNOWN ? GAP_OF_DATA : GAP_UNKNOWN;
}

static bool read_all(struct salvage *s, struct progress *progress, bool *is_damaged)
{
    const struct text *problem = s->input.stream.why;
    for (;;) {
        struct section_head_wire head;
        bool has_head = read_head(s, s->at, &head), is_whole = has_head && read_section(s, s->at);
        if (has_head && problem->code == CODE_OTHER_RELEASE) {
            text_fail(s->target->why, problem->code, "%s", problem->bytes);
            return false;
        }
        *is_damaged |= !is_whole;
        if (!follow_index(s))
            return false;
        if (has_head && strcmp(head.name, "end") == 0)
            return true;
        if (!is_whole)
            widen_gap(s, has_head ? head.name : "");
        else if (!take_section(s))
            return false;
        if (s->at >= s->size)
            return true;
        s->at = has_head ? s->at + HEAD_BYTES + le32_get(head.length) : find_section(s);
        progress_update(progress, clock_now_ns(CLOCK_MONOTONIC), s->at, s->size);
    }
}

bool backup_salvage(int file, struct backup_target *target, bool *is_damaged)
{
    struct stat found = {.st_size = 0};
    struct misses misses = {.count = 0};
    struct progress progress;
    TEXT(problem, NAME_MAX);
    if (file >= 0 && fstat(file, &found) != 0) {
        text_fail(target->why, CODE_PLACE, "the backup's storage does not answer: %s",
                  strerror(errno));
        return false;
    }
    struct salvage s = {.misses = &misses,
                        .target = target,
                        .size = S_ISREG(found.st_mode) ? (uint64_t)found.st_size : 0};
    section_stream_open(&s.input.stream, fcntl(file, F_DUPFD_CLOEXEC, 0), "the backup", &problem);
    s.input.stream.version = BACKUP_COMPRESSED_VERSION;
    *is_damaged = false;
    read_index(&s);
    progress_init(&progress);
    progress_begin(&progress, "salvaging", "B");
    bool is_done = read_all(&s, &progress, is_damaged);
    progress_clear(&progress);
    if (is_done && s.size > 0 && !check_no_outage(&s))
        is_done = *is_damaged = false;
    free(misses.each);
    if (is_done)
        end_file(&s);
    json_object_put(s.index);
    backup_input_close(&s.input);
    return is_done && backup_target_end_backup(target, !s.may_lack_names);
}

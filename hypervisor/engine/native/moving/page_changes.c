// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/page_changes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <zstd.h>

#include "base/cleanup.h"
#include "base/memory.h"

struct record_wire {
    le64_t page, lines;
};

enum {
    PAGE = GUEST_RAM_PAGE_BYTES,
    LINE = PAGE / 64,
    RECORD_BYTES_MAX = sizeof(struct record_wire) + PAGE,
    RECORDS_BYTES_MAX = 256 << 10, // the standby works on one section while the next is made
    FLAGS_BYTES = sizeof(le32_t),
    IS_ZSTD = 1,
};

// --- sending -------------------------------------------------------------------------------------

void change_sender_init(struct change_sender *sender, struct section_stream *to, bool compresses)
{
    *sender = (struct change_sender){.to = to,
                                     .compressor = compresses ? ZSTD_createCCtx() : NULL,
                                     .records = memory_new(RECORDS_BYTES_MAX)};
}

void change_sender_deinit(struct change_sender *sender)
{
    ZSTD_freeCCtx(sender->compressor);
    free(sender->records);
}

// A call of memcmp for each line would cost more than the comparison.
static bool is_same_line(const uint8_t *a, const uint8_t *b)
{
    for (size_t at = 0; at < LINE; at += sizeof(uint64_t)) {
        if (memcmp(a + at, b + at, sizeof(uint64_t)) != 0)
            return false;
    }
    return true;
}

bool change_sender_add(struct change_sender *sender, uint64_t page, const uint8_t *bytes,
                       const uint8_t *theirs)
{
    static const uint8_t zeroes[PAGE];
    const uint8_t *before = theirs != NULL ? theirs : zeroes;
    uint8_t *record = sender->records + sender->length;
    size_t length = sizeof(struct record_wire);
    uint64_t lines = 0;
    if (theirs != NULL && memcmp(bytes, theirs, PAGE) == 0)
        return true;
    for (size_t at = 0; at < PAGE; at += LINE) {
        if (is_same_line(bytes + at, before + at))
            continue;
        memcpy(record + length, bytes + at, LINE);
        length += LINE;
        lines |= UINT64_C(1) << at / LINE;
    }
    const struct record_wire wire = {le64_make(2 * page + (theirs == NULL)), le64_make(lines)};
    memcpy(record, &wire, sizeof(wire));
    sender->length += length;
    return sender->length + RECORD_BYTES_MAX <= RECORDS_BYTES_MAX || change_sender_flush(sender);
}

bool change_sender_flush(struct change_sender *sender)
{
    uint8_t *section = sender->to->bytes, *data = section + FLAGS_BYTES;
    size_t length = sender->length;
    if (length == 0)
        return true;
    size_t packed = sender->compressor != NULL ? ZSTD_compressCCtx(sender->compressor, data, length,
                                                                   sender->records, length, 1)
                                               : length;
    bool is_packed = !ZSTD_isError(packed) && packed < length;
    const le32_t flags = le32_make(is_packed ? IS_ZSTD : 0);
    memcpy(section, &flags, FLAGS_BYTES);
    if (!is_packed)
        memcpy(data, sender->records, length);
    length = FLAGS_BYTES + (is_packed ? packed : length);
    sender->length = 0;
    sender->sent_bytes += length;
    return section_put(sender->to, "changes", section, length);
}

// --- receiving -----------------------------------------------------------------------------------

static bool refuse(struct section_stream *from)
{
    return section_stream_fail(from, "a \"changes\" section does not match this VM's memory");
}

static bool apply(const struct record_wire *wire, const uint8_t *data, page_reader *read,
                  const struct page_store *store)
{
    uint8_t bytes[PAGE];
    uint64_t page = le64_get(wire->page) / 2;
    if (le64_get(wire->page) % 2 != 0)
        memset(bytes, 0, PAGE);
    else if (!read(store->context, page, 1, bytes))
        return false;
    for (uint64_t lines = le64_get(wire->lines); lines != 0; lines &= lines - 1, data += LINE)
        memcpy(bytes + (size_t)__builtin_ctzll(lines) * LINE, data, LINE);
    return store->put(store->context, page, bytes);
}

static bool apply_all(struct section_stream *from, const uint8_t *records, size_t length,
                      page_reader *read, const struct page_store *store)
{
    struct record_wire wire;
    size_t at = 0;
    while (length - at >= sizeof(wire)) {
        memcpy(&wire, records + at, sizeof(wire));
        at += sizeof(wire);
        size_t data_bytes = (size_t)__builtin_popcountll(le64_get(wire.lines)) * LINE;
        if (le64_get(wire.page) / 2 >= store->page_count || data_bytes > length - at)
            return refuse(from);
        if (!apply(&wire, records + at, read, store))
            return section_stream_fail(from, "cannot write the guest's memory: %s",
                                       strerror(errno));
        at += data_bytes;
    }
    return at == length || refuse(from);
}

bool page_changes_unpack(struct section_stream *from, page_reader *read,
                         const struct page_store *store)
{
    le32_t flags;
    if (from->length < FLAGS_BYTES)
        return refuse(from);
    memcpy(&flags, from->bytes, FLAGS_BYTES);
    const uint8_t *data = from->bytes + FLAGS_BYTES;
    size_t length = from->length - FLAGS_BYTES;
    if (le32_get(flags) != IS_ZSTD)
        return le32_get(flags) == 0 ? apply_all(from, data, length, read, store) : refuse(from);
    CLEANUP_FREE uint8_t *plain = memory_resize(NULL, RECORDS_BYTES_MAX, 1);
    length = ZSTD_decompress(plain, RECORDS_BYTES_MAX, data, length);
    return ZSTD_isError(length) ? refuse(from) : apply_all(from, plain, length, read, store);
}

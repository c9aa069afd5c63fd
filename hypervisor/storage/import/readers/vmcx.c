// SPDX-License-Identifier: Apache-2.0
// Turns a .vmcx file into a tree of XML elements, which hyperv.c interprets.
#include "hypervisor/storage/import/readers/vmcx.h"

#include <inttypes.h>
#include <string.h>
#include <zlib.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/readers/charset.h"
#include "hypervisor/storage/import/readers/xml.h"

enum { TABLES_MAX = 1 << 16, OBJECT_TABLES_MAX = 64, ENTRIES_MAX = 50000, DEPTH_MAX = 32 };

struct table {
    const uint8_t *bytes; // NULL: no table has this index
    uint32_t length;
    uint16_t sequence;
};

struct entry {
    uint64_t place, parent; // the table's index in the upper half, and the offset in it
    xmlNode *element;
    uint32_t sequence;
    bool is_node;
};

struct reader {
    const uint8_t *bytes;
    size_t length;
    bool verifies;
    struct table tables[TABLES_MAX];
    struct entry entries[ENTRIES_MAX]; // sorted by place
    size_t entry_count, text_bytes;
    xmlDoc *document;
    struct text *why;
};

static bool refuse(const struct reader *reader, const char *what)
{
    text_fail(reader->why, CODE_SOURCE, "it is damaged, incomplete or not a .vmcx file: %s", what);
    return false;
}

// NULL if the range is not in the file.
static const void *locate(const struct reader *reader, uint64_t offset, uint64_t length)
{
    return offset <= reader->length && length <= reader->length - offset ? reader->bytes + offset
                                                                         : NULL;
}

static bool is_intact(const struct reader *reader, const void *structure, size_t length,
                      size_t checksum_at)
{
    const uint8_t *bytes = structure;
    const le32_t zero = {0};
    le32_t stated;
    size_t rest = checksum_at + sizeof(stated);
    memcpy(&stated, bytes + checksum_at, sizeof(stated));
    uLong sum = crc32_z(crc32_z(0, bytes, checksum_at), (const uint8_t *)&zero, sizeof(zero));
    return !reader->verifies || crc32_z(sum, bytes + rest, length - rest) == le32_get(stated);
}

#define IS_INTACT(reader, structure)                                                               \
    is_intact(reader, structure, sizeof(*(structure)), offsetof(__typeof__(*(structure)), checksum))

// Sequence numbers wrap around.
static bool is_later(uint16_t one, uint16_t other)
{
    return (int16_t)(one - other) > 0;
}

// --- finding the tables --------------------------------------------------------------------------

static bool read_header(const struct reader *reader)
{
    const struct vmcx_header_disk *header = NULL;
    for (uint64_t at = 0; at <= VMCX_SECOND_HEADER_AT; at += VMCX_SECOND_HEADER_AT) {
        const struct vmcx_header_disk *copy = locate(reader, at, sizeof(*copy));
        if (copy != NULL && le32_get(copy->magic) == VMCX_MAGIC && IS_INTACT(reader, copy) &&
            (header == NULL || is_later(le16_get(copy->sequence), le16_get(header->sequence))))
            header = copy;
    }
    if (header == NULL)
        return refuse(reader, "it has no valid header");
    if (le32_get(header->version) != VMCX_VERSION) {
        text_fail(reader->why, CODE_SOURCE, "its format version 0x%x is not supported",
                  le32_get(header->version));
        return false;
    }
    const struct vmcx_log_disk *log = locate(reader, le64_get(header->log_offset), sizeof(*log));
    if (log == NULL || le32_get(log->magic) != VMCX_LOG_MAGIC)
        return refuse(reader, "it has no replay log");
    return le32_get(log->entry_count) == 0 ||
           refuse(reader, "Hyper-V had not finished writing it; export the VM again");
}

static bool add_table(struct reader *reader, const struct vmcx_object_disk *object)
{
    uint32_t length = le32_get(object->bytes);
    const struct vmcx_keys_disk *keys = locate(reader, le64_get(object->offset), length);
    if (keys == NULL || length < sizeof(*keys) || le16_get(keys->magic) != VMCX_KEYS_MAGIC ||
        le16_get(keys->index) == 0 || !IS_INTACT(reader, keys))
        return refuse(reader, "a key table is invalid");
    struct table *table = &reader->tables[le16_get(keys->index)];
    if (table->bytes == NULL || is_later(le16_get(keys->sequence), table->sequence))
        *table = (struct table){(const uint8_t *)keys, length, le16_get(keys->sequence)};
    return true;
}

static bool find_tables(struct reader *reader)
{
    uint64_t offsets[OBJECT_TABLES_MAX] = {VMCX_OBJECTS_AT};
    for (size_t next = 0, count = 1; next < count; next++) {
        const struct vmcx_objects_disk *head = locate(reader, offsets[next], sizeof(*head));
        const struct vmcx_object_disk *objects =
            head != NULL ? locate(reader, offsets[next] + sizeof(*head),
                                  (uint64_t)le32_get(head->count) * sizeof(*objects))
                         : NULL;
        if (objects == NULL || le32_get(head->magic) != VMCX_OBJECTS_MAGIC)
            return refuse(reader, "an object table is invalid");
        for (const struct vmcx_object_disk *at = objects; at < objects + le32_get(head->count);
             at++) {
            if (at->type == VMCX_NO_OBJECT && at->flags == 0)
                continue;
            if (!IS_INTACT(reader, at) || count == OBJECT_TABLES_MAX)
                return refuse(reader, "an object table is invalid");
            if (at->type == VMCX_OBJECT_TABLE)
                offsets[count++] = le64_get(at->offset);
            if (at->type == VMCX_KEY_TABLE && !add_table(reader, at))
                return false;
        }
    }
    return true;
}

// --- entries -------------------------------------------------------------------------------------

// The bytes of the value that begins with these eight; more than any entry has for an unknown type.
static uint64_t measure_value(const struct vmcx_entry_disk *entry, uint64_t beginning)
{
    enum { NODE_BYTES = 12 };
    if ((entry->flags & VMCX_VALUE_IS_ELSEWHERE) != 0)
        return entry->type == VMCX_STRING || entry->type == VMCX_BYTES
                   ? sizeof(struct vmcx_pointer_disk)
                   : UINT64_MAX;
    switch (entry->type) {
    case VMCX_SIGNED:
    case VMCX_UNSIGNED:
    case VMCX_REAL:
        return sizeof(le64_t);
    case VMCX_STRING:
    case VMCX_BYTES:
        return sizeof(le32_t) + (uint32_t)beginning;
    case VMCX_FLAG:
        return sizeof(le32_t);
    case VMCX_NODE:
        return NODE_BYTES;
    default:
        return UINT64_MAX;
    }
}

// An invalid string must not stay empty, which would mean a drive without a disk. The mark tells
// charset_decode what the rest is.
static bool add_string(struct reader *reader, xmlNode *element, const void *bytes, size_t length)
{
    static const uint8_t mark[] = {0xff, 0xfe};
    TEXT(ignored, 1); // an invalid string becomes "?"
    reader->text_bytes += length;
    if (bytes == NULL || reader->text_bytes > SOURCE_BYTES_MAX)
        return refuse(reader, "a long value is invalid");
    CLEANUP_FREE char *marked = memory_new(sizeof(mark) + length);
    memcpy(mempcpy(marked, mark, sizeof(mark)), bytes, length);
    CLEANUP_FREE char *string =
        length > 0 ? charset_decode(marked, sizeof(mark) + length, "", &ignored) : NULL;
    if (length > 0)
        xmlNodeAddContent(element, (const xmlChar *)(string != NULL ? string : "?"));
    return true;
}

static bool add_value(struct reader *reader, xmlNode *element, const struct vmcx_entry_disk *entry,
                      const uint8_t *value, uint64_t beginning)
{
    const struct vmcx_pointer_disk *pointer = (const struct vmcx_pointer_disk *)value;
    uint32_t length = (uint32_t)beginning;
    TEXT(text, 32);
    if (entry->type == VMCX_STRING)
        return add_string(reader, element,
                          (entry->flags & VMCX_VALUE_IS_ELSEWHERE) != 0
                              ? locate(reader, le64_get(pointer->offset), length)
                              : value + sizeof(le32_t),
                          length);
    if ((entry->type == VMCX_BYTES && length > 0) || entry->type == VMCX_REAL)
        text_add(&text, "?"); // none is interpreted, but the plan lists what has a value
    if (entry->type == VMCX_UNSIGNED)
        text_add(&text, "%" PRIu64, beginning);
    if (entry->type == VMCX_SIGNED)
        text_add(&text, "%" PRId64, (int64_t)beginning);
    if (entry->type == VMCX_FLAG)
        text_add(&text, "%s", length != 0 ? "True" : "False");
    if (text.length > 0)
        xmlNodeAddContent(element, (const xmlChar *)text.bytes);
    return true;
}

static bool add_entry(struct reader *reader, const struct vmcx_entry_disk *entry, uint64_t place)
{
    const char *name = (const char *)(entry + 1);
    size_t head_bytes = sizeof(*entry) + entry->name_bytes;
    le64_t beginning = {0};
    if (entry->name_bytes == 0 || head_bytes > le32_get(entry->bytes) ||
        name[entry->name_bytes - 1] != '\0' || reader->entry_count == ENTRIES_MAX)
        return refuse(reader, "a key is invalid");
    const uint8_t *value = (const uint8_t *)entry + head_bytes;
    size_t left = le32_get(entry->bytes) - head_bytes;
    memcpy(&beginning, value, left < sizeof(beginning) ? left : sizeof(beginning));
    uint64_t value_bytes = measure_value(entry, le64_get(beginning));
    if (value_bytes > left || !is_intact(reader, entry, head_bytes + value_bytes,
                                         offsetof(struct vmcx_entry_disk, checksum)))
        return refuse(reader, "a value is invalid");
    xmlNode *element = xmlNewDocNode(reader->document, NULL, (const xmlChar *)name, NULL);
    xmlAddChild(xmlDocGetRootElement(reader->document), element);
    reader->entries[reader->entry_count++] = (struct entry){
        place, (uint64_t)le16_get(entry->parent_table) << 32 | le32_get(entry->parent_offset),
        element, le32_get(entry->sequence), entry->type == VMCX_NODE};
    return add_value(reader, element, entry, value, le64_get(beginning));
}

static bool read_entries(struct reader *reader)
{
    for (uint64_t index = 0; index < TABLES_MAX; index++) {
        const struct table *table = &reader->tables[index];
        const struct vmcx_entry_disk *entry;
        for (size_t at = sizeof(struct vmcx_keys_disk); at + sizeof(*entry) <= table->length;
             at += le32_get(entry->bytes)) {
            entry = (const struct vmcx_entry_disk *)(table->bytes + at);
            // Entries should fill the table, but Microsoft's reader accepts an unused end too.
            if (memory_is_zero(entry, table->length - at))
                break;
            if (le32_get(entry->bytes) < sizeof(*entry) ||
                le32_get(entry->bytes) > table->length - at)
                return refuse(reader, "a key table is invalid");
            if (entry->type != VMCX_FREE && !add_entry(reader, entry, index << 32 | at))
                return false;
        }
    }
    return true;
}

// --- the tree ------------------------------------------------------------------------------------

static int compare_places(const void *one, const void *other)
{
    uint64_t a = ((const struct entry *)one)->place, b = ((const struct entry *)other)->place;
    return (a > b) - (a < b);
}

static bool is_at_top(const struct entry *entry)
{
    return entry->parent >> 32 == 0;
}

static const struct entry *find_parent(const struct reader *reader, const struct entry *entry)
{
    const struct entry wanted = {.place = entry->parent};
    const struct entry *parent =
        bsearch(&wanted, reader->entries, reader->entry_count, sizeof(wanted), compare_places);
    return parent != NULL && parent->is_node ? parent : NULL;
}

static int compare_sequences(const void *one, const void *other)
{
    uint32_t a = ((const struct entry *)one)->sequence, b = ((const struct entry *)other)->sequence;
    return a != b ? (a > b) - (a < b) : compare_places(one, other);
}

// All elements begin below the document's root, which frees them whatever happens here.
static bool link_entries(const struct reader *reader)
{
    size_t count = reader->entry_count;
    CLEANUP_FREE struct entry *ordered = memory_new((count + 1) * sizeof(*ordered));
    memcpy(ordered, reader->entries, count * sizeof(*ordered));
    qsort(ordered, count, sizeof(*ordered), compare_sequences);
    for (const struct entry *at = ordered; at < ordered + count; at++) {
        const struct entry *top = at;
        for (unsigned depth = 0; top != NULL && !is_at_top(top); depth++)
            top = depth < DEPTH_MAX ? find_parent(reader, top) : NULL;
        if (top == NULL)
            return refuse(reader, "a key has no valid parent");
        if (is_at_top(at))
            continue;
        xmlUnlinkNode(at->element);
        xmlAddChild(find_parent(reader, at)->element, at->element);
    }
    return true;
}

static bool read_file(const char *bytes, size_t length, bool verifies, struct source_vm *vm,
                      struct text *why)
{
    CLEANUP_FREE struct reader *reader = memory_new(sizeof(*reader));
    reader->bytes = (const uint8_t *)bytes;
    reader->length = length;
    reader->verifies = verifies;
    reader->why = why;
    reader->document = xmlNewDoc(NULL);
    xmlNode *root = xmlNewDocNode(reader->document, NULL, (const xmlChar *)"file", NULL);
    xmlDocSetRootElement(reader->document, root);
    bool is_valid = read_header(reader) && find_tables(reader) && read_entries(reader) &&
                    link_entries(reader) &&
                    xml_read_hyperv(xml_node_child(root, "configuration"), vm, why);
    xmlFreeDoc(reader->document);
    return is_valid;
}

bool source_read_vmcx(const char *bytes, size_t length, struct source_vm *vm, struct text *why)
{
    return read_file(bytes, length, true, vm, why);
}

bool vmcx_read_unverified(const char *bytes, size_t length, struct source_vm *vm, struct text *why)
{
    return read_file(bytes, length, false, vm, why);
}

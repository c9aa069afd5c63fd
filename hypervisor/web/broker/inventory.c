// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/inventory.h"

#include <ctype.h>
#include <fcntl.h>
#include <locale.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <wchar.h>
#include <wctype.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/broker/access.h"

#define DIGITS "0123456789"

_Static_assert(sizeof(struct inventory_header) % _Alignof(struct inventory_record) == 0,
               "records follow the header");

// --- text ----------------------------------------------------------------------------------------

// Compares the numbers at the beginning of both, and moves behind them.
static int compare_digits(const char **one, const char **other)
{
    *one += strspn(*one, "0");
    *other += strspn(*other, "0");
    size_t length = strspn(*one, DIGITS), other_length = strspn(*other, DIGITS);
    if (length != other_length)
        return length < other_length ? -1 : 1;
    *one += length;
    *other += length;
    return memcmp(*one - length, *other - length, length);
}

int inventory_compare_names(const char *one, const char *other)
{
    int order = 0;
    while (order == 0 && (*one != '\0' || *other != '\0')) {
        if (isdigit((unsigned char)*one) && isdigit((unsigned char)*other))
            order = compare_digits(&one, &other);
        else
            order = tolower((unsigned char)*one++) - tolower((unsigned char)*other++);
    }
    return order;
}

int inventory_compare_directories(const char *one, const char *other)
{
    int order = inventory_compare_names(basename(one), basename(other));
    return order != 0 ? order : strcmp(one, other);
}

char *inventory_fold_case(const char *text)
{
    static locale_t utf8;
    size_t left = strlen(text), length = 0;
    char *folded = memory_new(2 * left + MB_LEN_MAX); // a small letter can be a byte longer
    utf8 = utf8 != NULL ? utf8 : newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
    locale_t before = uselocale(utf8);
    for (size_t taken; left > 0; text += taken, left -= taken) {
        wchar_t letter;
        taken = mbrtowc(&letter, text, left, &(mbstate_t){0});
        if (taken <= left) {
            length += wcrtomb(folded + length, (wchar_t)towlower((wint_t)letter), &(mbstate_t){0});
        } else {
            folded[length++] = *text;
            taken = 1;
        }
    }
    uselocale(before);
    return folded;
}

// --- records -------------------------------------------------------------------------------------

static int64_t number_of(struct json_object *row, const char *name)
{
    return json_object_object_get(row, name) != NULL ? json_signed(row, name) : -1;
}

static int64_t disk_bytes_of(struct json_object *row)
{
    struct json_object *disks = json_object_object_get(row, "disk_capacity_bytes");
    int64_t bytes = 0;
    for (size_t i = 0; i < json_length(disks); i++) {
        if (__builtin_add_overflow(bytes, json_object_get_int64(json_at(disks, i)), &bytes))
            return INT64_MAX;
    }
    return disks != NULL ? bytes : -1;
}

static struct inventory_record *pack(const char *const texts[INVENTORY_TEXTS])
{
    const size_t step = _Alignof(struct inventory_record);
    size_t bytes = sizeof(struct inventory_record);
    for (size_t i = 0; i < INVENTORY_TEXTS; i++)
        bytes += strlen(texts[i]) + 1;
    bytes = (bytes + step - 1) / step * step;
    struct inventory_record *record = memory_new(bytes);
    char *end = record->texts;
    for (size_t i = 0; i < INVENTORY_TEXTS; i++) {
        record->offsets[i] = (uint32_t)(end - record->texts);
        end = stpcpy(end, texts[i]) + 1;
    }
    record->bytes = (uint32_t)bytes;
    return record;
}

struct inventory_record *inventory_record_new(struct json_object *row)
{
    TEXT(tags, WEB_TEXT_BYTES);
    TEXT(words, 2 * WEB_TEXT_BYTES);
    for (unsigned i = 0; i < json_count(row, "tags"); i++)
        text_add(&tags, "%s\n", json_object_get_string(json_element(row, "tags", i)));
    text_add(&words, "%s\n%s\n%s", json_text(row, "name"), json_text(row, "summary"), tags.bytes);
    CLEANUP_FREE char *folded = inventory_fold_case(words.bytes);
    struct inventory_record *record = pack((const char *const[INVENTORY_TEXTS]){
        [INVENTORY_DIRECTORY] = json_text(row, "directory"),
        [INVENTORY_ID] = json_text(row, "id"),
        [INVENTORY_NAME] = json_text(row, "name"),
        [INVENTORY_STATUS] = json_text(row, "status"),
        [INVENTORY_HOST] = json_text(row, "node"),
        [INVENTORY_FOLDER] = json_text(row, "folder"),
        [INVENTORY_TAGS] = tags.bytes,
        [INVENTORY_WORDS] = folded,
        [INVENTORY_ROW] = json_object_to_json_string_ext(row, JSON_C_TO_STRING_PLAIN |
                                                                  JSON_C_TO_STRING_NOSLASHESCAPE),
    });
    record->numbers[INVENTORY_CPU_PERCENT] = -1;
    record->numbers[INVENTORY_VCPUS] = number_of(row, "vcpus");
    record->numbers[INVENTORY_MEMORY_BYTES] = number_of(row, "memory_bytes");
    record->numbers[INVENTORY_DISK_BYTES] = disk_bytes_of(row);
    record->is_template = json_flag(row, "template");
    record->is_troubled = json_string(row, "problem") != NULL || json_string(row, "reason") != NULL;
    return record;
}

struct json_object *inventory_record_row(const struct inventory_record *record)
{
    struct json_object *row = json_tokener_parse(inventory_text(record, INVENTORY_ROW));
    CHECK(row != NULL);
    if (record->numbers[INVENTORY_CPU_PERCENT] >= 0)
        json_add_signed(row, "cpu_percent", record->numbers[INVENTORY_CPU_PERCENT]);
    return row;
}

bool inventory_record_is_visible(const struct inventory_record *record, const struct caller *caller)
{
    if (caller->role != ROLE_NONE)
        return true;
    CLEANUP_JSON struct json_object *tags = json_object_new_array();
    const char *folder = inventory_text(record, INVENTORY_FOLDER);
    for (const char *tag = inventory_text(record, INVENTORY_TAGS), *end;
         (end = strchr(tag, '\n')) != NULL; tag = end + 1)
        json_object_array_add(tags, json_object_new_string_len(tag, (int)(end - tag)));
    return access_role(caller, *folder != '\0' ? folder : NULL, tags) != ROLE_NONE;
}

// --- the file ------------------------------------------------------------------------------------

// Only root can write it, and it is replaced as a whole. Its format may be that of another release.
void inventory_load(struct vm_inventory *inventory)
{
    struct stat status;
    struct inventory_header header;
    CLEANUP_CLOSE int file = open(INVENTORY_FILE, O_RDONLY | O_CLOEXEC);
    *inventory = (struct vm_inventory){.records = NULL};
    if (file < 0 || fstat(file, &status) != 0 ||
        read(file, &header, sizeof(header)) != sizeof(header) || header.format != INVENTORY_FORMAT)
        return;
    char *bytes = mmap(NULL, (size_t)status.st_size, PROT_READ, MAP_SHARED | MAP_POPULATE, file, 0);
    if (bytes == MAP_FAILED)
        return;
    *inventory = (struct vm_inventory){
        header, (struct inventory_record **)memory_new((header.count + 1) * sizeof(void *)), bytes,
        (size_t)status.st_size};
    bytes += sizeof(header);
    for (size_t i = 0; i < header.count; i++) {
        inventory->records[i] = (void *)bytes;
        bytes += inventory->records[i]->bytes;
    }
}

void inventory_unload(struct vm_inventory *inventory)
{
    if (inventory->mapping != NULL)
        munmap(inventory->mapping, inventory->mapping_bytes);
    free((void *)inventory->records);
    *inventory = (struct vm_inventory){.records = NULL};
}

bool inventory_store(const struct vm_inventory *inventory)
{
    size_t length = sizeof(inventory->header);
    for (size_t i = 0; i < inventory->header.count; i++)
        length += inventory->records[i]->bytes;
    CLEANUP_FREE char *bytes = memory_resize(NULL, length, 1);
    char *end = mempcpy(bytes, &inventory->header, sizeof(inventory->header));
    for (size_t i = 0; i < inventory->header.count; i++)
        end = mempcpy(end, inventory->records[i], inventory->records[i]->bytes);
    return state_write(AT_FDCWD, INVENTORY_FILE, bytes, length);
}

void inventory_describe(const struct vm_inventory *inventory, struct json_object *object)
{
    const struct inventory_header *header = &inventory->header;
    json_add_signed(object, "version", header->version);
    json_add_flag(object, "complete", header->is_complete);
    json_add_text(object, "problem", header->problem[0] != '\0' ? header->problem : NULL);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/files/vm_generation.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/file_identity.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/program.h"

enum { RECORD_BYTES_MAX = 2 * PATH_MAX, PLACE_BYTES = 40 + FILE_IDENTITY_TEXT_BYTES };
enum { DIGITS = 2 * HARDWARE_GENERATION_BYTES, HEXADECIMAL = 16 };

struct record {
    struct json_object *json; // NULL: the file is missing or damaged
    int error;                // then: -ENOENT, -EBADMSG or that of the read
    uint8_t id[HARDWARE_GENERATION_BYTES];
    bool is_valid; // it was written into this very file, and its disk has not been replaced
};

void vm_generation_choose(struct hardware *hardware)
{
    CHECK(TEMP_FAILURE_RETRY(getrandom(hardware->generation, sizeof(hardware->generation), 0)) ==
          sizeof(hardware->generation));
}

// --- identities ----------------------------------------------------------------------------------

static void add_identity(int file, struct text *text)
{
    struct file_identity identity;
    if (file >= 0 && file_identity_read(file, &identity) == 0)
        file_identity_to_text(&identity, text);
}

// An array's copy of the LUN has the same files, but gets another UUID.
static void add_volume(const struct vm *vm, struct text *text)
{
    CLEANUP_PATHS struct paths mounts = {.count = 0};
    mount_type_find_volume(vm->directory, &mounts);
    CLEANUP_JSON struct json_object *volume =
        mounts.count > 0
            ? program_ask((const char *const[]){"lunfs", "info", "--json", mounts.each[0], NULL})
            : NULL;
    text_add(text, "%s/", json_text(volume, "uuid"));
}

// A volume whose UUID could not be read, then or now, is no sign of a rollback.
static bool is_same_place(const char *recorded, const char *found)
{
    const char *recorded_file = strchr(recorded, '/'), *found_file = strchr(found, '/');
    if (recorded_file != NULL && (recorded_file == recorded || found_file == found))
        return file_identity_texts_may_match(recorded_file, found_file);
    return file_identity_texts_may_match(recorded, found);
}

// By its recorded name, because a revert may also have made another disk the first.
static bool is_disk_replaced(const struct vm *vm, struct json_object *record)
{
    TEXT(identity, FILE_IDENTITY_TEXT_BYTES);
    const char *name = json_text(record, "disk");
    CLEANUP_CLOSE int file = *name != '\0' ? vm_open(vm, name, O_PATH, 0) : -1;
    add_identity(file, &identity);
    return identity.length > 0 &&
           !file_identity_texts_may_match(json_text(record, "disk_file"), identity.bytes);
}

// Returns its name, or "". One on other storage may look different from each host.
static const char *identify_disk(const struct vm *vm, struct text *identity)
{
    const char *name = vm->disk_count > 0 ? vm_inside(vm, vm->disks[0]) : NULL;
    CLEANUP_CLOSE int file = name != NULL ? vm_open(vm, name, O_PATH, 0) : -1;
    add_identity(file, identity);
    return identity->length > 0 ? name : "";
}

// --- the file ------------------------------------------------------------------------------------

static bool parse_id(const char *text, uint8_t id[HARDWARE_GENERATION_BYTES])
{
    if (strlen(text) != DIGITS || strspn(text, "0123456789abcdef") != DIGITS)
        return false;
    for (size_t i = 0; i < HARDWARE_GENERATION_BYTES; i++)
        id[i] = (uint8_t)strtoul((char[]){text[2 * i], text[2 * i + 1], '\0'}, NULL, HEXADECIMAL);
    return true;
}

// `volume` is the text of add_volume.
static struct record load(const struct vm *vm, const char *volume)
{
    struct record record = {.json = NULL};
    CLEANUP_JSON struct json_object *json = NULL;
    TEXT(place, PLACE_BYTES);
    CLEANUP_CLOSE int file = vm_open(vm, VM_GENERATION, O_RDONLY, 0);
    record.error = json_record_read(file, RECORD_BYTES_MAX, &json);
    if (record.error == 0 && !parse_id(json_text(json, "id"), record.id))
        record.error = -EBADMSG;
    if (record.error != 0)
        return record;
    text_add(&place, "%s", volume);
    add_identity(file, &place);
    record.is_valid =
        is_same_place(json_text(json, "file"), place.bytes) && !is_disk_replaced(vm, json);
    record.json = json_object_get(json);
    return record;
}

static bool write_to(int file, const struct vm *vm, const char *volume, const uint8_t *id)
{
    CLEANUP_JSON struct json_object *json = json_object_new_object();
    TEXT(digits, DIGITS + 1);
    TEXT(place, PLACE_BYTES);
    TEXT(disk, FILE_IDENTITY_TEXT_BYTES);
    for (size_t i = 0; i < HARDWARE_GENERATION_BYTES; i++)
        text_add(&digits, "%02x", id[i]);
    text_add(&place, "%s", volume);
    add_identity(file, &place);
    json_add_text(json, "id", digits.bytes);
    json_add_text(json, "file", place.bytes);
    json_add_text(json, "disk", identify_disk(vm, &disk));
    json_add_text(json, "disk_file", disk.bytes);
    const char *text =
        json_record_encode(json, JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_NOSLASHESCAPE, NULL);
    return text != NULL && draft_write(file, text, strlen(text)) == 0 &&
           draft_write(file, "\n", 1) == 0;
}

// False with errno. The mode is that of the other records, so that the same users can clone the VM.
static bool store(const struct vm *vm, const char *volume, const uint8_t *id)
{
    struct draft draft = {.has_name = false};
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    CLEANUP_CLOSE int file =
        folder >= 0 ? draft_open_named(&draft, folder, "." VM_GENERATION, 0644) : -1;
    bool is_stored = file >= 0 && write_to(file, vm, volume, id) &&
                     draft_publish(&draft, file, VM_GENERATION, true) == 0;
    draft_discard(&draft);
    return is_stored;
}

// --- the ID --------------------------------------------------------------------------------------

bool vm_generation_settle(struct vm *vm, struct text *why)
{
    struct hardware *hardware = &vm->machine.hardware;
    TEXT(volume, PLACE_BYTES);
    TEXT(disk, FILE_IDENTITY_TEXT_BYTES);
    add_volume(vm, &volume);
    struct record record = load(vm, volume.bytes);
    bool is_complete = strcmp(json_text(record.json, "disk"), identify_disk(vm, &disk)) == 0 &&
                       (*json_text(record.json, "file") != '/' || volume.bytes[0] == '/');
    json_object_put(record.json);
    if (record.is_valid)
        memcpy(hardware->generation, record.id, sizeof(record.id));
    else
        vm_generation_choose(hardware);
    if (record.is_valid && is_complete)
        return true;
    if (!store(vm, volume.bytes, hardware->generation) && !record.is_valid)
        text_fail(why, code_of_errno(errno),
                  "cannot record the VM generation ID in %s/" VM_GENERATION
                  ": %s; the guest will take its next start for a rollback",
                  vm->directory, path_beneath_error_text(-errno));
    else if (record.error != 0 && record.error != -ENOENT)
        text_fail(why, code_of_errno(record.error),
                  "cannot read the VM generation ID in %s/" VM_GENERATION
                  ": %s; the guest takes this start for a rollback",
                  vm->directory,
                  record.error == -EBADMSG ? "the file is damaged"
                                           : path_beneath_error_text(record.error));
    else
        return true;
    return false;
}

void vm_generation_recall(struct vm *vm)
{
    struct record record = load(vm, "/");
    if (record.json != NULL)
        memcpy(vm->machine.hardware.generation, record.id, sizeof(record.id));
    else
        vm_generation_choose(&vm->machine.hardware);
    json_object_put(record.json);
}

void vm_generation_follow_disk(const struct vm *vm)
{
    TEXT(volume, PLACE_BYTES);
    add_volume(vm, &volume);
    struct record record = load(vm, volume.bytes);
    if (record.is_valid)
        store(vm, volume.bytes, record.id);
    else // the file that shows the rollback is about to be removed
        vm_remove_file(vm, VM_GENERATION);
    json_object_put(record.json);
}

void vm_generation_carry(const struct vm *vm, const struct vm *copy)
{
    TEXT(volume, PLACE_BYTES);
    TEXT(of_copy, PLACE_BYTES);
    add_volume(vm, &volume);
    add_volume(copy, &of_copy);
    struct record record = load(vm, volume.bytes);
    if (!record.is_valid || !store(copy, of_copy.bytes, record.id))
        vm_remove_file(copy, VM_GENERATION);
    json_object_put(record.json);
}

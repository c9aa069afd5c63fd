// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/settings/adoption.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "fs/protocol/annex/annex.h"
#include "fs/protocol/persistent_id.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/recovery.h"
#include "hypervisor/vm/catalog/vm_search.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm.h"

enum { UUID_BYTES = 16, HEXADECIMAL = 16 };

static bool parse_uuid(const char *typed, uint8_t uuid[UUID_BYTES])
{
    char text[PERSISTENT_ID_BYTES];
    const char *at = text;
    if (!persistent_id_parse(typed, text))
        return false;
    for (size_t i = 0; i < UUID_BYTES; i++, at += 2) {
        at += *at == '-';
        uuid[i] = (uint8_t)strtoul((const char[]){at[0], at[1], '\0'}, NULL, HEXADECIMAL);
    }
    return true;
}

// A link in vms/ may lead to a VM of another volume.
static bool list_vms(const char *mount, struct paths *vms, struct text *why)
{
    CLEANUP_PATHS struct paths found = {.count = 0};
    if (!vm_search(mount, &found, why))
        return false;
    for (size_t i = 0; i < found.count; i++) {
        CLEANUP_FREE char *real = realpath(found.each[i], NULL);
        if (real != NULL && path_is_within(real, mount))
            paths_add(vms, real);
    }
    return true;
}

static bool check_stopped(const char *directory, struct text *why)
{
    static struct vm vm;
    struct vm_runner runner;
    if (!vm_find(&vm, directory, why))
        return false;
    vm_find_runner(&vm, &runner);
    if (runner.is_running)
        text_fail(why, CODE_SETTINGS, "%s is running, and its ID would change; stop it first",
                  directory);
    vm_unload(&vm);
    return !runner.is_running;
}

// An adoption cannot be repeated, and a returning original could remove the annexes that it misses.
static bool check_annexes_mounted(const char *directory, struct text *why)
{
    char mount[PATH_MAX];
    CLEANUP_CLOSE int folder = path_named_open(directory, O_RDONLY | O_DIRECTORY, 0);
    if (!annex_find_unmounted(folder, mount))
        return true;
    text_fail(why, CODE_SETTINGS,
              "snapshots of %s have disks on %s; mount that volume first, or add --force if it is "
              "lost",
              directory, mount);
    return false;
}

static bool give_id_back(const char *directory, const uint8_t original[UUID_BYTES],
                         struct text *why)
{
    struct persistent_id id;
    CLEANUP_CLOSE int file = path_named_open(directory, O_RDONLY | O_DIRECTORY, 0);
    int result = file < 0 ? file : persistent_id_read_original(file, original, &id);
    if (result == 0)
        result = persistent_id_give(file, &id);
    if (result == 0 && fsync(file) != 0)
        result = -errno;
    if (result != 0)
        text_fail(why, code_of_errno(result), "cannot give %s its ID back: %s", directory,
                  path_beneath_error_text(result));
    return result == 0;
}

// Such a snapshot was taken on the copy, or has got its ID back already. Another ID would cut it
// off from its annex.
static bool has_recorded_annex(const char *snapshot, const struct paths *recorded)
{
    struct persistent_id id;
    if (recorded->count == 0 || persistent_id_read_path(snapshot, &id) != 0)
        return false;
    for (size_t i = 0; i < recorded->count; i++) {
        if (strcmp(basename(recorded->each[i]), id.text) == 0)
            return true;
    }
    return false;
}

// Before their VM, whose ID decides which annexes it takes for its own and may remove.
static bool give_snapshots_ids_back(const char *directory, const struct paths *recorded,
                                    const uint8_t original[UUID_BYTES], struct text *why)
{
    struct dirent **entries = NULL;
    TEXT(folder, 2 * PATH_MAX);
    text_add(&folder, "%s/" MACHINE_SNAPSHOTS, directory);
    CLEANUP_CLOSE int snapshots = path_named_open(folder.bytes, O_RDONLY | O_DIRECTORY, 0);
    int count = snapshots >= 0 ? scandirat(snapshots, ".", &entries, NULL, NULL) : -1;
    bool is_done = count >= 0 || errno == ENOENT;
    if (!is_done)
        text_fail(why, code_of_errno(errno), "%s: %s", folder.bytes,
                  path_beneath_error_text(-errno));
    for (int i = 0; i < count; i++) {
        TEXT(path, 3 * PATH_MAX);
        text_add(&path, "%s/%s", folder.bytes, entries[i]->d_name);
        if (is_done && entries[i]->d_type == DT_DIR && entries[i]->d_name[0] != '.' &&
            !has_recorded_annex(path.bytes, recorded))
            is_done = give_id_back(path.bytes, original, why);
        free(entries[i]);
    }
    free((void *)entries);
    return is_done;
}

// The original may return, with the same IDs and the same records of annexes.
static bool adopt_vm(const char *directory, const uint8_t original[UUID_BYTES], struct text *why)
{
    CLEANUP_PATHS struct paths recorded = {.count = 0};
    CLEANUP_CLOSE int folder = path_named_open(directory, O_RDONLY | O_DIRECTORY, 0);
    int result = folder < 0 ? folder : annex_list_recorded(folder, &recorded);
    if (result == 0) {
        if (!give_snapshots_ids_back(directory, &recorded, original, why) ||
            !give_id_back(directory, original, why))
            return false;
        result = annex_keep_all(folder);
    }
    if (result != 0)
        text_fail(why, code_of_errno(result),
                  "cannot take over what the snapshots of %s have on other volumes: %s", directory,
                  path_beneath_error_text(result));
    return result == 0;
}

static bool parse_original(const char *mount, const char *original, uint8_t uuid[UUID_BYTES],
                           struct text *why)
{
    if (parse_uuid(original, uuid))
        return true;
    text_fail(why, CODE_FILE, "%s names its original by an invalid UUID", mount);
    return false;
}

static bool check_all(const struct paths *vms, bool is_forced, struct text *why)
{
    bool is_ready = true;
    for (size_t i = 0; is_ready && i < vms->count; i++)
        is_ready = check_stopped(vms->each[i], why) &&
                   (is_forced || check_annexes_mounted(vms->each[i], why));
    return is_ready;
}

static bool give_ids_back(void *is_forced, const char *mount, const char *original,
                          struct text *why)
{
    CLEANUP_PATHS struct paths vms = {.count = 0};
    uint8_t uuid[UUID_BYTES];
    bool is_done = parse_original(mount, original, uuid, why) && list_vms(mount, &vms, why) &&
                   check_all(&vms, *(bool *)is_forced, why);
    for (size_t i = 0; is_done && i < vms.count; i++)
        is_done = adopt_vm(vms.each[i], uuid, why);
    return is_done;
}

bool adoption_run(const char *mount, bool is_forced, struct text *why)
{
    return store_adopt(mount, give_ids_back, &is_forced, why);
}

// --- separating ----------------------------------------------------------------------------------

static bool add_if_adopted(const char *directory, const uint8_t original[UUID_BYTES],
                           struct paths *adopted, struct text *why)
{
    struct persistent_id id, there;
    CLEANUP_CLOSE int folder = path_named_open(directory, O_RDONLY | O_DIRECTORY, 0);
    int result = folder < 0 ? folder : persistent_id_read(folder, &id);
    if (result == 0)
        result = persistent_id_read_original(folder, original, &there);
    if (result == 0 && strcmp(id.text, there.text) == 0)
        paths_add(adopted, directory);
    if (result != 0)
        text_fail(why, code_of_errno(result), "cannot read the ID of %s: %s", directory,
                  path_beneath_error_text(result));
    return result == 0;
}

// The ID comes last, since it tells a repeated command that something is left to undo.
static bool undo_adoption(const char *directory, struct text *why)
{
    struct persistent_id native;
    CLEANUP_CLOSE int folder = path_named_open(directory, O_RDONLY | O_DIRECTORY, 0);
    int result = folder < 0 ? folder : annex_give_all_back(folder);
    if (result == 0)
        result = persistent_id_read_native(folder, &native);
    if (result == 0)
        result = persistent_id_give(folder, &native);
    if (result == 0 && fsync(folder) != 0)
        result = -errno;
    if (result != 0)
        text_fail(why, code_of_errno(result), "cannot undo the interrupted adoption of %s: %s",
                  directory, path_beneath_error_text(result));
    return result == 0;
}

static bool take_ids_away(void *is_forced, const char *mount, const char *original,
                          struct text *why)
{
    CLEANUP_PATHS struct paths vms = {.count = 0};
    CLEANUP_PATHS struct paths adopted = {.count = 0};
    uint8_t uuid[UUID_BYTES];
    bool is_done = parse_original(mount, original, uuid, why) && list_vms(mount, &vms, why);
    for (size_t i = 0; is_done && i < vms.count; i++)
        is_done = add_if_adopted(vms.each[i], uuid, &adopted, why);
    is_done = is_done && check_all(&adopted, *(bool *)is_forced, why);
    for (size_t i = 0; is_done && i < adopted.count; i++)
        is_done = undo_adoption(adopted.each[i], why);
    return is_done;
}

bool adoption_separate(const char *mount, bool is_forced, struct text *why)
{
    return store_separate(mount, take_ids_away, &is_forced, why);
}

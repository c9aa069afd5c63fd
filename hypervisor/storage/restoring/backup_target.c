// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/restoring/backup_target.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/plural.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/backup_check.h"
#include "hypervisor/storage/restoring/lost_ranges.h"
#include "hypervisor/vm/vm_parts.h"
#include "hypervisor/vm/vm_record.h"

enum { DESCRIPTION_BYTES_MAX = 1 << 20, SENTENCE_BYTES = VM_PATH_BYTES + NAME_MAX };

struct target_file {
    struct backup_file file;
    bool is_named; // by the present backup
    struct lost_ranges lost;
};

static bool fail(struct backup_target *target)
{
    text_fail(target->why, code_of_errno(errno), "%s: %s", target->directory,
              path_beneath_error_text(-errno));
    target->has_failed = true;
    return false;
}

__attribute__((format(printf, 2, 3))) static void warn(struct backup_target *target,
                                                       const char *format, ...)
{
    va_list arguments;
    TEXT(warning, SENTENCE_BYTES);
    va_start(arguments, format);
    text_add_arguments(&warning, format, arguments);
    va_end(arguments);
    paths_add(&target->warnings, warning.bytes);
}

bool backup_target_open(struct backup_target *target, const char *directory)
{
    target->directory = directory;
    target->description = memory_new(DESCRIPTION_BYTES_MAX + 1);
    target->folder = target->file = -1;
    if (directory != NULL && path_named_mkdir(directory, 0755) == 0)
        target->folder = path_named_open(directory, O_RDONLY | O_DIRECTORY, 0);
    return directory == NULL || target->folder >= 0 || fail(target);
}

void backup_target_close(struct backup_target *target)
{
    if (target->description == NULL)
        return;
    cleanup_close_descriptor(&target->file);
    cleanup_close_descriptor(&target->folder);
    for (size_t i = 0; i < target->count; i++)
        free(target->files[i].lost.each);
    free(target->files);
    free(target->description);
    paths_deinit(&target->warnings);
}

// --- files ---------------------------------------------------------------------------------------

// It stays in memory until it has been checked. So a salvage has an earlier one if the last is
// lost.
static bool is_description(const struct target_file *file)
{
    return strcmp(file->file.name, VM_DESCRIPTION) == 0;
}

static bool end_file(struct backup_target *target)
{
    CLEANUP_CLOSE int file = target->file;
    target->file = -1;
    return file < 0 || fsync(file) == 0 || fail(target);
}

static struct target_file *find_or_add(struct backup_target *target, const char *name)
{
    for (size_t i = 0; i < target->count; i++) {
        if (strcmp(target->files[i].file.name, name) == 0)
            return &target->files[i];
    }
    target->files = memory_resize(target->files, target->count + 1, sizeof(*target->files));
    target->files[target->count] = (struct target_file){.is_named = false};
    // An unreadable backup may have had its contents.
    lost_ranges_set(&target->files[target->count].lost, (struct lost_range){0, UINT64_MAX},
                    target->salvages);
    return &target->files[target->count++];
}

bool backup_target_begin_file(struct backup_target *target, const struct backup_file *file)
{
    if (*file->name == '\0' || !backup_includes(file->name) ||
        file->size >
            (strcmp(file->name, VM_DESCRIPTION) == 0 ? DESCRIPTION_BYTES_MAX : INT64_MAX)) {
        text_fail(target->why, CODE_BACKUP, "the backup has a file with an invalid name or size");
        return false;
    }
    if (!end_file(target))
        return false;
    target->current = find_or_add(target, file->name);
    target->current->file = *file;
    target->current->is_named = true;
    lost_ranges_set(&target->current->lost, (struct lost_range){file->size, UINT64_MAX}, false);
    if (target->directory == NULL || is_description(target->current))
        return true;
    target->file = path_beneath_open(target->folder, file->name, O_WRONLY | O_CREAT, 0600);
    return (target->file >= 0 && ftruncate(target->file, (off_t)file->size) == 0) || fail(target);
}

bool backup_target_change(struct backup_target *target, const struct backup_change *change)
{
    struct target_file *file = target->current;
    lost_ranges_set(&file->lost,
                    (struct lost_range){change->offset, change->offset + change->length}, false);
    if (is_description(file) && change->data != NULL) {
        memcpy(target->description + change->offset, change->data, change->length);
        target->description[file->file.size] = '\0';
    }
    return target->file < 0 || backup_change_apply(change, target->file) || fail(target);
}

void backup_target_lose(struct backup_target *target, uint64_t offset, uint64_t end)
{
    lost_ranges_set(&target->current->lost, (struct lost_range){offset, end}, true);
}

bool backup_target_end_backup(struct backup_target *target, bool has_all_names)
{
    for (size_t i = target->count; i-- > 0;) {
        struct target_file *file = &target->files[i];
        if (!file->is_named && !has_all_names) { // it may have grown too
            lost_ranges_set(&file->lost, (struct lost_range){0, UINT64_MAX}, true);
        } else if (!file->is_named) {
            if (is_description(file))
                *target->description = '\0';
            else if (target->directory != NULL && unlinkat(target->folder, file->file.name, 0) != 0)
                return fail(target);
            free(file->lost.each);
            *file = target->files[--target->count];
        }
        file->is_named = false;
    }
    return end_file(target);
}

// --- the end -------------------------------------------------------------------------------------

static bool write_text(struct backup_target *target, const char *name, const char *text)
{
    const struct draft_content content = {.bytes = text, .length = strlen(text), .mode = 0600};
    return target->directory == NULL || draft_replace(target->folder, name, &content) == 0 ||
           fail(target);
}

static void list_losses_of(struct backup_target *target, struct target_file *file, FILE *list)
{
    uint64_t bytes = 0;
    TEXT(size, 32);
    lost_ranges_set(&file->lost, (struct lost_range){file->file.size, UINT64_MAX}, false);
    for (size_t i = 0; i < file->lost.count; i++) {
        const struct lost_range *range = &file->lost.each[i];
        (void)fprintf(list, "%" PRIu64 " %" PRIu64 " %s\n", range->offset,
                      range->end - range->offset, file->file.name);
        bytes += range->end - range->offset;
    }
    text_add_size(&size, bytes);
    if (bytes > 0)
        warn(target,
             "%s has lost %s in %zu range%s from byte %" PRIu64
             " on, and has zeroes or older data there; see " BACKUP_LOST_RANGES,
             file->file.name, size.bytes, file->lost.count, plural_s(file->lost.count),
             file->lost.each[0].offset);
}

static bool list_losses(struct backup_target *target)
{
    CLEANUP_FREE char *text = NULL;
    size_t length = 0;
    FILE *list = open_memstream(&text, &length);
    for (size_t i = 0; list != NULL && i < target->count; i++)
        list_losses_of(target, &target->files[i], list);
    if (list == NULL || fclose(list) != 0)
        return fail(target);
    return length == 0 || write_text(target, BACKUP_LOST_RANGES, text);
}

static bool write_description(struct backup_target *target, struct vm *vm)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    unsigned disk_count = vm->disk_count;
    for (size_t i = 0; i < target->count; i++)
        paths_add(&names, target->files[i].file.name);
    for (int missing; (missing = backup_find_missing_disk(vm, &names)) >= 0;) {
        const char *disk = vm_inside(vm, vm->disks[missing]) ?: vm->disks[missing];
        if (!target->salvages) {
            text_fail(
                target->why, CODE_DISK_OUTSIDE,
                "the backup does not contain the disk %s; --salvage restores the VM without it",
                disk);
            return false;
        }
        warn(target, "the restored VM lacks the disk %s, which is not in the backup", disk);
        vm_remove_disk(vm, (unsigned)missing);
    }
    if (!backup_drop_devices(vm, &names, &target->warnings) && vm->disk_count == disk_count)
        return write_text(target, VM_DESCRIPTION, target->description);
    CLEANUP_JSON struct json_object *changed = vm_record_encode(vm, NULL);
    const char *text = json_record_encode(changed, BACKUP_JSON_STYLE, NULL);
    if (text == NULL)
        text_fail(target->why, CODE_DESCRIPTION,
                  "the restored " VM_DESCRIPTION " cannot be encoded");
    return text != NULL && write_text(target, VM_DESCRIPTION, text);
}

bool backup_target_finish(struct backup_target *target)
{
    CLEANUP_FREE struct vm *home = memory_new(sizeof(*home));
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    TEXT(problem, SENTENCE_BYTES);
    text_copy(home->directory, sizeof(home->directory), "/nonexistent");
    if (target->count == 0) {
        text_fail(target->why, CODE_STREAM, "no file of the backup can be read");
        return false;
    }
    if (!list_losses(target))
        return false;
    if ((target->directory == NULL || vm_find(home, target->directory, &problem)) &&
        vm_derive(vm, home, json_tokener_parse(target->description), &problem)) {
        bool is_done = write_description(target, vm);
        vm_unload(vm);
        return is_done;
    }
    if (target->salvages) {
        warn(target,
             "the backup has no valid " VM_DESCRIPTION
             ", so only its files were restored; `lunvm create --disk FILE` makes a VM of them");
        return true;
    }
    target->has_failed = true; // its checksum was right, so a later release may have written it
    text_fail(target->why, problem.code,
              "the backup has no valid " VM_DESCRIPTION ": %s; --salvage restores its disks",
              problem.bytes);
    return false;
}

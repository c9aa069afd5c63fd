// SPDX-License-Identifier: Apache-2.0
// The disks of a declaration. An item is NAME[=SIZE] for a disk that the VM owns, a path, or a size
// alone, which means the next disk that no item names, or else a new one. No step loses data: a
// disk only grows, and one that is left out is detached, but not from a running guest, which
// would lose what it has not written.
#include <string.h>

#include "base/cli/value.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/cloud_init/seed.h"
#include "hypervisor/tool/declare/declaration.h"
#include "hypervisor/tool/declare/steps.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/machine_files.h"

struct item {
    const char *name, *size; // either may be NULL
    bool is_path;
    uint64_t bytes;
    const struct vm_disk *disk; // NULL: the VM does not own it yet
};

struct list {
    struct paths words;
    struct item each[MACHINE_DISKS_MAX];
};

static void release(struct list *list)
{
    paths_deinit(&list->words);
}

#define LIST(name) __attribute__((cleanup(release))) struct list name = {.words.count = 0}

static bool parse_item(struct item *item, char *word, struct text *why)
{
    static const struct value_rule rule = {.name = "disk size", .example = "40G", .min = 1 << 20};
    static const struct value_rule present = {.name = "disk size", .example = "40G"};
    char *sign = strrchr(word, '=');
    *item = (struct item){.name = word, .is_path = strchr(word, '/') != NULL};
    if (item->is_path)
        return true;
    if (sign != NULL) {
        *sign = '\0';
        item->size = sign + 1;
    } else if (value_parse_size(word, NULL, &item->bytes, NULL)) {
        *item = (struct item){.size = word};
    }
    return item->size == NULL ||
           value_parse_size(item->size, sign != NULL ? &present : &rule, &item->bytes, why);
}

static bool parse(const struct steps *steps, struct list *list, struct text *why)
{
    steps_list_given(steps, "disk", "none", &list->words);
    if (list->words.count > MACHINE_DISKS_MAX) {
        text_fail(why, CODE_LIMIT, "a VM can have at most %d disks", MACHINE_DISKS_MAX);
        return false;
    }
    for (size_t i = 0; i < list->words.count; i++) {
        if (!parse_item(&list->each[i], list->words.each[i], why))
            return false;
    }
    return true;
}

// --- a new VM ------------------------------------------------------------------------------------

// The names that new disks get are accepted, so that a declaration that was read can create a VM.
bool plan_new_disks(const struct steps *steps, struct step *create, struct text *why)
{
    unsigned made = 0;
    LIST(list);
    if (!parse(steps, &list, why))
        return false;
    for (const struct item *item = list.each; item < list.each + list.words.count; item++) {
        bool is_image = item == list.each && cli_has(steps->call, "image");
        TEXT(usual, NAME_MAX);
        text_add(&usual, "disk%u.raw", made);
        made += !item->is_path;
        if (item->is_path
                ? is_image
                : item->size == NULL || strcmp(item->name ?: usual.bytes, usual.bytes) != 0) {
            text_fail(why, CODE_SETTING, "invalid disk '%s': %s (example: 40G)", item->name,
                      is_image ? "the first disk is the copy of the image, so give its size"
                               : "a new VM takes a size, or the path of an image");
            return false;
        }
        step_add_option(create, is_image ? "image-size" : "disk", item->size ?: item->name);
    }
    return true;
}

// --- a VM that exists ----------------------------------------------------------------------------

static bool has(const struct list *list, const struct vm_disk *disk)
{
    for (size_t i = 0; i < list->words.count; i++) {
        if (list->each[i].disk == disk)
            return true;
    }
    return false;
}

static bool is_left_out(const struct list *list, const struct vm *vm, const struct vm_disk *disk)
{
    return disk->index >= 0 && disk->index != seed_find_disk(vm) && !has(list, disk);
}

static bool match_name(struct list *list, struct item *item, const struct vm_disks *disks,
                       struct text *why)
{
    TEXT(problem, 3 * PATH_MAX);
    const struct vm_disk *disk = vm_disks_select(disks, item->name, &problem);
    if (disk == NULL && item->is_path)
        return machine_disk_check_type(item->name, why);
    if (disk == NULL)
        text_fail(why, problem.code, "%s, and a size such as 40G adds one", problem.bytes);
    else if (has(list, disk))
        text_fail(why, CODE_SETTING, "%s: the disk is listed twice", item->name);
    else
        item->disk = disk;
    return item->disk != NULL;
}

static bool match(struct list *list, const struct vm *vm, const struct vm_disks *disks,
                  struct text *why)
{
    struct item *end = list->each + list->words.count;
    for (struct item *item = list->each; item < end; item++) {
        if (item->name != NULL && !match_name(list, item, disks, why))
            return false;
    }
    for (struct item *item = list->each; item < end; item++) {
        for (size_t i = 0; i < disks->count && item->name == NULL && item->disk == NULL; i++)
            item->disk = is_left_out(list, vm, &disks->each[i]) ? &disks->each[i] : NULL;
    }
    return true;
}

// Attached disks keep their order and the others follow, and a list of buses goes by that order.
static bool check_order(const struct steps *steps, const struct list *list, struct text *why)
{
    int last = 0;
    if (strchr(cli_value(steps->call, "disk-bus") ?: "", ',') == NULL)
        return true;
    for (const struct item *item = list->each; item < list->each + list->words.count; item++) {
        int place = item->disk != NULL && item->disk->index >= 0 ? item->disk->index : INT_MAX;
        if (place < last) {
            text_fail(why, CODE_SETTING,
                      "%s would get another disk's bus; list the attached disks first, in their "
                      "present order",
                      item->name ?: item->size);
            return false;
        }
        last = place;
    }
    return true;
}

// If 20G is taken out of 10G, 20G, 30G, the second disk must not grow and the third go.
static bool check_size(const struct item *item, uint64_t bytes, bool detaches, struct text *why)
{
    const char *name = basename(item->disk->path);
    TEXT(size, 32);
    declaration_add_size(&size, bytes);
    if (item->size == NULL || item->bytes == bytes)
        return true;
    if (bytes == 0)
        text_fail(why, CODE_IMAGE, "%s: this host cannot read the disk's size", item->disk->path);
    else if (item->name == NULL && detaches)
        text_fail(why, CODE_AMBIGUOUS,
                  "it is unclear which disk is to be detached; name those that stay, such as %s=%s",
                  name, size.bytes);
    else if (item->bytes < bytes)
        text_fail(why, CODE_SETTING, "%s has %s, and cannot shrink to %s", name, size.bytes,
                  item->size);
    else
        return true;
    return false;
}

static bool plan_owned(struct steps *steps, const struct item *item, const struct vm_disks *disks,
                       bool detaches, struct text *why)
{
    const struct vm_disk *disk = item->disk;
    uint64_t bytes = declaration_disk_bytes(disk);
    TEXT(from, DECLARATION_ITEM_BYTES);
    TEXT(to, DECLARATION_ITEM_BYTES);
    if (!check_size(item, bytes, detaches, why))
        return false;
    declaration_add_disk(&from, disks, disk, bytes);
    declaration_add_disk(&to, disks, disk, item->bytes);
    if (disk->index < 0) {
        step_add_option(steps_add(steps, STEP_ADD, STEP_ATTACH), "disk", disk->path);
        steps_note(steps, "disk", NULL, from.bytes);
    }
    if (item->bytes > bytes) {
        struct step *resize = steps_add(steps, STEP_ADD, STEP_RESIZE);
        paths_add(&resize->operands, disk->path);
        paths_add(&resize->operands, item->size);
        steps_note(steps, "disk", from.bytes, to.bytes);
    }
    return true;
}

bool plan_disks(struct steps *steps, const struct vm *vm, struct text *why)
{
    bool detaches = false;
    LIST(list);
    VM_DISKS(disks);
    if (!cli_has(steps->call, "disk"))
        return true;
    if (!parse(steps, &list, why) || !vm_disks_read(vm, &disks, why) ||
        !match(&list, vm, &disks, why) || !check_order(steps, &list, why))
        return false;
    for (const struct vm_disk *disk = disks.each; disk < disks.each + disks.count; disk++) {
        TEXT(from, DECLARATION_ITEM_BYTES);
        if (!is_left_out(&list, vm, disk))
            continue;
        declaration_add_disk(&from, &disks, disk, declaration_disk_bytes(disk));
        step_add_option(steps_add(steps, STEP_REMOVE, STEP_DETACH), "disk", disk->path);
        steps_note(steps, "disk", from.bytes, NULL);
        steps->needs_stop = "detach the disk that is left out";
        detaches = true;
    }
    for (const struct item *item = list.each; item < list.each + list.words.count; item++) {
        if (item->disk == NULL) {
            step_add_option(steps_add(steps, STEP_ADD, STEP_ATTACH), "disk",
                            item->name ?: item->size);
            steps_note(steps, "disk", NULL, item->name ?: item->size);
        } else if (!plan_owned(steps, item, &disks, detaches, why)) {
            return false;
        }
    }
    return true;
}

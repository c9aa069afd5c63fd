// SPDX-License-Identifier: Apache-2.0
// /run/lunvm-uses.json has a member for the directory of each VM:
//
//   "directory" the same without links, from which its paths start
//   "stamped"   its description, and each of its images
//   "stamps"    what those and their directories were like
//   "files"     all that it uses besides the plain files in its directory
#include "hypervisor/vm/catalog/use_index.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/vm/catalog/file_looks.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_glance.h"
#include "vhd/host/name.h"

#define INDEX "/run/lunvm-uses.json"

enum { INDEX_BYTES_MAX = 64 << 20, STAMPS_BYTES = 80 * (MACHINE_DISKS_MAX + 1) };

struct narrowing {
    const struct stat *wanted;
    ino_t wanted_folder; // that has it, unless it is a directory; else 0
    struct json_object *index;
    bool has_changed;
    struct file_looks looks;
    struct json_object *ways; // for each path that was followed, whether it leads to what is wanted
};

static const struct file_look *look_at_description(struct narrowing *narrowing, const char *vm)
{
    TEXT(path, VM_PATH_BYTES);
    text_add(&path, "%s/" VM_DESCRIPTION, vm);
    return file_looks_add(&narrowing->looks, path.bytes);
}

static const struct file_look *look_at(struct narrowing *narrowing, struct json_object *entry,
                                       const char *list, unsigned index)
{
    const char *path = json_object_get_string(json_element(entry, list, index));
    return file_looks_add(&narrowing->looks, path != NULL ? path : "");
}

static void look_at_all(struct narrowing *narrowing, struct json_object *entry)
{
    for (unsigned i = 0; i < json_count(entry, "stamped"); i++)
        look_at(narrowing, entry, "stamped", i);
    for (unsigned i = 0; i < json_count(entry, "files"); i++)
        look_at(narrowing, entry, "files", i);
}

// False if one is unknown.
static bool add_stamps(struct text *stamps, struct narrowing *narrowing, struct json_object *entry)
{
    for (unsigned i = 0; i < json_count(entry, "stamped"); i++) {
        const struct file_look *look = look_at(narrowing, entry, "stamped", i);
        if (!look->is_plain)
            return false;
        if (i == 0)
            text_add(stamps, "%" PRIx64 ":%" PRIx64, look->folder.inode, look->folder.stamp);
        text_add(stamps, " %" PRIx64 ":%" PRIx64, look->file.inode, look->file.stamp);
    }
    return stamps->length > 0 && !stamps->truncated;
}

static bool is_current(struct narrowing *narrowing, struct json_object *entry)
{
    TEXT(stamps, STAMPS_BYTES);
    return add_stamps(&stamps, narrowing, entry) &&
           strcmp(stamps.bytes, json_text(entry, "stamps")) == 0;
}

// --- recording one VM ----------------------------------------------------------------------------

struct recording {
    const struct vm *vm;
    struct json_object *files;
};

static bool record_use(void *context, const struct vm_use *use)
{
    const struct recording *recording = context;
    const char *name = vm_inside(recording->vm, use->file);
    if (use->kind != VM_USE_DESCRIPTION &&
        vm_glance_find(recording->vm, PEEK_STATUS, name, "") == NULL)
        json_append_text(recording->files, use->file);
    return !use->may_have_parents;
}

// Every stamp is taken before its file is read, so a change in between outdates the entry.
static struct json_object *record(struct narrowing *narrowing, const struct vm *vm,
                                  const struct file_look *description)
{
    CLEANUP_JSON struct json_object *entry = json_object_new_object();
    struct json_object *stamped = json_add_array(entry, "stamped");
    TEXT(stamps, STAMPS_BYTES);
    json_append_text(stamped, description->path);
    for (unsigned i = 0; i < vm->disk_count; i++) {
        enum vhd_format format = vhd_format_of_name(vm->disks[i]);
        if (format == VHD_FORMAT_VHD || format == VHD_FORMAT_VHDX)
            json_append_text(stamped, vm->disks[i]);
    }
    look_at_all(narrowing, entry);
    file_looks_ask(&narrowing->looks);
    json_add_text(entry, "directory", vm->directory);
    if (!add_stamps(&stamps, narrowing, entry) ||
        !vm_uses_list(vm, record_use, &(struct recording){vm, json_add_array(entry, "files")}))
        return NULL;
    json_add_text(entry, "stamps", stamps.bytes);
    return json_object_get(entry);
}

// The entry of a VM, which is read if it has none that holds. NULL if it cannot have one.
static struct json_object *renew(struct narrowing *narrowing, const char *directory,
                                 struct vm_glance *glance)
{
    const struct file_look *description = look_at_description(narrowing, directory);
    struct json_object *entry = json_object_object_get(narrowing->index, directory);
    if (!description->is_plain)
        return NULL;
    TEXT(real, VM_PATH_BYTES);
    text_add(&real, "%s%s", description->real_top, strrchr(directory, '/'));
    if (is_current(narrowing, entry) && strcmp(json_text(entry, "directory"), real.bytes) == 0)
        return entry;
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    TEXT(why, 1); // the VM stays in the list, and its reader is told
    if (!vm_glance_load(glance, vm, directory, &why))
        return NULL;
    entry = record(narrowing, vm, description);
    vm_unload(vm);
    if (entry != NULL) {
        json_object_object_add(narrowing->index, directory, entry);
        narrowing->has_changed = true;
    }
    return entry;
}

// --- the question --------------------------------------------------------------------------------

static bool is_on_way(struct narrowing *narrowing, const char *path)
{
    if (!json_object_object_get_ex(narrowing->ways, path, NULL))
        json_add_flag(narrowing->ways, path, vm_uses_is_on_way(narrowing->wanted, path));
    return json_flag(narrowing->ways, path);
}

// A file of another volume with the same number only makes one more VM be read.
static bool may_reach(struct narrowing *narrowing, const struct file_look *look)
{
    ino_t wanted = narrowing->wanted->st_ino;
    if (!look->is_plain)
        return is_on_way(narrowing, look->path);
    return look->file.inode == wanted || look->folder.inode == wanted ||
           is_on_way(narrowing, look->top);
}

static bool may_use(struct narrowing *narrowing, struct json_object *entry)
{
    const struct file_look *description = look_at(narrowing, entry, "stamped", 0);
    bool may =
        description->folder.inode == narrowing->wanted_folder || may_reach(narrowing, description);
    for (unsigned i = 0; i < json_count(entry, "files") && !may; i++)
        may = may_reach(narrowing, look_at(narrowing, entry, "files", i));
    return may;
}

// A file with several names may be in the directory of any VM.
static bool find_folder(const char *path, const struct stat *wanted, ino_t *folder)
{
    char parent[PATH_MAX];
    struct stat status;
    if (S_ISDIR(wanted->st_mode))
        return true;
    text_copy(parent, sizeof(parent), path);
    if (wanted->st_nlink != 1 || stat(dirname(parent), &status) != 0)
        return false;
    *folder = status.st_ino;
    return true;
}

static struct json_object *load_index(void)
{
    struct json_object *index = NULL;
    CLEANUP_CLOSE int file = open(INDEX, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    return file >= 0 && json_record_read(file, INDEX_BYTES_MAX, &index) == 0
               ? index
               : json_object_new_object();
}

// An entry that nobody has asked for is kept if it is of another volume.
static void save_index(const struct narrowing *narrowing, struct json_object *entries)
{
    TEXT(temporary, sizeof(INDEX) + 16);
    text_add(&temporary, INDEX ".%d", gettid());
    struct draft_content content = {
        .mode = 0600, .temporary = temporary.bytes, .is_volatile = true};
    json_object_object_foreach(narrowing->index, directory, entry)
    {
        if (json_object_object_get(entries, directory) == NULL && access(directory, F_OK) == 0)
            json_object_object_add(entries, directory, json_object_get(entry));
    }
    content.bytes = json_record_encode(entries, JSON_C_TO_STRING_PLAIN, &content.length);
    (void)draft_replace(AT_FDCWD, INDEX, &content); // else the next command reads the VMs again
}

void use_index_narrow(struct paths *vms, const char *path, const struct stat *wanted)
{
    struct narrowing narrowing = {.wanted = wanted};
    if (!find_folder(path, wanted, &narrowing.wanted_folder))
        return;
    CLEANUP_FREE struct vm_glance *glance = memory_new(sizeof(*glance));
    CLEANUP_JSON struct json_object *index = narrowing.index = load_index();
    CLEANUP_JSON struct json_object *ways = narrowing.ways = json_object_new_object();
    CLEANUP_JSON struct json_object *entries = json_object_new_object();
    glance->reach = VM_GLANCE_DISKS_AND_BOOT_FILES;
    for (size_t i = 0; i < vms->count; i++) {
        look_at_description(&narrowing, vms->each[i]);
        look_at_all(&narrowing, json_object_object_get(index, vms->each[i]));
    }
    file_looks_ask(&narrowing.looks);
    for (size_t i = 0; i < vms->count; i++) {
        struct json_object *entry = renew(&narrowing, vms->each[i], glance);
        if (entry != NULL)
            json_object_object_add(entries, vms->each[i], json_object_get(entry));
    }
    vm_glance_end(glance);
    json_object_object_foreach(entries, directory, recorded)
    {
        (void)directory;
        look_at_all(&narrowing, recorded);
    }
    file_looks_ask(&narrowing.looks);
    size_t kept = 0;
    for (size_t i = 0; i < vms->count; i++) {
        struct json_object *entry = json_object_object_get(entries, vms->each[i]);
        if (entry == NULL || may_use(&narrowing, entry))
            vms->each[kept++] = vms->each[i];
        else
            free(vms->each[i]);
    }
    vms->count = kept;
    if (narrowing.has_changed)
        save_index(&narrowing, entries);
    file_looks_deinit(&narrowing.looks);
}

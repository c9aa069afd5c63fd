// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/vm_glance.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/vm/vm_original.h"

// The lock is tested before its file is read, as in vm_find_runner. The notes may be long, and must
// not take the room of the others.
static const struct {
    enum peek_kind kind;
    const char *name, *attribute;
} questions[] = {
    {PEEK_STATUS, "", ""},
    {PEEK_ATTRIBUTE, "", PERSISTENT_ID_NAME},
    {PEEK_CONTENT, VM_DESCRIPTION, ""},
    {PEEK_LOCK, VM_LOCK, ""},
    {PEEK_CONTENT, VM_LOCK, ""},
    {PEEK_ATTRIBUTE, VM_LOCK, VM_RUN_ATTRIBUTE},
    {PEEK_ATTRIBUTE, VM_LOCK, VM_PROTECTED_ATTRIBUTE},
    {PEEK_STATUS, VM_STATE, ""},
    {PEEK_CONTENT, VM_LABELS, ""},
    {PEEK_CONTENT, VM_TOLERANCE, ""},
    {PEEK_CONTENT, VM_NOTES, ""},
};

void vm_glance_end(struct vm_glance *glance)
{
    if (glance->folder[0] != '\0')
        cleanup_close_descriptor(&glance->descriptor);
    glance->folder[0] = '\0';
}

void vm_glance_enter(struct vm_glance *glance, const char *directory, size_t length)
{
    if (strncmp(glance->folder, directory, length) == 0 && glance->folder[length] == '\0')
        return;
    vm_glance_end(glance);
    text_copy(glance->folder, length + 1, directory);
    bool is_found = path_named_resolve(glance->folder, R_OK | W_OK, glance->real_folder) == 0;
    glance->descriptor = is_found ? peek_open(glance->real_folder) : -1;
}

static bool ask_for_files(struct vm_glance *glance, const char *name)
{
    glance->files = (struct peek){.count = 0};
    glance->disks = (struct peek){.count = 0};
    for (size_t i = 0; i < sizeof(questions) / sizeof(questions[0]); i++)
        peek_add(&glance->files, questions[i].kind, name, questions[i].name,
                 questions[i].attribute);
    if (peek_ask(&glance->files, glance->descriptor))
        return true;
    cleanup_close_descriptor(&glance->descriptor);
    return false;
}

static void add_file(struct vm_glance *glance, const struct vm *vm, const char *path)
{
    const char *name = path != NULL ? vm_inside(vm, path) : NULL;
    if (name != NULL && strchr(name, '/') == NULL)
        peek_add(&glance->disks, PEEK_STATUS, vm->name, name, "");
}

static void ask_for_disks(struct vm_glance *glance, const struct vm *vm)
{
    for (unsigned i = 0; i < vm->disk_count; i++)
        add_file(glance, vm, vm->disks[i]);
    if (glance->reach == VM_GLANCE_DISKS_AND_BOOT_FILES) {
        add_file(glance, vm, vm->machine.boot.kernel);
        add_file(glance, vm, vm->machine.boot.initrd);
        add_file(glance, vm, vm->machine.boot.firmware);
    }
    if (glance->disks.count > 0)
        peek_ask(&glance->disks, glance->descriptor);
}

static struct stat status_of(const struct peek_answer *answer)
{
    return (struct stat){.st_ino = answer->inode,
                         .st_mode = answer->mode,
                         .st_uid = answer->uid,
                         .st_gid = answer->gid};
}

// A hard link is left to path_beneath_open, which has rules for it.
static bool is_plain(const struct peek_answer *answer)
{
    return answer != NULL &&
           (answer->error != 0 || (S_ISREG(answer->mode) && answer->link_count == 1));
}

static bool load(struct vm_glance *glance, struct vm *vm, const char *directory)
{
    TEXT(ignored, 1); // vm_load_briefly then says why
    TEXT(real, PATH_MAX);
    const char *slash = strrchr(directory, '/');
    if (slash == NULL || slash == directory || slash - directory >= PATH_MAX)
        return false;
    const char *name = slash + 1;
    vm_glance_enter(glance, directory, (size_t)(slash - directory));
    if (!ask_for_files(glance, name))
        return false;
    const struct peek_answer *folder = peek_find(&glance->files, PEEK_STATUS, name, "", "");
    const struct peek_answer *file =
        peek_find(&glance->files, PEEK_CONTENT, name, VM_DESCRIPTION, "");
    text_add(&real, "%s/%s", glance->real_folder, name);
    if (folder == NULL || !S_ISDIR(folder->mode) || !is_plain(file) || file->length == 0 ||
        real.truncated || !vm_original_check_links(directory, real.bytes, &ignored))
        return false;
    struct stat folder_status = status_of(folder), file_status = status_of(file);
    return vm_load_text(vm, real.bytes, &folder_status, &file_status, file->bytes, file->length);
}

bool vm_glance_load(struct vm_glance *glance, struct vm *vm, const char *directory,
                    struct text *why)
{
    if (!load(glance, vm, directory))
        return vm_load_briefly(vm, directory, why);
    if (glance->reach != VM_GLANCE_NO_FILES)
        ask_for_disks(glance, vm);
    vm->glance = glance;
    return true;
}

const struct peek_answer *vm_glance_find(const struct vm *vm, enum peek_kind kind, const char *name,
                                         const char *attribute)
{
    if (vm->glance == NULL || name == NULL)
        return NULL;
    const struct peek_answer *answer =
        peek_find(&vm->glance->files, kind, vm->name, name, attribute);
    if (answer == NULL)
        answer = peek_find(&vm->glance->disks, kind, vm->name, name, attribute);
    return is_plain(answer) ? answer : NULL;
}

void vm_glance_copy(const struct peek_answer *answer, char *text, size_t capacity)
{
    size_t length = answer->length < capacity ? answer->length : capacity - 1;
    memcpy(text, answer->bytes, length);
    text[length] = '\0';
}

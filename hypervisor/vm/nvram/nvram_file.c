// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/nvram/nvram_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

enum { AWAIT_TRIES = 3000, AWAIT_REST_US = 1000 };

static const struct {
    const char *name, *title;
    enum machine_file slot;
} kinds[NVRAM_KINDS] = {
    [NVRAM_UEFI] = {VM_UEFI_VARIABLES, "the UEFI variables", MACHINE_FILE_VARIABLES},
    [NVRAM_TPM] = {VM_TPM_STATE, "the TPM's state", MACHINE_FILE_TPM},
};

const char *nvram_file_name(enum nvram_kind kind)
{
    return kinds[kind].name;
}

const char *nvram_file_title(enum nvram_kind kind)
{
    return kinds[kind].title;
}

enum machine_file nvram_file_slot(enum nvram_kind kind)
{
    return kinds[kind].slot;
}

int nvram_file_read(int file, struct nvram *nvram)
{
    struct stat found;
    if (fstat(file, &found) != 0)
        return -errno;
    if (found.st_size > NVRAM_BYTES_MAX)
        return -EFBIG;
    ssize_t count = TEMP_FAILURE_RETRY(pread(file, nvram->copies[0], (size_t)found.st_size, 0));
    if (count != found.st_size)
        return count < 0 ? -errno : -EIO;
    nvram->lengths[0] = (uint32_t)count;
    return 0;
}

int nvram_file_write(int directory, const char *name, const uint8_t *bytes, uint32_t length)
{
    TEXT(next, NAME_MAX + 1);
    text_add(&next, ".%s", name);
    return draft_replace(directory, name,
                         &(struct draft_content){bytes, length, 0600, .temporary = next.bytes});
}

// Whoever takes the lock writes a new group into its file first. The directory is opened before the
// check, so if the mount and its locks go in between, the writing fails too.
int nvram_file_save(const struct vm *vm, const struct vm_runner *runner, enum nvram_kind kind,
                    const uint8_t *bytes, uint32_t length)
{
    struct vm_runner holder;
    CLEANUP_CLOSE int directory = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    if (directory < 0)
        return directory;
    vm_find_runner(vm, &holder);
    if (holder.error != 0)
        return -holder.error;
    if (!holder.is_running || strcmp(holder.group, runner->group) != 0)
        return -ENOLCK;
    return nvram_file_write(directory, kinds[kind].name, bytes, length);
}

typedef bool condition(const struct nvram *nvram);

static bool await_one(int file, condition *holds)
{
    struct nvram *nvram = nvram_map(file);
    bool does_hold = false;
    for (int i = 0; i < AWAIT_TRIES && nvram != NULL && !does_hold; i++) {
        does_hold = holds(nvram);
        if (!does_hold)
            usleep(AWAIT_REST_US);
    }
    nvram_unmap(nvram);
    return does_hold;
}

static bool await_all(const struct vm *vm, condition *holds, struct text *why)
{
    for (unsigned kind = 0; kind < NVRAM_KINDS; kind++) {
        int file = vm->machine.files[kinds[kind].slot];
        if (file == 0 || await_one(file, holds))
            continue;
        text_fail(why, CODE_NVRAM,
                  "cannot save %s to %s/%s; see the VM's log in /run/lunvm on its host",
                  kinds[kind].title, vm->directory, kinds[kind].name);
        return false;
    }
    return true;
}

bool nvram_files_await_saved(const struct vm *vm, struct text *why)
{
    return await_all(vm, nvram_is_saved, why);
}

static bool is_idle(const struct nvram *nvram)
{
    return !nvram->is_being_saved;
}

bool nvram_files_await_idle(const struct vm *vm, struct text *why)
{
    return await_all(vm, is_idle, why);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/memory/pool.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/files/vm_tolerance.h"
#include "hypervisor/vm/status/run_folder.h"

#define POOL          VM_RUN "/pool"
#define STANDBY_BYTES "standby-bytes"

// 0: there is none.
static uint64_t read_number(int folder, const char *name)
{
    uint64_t number;
    CLEANUP_CLOSE int file = openat(folder, name, O_RDONLY | O_CLOEXEC);
    return file >= 0 && read(file, &number, sizeof(number)) == sizeof(number) ? number : 0;
}

static bool write_number(int folder, const char *name, uint64_t number, struct text *why)
{
    CLEANUP_CLOSE int file = openat(folder, name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    bool is_written = file >= 0 && write(file, &number, sizeof(number)) == sizeof(number);
    if (!is_written)
        text_fail(why, CODE_HOST_RESOURCES, VM_RUN ": %s", strerror(errno));
    return is_written;
}

static uint64_t or_default(uint64_t bytes)
{
    return bytes != 0
               ? bytes
               : (uint64_t)sysconf(_SC_PHYS_PAGES) / 10 * 9 * (uint64_t)sysconf(_SC_PAGESIZE);
}

uint64_t memory_pool_bytes(void)
{
    return or_default(read_number(AT_FDCWD, POOL));
}

// Until the descriptor is closed nobody else decides.
static int lock_pool(void)
{
    mkdir(VM_RUN, 0700);
    int folder = open(VM_RUN, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder >= 0)
        TEMP_FAILURE_RETRY(flock(folder, LOCK_EX));
    return folder;
}

static bool is_standby(int folder)
{
    return faccessat(folder, VM_RUN_STANDBY, F_OK, 0) == 0;
}

uint64_t memory_pool_standby_bytes(const char *folder)
{
    CLEANUP_CLOSE int opened = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return is_standby(opened) ? read_number(opened, STANDBY_BYTES) : 0;
}

static bool fits(uint64_t more_bytes, uint64_t pool_bytes, struct text *why)
{
    uint64_t bytes = more_bytes;
    glob_t found;
    run_folders_glob("/", &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        CLEANUP_CLOSE int folder = open(found.gl_pathv[i], O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (folder >= 0 && flock(folder, LOCK_SH | LOCK_NB) != 0)
            bytes += read_number(folder, is_standby(folder) ? STANDBY_BYTES : "reserved");
    }
    globfree(&found);
    if (bytes > pool_bytes)
        text_fail(why, CODE_NO_MEMORY,
                  "%" PRIu64
                  " MiB of memory would be reserved on this node, but its pool for VMs is %" PRIu64
                  " MiB; stop or migrate another VM, or lower --reserve",
                  bytes >> 20, pool_bytes >> 20);
    return bytes <= pool_bytes;
}

bool memory_pool_set(uint64_t bytes, struct text *why)
{
    CLEANUP_CLOSE int lock = lock_pool();
    return fits(0, or_default(bytes), why) && write_number(lock, POOL, bytes, why);
}

bool memory_pool_check_swap(const struct vm *running, const struct vm *next, struct text *why)
{
    uint64_t has = vm_reserved_bytes(running), needs = vm_reserved_bytes(next);
    CLEANUP_CLOSE int lock = lock_pool();
    (void)lock;
    return needs <= has || fits(needs - has, memory_pool_bytes(), why);
}

// What its last run had does not count.
bool memory_pool_admit(const struct vm *vm, struct text *why)
{
    uint64_t reserved = vm_reserved_bytes(vm);
    uint64_t bytes = is_standby(vm->here) ? vm_standby_bytes(vm) : reserved;
    int lock = lock_pool();
    unlinkat(vm->here, "reserved", 0);
    unlinkat(vm->here, STANDBY_BYTES, 0);
    bool is_admitted =
        bytes == 0 ||
        (fits(bytes, memory_pool_bytes(), why) &&
         write_number(vm->here, "reserved", reserved, why) &&
         (!is_standby(vm->here) || write_number(vm->here, STANDBY_BYTES, bytes, why)));
    close(lock);
    return is_admitted;
}

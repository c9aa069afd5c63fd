// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/shared_base.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/engine/native/moving/remote_ram.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/moving/state_file.h"

#define LINK "base"
#define NAME "base %" PRIx64

// A guest that breaks out into its process cannot change what the others have.
enum { SEALS = F_SEAL_WRITE | F_SEAL_GROW | F_SEAL_SHRINK };

// The link of a keeper that was killed may lead to any file of a stranger's: it is looked at before
// it is opened.
static int follow(const char *link, uint64_t id)
{
    char found[64] = "";
    struct stat status;
    TEXT(path, 32);
    TEXT(wanted, 64);
    CLEANUP_CLOSE int place = open(link, O_PATH | O_CLOEXEC);
    text_add(&path, "/proc/self/fd/%d", place);
    text_add(&wanted, "/memfd:" NAME " (deleted)", id);
    bool is_it = place >= 0 && readlink(path.bytes, found, sizeof(found) - 1) > 0 &&
                 strcmp(found, wanted.bytes) == 0 && fstat(place, &status) == 0 &&
                 status.st_uid == geteuid();
    return is_it ? open(path.bytes, O_RDONLY | O_CLOEXEC) : -1;
}

static int find(uint64_t id)
{
    glob_t links = {.gl_pathc = 0};
    int base = -1;
    glob(VM_RUN "/*/" LINK, 0, NULL, &links);
    for (size_t i = 0; i < links.gl_pathc && base < 0; i++)
        base = follow(links.gl_pathv[i], id);
    globfree(&links);
    return base;
}

bool shared_base_is_here(uint64_t id)
{
    CLEANUP_CLOSE int base = find(id);
    return base >= 0;
}

static bool fill(int base, uint64_t length, struct section_stream *from)
{
    struct remote_ram ram = remote_ram_of_file(fcntl(base, F_DUPFD_CLOEXEC, 0), length);
    bool is_full = ftruncate(base, (off_t)length) == 0 && remote_ram_map(&ram, GUEST_PAGES_SMALL) &&
                   section_expect(from, "machine") && section_expect(from, "model") &&
                   pages_receive(from, &ram) && section_require(from, "state");
    remote_ram_close(&ram);
    return (is_full && fcntl(base, F_ADD_SEALS, SEALS) == 0) ||
           section_stream_refuse(from, CODE_NO_MEMORY,
                                 "this host does not have enough memory for the linked clone");
}

static int load(const struct vm *vm, uint64_t id, const char *path, struct text *why)
{
    struct section_stream from;
    TEXT(name, 32);
    text_add(&name, NAME, id);
    int base = memfd_create(name.bytes, MFD_CLOEXEC | MFD_ALLOW_SEALING);
    bool is_loaded =
        state_file_open(&from, path, why) && fill(base, machine_all_memory(&vm->machine), &from);
    section_stream_close(&from);
    if (!is_loaded)
        close(base);
    return is_loaded ? base : -1;
}

// Under a lock, or clones that start together would read one each.
int shared_base_get(const struct vm *vm, uint64_t id, const char *path, struct text *why)
{
    char link[VM_RUN_PATH_BYTES];
    TEXT(target, 48);
    CLEANUP_CLOSE int lock = open(VM_RUN "/bases", O_RDONLY | O_CREAT | O_CLOEXEC, 0600);
    flock(lock, LOCK_EX);
    int base = find(id);
    if (base < 0)
        base = load(vm, id, path, why);
    vm_run_path(vm, LINK, link);
    text_add(&target, "/proc/%d/fd/%d", getpid(), base);
    unlink(link);
    if (base < 0 || symlink(target.bytes, link) == 0)
        return base;
    text_fail(why, code_of_errno(errno), "%s: %s", link, strerror(errno));
    close(base);
    return -1;
}

void shared_base_put(const struct vm *vm, int base)
{
    char link[VM_RUN_PATH_BYTES];
    if (base < 0)
        return;
    vm_run_path(vm, LINK, link);
    unlink(link);
    close(base);
}

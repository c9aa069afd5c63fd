// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/remote_ram.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/socket_files.h"
#include "hypervisor/engine/native/machine/machine_move.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES };

struct remote_ram remote_ram_of_file(int file, uint64_t length)
{
    return (struct remote_ram){.length = length, .file = file, .private_file = -1, .faults = -1};
}

static int open_of_process(const struct remote_ram *ram, const char *name, int flags)
{
    TEXT(path, 40);
    text_add(&path, "/proc/%d/%s", ram->process, name);
    return open(path.bytes, flags | O_CLOEXEC);
}

bool remote_ram_get(struct remote_ram *ram, struct section_stream *machine, pid_t process,
                    uint64_t length)
{
    struct machine_memory told;
    int files[2];
    char byte;
    *ram = remote_ram_of_file(-1, length);
    if (!section_expect(machine, "memory") || machine->length != sizeof(told) ||
        !socket_files_receive(machine->file, &byte, 1, files, 2, 0) || files[0] < 0)
        return section_stream_fail(machine, "the VM process did not share its memory");
    memcpy(&told, machine->bytes, sizeof(told));
    ram->process = process;
    ram->address = told.address;
    ram->video_address = (uint32_t)told.video_address;
    ram->lost_standby = told.lost_standby;
    ram->is_kept = told.is_kept != 0;
    ram->file = files[0];
    ram->faults = files[1];
    if (!told.is_private)
        return true;
    ram->private_file = open_of_process(ram, "mem", O_RDWR);
    return ram->private_file >= 0 ||
           section_stream_fail(machine, "cannot access the guest's memory: %s", strerror(errno));
}

void remote_ram_close(struct remote_ram *ram)
{
    if (ram->length == 0)
        return;
    if (ram->bytes != NULL)
        munmap(ram->bytes, ram->length);
    close(ram->file);
    close(ram->private_file);
    close(ram->faults);
    ram->length = 0;
}

// --- reading -------------------------------------------------------------------------------------

static bool find_data(const struct remote_ram *ram, struct dirty_pages *dirty)
{
    off_t first, end = 0;
    while ((first = lseek(ram->file, end, SEEK_DATA)) >= 0 &&
           (end = lseek(ram->file, first, SEEK_HOLE)) >= 0) {
        for (uint64_t at = (uint64_t)first; at < (uint64_t)end && at < ram->length; at += PAGE)
            dirty_pages_add(dirty, at / PAGE);
    }
    return errno == ENXIO;
}

// Linux's Documentation/admin-guide/mm/pagemap.rst: the two highest bits say "present" and
// "swapped".
static bool find_private(const struct remote_ram *ram, struct dirty_pages *dirty)
{
    enum { AT_ONCE = (2 << 20) / PAGE };
    uint64_t entries[AT_ONCE];
    CLEANUP_CLOSE int map = open_of_process(ram, "pagemap", O_RDONLY);
    for (uint64_t page = 0; page < ram->length / PAGE && map >= 0; page++) {
        off_t at = (off_t)((ram->address / PAGE + page) * sizeof(entries[0]));
        if (page % AT_ONCE == 0 && pread(map, entries, sizeof(entries), at) != sizeof(entries))
            return false;
        if (entries[page % AT_ONCE] >> 62 != 0)
            dirty_pages_add(dirty, page);
    }
    return map >= 0;
}

bool remote_ram_find_used(const struct remote_ram *ram, struct dirty_pages *dirty)
{
    return find_data(ram, dirty) && (ram->private_file < 0 || find_private(ram, dirty));
}

// Not from a mapping: that would fill the holes, and change under the checksum.
bool remote_ram_read(const void *memory, uint64_t page, size_t count, void *bytes)
{
    const struct remote_ram *ram = memory;
    bool is_private = ram->private_file >= 0;
    return pread(is_private ? ram->private_file : ram->file, bytes, count * PAGE,
                 (off_t)((is_private ? ram->address : 0) + page * PAGE)) == (ssize_t)(count * PAGE);
}

// --- writing -------------------------------------------------------------------------------------

bool remote_ram_map(struct remote_ram *ram, enum guest_pages pages)
{
    void *bytes =
        mmap(NULL, ram->length, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, ram->file, 0);
    if (bytes == MAP_FAILED)
        return false;
    if (pages == GUEST_PAGES_THP)
        madvise(bytes, ram->length, MADV_HUGEPAGE);
    ram->bytes = bytes;
    return true;
}

bool remote_ram_write(const struct remote_ram *ram, uint64_t page, const void *bytes)
{
    static const uint8_t zeroes[PAGE];
    bytes = bytes != NULL ? bytes : zeroes;
    if (ram->private_file >= 0)
        return pwrite(ram->private_file, bytes, PAGE, (off_t)(ram->address + page * PAGE)) == PAGE;
    memcpy(ram->bytes + page * PAGE, bytes, PAGE);
    return true;
}

static bool put_into_ram(void *context, uint64_t page, const void *bytes)
{
    return remote_ram_write(context, page, bytes);
}

bool pages_receive(struct section_stream *from, struct remote_ram *ram)
{
    const struct page_store store = {ram->length / PAGE, put_into_ram, ram};
    while (section_get(from)) {
        if (!section_is(from, "pages"))
            return true;
        if (!pages_unpack(from, &store))
            return false;
    }
    return false;
}

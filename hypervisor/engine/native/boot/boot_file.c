// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/boot/boot_file.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/errors/codes.h"

enum { PAGE_BYTES = 4096 };

bool boot_file_open(struct boot_file *file, const char *path, struct text *why)
{
    struct stat found;
    *file = (struct boot_file){.path = path, .file = path_named_open(path, O_RDONLY, 0)};
    if (file->file >= 0 && fstat(file->file, &found) == 0 && S_ISREG(found.st_mode)) {
        file->bytes = (uint64_t)found.st_size;
        return true;
    }
    text_fail(why, CODE_BOOT_FILE, "%s: cannot be read: %s", path,
              file->file < 0 && errno != ENXIO ? path_beneath_error_text(-errno)
                                               : "not a regular file");
    boot_file_close(file);
    return false;
}

void boot_file_close(struct boot_file *file)
{
    if (file->file >= 0)
        close(file->file);
    file->file = -1;
}

bool boot_file_read(const struct boot_file *file, uint64_t offset, void *bytes, size_t length,
                    struct text *why)
{
    size_t done = 0;
    while (done < length) {
        ssize_t count =
            pread(file->file, (uint8_t *)bytes + done, length - done, (off_t)(offset + done));
        if (count < 0 && errno == EINTR)
            continue;
        if (count <= 0) {
            text_fail(why, CODE_BOOT_FILE, "%s: cannot be read: %s", file->path,
                      count < 0 ? strerror(errno) : "the file is truncated");
            return false;
        }
        done += (size_t)count;
    }
    return true;
}

static bool load_high(const struct boot_file *file, const struct guest_ram *ram, uint64_t first,
                      uint64_t end, struct boot_initrd *initrd, struct text *why)
{
    if (end > ram->regions[0].length)
        end = ram->regions[0].length;
    if (file->bytes > end || (end - file->bytes) / PAGE_BYTES * PAGE_BYTES < first) {
        text_fail(why, CODE_BOOT_FILE, "%s: does not fit into the VM's memory; increase --memory",
                  file->path);
        return false;
    }
    uint64_t address = (end - file->bytes) / PAGE_BYTES * PAGE_BYTES;
    *initrd = (struct boot_initrd){address, file->bytes};
    return boot_file_read(file, 0, guest_ram_at(ram, address, file->bytes), file->bytes, why);
}

bool boot_file_load_initrd(const char *path, const struct guest_ram *ram, uint64_t first,
                           uint64_t end, struct boot_initrd *initrd, struct text *why)
{
    struct boot_file file;
    *initrd = (struct boot_initrd){0, 0};
    if (path == NULL)
        return true;
    if (!boot_file_open(&file, path, why))
        return false;
    bool is_loaded = load_high(&file, ram, first, end, initrd, why);
    boot_file_close(&file);
    return is_loaded;
}

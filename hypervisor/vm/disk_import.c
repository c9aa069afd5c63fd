// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/disk_import.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/base/cleanup.h"
#include "fs/base/text.h"
#include "hypervisor/vm/disk_firmware.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/program.h"

// What qemu-img calls it; NULL: a format of ours.
static const char *find_foreign_format(const char *file)
{
    static const char *const formats[] = {"qcow2", "vmdk", "vdi", "qed"};
    const char *dot = strrchr(file, '.');
    for (size_t i = 0; i < sizeof(formats) / sizeof(formats[0]) && dot != NULL; i++) {
        if (strcasecmp(dot + 1, formats[i]) == 0)
            return formats[i];
    }
    return NULL;
}

// A name that is free in the directory: the file's own, or with a number before it.
static void choose_name(const char *directory, const char *file, const char *ending,
                        char name[PATH_MAX])
{
    const char *last = strrchr(file, '/') + 1, *dot = strrchr(last, '.');
    int length = *ending != '\0' && dot != NULL ? (int)(dot - last) : (int)strlen(last);
    snprintf(name, PATH_MAX, "%.*s%s", length, last, ending);
    for (unsigned i = 2;; i++) {
        TEXT(path, 2 * PATH_MAX);
        text_add(&path, "%s/%s", directory, name);
        if (access(path.bytes, F_OK) != 0)
            return;
        snprintf(name, PATH_MAX, "%u-%.*s%s", i, length, last, ending);
    }
}

static bool convert(const char *directory, const char *file, const char *format,
                    char name[PATH_MAX], struct text *why)
{
    TEXT(target, 2 * PATH_MAX);
    choose_name(directory, file, ".raw", name);
    text_add(&target, "%s/%s", directory, name);
    const char *const arguments[] = {"qemu-img", "convert", "-f", format,       "-O",
                                     "raw",      "--",      file, target.bytes, NULL};
    if (program_run(arguments))
        return true;
    text_add(why, "%s: it cannot be converted", file);
    return false;
}

bool disk_import(const char *directory, const char *wish, char name[PATH_MAX], struct text *why)
{
    char file[PATH_MAX];
    struct stat found, here;
    if (!machine_disk_resolve(wish, file) || stat(file, &found) != 0 ||
        stat(directory, &here) != 0) {
        text_add(why, "%s: %s", wish, strerror(errno));
        return false;
    }
    const char *format = find_foreign_format(file);
    if (format != NULL)
        return convert(directory, file, format, name, why);
    if (found.st_dev == here.st_dev || S_ISBLK(found.st_mode)) {
        text_copy(name, PATH_MAX, file);
        return true;
    }
    choose_name(directory, file, "", name);
    return machine_file_take_in(directory, file, name, why);
}

bool disk_import_copy(const char *directory, const char *wish, char name[PATH_MAX],
                      struct text *why)
{
    char file[PATH_MAX];
    TEXT(target, 2 * PATH_MAX);
    if (!disk_import(directory, wish, name, why))
        return false;
    if (*name != '/')
        return true;
    text_copy(file, sizeof(file), name);
    choose_name(directory, file, "", name);
    text_add(&target, "%s/%s", directory, name);
    return program_run_quietly((const char *const[]){"lunfs", "clone", file, target.bytes, NULL},
                               why);
}

// As qemu-img calls it.
static const char *format_of(const char *file)
{
    const char *dot = strrchr(file, '.');
    if (dot != NULL && strcasecmp(dot, ".vhdx") == 0)
        return "vhdx";
    return dot != NULL && strcasecmp(dot, ".vhd") == 0 ? "vpc" : "raw";
}

bool disk_import_wants_uefi(const char *directory, const char *name)
{
    enum { BYTES = DISK_FIRMWARE_SECTORS * 512 };
    uint8_t bytes[BYTES];
    char copy[] = "/tmp/lunvm-XXXXXX";
    TEXT(from, 2 * PATH_MAX + 4);
    TEXT(to, sizeof(copy) + 4);
    CLEANUP_CLOSE int file = mkostemp(copy, O_CLOEXEC);
    if (file < 0)
        return false;
    text_add(&from, "if=%s%s%s", *name == '/' ? "" : directory, *name == '/' ? "" : "/", name);
    text_add(&to, "of=%s", copy);
    const char *const arguments[] = {"qemu-img", "dd",     "-f",     format_of(name),
                                     "-O",       "raw",    "bs=512", "count=34",
                                     from.bytes, to.bytes, NULL};
    _Static_assert(DISK_FIRMWARE_SECTORS == 34, "what qemu-img is told");
    ssize_t count = program_run(arguments) ? read(file, bytes, sizeof(bytes)) : -1;
    unlink(copy);
    return count > 0 && disk_firmware_is_uefi(bytes, (size_t)count);
}

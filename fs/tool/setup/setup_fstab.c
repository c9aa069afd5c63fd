// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/setup_fstab.h"

#include <stdio.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/probe/luks_lun.h"
#include "fs/probe/lun_find.h"
#include "fs/probe/volume_probe.h"
#include "fs/tool/setup/setup.h"
#include "fs/tool/setup/setup_files.h"
#include "fs/tool/setup/setup_volume.h"

// libvirt's guests start after the mount and stop before it. The generator orders those of Proxmox.
#define BOOT_OPTIONS                                                                               \
    "_netdev,nofail,x-systemd.after=corosync.service,x-systemd.before=libvirt-guests.service"
#define OLD_BOOT_OPTION "x-systemd.before=pve-storage.target"
// In an entry that names a device.
#define UUID_OPTION     "x-lunfs.uuid="

enum { LINE_BYTES = 8 * PATH_MAX };

struct findings {
    bool has_entry, has_uuid;
    struct fstab_entry entry;
    char other_source[PATH_MAX];    // what else is mounted at the directory
    char other_directory[PATH_MAX]; // where else the volume is mounted
};

static bool has_uuid(const struct mount_entry *line, const struct setup_volume *volume)
{
    return strcasestr(line->source, volume->uuid) != NULL ||
           strcasestr(line->options, volume->uuid) != NULL;
}

static bool is_same_device(const char *one, const char *other)
{
    struct stat first, second;
    return stat(one, &first) == 0 && stat(other, &second) == 0 &&
           lun_is_same_device(&first, &second);
}

static bool names_volume(const struct mount_entry *line, const struct setup_volume *volume)
{
    const char *label = strstr(line->source, "LABEL=");
    if (strstr(line->type, "lunfs") == NULL)
        return false;
    if (has_uuid(line, volume) || strstr(line->options, UUID_OPTION) != NULL)
        return has_uuid(line, volume);
    if (label != NULL)
        return volume->exists && strcmp(label + strlen("LABEL="), volume->geometry.label) == 0;
    return is_same_device(line->source, volume->device);
}

static bool is_at(const struct mount_entry *line, const char *directory)
{
    size_t length = strlen(directory);
    if (strncmp(line->place, directory, length) != 0)
        return false;
    return line->place[length + strspn(line->place + length, "/")] == '\0';
}

static void take_line(const struct mount_entry *line, const struct setup_volume *volume,
                      const char *directory, struct findings *found)
{
    bool is_volume = names_volume(line, volume), is_here = is_at(line, directory);
    if (is_volume && is_here) {
        found->has_entry = true;
        found->has_uuid = has_uuid(line, volume);
        text_copy(found->entry.source, sizeof(found->entry.source), line->source);
        text_copy(found->entry.options, sizeof(found->entry.options), line->options);
    } else if (is_here) {
        text_copy(found->other_source, sizeof(found->other_source), line->source);
    } else if (is_volume || is_same_device(line->source, volume->device)) {
        text_copy(found->other_directory, sizeof(found->other_directory), line->place);
    }
}

static struct findings search(const struct setup_volume *volume, const char *directory)
{
    struct findings found = {0};
    MOUNT_TABLE(table);
    mount_table_open(&table, FSTAB_PATH);
    for (const struct mount_entry *line; (line = mount_table_next(&table)) != NULL;)
        take_line(line, volume, directory, &found);
    return found;
}

bool setup_fstab_has_uuid(const struct setup_volume *volume, const char *directory)
{
    return search(volume, directory).has_uuid;
}

bool setup_fstab_check(const struct setup_volume *volume, const char *directory)
{
    struct findings found = search(volume, directory);
    if (found.other_source[0] != '\0')
        return setup_fail(FSTAB_PATH " already has an entry for %s (%s); remove it, or use another "
                                     "mount point",
                          directory, found.other_source);
    if (found.other_directory[0] != '\0')
        return setup_fail(FSTAB_PATH " already mounts %s at %s; remove that entry first",
                          volume->device, found.other_directory);
    return true;
}

void setup_fstab_options(const struct setup_volume *volume, const char *directory, char *options,
                         size_t capacity)
{
    struct findings found = search(volume, directory);
    struct text out;
    text_init(&out, options, capacity);
    for (char *rest = found.entry.options, *option; (option = strsep(&rest, ",")) != NULL;) {
        TEXT(item, sizeof(found.entry.options) + 2);
        text_add(&item, ",%s,", option);
        if (strstr("," BOOT_OPTIONS "," OLD_BOOT_OPTION ",", item.bytes) == NULL &&
            strstr(option, UUID_OPTION) == NULL)
            text_add(&out, "%s%s", out.length > 0 ? "," : "", option);
    }
}

// UUID= survives a renaming of devices, but only works if it finds this device and no other.
static void make_entry(const struct setup_volume *volume, const char *options,
                       struct fstab_entry *entry)
{
    char found[PATH_MAX];
    struct text source, all;
    TEXT(ignored, 1);
    text_init(&source, entry->source, sizeof(entry->source));
    text_init(&all, entry->options, sizeof(entry->options));
    text_add(&source, "UUID=%s", volume->uuid);
    text_add(&all, BOOT_OPTIONS "%s%s", options[0] != '\0' ? "," : "", options);
    if (volume_find(source.bytes, found, &ignored) && is_same_device(found, volume->device))
        return;
    struct luks_lun lun; // systemd would wait for a map that only the mount opens
    text_copy(entry->source, sizeof(entry->source),
              luks_lun_read(volume->device, &lun) == 0 ? lun.path : volume->device);
    text_add(&all, "," UUID_OPTION "%s", volume->uuid);
}

static void add_field(struct text *out, const char *field)
{
    for (; *field != '\0'; field++)
        text_add(out, strchr(" \t\n\\", *field) != NULL ? "\\%03o" : "%c", *field);
    text_add(out, " ");
}

static bool append(const struct fstab_entry *entry, const char *directory)
{
    struct setup_file file;
    struct text out;
    bool is_read = setup_file_read(FSTAB_PATH, &file);
    CLEANUP_FREE char *old = file.bytes;
    if (!is_read)
        return false;
    size_t capacity = file.length + 2 * LINE_BYTES;
    CLEANUP_FREE char *bytes = memory_new(capacity);
    memcpy(bytes, old, file.length);
    text_init(&out, bytes + file.length, capacity - file.length);
    text_add(&out, "%s", file.length > 0 && old[file.length - 1] != '\n' ? "\n" : "");
    add_field(&out, entry->source);
    add_field(&out, directory);
    add_field(&out, "lunfs");
    add_field(&out, entry->options);
    text_add(&out, "0 0\n");
    return setup_file_write(FSTAB_PATH, bytes, file.length + out.length, 0644);
}

static void warn_of_missing(const struct fstab_entry *entry, const char *directory,
                            const char *options)
{
    TEXT(present, sizeof(entry->options) + 2);
    TEXT(wanted, sizeof(entry->options));
    text_add(&present, ",%s,", entry->options);
    text_add(&wanted, "%s", options);
    for (char *rest = wanted.bytes, *option; (option = strsep(&rest, ",")) != NULL;) {
        TEXT(item, sizeof(entry->options) + 2);
        text_add(&item, ",%s,", option);
        if (option[0] != '\0' && strstr(present.bytes, item.bytes) == NULL)
            setup_warn(
                "warning: option '%s' is not applied, because " FSTAB_PATH
                " already has an entry for %s; add it there, then unmount and mount the volume",
                option, directory);
    }
}

bool setup_fstab_add(struct setup *setup, const struct setup_volume *volume, const char *directory,
                     const char *options, struct fstab_entry *entry)
{
    struct findings found = search(volume, directory);
    *entry = found.entry;
    if (found.has_entry)
        warn_of_missing(entry, directory, options);
    if (found.has_entry || !setup_announce(setup, "add %s to " FSTAB_PATH, directory))
        return true;
    make_entry(volume, options, entry);
    return append(entry, directory);
}

static bool is_cluster_entry(const char *line)
{
    char source[2] = "", type[32] = "", options[4096] = "";
    return sscanf(line, " %1s%*s %*s %31s %4095s", source, type, options) == 3 && *source != '#' &&
           strstr(type, "lunfs") != NULL && !mount_has_option(options, "local");
}

bool setup_fstab_disable_all(void)
{
    struct setup_file file;
    struct text out;
    bool is_read = setup_file_read(FSTAB_PATH, &file);
    CLEANUP_FREE char *old = file.bytes;
    CLEANUP_FREE char *bytes = memory_new(2 * file.length + 1);
    text_init(&out, bytes, 2 * file.length + 1);
    for (char *rest = old, *line; is_read && (line = strsep(&rest, "\n")) != NULL;)
        text_add(&out, "%s%s%s", is_cluster_entry(line) ? "# " : "", line,
                 rest != NULL ? "\n" : "");
    return is_read &&
           (out.length == file.length || setup_file_write(FSTAB_PATH, bytes, out.length, 0644));
}

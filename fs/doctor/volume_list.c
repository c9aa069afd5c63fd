// SPDX-License-Identifier: Apache-2.0
#include "fs/doctor/volume_list.h"

#include <fcntl.h>
#include <glob.h>
#include <json-c/json.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/doctor/facts.h"
#include "fs/doctor/host_file.h"
#include "fs/doctor/task.h"

#define ENABLED_UNITS "/etc/systemd/system/*.{wants,requires}/lunfs-volume@*.service"

enum { RESOLVE_TIMEOUT_MS = 2000 };

struct volume_facts *volume_list_add(struct host_facts *host)
{
    host->volumes = memory_resize(host->volumes, host->volume_count + 1, sizeof(*host->volumes));
    struct volume_facts *volume = &host->volumes[host->volume_count++];
    *volume = (struct volume_facts){.answers = json_object_new_object()};
    mount_options_init(&volume->options);
    return volume;
}

static struct volume_facts *find(struct host_facts *host, const char *directory)
{
    for (size_t i = 0; i < host->volume_count; i++) {
        if (strcmp(host->volumes[i].directory, directory) == 0)
            return &host->volumes[i];
    }
    return NULL;
}

static int print_real_path(const void *path)
{
    char real[PATH_MAX];
    return realpath(path, real) == NULL || fputs(real, stdout) < 0;
}

// The path may lead through a mount that hangs.
static void resolve(char path[PATH_MAX])
{
    struct task task;
    task_start(&task, print_real_path, path);
    task_wait_all(&task, 1, RESOLVE_TIMEOUT_MS);
    if (task.end == TASK_EXITED && task.exit_code == 0)
        text_copy(path, PATH_MAX, task.output);
    task_deinit(&task);
}

// fstab may name a mount point with a trailing slash or through a symbolic link.
static struct volume_facts *find_or_add(struct host_facts *host, const char *directory,
                                        const char *source)
{
    char name[PATH_MAX];
    text_copy(name, sizeof(name), directory);
    for (size_t length = strlen(name); length > 1 && name[length - 1] == '/'; length--)
        name[length - 1] = '\0';
    if (find(host, name) == NULL)
        resolve(name);
    struct volume_facts *volume = find(host, name);
    if (volume != NULL)
        return volume;
    volume = volume_list_add(host);
    text_copy(volume->directory, sizeof(volume->directory), name);
    text_copy(volume->source, sizeof(volume->source),
              strncmp(source, "lunfs:", 6) == 0 ? source + 6 : source);
    return volume;
}

// The mount table lists a mount before its bind mounts, unless it was mounted again.
static void add_mount(struct host_facts *host, const struct mount_entry *entry)
{
    char origin[PATH_MAX];
    struct statx status;
    if (find(host, entry->place) != NULL)
        return;
    struct volume_facts *volume = volume_list_add(host);
    text_copy(volume->directory, sizeof(volume->directory), entry->place);
    text_copy(volume->source, sizeof(volume->source), entry->source);
    volume->is_mounted = true;
    if (statx(AT_FDCWD, entry->place, AT_STATX_DONT_SYNC, 0, &status) != 0)
        return;
    volume->mount_device = makedev(status.stx_dev_major, status.stx_dev_minor);
    bool is_origin =
        mount_type_read_origin(status.stx_dev_minor, origin) && strcmp(origin, entry->place) == 0;
    for (struct volume_facts *other = host->volumes; other < volume; other++)
        (is_origin ? other : volume)->is_bind |= other->mount_device == volume->mount_device;
}

static void set_boot(struct volume_facts *volume, enum volume_boot boot, const char *options)
{
    TEXT(ignored, 256);
    volume->boot = boot;
    text_copy(volume->boot_options, sizeof(volume->boot_options), options);
    mount_options_parse(&volume->options, options, &ignored);
}

static void add_fstab_entry(struct host_facts *host, const struct mount_entry *entry)
{
    set_boot(find_or_add(host, entry->place, entry->source), BOOT_FSTAB, entry->options);
}

static void read_table(struct host_facts *host, const char *path,
                       void (*add)(struct host_facts *host, const struct mount_entry *entry))
{
    MOUNT_TABLE(table);
    mount_table_open(&table, path);
    for (const struct mount_entry *entry; (entry = mount_table_next(&table)) != NULL;) {
        if (mount_entry_is_lunfs(entry) || strcmp(entry->type, "lunfs") == 0)
            add(host, entry);
    }
}

// The last assignment to `name` in a systemd environment file, without its quotes; "" if none.
static void read_variable(const char *content, const char *name, char value[PATH_MAX])
{
    size_t name_length = strlen(name);
    value[0] = '\0';
    for (const char *line = content; *line != '\0'; line += strcspn(line, "\n")) {
        line += strspn(line, " \t\r\n");
        if (strncmp(line, name, name_length) != 0)
            continue;
        const char *at = line + name_length + strspn(line + name_length, " \t");
        if (*at != '=')
            continue;
        at += 1 + strspn(at + 1, " \t\"'");
        size_t length = strcspn(at, "\n");
        while (length > 0 && strchr(" \t\r\"'", at[length - 1]) != NULL)
            length--;
        snprintf(value, PATH_MAX, "%.*s", (int)length, at);
    }
}

static void add_unit(struct host_facts *host, const char *link)
{
    char device[PATH_MAX], directory[PATH_MAX], options[PATH_MAX];
    const char *instance = strrchr(link, '@') + 1;
    TEXT(path, PATH_MAX);
    text_add(&path, "/etc/lunfs/%.*s.conf", (int)(strrchr(instance, '.') - instance), instance);
    CLEANUP_FREE char *content = host_file_read(path.bytes, NULL);
    if (content == NULL)
        return;
    read_variable(content, "DEVICE", device);
    read_variable(content, "DIRECTORY", directory);
    read_variable(content, "OPTIONS", options);
    if (directory[0] != '\0')
        set_boot(find_or_add(host, directory, device), BOOT_UNIT,
                 options[0] != '\0' ? options : "rw");
}

void volume_list_read(struct host_facts *host)
{
    glob_t units;
    read_table(host, MOUNT_TABLE_OWN, add_mount);
    read_table(host, "/etc/fstab", add_fstab_entry);
    if (glob(ENABLED_UNITS, GLOB_BRACE, NULL, &units) == 0) {
        for (size_t i = 0; i < units.gl_pathc; i++)
            add_unit(host, units.gl_pathv[i]);
    }
    globfree(&units);
}

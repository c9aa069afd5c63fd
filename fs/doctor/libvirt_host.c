// SPDX-License-Identifier: Apache-2.0
#include "fs/doctor/libvirt_host.h"

#include <errno.h>
#include <glob.h>
#include <limits.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/doctor/host_file.h"
#include "fs/doctor/task.h"

#define QEMU_DRIVER                                                                                \
    "/usr/{local/,}{lib,lib64,lib/*-linux-*}/libvirt/connection-driver/libvirt_driver_qemu.so"

enum { VERSION_TIMEOUT_MS = 5000, SHARED_SINCE_MAJOR = 10, SHARED_SINCE_MINOR = 9 };

// Distributions backport settings, so the driver's own list of names is better than a version.
static enum libvirt_kind kind_of_driver(void)
{
    enum libvirt_kind kind = LIBVIRT_ABSENT;
    glob_t drivers;
    size_t length = 0;
    CLEANUP_FREE char *driver = glob(QEMU_DRIVER, GLOB_BRACE, NULL, &drivers) == 0
                                    ? host_file_read(drivers.gl_pathv[0], &length)
                                    : NULL;
    if (driver != NULL)
        kind = memmem(driver, length, LIBVIRT_SHARED, sizeof(LIBVIRT_SHARED)) != NULL
                   ? LIBVIRT_WITH_SHARED
                   : LIBVIRT_WITHOUT_SHARED;
    globfree(&drivers);
    return kind;
}

// It prints "libvirtd (libvirt) 11.3.0".
static enum libvirt_kind kind_of_daemon(const char *program)
{
    static const char marker[] = "(libvirt) ";
    enum libvirt_kind kind = LIBVIRT_ABSENT;
    struct task task;
    task_start(&task, task_execute, (const char *const[]){program, "--version", NULL});
    task_wait_all(&task, 1, VERSION_TIMEOUT_MS);
    char *at = strstr(task.output, marker);
    if (at != NULL) {
        long major = strtol(at + strlen(marker), &at, 10);
        long minor = *at == '.' ? strtol(at + 1, NULL, 10) : 0;
        bool is_recent = major > SHARED_SINCE_MAJOR ||
                         (major == SHARED_SINCE_MAJOR && minor >= SHARED_SINCE_MINOR);
        kind = is_recent ? LIBVIRT_WITH_SHARED : LIBVIRT_WITHOUT_SHARED;
    }
    task_deinit(&task);
    return kind;
}

enum libvirt_kind libvirt_host_kind(void)
{
    if (access(LIBVIRT_DIRECTORY, F_OK) != 0)
        return LIBVIRT_ABSENT;
    enum libvirt_kind kind = kind_of_driver();
    if (kind == LIBVIRT_ABSENT)
        kind = kind_of_daemon("virtqemud");
    return kind != LIBVIRT_ABSENT ? kind : kind_of_daemon("libvirtd");
}

bool libvirt_host_has_guests(void)
{
    return geteuid() != 0 || host_file_matches("/{etc,run}/libvirt/qemu/*.xml");
}

static int parse(struct libvirt_config *config, size_t length, struct text *why)
{
    TEXT(cause, 256);
    if (libvirt_conf_find(config->content, length, LIBVIRT_SHARED, &config->shared, &cause) &&
        libvirt_conf_find(config->content, length, LIBVIRT_OWNERSHIP, &config->ownership, &cause)) {
        const struct libvirt_setting *ownership = &config->ownership;
        if (config->shared.type != LIBVIRT_UNSET && config->shared.type != LIBVIRT_STRING_LIST)
            text_add(&cause, LIBVIRT_SHARED " must be a list of strings, such as [ \"/vm\" ]");
        else if ((ownership->type != LIBVIRT_UNSET && ownership->type != LIBVIRT_NUMBER) ||
                 ownership->number < 0 || ownership->number > 1)
            text_add(&cause, LIBVIRT_OWNERSHIP " must be 0 or 1");
    }
    if (cause.length == 0)
        return 0;
    text_add(why, "%s is invalid: %s", LIBVIRT_QEMU_CONF, cause.bytes);
    return -EINVAL;
}

int libvirt_config_read(struct libvirt_config *config, struct text *why)
{
    size_t length = 0;
    *config = (struct libvirt_config){.content = host_file_read(LIBVIRT_QEMU_CONF, &length)};
    if (config->content == NULL && errno != ENOENT) {
        int error = errno;
        text_add(why, "cannot read %s: %s", LIBVIRT_QEMU_CONF, strerror(error));
        return error > 0 ? -error : -EIO;
    }
    if (config->content == NULL)
        config->content = memory_new(1);
    return parse(config, length, why);
}

int libvirt_config_take(struct libvirt_config *config, char *content, struct text *why)
{
    libvirt_config_deinit(config);
    config->content = content;
    return parse(config, strlen(content), why);
}

void libvirt_config_deinit(struct libvirt_config *config)
{
    free(config->content);
    libvirt_setting_deinit(&config->shared);
    libvirt_setting_deinit(&config->ownership);
    *config = (struct libvirt_config){0};
}

// libvirt replaces each entry with its realpath(3). For a missing directory that is NULL, which
// ends the list (virQEMUDriverConfigLoadFilesystemEntry in 11.3).
bool libvirt_config_shares(const struct libvirt_config *config, const char *directory)
{
    char real[PATH_MAX];
    for (size_t i = 0; i < config->shared.strings.count; i++) {
        const char *entry = config->shared.strings.each[i];
        if (strcmp(entry, directory) == 0)
            return true;
        if (realpath(entry, real) == NULL)
            return false;
        if (host_file_is_below(directory, real))
            return true;
    }
    return false;
}

bool libvirt_config_changes_owners(const struct libvirt_config *config)
{
    return config->ownership.type == LIBVIRT_UNSET || config->ownership.number != 0;
}

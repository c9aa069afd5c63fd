// SPDX-License-Identifier: Apache-2.0
#include "fs/mount/mount_source.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "fs/encryption/luks.h"
#include "fs/probe/volume_probe.h"

enum { DEVICE_WAIT_S = 90, COMMAND_BYTES = 16384, TAG_BYTES = 300, UNLOCK_WHY_BYTES = 2048 };

static const char *after(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

static bool is_same_path(const char *one, const char *other)
{
    char first[PATH_MAX], second[PATH_MAX];
    return realpath(one, first) != NULL && realpath(other, second) != NULL &&
           strcmp(first, second) == 0;
}

// --- the forms of a tag ------------------------------------------------------------------------

static void add_unquoted(struct text *tag, const char *value)
{
    size_t length = strlen(value);
    bool is_quoted =
        length >= 2 && strchr("\"'", value[0]) != NULL && value[length - 1] == value[0];
    text_add(tag, "%.*s", (int)(is_quoted ? length - 2 : length), is_quoted ? value + 1 : value);
}

// udev writes unsafe bytes of a link's name as \xNN.
static void add_decoded(struct text *tag, const char *value)
{
    while (*value != '\0') {
        bool is_escape = after(value, "\\x") != NULL && strspn(value + 2, "0123456789abcdef") >= 2;
        const char digits[3] = {is_escape ? value[2] : '0', is_escape ? value[3] : '0', '\0'};
        text_add(tag, "%c", is_escape ? (char)strtoul(digits, NULL, 16) : *value);
        value += is_escape ? 4 : 1;
    }
}

static bool parse_source(const char *source, struct text *tag)
{
    static const struct {
        const char *prefix, *name;
        void (*add)(struct text *tag, const char *value);
    } forms[] = {
        {"LABEL=", "LABEL=", add_unquoted},
        {"UUID=", "UUID=", add_unquoted},
        {"/dev/disk/by-label/", "LABEL=", add_decoded},
        {"/dev/disk/by-uuid/", "UUID=", add_decoded},
    };
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
        const char *value = after(source, forms[i].prefix);
        if (value == NULL)
            continue;
        text_add(tag, "%s", forms[i].name);
        forms[i].add(tag, value);
        return true;
    }
    return false;
}

// --- what mount(8) was asked for ---------------------------------------------------------------

// The value of "-s VALUE", "-sVALUE", "--long VALUE" or "--long=VALUE"; NULL if it is another word.
static const char *option_value(const char *word, const char *next, const char *short_form,
                                const char *long_form)
{
    const char *rest = after(word, long_form);
    if (rest != NULL)
        return *rest == '=' ? rest + 1 : *rest == '\0' ? next : NULL;
    rest = short_form != NULL ? after(word, short_form) : NULL;
    return rest != NULL && *rest == '\0' ? next : rest;
}

// The parent's arguments, each terminated, with an empty one after the last. 0 if it is not mount.
static size_t read_mount_command(char command[COMMAND_BYTES])
{
    char path[64];
    snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)getppid());
    CLEANUP_CLOSE int file = open(path, O_RDONLY | O_CLOEXEC);
    memset(command, 0, COMMAND_BYTES);
    ssize_t length = file < 0 ? 0 : read(file, command, COMMAND_BYTES - 2);
    const char *slash = strrchr(command, '/');
    return length > 0 && strcmp(slash != NULL ? slash + 1 : command, "mount") == 0 ? (size_t)length
                                                                                   : 0;
}

static bool find_in_fstab(const char *fstab, const char *directory, struct text *tag)
{
    MOUNT_TABLE(table);
    mount_table_open(&table, fstab);
    for (const struct mount_entry *entry; (entry = mount_table_next(&table)) != NULL;) {
        if (strstr(entry->type, "lunfs") != NULL && is_same_path(entry->place, directory))
            return parse_source(entry->source, tag);
    }
    return false;
}

static bool find_tag(const char *device, const char *directory, struct text *tag)
{
    char command[COMMAND_BYTES];
    const char *fstab = "/etc/fstab", *end = command + read_mount_command(command), *value;
    if (end == command)
        return false;
    for (const char *word = command + strlen(command) + 1, *next; word < end; word = next) {
        next = word + strlen(word) + 1;
        if ((value = option_value(word, next, "-L", "--label")) != NULL)
            text_add(tag, "LABEL=%s", value);
        else if ((value = option_value(word, next, "-U", "--uuid")) != NULL)
            text_add(tag, "UUID=%s", value);
        else if ((value = option_value(word, next, "-T", "--fstab")) != NULL)
            fstab = value;
        const char *source = option_value(word, next, NULL, "--source");
        if (tag->length > 0 || parse_source(source != NULL ? source : word, tag))
            return true;
        if (is_same_path(source != NULL ? source : word, device))
            return false; // the administrator named the device
    }
    return find_in_fstab(fstab, directory, tag);
}

// --- resolving ---------------------------------------------------------------------------------

// 0: without limit.
static long device_timeout_s(void)
{
    const char *given = getenv("LUNFS_DEVICE_TIMEOUT");
    char *end = NULL;
    long seconds = given != NULL ? strtol(given, &end, 10) : -1;
    return seconds >= 0 && end != given && *end == '\0' ? seconds : DEVICE_WAIT_S;
}

// The search reports a volume that is missing. One that is found may still lack a further LUN.
static void unlock_luns(bool is_first)
{
    TEXT(why, UNLOCK_WHY_BYTES);
    if (!luks_open_all(NULL, NULL, &why) && is_first)
        escape_fprintf(stderr, "mount.lunfs: %s\n", why.bytes);
}

static void explain_missing(const char *tag, struct text *why)
{
    if (after(tag, "UUID=") != NULL)
        luks_explain_missing(after(tag, "UUID="), why);
}

static bool wait_for_device(const char *tag, char device[PATH_MAX], struct text *why)
{
    time_t began = clock_now(CLOCK_MONOTONIC).tv_sec;
    long timeout_s = device_timeout_s();
    for (bool is_first = true;; is_first = false) {
        text_init(why, why->bytes, why->capacity);
        unlock_luns(is_first);
        int result = volume_find_settled(tag, device, why);
        bool is_late = timeout_s != 0 && clock_now(CLOCK_MONOTONIC).tv_sec - began >= timeout_s;
        if (result == -ENODEV && (is_first || is_late))
            explain_missing(tag, why);
        if (result != -ENODEV || is_late)
            return result == 0;
        if (is_first)
            fprintf(stderr, "mount.lunfs: waiting for the device: %s\n", why->bytes);
        sleep(1);
    }
}

bool mount_source_resolve(const char *what, const char *directory, char device[PATH_MAX],
                          struct text *why)
{
    struct stat status;
    TEXT(tag, TAG_BYTES);
    const char *unresolved = after(what, "lunfs:");
    if (unresolved != NULL && parse_source(unresolved, &tag))
        return wait_for_device(tag.bytes, device, why);
    unlock_luns(true);
    bool is_device = stat(what, &status) == 0 && S_ISBLK(status.st_mode);
    const char *wanted = is_device && find_tag(what, directory, &tag) ? tag.bytes : what;
    if (volume_find(wanted, device, why))
        return true;
    explain_missing(wanted, why);
    return false;
}

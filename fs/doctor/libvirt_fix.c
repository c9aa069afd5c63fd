// SPDX-License-Identifier: Apache-2.0
#include "fs/doctor/libvirt_fix.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <string.h>
#include <sys/file.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/config_replace.h"
#include "fs/client/tool.h"
#include "fs/doctor/facts.h"
#include "fs/doctor/json_lines.h"
#include "fs/doctor/libvirt_host.h"
#include "fs/doctor/task.h"

enum { FIX_TIMEOUT_MS = 30000, MESSAGE_BYTES = 2 * PATH_MAX };

struct fix {
    struct libvirt_config config;
    struct json_object *messages;
    bool is_changed;
    char backup[PATH_MAX];
};

__attribute__((format(printf, 2, 3))) static void say(struct fix *fix, const char *format, ...)
{
    va_list arguments;
    TEXT(message, MESSAGE_BYTES);
    va_start(arguments, format);
    text_add_arguments(&message, format, arguments);
    va_end(arguments);
    json_append_text(fix->messages, message.bytes);
}

// A missing directory would hide the entries after it from libvirt. For the same reason new
// entries go first.
static bool share(struct fix *fix, const struct volume_facts *volume, struct text *why)
{
    const char *directory = volume->directory;
    if (directory[0] == '\0' || libvirt_config_shares(&fix->config, directory))
        return true;
    if (!volume->is_mounted && access(directory, F_OK) != 0) {
        say(fix, "%s was not added to %s, because it does not exist.", directory, LIBVIRT_SHARED);
        return true;
    }
    char *content =
        libvirt_conf_prepend(fix->config.content, LIBVIRT_SHARED, &fix->config.shared, directory);
    if (content == NULL) {
        text_add(why, "cannot add %s to %s: the name has a line break or both kinds of quotes",
                 directory, LIBVIRT_QEMU_CONF);
        return false;
    }
    fix->is_changed = true;
    say(fix, "Added %s to %s in %s.", directory, LIBVIRT_SHARED, LIBVIRT_QEMU_CONF);
    return libvirt_config_take(&fix->config, content, why) == 0;
}

// A guest whose images QEMU's user cannot open would no longer start.
static bool keep_owners(struct fix *fix, struct text *why)
{
    if (!libvirt_config_changes_owners(&fix->config))
        return true;
    if (libvirt_host_has_guests()) {
        say(fix, "%s was not changed, because this host has guests that may depend on it.",
            LIBVIRT_OWNERSHIP);
        return true;
    }
    char *content =
        libvirt_conf_set(fix->config.content, LIBVIRT_OWNERSHIP, &fix->config.ownership, "0");
    fix->is_changed = true;
    say(fix, "Set %s = 0 in %s. From now on, give every image to QEMU's user yourself.",
        LIBVIRT_OWNERSHIP, LIBVIRT_QEMU_CONF);
    return libvirt_config_take(&fix->config, content, why) == 0;
}

static bool edit(struct fix *fix, const struct host_facts *host, enum libvirt_kind kind,
                 struct text *why)
{
    // Two of these commands at once must not lose each other's entries.
    CLEANUP_CLOSE int lock = open(LIBVIRT_DIRECTORY, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (lock < 0 || flock(lock, LOCK_EX) != 0) {
        text_add(why, "cannot lock %s: %s", LIBVIRT_DIRECTORY, strerror(errno));
        return false;
    }
    bool is_ok = libvirt_config_read(&fix->config, why) == 0;
    if (is_ok && kind == LIBVIRT_WITHOUT_SHARED)
        is_ok = keep_owners(fix, why);
    for (size_t i = 0; is_ok && kind == LIBVIRT_WITH_SHARED && i < host->volume_count; i++)
        is_ok = share(fix, &host->volumes[i], why);
    if (!is_ok || !fix->is_changed)
        return is_ok;
    const struct config_content content = {
        .bytes = fix->config.content, .length = strlen(fix->config.content), .mode = 0600};
    if (!config_replace(LIBVIRT_QEMU_CONF, &content, fix->backup, why))
        return false;
    if (fix->backup[0] != '\0')
        say(fix, "The previous file is %s.", fix->backup);
    say(fix, LIBVIRT_RESTART);
    return true;
}

static int run_fix(const void *context)
{
    const struct host_facts *host = context;
    struct fix fix = {.messages = json_object_new_array()};
    enum libvirt_kind kind = libvirt_host_kind();
    TEXT(why, MESSAGE_BYTES);
    if (kind == LIBVIRT_ABSENT)
        say(&fix, "Nothing to fix: libvirt's QEMU driver is not installed.");
    else if (host->volume_count == 0 || host->volumes[0].directory[0] == '\0')
        say(&fix, "Nothing to fix: no lunfs mount point was found.");
    else if (edit(&fix, host, kind, &why) && json_object_array_length(fix.messages) == 0)
        say(&fix, "Nothing to fix: %s needs no change.", LIBVIRT_QEMU_CONF);
    if (why.length > 0) {
        json_lines_print(tool_result_text("error", why.bytes));
        json_object_put(fix.messages);
    } else {
        json_lines_print(tool_result_flag("changed", fix.is_changed));
        json_lines_print(tool_result_text("backup", fix.backup));
        json_lines_print_member("messages", fix.messages);
    }
    libvirt_config_deinit(&fix.config);
    return 0;
}

struct json_object *libvirt_fix(const struct host_facts *host)
{
    struct task task;
    struct json_object *result = tool_result_flag("changed", false);
    task_start(&task, run_fix, host);
    task_wait_all(&task, 1, FIX_TIMEOUT_MS);
    json_lines_merge(task.output, result);
    if (task.end != TASK_EXITED)
        json_add_text(result, "error",
                      "editing " LIBVIRT_QEMU_CONF " did not finish: check that the directories "
                      "in its " LIBVIRT_SHARED " respond");
    task_deinit(&task);
    return result;
}

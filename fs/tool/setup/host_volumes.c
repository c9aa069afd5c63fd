// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/host_volumes.h"

#include <string.h>

#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/tool/setup/node_list.h"
#include "fs/tool/setup/setup.h"
#include "fs/tool/setup/setup_volume.h"

// NULL after a message.
static struct json_object *ask(const char *mount, const char *verb, struct json_object *arguments)
{
    struct tool_target target;
    if (!tool_find(mount, &target))
        return NULL;
    if (target.is_mounted)
        return tool_target_follow(&target, verb, arguments);
    setup_fail("%s is not mounted on this host", mount);
    return NULL;
}

bool host_volumes_list(struct paths *mounts)
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    mount_type_list_volumes(&all);
    for (size_t i = 0; i < all.count; i++) {
        CLEANUP_JSON struct json_object *info = ask(all.each[i], "info", NULL);
        if (info == NULL)
            return false;
        if (!mount_has_option(json_text(info, "options"), "local"))
            paths_add(mounts, all.each[i]);
    }
    return true;
}

bool host_volume_read(const char *mount, struct setup_volume *volume, char *directory)
{
    CLEANUP_JSON struct json_object *info = ask(mount, "info", NULL);
    text_copy(directory, PATH_MAX, json_text(info, "mount"));
    return info != NULL && setup_volume_read(json_text(info, "device"), volume);
}

bool host_volume_check_unused(const char *mount)
{
    CLEANUP_JSON struct json_object *exports = ask(mount, "export-list", NULL);
    CLEANUP_JSON struct json_object *locks = exports != NULL ? ask(mount, "locks", NULL) : NULL;
    bool is_used = json_count(exports, "exports") > 0 || json_flag(locks, "truncated");
    for (unsigned i = 0; i < json_count(locks, "locks"); i++)
        is_used |= strcmp(json_text(json_element(locks, "locks", i), "type"), "open file") == 0;
    return locks != NULL &&
           (!is_used || setup_fail("files are open on %s; move or stop the guests and programs "
                                   "that use it ('lunfs export list', 'fuser -vm')",
                                   mount));
}

bool host_volume_check_gone(const char *mount, const struct node_entry *node)
{
    CLEANUP_JSON struct json_object *view = ask(mount, "nodes", NULL);
    for (unsigned i = 0; i < json_count(view, "nodes"); i++) {
        struct json_object *row = json_element(view, "nodes", i);
        if (json_number(row, "node_id") == node->id)
            return setup_fail("%s has left corosync, but may still write to %s. Wait until it is "
                              "fenced ('lunfs nodes %s'), and repeat this command",
                              node->name, mount, mount);
    }
    return view != NULL;
}

bool host_volume_provide_slots(struct setup *setup, const char *mount, unsigned count)
{
    CLEANUP_JSON struct json_object *info = ask(mount, "info", NULL);
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    if (info == NULL || json_number(info, "slot_count") >= count ||
        !setup_announce(setup, "give %s %u slots", mount, count))
        return info != NULL;
    json_add_number(arguments, "slot_count", count);
    CLEANUP_JSON struct json_object *result = ask(mount, "slots", arguments);
    return result != NULL;
}

// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/encryption/further_lun.h"

#include <errno.h>

#include "base/block/device_stack.h"
#include "base/error.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/encryption/luks.h"
#include "fs/probe/lun_stack.h"
#include "fs/protocol/run_lock.h"

static bool is_encrypted(const char *path)
{
    char real[PATH_MAX];
    return realpath(path, real) != NULL &&
           device_stack_read_number(lun_stack_number(real)).is_encrypted;
}

void further_lun_resolve(struct tool_lun *lun)
{
    if (lun->path != NULL && luks_lun_find_map(lun->path, lun->map))
        lun->path = lun->map;
}

// Two commands would both format the LUN. The lock lasts until this one ends, because it may give
// the LUN back at any later step.
static bool keep_others_out(const struct luks_lun *first, struct text *why)
{
    TEXT(name, NAME_MAX);
    text_add(&name, "%s.adding", first->key_id);
    int lock = run_lock_command(name.bytes);
    if (lock < 0)
        text_add(why, "%s",
                 lock == -EAGAIN ? "another command is adding a LUN to this volume"
                                 : strerror(-lock));
    return lock >= 0;
}

// A LUN that has the header is from an earlier attempt.
static bool encrypt_lun(const struct luks_lun *first, struct tool_lun *new, bool is_forced,
                        struct text *why)
{
    struct luks_lun lun;
    HOST_KEY(key);
    int result = luks_lun_read(new->path, &lun);
    if (result != 0 && result != -ENODATA)
        text_add(why, "%s: %s", new->path, error_text(result));
    else if (result == 0 && strcmp(lun.key_id, first->key_id) != 0)
        text_add(why, "%s is encrypted for another volume (UUID %s)", new->path, lun.key_id);
    if (why->length > 0 || !host_key_load(&key, first->key_id, why) ||
        !luks_check_key(first, &key, why) ||
        (result != 0 && !luks_format(new->path, is_forced, first->key_id, &key, NULL, &lun, why)))
        return false;
    if (!luks_open(&lun, &key, why)) {
        text_add(why, " ('wipefs --all' removes the header of an interrupted attempt)");
        return false;
    }
    text_copy(new->map, sizeof(new->map), lun.map);
    new->path = new->map;
    return true;
}

static bool cover(const char *volume, struct tool_lun *lun, bool is_forced, struct text *why)
{
    struct luks_lun first;
    int result = luks_lun_read(volume, &first);
    if (result == 0)
        return keep_others_out(&first, why) && encrypt_lun(&first, lun, is_forced, why);
    if (result != -ENODATA)
        text_add(why, "%s: %s", volume, error_text(result));
    else if (!is_encrypted(lun->path))
        text_add(why,
                 "the volume is encrypted, and %s is not; set up dm-crypt for it in the same way",
                 lun->path);
    return why->length == 0;
}

int further_lun_prepare(const struct tool_target *target, struct tool_lun *lun,
                        const uint8_t format_id[16], bool is_forced, struct text *why)
{
    CLEANUP_JSON struct json_object *info =
        target->is_mounted ? tool_target_ask(target, "info", NULL) : NULL;
    const char *volume = target->is_mounted ? json_string(info, "device") : target->name;
    if (volume == NULL) {
        text_add(why, "%s: the daemon did not name the volume's device", target->name);
        return -EIO;
    }
    return !is_encrypted(volume) || cover(volume, lun, is_forced, why)
               ? tool_lun_prepare(lun, format_id, is_forced, why)
               : -EINVAL;
}

// SPDX-License-Identifier: Apache-2.0
// lunfs encryption: the LUNs that `lunfs cluster init --encrypt` and `lunfs device add` encrypt.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/table.h"
#include "base/error.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/encryption/secret_tool.h"
#include "fs/protocol/fuse_mount.h"
#include "fs/protocol/run_lock.h"
#include "fs/protocol/setup/cluster_options.h"
#include "fs/tool/encryption/passphrase.h"

#define MAPS "/dev/mapper"

enum { WHY_BYTES = 2048 };
enum action { LIST, UNLOCK, PASSPHRASE, RESIZE, SAVE_HEADERS };

// `what` is a mount point, a LUN or its map. False after a message.
static bool find_lun(const char *what, struct luks_lun *lun)
{
    CLEANUP_JSON struct json_object *info = NULL;
    char real[PATH_MAX];
    struct tool_target target;
    struct stat status;
    if (realpath(what, real) != NULL && fuse_mount_is_lunfs(real, NULL, 0) &&
        (!tool_find(what, &target) || (info = tool_target_ask(&target, "info", NULL)) == NULL))
        return false;
    if (info == NULL && stat(what, &status) == 0 && S_ISDIR(status.st_mode))
        return tool_fail(
            0,
            "%s is not mounted; name the volume's first LUN instead (see 'lunfs encryption list')",
            what);
    int result = luks_lun_read(json_text_or(info, "device", what), lun);
    return result == 0 ||
           tool_fail(0, "%s: %s", what,
                     result == -ENODATA ? "it has no LUKS header of lunfs" : error_text(result));
}

// --- all LUNs of this host -----------------------------------------------------------------------

static void add_row(void *luns, struct luks_lun *lun)
{
    struct json_object *row = json_append_object(luns);
    json_add_text(row, "lun", lun->path);
    json_add_text(row, "map", lun->map[0] != '\0' ? lun->map : NULL);
    json_add_text(row, "uuid", lun->uuid);
    json_add_text(row, "key_id", lun->key_id);
    json_add_text(row, "key", host_key_kind(lun->key_id));
}

static void print_table(struct json_object *luns)
{
    struct cli_table table;
    cli_table_init(&table, "lun\tmap\tkey on this host\tLUKS UUID");
    for (size_t i = 0; i < json_length(luns); i++) {
        struct json_object *row = json_at(luns, i);
        cli_table_add(&table, "%s", json_text(row, "lun"));
        cli_table_add(&table, "%s", json_text_or(row, "map", "locked"));
        cli_table_add(&table, "%s", json_text_or(row, "key", "none"));
        cli_table_add(&table, "%s", json_text(row, "uuid"));
    }
    cli_table_finish(&table, stdout);
}

static int report(const struct cli_call *call, struct json_object *result)
{
    struct json_object *luns = json_object_object_get(result, "luns");
    if (cli_has(call, "json"))
        return tool_print_json(json_object_get(result));
    if (json_length(luns) > 0)
        print_table(luns);
    else
        printf("This host has no %sLUN that lunfs has encrypted.\n",
               call->command->id == LIST ? "" : "unlocked ");
    return TOOL_EXIT_OK;
}

static int list(const struct cli_call *call)
{
    CLEANUP_JSON struct json_object *result = json_object_new_object();
    luks_lun_visit_all(add_row, json_add_array(result, "luns"));
    return report(call, result);
}

// A damaged header must not replace a good copy.
static bool handle_map(const struct cli_call *call, const char *name, struct json_object *luns)
{
    struct luks_lun lun;
    HOST_KEY(key);
    TEXT(map, PATH_MAX);
    TEXT(why, WHY_BYTES);
    text_add(&map, MAPS "/%s", name);
    int result = luks_lun_read(map.bytes, &lun);
    if (lun.map[0] == '\0') // a volume group may have our name
        return true;
    if (result != 0)
        return tool_fail(0, "%s: %s", lun.path,
                         result == -ENODATA ? "its LUKS header is gone; restore a copy now"
                                            : error_text(result));
    if (!host_key_load(&key, lun.key_id, &why) || !luks_check_key(&lun, &key, &why) ||
        !(call->command->id == RESIZE ? luks_resize(&lun, &key, &why)
                                      : luks_save_header(&lun, call->operands[0], &why)))
        return tool_fail(0, "%s: %s", lun.path, why.bytes);
    add_row(luns, &lun);
    return true;
}

static int handle_maps(const struct cli_call *call)
{
    CLEANUP_JSON struct json_object *result = json_object_new_object();
    CLEANUP_PATHS struct paths names = {.count = 0};
    struct json_object *luns = json_add_array(result, "luns");
    bool is_done = true;
    if (paths_add_entries(&names, AT_FDCWD, MAPS) != 0 && errno != ENOENT)
        return tool_fail(TOOL_EXIT_FAILURE, MAPS ": %s", strerror(errno));
    for (size_t i = 0; i < names.count; i++) {
        if (strncmp(names.each[i], LUKS_MAP_PREFIX, strlen(LUKS_MAP_PREFIX)) == 0)
            is_done = handle_map(call, names.each[i], luns) && is_done;
    }
    return is_done ? report(call, result) : TOOL_EXIT_FAILURE;
}

// --- one volume ----------------------------------------------------------------------------------

static void warn_of_locked(void *, struct luks_lun *lun)
{
    if (lun->map[0] == '\0' && luks_lun_is_first(lun))
        tool_warn("%s stays locked, because this host has no key for it; name it to give the "
                  "recovery key",
                  lun->path);
}

static int unlock_all(const struct cli_call *call)
{
    TEXT(why, WHY_BYTES);
    if (!luks_open_all(NULL, NULL, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    luks_lun_visit_all(warn_of_locked, NULL);
    return list(call);
}

static int unlock(const struct cli_call *call)
{
    const char *method = cli_value(call, "unlock");
    struct luks_lun lun;
    bool is_stored;
    HOST_KEY(key);
    TEXT(why, WHY_BYTES);
    if (call->operand_count == 0 && (method != NULL || cli_has(call, "key-file")))
        return cli_refuse(call, "--unlock and --key-file need a LUN");
    if (call->operand_count == 0)
        return unlock_all(call);
    if (method != NULL && !host_key_check_method(method, &why))
        return cli_refuse(call, "%s", why.bytes);
    if (!find_lun(call->operands[0], &lun) || !passphrase_obtain_key(call, &lun, &key, &is_stored))
        return TOOL_EXIT_FAILURE;
    if ((method != NULL && !host_key_store(&key, lun.key_id, method, &why)) ||
        !luks_open(&lun, &key, &why) || !luks_open_all(lun.key_id, &key, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", lun.path, why.bytes);
    if (method != NULL && !luks_keep_header(&lun, &why))
        tool_warn("no copy of the LUKS header: %s", why.bytes);
    if (!is_stored && method == NULL)
        tool_warn("%s stays unlocked only until a reboot; --unlock stores the key", lun.path);
    return list(call);
}

static bool show_key(const struct cli_call *call, const char *recovery_key)
{
    return tool_report(call, tool_result_text("recovery_key", recovery_key),
                       CLUSTER_RECOVERY_TEXT "\n\n%s", recovery_key) == TOOL_EXIT_OK &&
           fflush(stdout) == 0 && !ferror(stdout);
}

// The old passphrases go only when the user has the new one (rule 149).
static int replace_passphrase(const struct cli_call *call, const struct luks_lun *lun,
                              const struct host_key *key, const char *passphrase, bool is_random)
{
    unsigned old;
    TEXT(why, WHY_BYTES);
    CLEANUP_CLOSE int lock = run_lock_command("passphrase.lock");
    if (lock < 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s; nothing was changed",
                         lock == -EAGAIN ? "another command is changing a passphrase"
                                         : strerror(-lock));
    if (!luks_find_passphrases(lun, &old, &why) ||
        !luks_add_passphrase(lun, key, old, passphrase, is_random, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s. The old passphrase still works", lun->path,
                         why.bytes);
    if (is_random && !show_key(call, passphrase))
        return tool_fail(TOOL_EXIT_FAILURE, "cannot show the new key. The old one still works");
    if (!luks_remove_passphrases(lun, key, old, passphrase, &why))
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s: %s. The old passphrase may still work; repeat the command", lun->path,
                         why.bytes);
    if (!luks_keep_header(lun, &why))
        tool_warn("no copy of the LUKS header: %s", why.bytes);
    return is_random ? TOOL_EXIT_OK
                     : tool_report(call, tool_result_text("recovery_key", NULL),
                                   "%s has the new passphrase", lun->path);
}

// Root can read the volume key of an open map anyway, so the old passphrase is not asked for.
static int change_passphrase(const struct cli_call *call)
{
    bool generates = cli_has(call, "generate");
    struct luks_lun lun;
    HOST_KEY(key);
    TEXT(why, WHY_BYTES);
    if (generates && cli_has(call, "key-file"))
        return cli_refuse(call, "--generate and --key-file exclude each other");
    if (!find_lun(call->operands[0], &lun))
        return TOOL_EXIT_FAILURE;
    if (!luks_lun_is_first(&lun))
        return tool_fail(TOOL_EXIT_FAILURE, "%s is not the first LUN of its volume", lun.path);
    if (!host_key_load(&key, lun.key_id, &why) || !luks_check_key(&lun, &key, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", lun.path, why.bytes);
    CLEANUP_SECRET char *passphrase = generates ? passphrase_generate() : passphrase_read_new(call);
    return passphrase != NULL ? replace_passphrase(call, &lun, &key, passphrase, generates)
                              : TOOL_EXIT_FAILURE;
}

static int run(const struct cli_call *call)
{
    if (geteuid() != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "permission denied: run as root");
    return call->command->id == UNLOCK       ? unlock(call)
           : call->command->id == PASSPHRASE ? change_passphrase(call)
           : call->command->id == LIST       ? list(call)
                                             : handle_maps(call);
}

// --- the command lines ---------------------------------------------------------------------------

static const struct cli_command list_command = {
    .name = "list",
    .summary = "List the encrypted LUNs that this host sees",
    .examples = "lunfs encryption list\n",
    .options = {cli_json_options},
    .run = run,
    .id = LIST,
};

static const struct cli_command unlock_command = {
    .name = "unlock",
    .operands = "[MOUNT|LUN]",
    .summary = "Unlock encrypted LUNs, or change how this host keeps a key",
    .notes = "A mount unlocks its LUNs by itself. Without an operand, all LUNs are unlocked for "
             "which this host has a key. With a volume's first LUN, the command asks for the "
             "recovery key if it needs that.",
    .examples = "lunfs encryption unlock /dev/mapper/mpatha\n"
                "lunfs encryption unlock /vm --unlock tpm\n",
    .options = {cluster_unlock_options, cli_json_options},
    .run = run,
    .id = UNLOCK,
};

static const struct cli_command passphrase_command = {
    .name = "passphrase",
    .operands = "MOUNT|LUN",
    .summary = "Replace a volume's recovery key or passphrase",
    .notes = "The hosts keep their keys. Copies of the header still accept the old one.",
    .examples = "lunfs encryption passphrase /vm\n"
                "lunfs encryption passphrase /vm --generate\n",
    .options = {CLI_OPTIONS({.name = "generate", .help = "Create and print a random recovery key"},
                            {.name = "key-file",
                             .value = "FILE",
                             .help = "Read the new passphrase from FILE, or with - from standard "
                                     "input"}),
                cli_json_options},
    .run = run,
    .id = PASSPHRASE,
};

static const struct cli_command resize_command = {
    .name = "resize",
    .summary = "Let this host's maps follow the sizes of their LUNs",
    .notes = "Run it on every host before 'lunfs grow'.",
    .examples = "lunfs encryption resize\n",
    .options = {cli_json_options},
    .run = run,
    .id = RESIZE,
};

static const struct cli_command save_command = {
    .name = "save-headers",
    .operands = "PREFIX",
    .summary = "Copy the LUKS headers of all unlocked LUNs",
    .notes = "Each file is named PREFIX, the LUN's name, its LUKS UUID, and .luks-header.",
    .examples = "lunfs encryption save-headers /backup/\n",
    .options = {cli_json_options},
    .run = run,
    .id = SAVE_HEADERS,
};

const struct cli_command tool_encryption_command = {
    .name = "encryption",
    .summary = "Unlock encrypted volumes, and manage their keys",
    .subcommands = CLI_COMMANDS(&list_command, &unlock_command, &passphrase_command,
                                &resize_command, &save_command),
};

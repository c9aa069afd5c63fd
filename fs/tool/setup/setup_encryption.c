// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/setup_encryption.h"

#include <errno.h>
#include <sys/random.h>

#include "base/check.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/encryption/secret_tool.h"
#include "fs/probe/lun_stack.h"
#include "fs/tool/encryption/passphrase.h"
#include "fs/tool/setup/setup_host.h"

enum { WHY_BYTES = 2048 };

int setup_encryption_take_options(const struct cli_call *call, struct setup_host *host,
                                  bool is_init)
{
    const char *method = cli_value(call, "unlock");
    struct text options;
    TEXT(why, WHY_BYTES);
    if (is_init && cli_has(call, "encrypt") && cli_has(call, "key-file") &&
        !cli_has(call, "use-existing")) {
        CLEANUP_SECRET char *passphrase = passphrase_read_new(call);
        if (passphrase == NULL)
            return TOOL_EXIT_FAILURE;
    }
    if (method == NULL)
        return TOOL_EXIT_OK;
    if (!host_key_check_method(method, &why))
        return cli_refuse(call, "%s", why.bytes);
    if (!is_init)
        return TOOL_EXIT_OK;
    if (!cli_has(call, "encrypt") && !cli_has(call, "use-existing"))
        return cli_refuse(call, "--unlock needs --encrypt");
    text_init(&options, host->invitation.options, sizeof(host->invitation.options));
    text_add(&options, SETUP_UNLOCK_OPTION "%s", method);
    return TOOL_EXIT_OK;
}

// --- a LUN that is encrypted ---------------------------------------------------------------------

struct search {
    const char *uuid;
    struct luks_lun *lun;
    char other[PATH_MAX];
};

static void consider(void *context, struct luks_lun *lun)
{
    struct search *search = context;
    if (strcmp(lun->uuid, search->uuid) != 0)
        return;
    if (search->lun->path[0] == '\0')
        *search->lun = *lun;
    else
        text_copy(search->other, sizeof(search->other), lun->path);
}

bool setup_encryption_find(const char *device, const uint8_t uuid[16], struct luks_lun *lun)
{
    if (device != NULL)
        return luks_lun_read(device, lun) == 0;
    TEXT(wanted, LUKS_ID_BYTES);
    struct search search = {wanted.bytes, lun, ""};
    text_add_uuid(&wanted, uuid);
    *lun = (struct luks_lun){};
    luks_lun_visit_all(consider, &search);
    if (search.other[0] != '\0')
        setup_warn("both %s and %s are encrypted for the volume; set up multipath, or name the "
                   "device after the token",
                   lun->path, search.other);
    return lun->path[0] != '\0' && search.other[0] == '\0';
}

bool setup_encryption_unlock(const struct cli_call *call, struct setup_host *host,
                             struct luks_lun *lun, struct host_key *key)
{
    bool is_stored;
    TEXT(why, WHY_BYTES);
    if (!passphrase_obtain_key(call, lun, key, &is_stored))
        return false;
    if (lun->map[0] == '\0' && setup_announce(&host->setup, "unlock %s", lun->path) &&
        !luks_open(lun, key, &why))
        return setup_fail("cannot unlock %s: %s", lun->path, why.bytes);
    if (is_stored && !cli_has(call, "unlock"))
        host_key_wipe(key);
    return true;
}

static bool store(const struct cli_call *call, struct setup_host *host, const char *id,
                  const struct host_key *key)
{
    const char *option = strstr(host->invitation.options, SETUP_UNLOCK_OPTION);
    TEXT(method, INVITATION_OPTIONS_BYTES);
    TEXT(why, WHY_BYTES);
    const char *value = cli_value(call, "unlock")
                            ?: option != NULL ? option + strlen(SETUP_UNLOCK_OPTION)
                                              : "file";
    text_add(&method, "%.*s", (int)strcspn(value, ","), value);
    const bool stores =
        setup_announce(&host->setup, "store the key in " HOST_KEY_FOLDER " (%s)", method.bytes);
    return (stores ? host_key_store(key, id, method.bytes, &why)
                   : host_key_try_method(key, method.bytes, &why)) ||
           setup_fail("cannot store the key: %s. Correct that, or choose another way with --unlock",
                      why.bytes);
}

bool setup_encryption_keep_key(const struct cli_call *call, struct setup_host *host,
                               const struct luks_lun *lun, const struct host_key *key)
{
    TEXT(why, WHY_BYTES);
    return key->digits[0] == '\0' ||
           (store(call, host, lun->key_id, key) &&
            (host->setup.is_dry_run || luks_keep_header(lun, &why) || setup_fail("%s", why.bytes)));
}

// --- a new one -----------------------------------------------------------------------------------

// The key is stored first: the TPM or the server may not work, and the LUN is then untouched.
bool setup_encryption_format(const struct cli_call *call, struct setup_host *host,
                             const struct format_request *request)
{
    struct setup_volume *volume = &host->volume;
    unsigned char volume_key[VOLUME_KEY_BYTES];
    struct luks_lun lun;
    HOST_KEY(key);
    TEXT(why, WHY_BYTES);
    CHECK(getrandom(volume_key, sizeof(volume_key), 0) == sizeof(volume_key));
    host_key_derive(&key, volume_key);
    bool is_done = store(call, host, volume->uuid, &key);
    if (is_done && setup_announce(&host->setup, "encrypt %s", volume->device)) {
        is_done = setup_volume_record(volume) &&
                  ((luks_format(volume->device, request->is_forced, volume->uuid, &key, volume_key,
                                &lun, &why) &&
                    luks_open(&lun, &key, &why)) ||
                   setup_fail("%s", why.bytes));
        if (is_done)
            text_copy(volume->device, sizeof(volume->device), lun.map);
    }
    explicit_bzero(volume_key, sizeof(volume_key));
    return is_done;
}

bool setup_encryption_finish(const struct cli_call *call, struct setup_host *host)
{
    struct luks_lun lun;
    unsigned slots;
    HOST_KEY(key);
    TEXT(why, WHY_BYTES);
    int result = luks_lun_read(host->volume.device, &lun);
    if (host->setup.is_dry_run || result == -ENODATA)
        return true;
    if (result != 0)
        return setup_fail("%s: %s", host->volume.device, strerror(-result));
    if (!luks_find_passphrases(&lun, &slots, &why))
        return setup_fail("%s", why.bytes);
    if (slots != 0 && cli_has(call, "encrypt"))
        tool_warn("an earlier run has set the recovery key. If you do not have it, run 'lunfs "
                  "encryption passphrase --generate %s'",
                  lun.path);
    if (slots != 0 || !setup_announce(&host->setup, "create a recovery key"))
        return true;
    CLEANUP_SECRET char *given = cli_has(call, "key-file") ? passphrase_read_new(call) : NULL;
    host->recovery_key = given == NULL ? passphrase_generate() : NULL;
    if (!host_key_load(&key, lun.key_id, &why) ||
        !luks_add_passphrase(&lun, &key, 0, given ?: host->recovery_key, given == NULL, &why))
        return setup_fail("the volume has no recovery key: %s. Run 'lunfs encryption passphrase "
                          "--generate %s'",
                          why.bytes, lun.path);
    if (!luks_keep_header(&lun, &why))
        tool_warn("no copy of the LUKS header: %s", why.bytes);
    return true;
}

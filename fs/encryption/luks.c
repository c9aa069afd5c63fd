// SPDX-License-Identifier: Apache-2.0
#include "fs/encryption/luks.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include "base/block/block_device_file.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/child.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "fs/encryption/secret_tool.h"
#include "fs/probe/lun_stack.h"
#include "fs/probe/occupied.h"
#include "fs/probe/signatures.h"

#define HOST_SLOT   "0"
// A random key gains nothing from stretching. This is the least that cryptsetup accepts.
#define UNSTRETCHED "--pbkdf=pbkdf2", "--pbkdf-force-iterations=1000"

#define SLOT_NAME(slot)         ((const char[]){(char)('0' + (slot)), '\0'})
#define CRYPTSETUP(action, ...) CHILD_ARGUMENTS("cryptsetup", action, "--batch-mode", __VA_ARGS__)

// A header is its two copies of the metadata and the key slots.
enum { KEY_SLOTS_BYTES = 2 << 20, HEADER_BYTES = (32 << 10) + KEY_SLOTS_BYTES };
enum { SLOT_COUNT = 8 }; // that fit there
enum { OPTION_BYTES = 64, WHY_BYTES = 512, HEXADECIMAL = 16 };

static bool fail_on(const char *path, int error, struct text *why)
{
    text_add(why, "%s: %s", path, error_text(error));
    return false;
}

// --- formatting ----------------------------------------------------------------------------------

// Also gives the LUN's logical sector size. A larger one would keep guests from using theirs.
static bool clear(const char *path, bool is_forced, int *sector_bytes, struct text *why)
{
    struct occupied_question question = {.path = path, .is_forced = is_forced};
    struct occupied occupied;
    int result = block_device_file_open(path, BLOCK_DEVICE_ALLOW_BUFFERED | BLOCK_DEVICE_EXCLUSIVE,
                                        &question.device);
    if (result != 0)
        return fail_on(path, result, why);
    TEXT(problem, WHY_BYTES);
    if (ioctl(block_device_file_descriptor(question.device), BLKSSZGET, sector_bytes) != 0)
        text_add(&problem, "only a block device can be encrypted");
    else if (occupied_check(&question, &occupied, &problem) == 0 && signatures_wipe(path) != 0)
        text_add(&problem, "cannot remove the signatures of what it holds");
    block_device_close(question.device);
    if (problem.length > 0)
        text_add(why, "%s: %s", path, problem.bytes);
    return problem.length == 0;
}

bool luks_format(const char *path, bool is_forced, const char *key_id, const struct host_key *key,
                 const unsigned char *volume_key, struct luks_lun *lun, struct text *why)
{
    int sector_bytes = 0;
    TEXT(sector_option, OPTION_BYTES);
    TEXT(slots, OPTION_BYTES);
    if (!secret_tool_run(CHILD_ARGUMENTS("cryptsetup", "--version"), (struct secret_io){}, why) ||
        !clear(path, is_forced, &sector_bytes, why))
        return false;
    text_add(&sector_option, "--sector-size=%d", sector_bytes);
    text_add(&slots, "--luks2-keyslots-size=%d", KEY_SLOTS_BYTES);
    const struct secret_io io = {.input = key->digits,
                                 .file = volume_key,
                                 .file_bytes = volume_key != NULL ? VOLUME_KEY_BYTES : 0};
    if (!secret_tool_run(CRYPTSETUP("luksFormat", path, "--type=luks2", "--cipher=aes-xts-plain64",
                                    "--key-size=512", sector_option.bytes, slots.bytes,
                                    "--offset=32768", "--luks2-metadata-size=16k", UNSTRETCHED,
                                    "--key-file=-", "--key-slot", HOST_SLOT, "--subsystem",
                                    LUKS_SUBSYSTEM, "--label", key_id,
                                    volume_key != NULL ? "--uuid" : NULL, key_id,
                                    "--volume-key-file", SECRET_TOOL_FILE),
                         io, why))
        return false;
    int result = luks_lun_read(path, lun);
    return result == 0 || fail_on(path, result, why);
}

// --- opening -------------------------------------------------------------------------------------

// `slot` NULL: any.
static bool try_slot(const struct luks_lun *lun, const char *slot, const char *secret,
                     struct text *why)
{
    return secret_tool_run(CRYPTSETUP("open", lun->path, "--test-passphrase", "--key-file=-",
                                      slot != NULL ? "--key-slot" : NULL, slot),
                           (struct secret_io){.input = secret}, why);
}

bool luks_check_key(const struct luks_lun *lun, const struct host_key *key, struct text *why)
{
    return try_slot(lun, HOST_SLOT, key->digits, why);
}

// dm-crypt's queues help only a spinning disk, and cost each request two changes of the thread.
bool luks_open(struct luks_lun *lun, const struct host_key *key, struct text *why)
{
    TEXT(name, PATH_MAX);
    TEXT(problem, WHY_BYTES);
    if (lun->map[0] != '\0')
        return true;
    text_add(&name, LUKS_MAP_PREFIX "%s", lun->name);
    secret_tool_run(CRYPTSETUP("open", lun->path, name.bytes, "--key-file=-", "--key-slot",
                               HOST_SLOT, "--allow-discards", "--perf-no_read_workqueue",
                               "--perf-no_write_workqueue"),
                    (struct secret_io){.input = key->digits}, &problem);
    if (!luks_lun_find_map(lun->path, lun->map)) { // another mount may have been faster
        text_add(why, "%s", problem.bytes);
        return false;
    }
    if (host_key_kind(lun->key_id) != NULL && !luks_keep_header(lun, &problem))
        (void)fprintf(stderr, "lunfs: warning: no copy of the LUKS header: %s\n", problem.bytes);
    return true;
}

static void note_path(void *paths, struct luks_lun *lun)
{
    paths_add(paths, lun->path);
}

// A map on one path would keep multipath from taking it.
static bool check_single(const struct paths *all, const char *path, struct text *why)
{
    for (size_t i = 0; i < all->count; i++) {
        const char *other = all->each[i];
        if (other != path && lun_stack_is_same_lun(basename(path), basename(other))) {
            text_add(why, "%s is another path to the same LUN; set up multipath", other);
            return false;
        }
    }
    return true;
}

bool luks_open_all(const char *key_id, const struct host_key *key, struct text *why)
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    bool is_done = true;
    if (key == NULL && !host_key_any())
        return true;
    luks_lun_visit_all(note_path, &all);
    for (size_t i = 0; i < all.count; i++) {
        struct luks_lun lun;
        HOST_KEY(stored);
        TEXT(problem, WHY_BYTES);
        if (luks_lun_read(all.each[i], &lun) != 0 || lun.map[0] != '\0')
            continue;
        bool is_given = key != NULL && strcmp(lun.key_id, key_id) == 0;
        if ((!is_given && (key != NULL || host_key_kind(lun.key_id) == NULL)) ||
            (check_single(&all, all.each[i], &problem) &&
             (is_given || host_key_load(&stored, lun.key_id, &problem)) &&
             luks_open(&lun, is_given ? key : &stored, &problem)))
            continue;
        text_add(why, "%scannot unlock %s: %s", is_done ? "" : "; ", lun.path, problem.bytes);
        is_done = false;
    }
    return is_done;
}

bool luks_resize(const struct luks_lun *lun, const struct host_key *key, struct text *why)
{
    return secret_tool_run(CRYPTSETUP("resize", basename(lun->map), "--key-file=-"),
                           (struct secret_io){.input = key->digits}, why);
}

// --- passphrases ---------------------------------------------------------------------------------

bool luks_recover_key(const struct luks_lun *first, const char *passphrase, struct host_key *key,
                      struct text *why)
{
    static const char heading[] = "MK dump:";
    CLEANUP_SECRET char *dump = NULL;
    unsigned char volume_key[VOLUME_KEY_BYTES];
    if (!secret_tool_run(CRYPTSETUP("luksDump", first->path, "--dump-volume-key", "--key-file=-"),
                         (struct secret_io){.input = passphrase, .output = &dump}, why))
        return false;
    char *at = strstr(dump, heading);
    size_t count = 0;
    for (char *end = at != NULL ? at + strlen(heading) : NULL;
         end != at && count < VOLUME_KEY_BYTES;) {
        at = end;
        volume_key[count] = (unsigned char)strtoul(at, &end, HEXADECIMAL);
        count += end != at;
    }
    if (count == VOLUME_KEY_BYTES)
        host_key_derive(key, volume_key);
    else
        text_add(why, "cryptsetup luksDump has not printed a volume key of 512 bits");
    explicit_bzero(volume_key, sizeof(volume_key));
    return count == VOLUME_KEY_BYTES;
}

bool luks_find_passphrases(const struct luks_lun *first, unsigned *found, struct text *why)
{
    CLEANUP_SECRET char *dump = NULL;
    if (!secret_tool_run(CRYPTSETUP("luksDump", first->path, "--dump-json-metadata"),
                         (struct secret_io){.output = &dump}, why))
        return false;
    CLEANUP_JSON struct json_object *metadata = json_record_decode(dump, strlen(dump));
    struct json_object *slots = json_object_object_get(metadata, "keyslots");
    *found = 0;
    for (unsigned slot = 1; slot < SLOT_COUNT; slot++)
        *found |= json_object_object_get(slots, SLOT_NAME(slot)) != NULL ? 1U << slot : 0;
    if (slots == NULL)
        text_add(why, "cryptsetup luksDump has not listed the key slots");
    return slots != NULL;
}

// cryptsetup's lock is only this host's, so each result is tried.
bool luks_add_passphrase(const struct luks_lun *first, const struct host_key *key, unsigned slots,
                         const char *passphrase, bool is_random, struct text *why)
{
    const struct secret_io io = {
        .input = key->digits, .file = passphrase, .file_bytes = strlen(passphrase)};
    const unsigned slot = (unsigned)__builtin_ctz(~(slots | 1));
    if (slot >= SLOT_COUNT) {
        text_add(why, "all key slots are in use; remove one with 'cryptsetup luksKillSlot'");
        return false;
    }
    return secret_tool_run(CRYPTSETUP("luksAddKey", first->path, SECRET_TOOL_FILE, "--key-file=-",
                                      "--new-key-slot", SLOT_NAME(slot),
                                      is_random ? "--force-password" : NULL, UNSTRETCHED),
                           io, why) &&
           try_slot(first, SLOT_NAME(slot), passphrase, why);
}

bool luks_remove_passphrases(const struct luks_lun *first, const struct host_key *key,
                             unsigned slots, const char *passphrase, struct text *why)
{
    for (unsigned slot = 1; slot < SLOT_COUNT; slot++) {
        if ((slots >> slot & 1) != 0 &&
            !secret_tool_run(
                CRYPTSETUP("luksKillSlot", first->path, SLOT_NAME(slot), "--key-file=-"),
                (struct secret_io){.input = key->digits}, why))
            return false;
    }
    return try_slot(first, NULL, passphrase, why);
}

// --- a volume that is not found ------------------------------------------------------------------

struct missing {
    const char *uuid;
    struct text *why;
    bool is_seen;
};

static void note_locked(void *context, struct luks_lun *lun)
{
    struct missing *missing = context;
    if (missing->is_seen || strcmp(lun->uuid, missing->uuid) != 0)
        return;
    missing->is_seen = true;
    if (lun->map[0] == '\0')
        text_add(missing->why, "; its LUN is locked: run 'lunfs encryption unlock %s'", lun->path);
}

void luks_explain_missing(const char *uuid, struct text *why)
{
    struct missing missing = {uuid, why, false};
    luks_lun_visit_all(note_locked, &missing);
    if (!missing.is_seen && host_key_kind(uuid) != NULL)
        text_add(why, "; it is encrypted: if this host sees the LUN, restore its LUKS header "
                      "from " HOST_KEY_FOLDER);
}

// --- copies of the header ------------------------------------------------------------------------

bool luks_save_header(const struct luks_lun *lun, const char *prefix, struct text *why)
{
    CLEANUP_FREE void *header = block_buffer_new_unfilled(HEADER_BYTES);
    CLEANUP_CLOSE int device = open(lun->path, O_RDONLY | O_DIRECT | O_CLOEXEC);
    char name[NAME_MAX + 1];
    TEXT(path, PATH_MAX);
    text_add(&path, "%s%s.%s.luks-header", prefix, lun->name, lun->uuid);
    errno = EIO;
    if (device < 0 || pread(device, header, HEADER_BYTES, 0) != HEADER_BYTES)
        return fail_on(lun->path, -errno, why);
    CLEANUP_CLOSE int folder = path_named_parent(path.bytes, name);
    return (folder >= 0 &&
            draft_replace(folder, name,
                          &(struct draft_content){header, HEADER_BYTES, .mode = S_IRUSR}) == 0) ||
           fail_on(path.bytes, -errno, why);
}

bool luks_keep_header(const struct luks_lun *lun, struct text *why)
{
    CLEANUP_CLOSE int folder = host_key_open_folder(why);
    return folder >= 0 && luks_save_header(lun, HOST_KEY_FOLDER "/", why);
}

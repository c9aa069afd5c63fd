// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/setup_volume.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <strings.h>
#include <sys/random.h>

#include "base/block/block_device_file.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/escape.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/admin/slots.h"
#include "fs/client/tool.h"
#include "fs/cluster/fencing/claim.h"
#include "fs/format/format_change.h"
#include "fs/probe/signatures.h"
#include "fs/probe/volume_file.h"
#include "fs/probe/volume_probe.h"
#include "fs/tool/setup/corosync_host.h"
#include "fs/tool/setup/node_list.h"
#include "fs/tool/setup/setup.h"
#include "fs/tool/setup/setup_files.h"
#include "fs/tool/setup/setup_fstab.h"
#include "fs/tool/setup/setup_mount.h"
#include "fs/tool/setup/setup_programs.h"

// "UUID DEVICE BOOT_ID" of a volume that is being created and is not in fstab yet.
#define RECORD_PATH "/etc/lunfs/cluster-init.pending"

enum {
    SAMPLE_BYTES = 65536,
    EDGE_SAMPLES = 64, // 4 MiB at each end
    SPREAD_SAMPLES = 256,
    FIRST_USER_WAIT_MS = 3000, // for a mount that was waiting for our vote to appear
};

static void name_uuid(struct setup_volume *volume)
{
    struct text uuid;
    text_init(&uuid, volume->uuid, sizeof(volume->uuid));
    text_add_uuid(&uuid, volume->geometry.uuid);
}

// An absolute name is kept as it is: /dev/mapper/NAME survives a reboot, its target does not.
static bool set_device(const char *what, struct setup_volume *volume)
{
    char found[PATH_MAX];
    TEXT(why, 1024);
    if (!volume_find(what, found, &why))
        return setup_fail("%s", why.bytes);
    if (realpath(found, volume->device) == NULL)
        return setup_fail("cannot find the device %s: %s", found, strerror(errno));
    if (found[0] == '/')
        text_copy(volume->device, sizeof(volume->device), found);
    return true;
}

// --- formatting ------------------------------------------------------------------------------

// After a reboot the device's name may belong to another LUN.
static void describe_device(const struct setup_volume *volume, struct text *text)
{
    struct setup_file boot;
    setup_file_read("/proc/sys/kernel/random/boot_id", &boot);
    CLEANUP_FREE char *boot_id = boot.bytes;
    text_add(text, " %s %s", volume->device, boot_id);
}

bool setup_volume_is_pending(const char *uuid)
{
    struct setup_file file;
    setup_file_read(RECORD_PATH, &file);
    CLEANUP_FREE char *record = file.bytes;
    return strncmp(record, uuid, strlen(uuid)) == 0;
}

// `volume->uuid` is compared only if the volume exists.
static bool is_recorded(const struct setup_volume *volume)
{
    struct setup_file file;
    TEXT(device, PATH_MAX + 64);
    if (volume->exists)
        return setup_volume_is_pending(volume->uuid);
    setup_file_read(RECORD_PATH, &file);
    CLEANUP_FREE char *record = file.bytes;
    const char *blank = strchr(record, ' ');
    describe_device(volume, &device);
    return blank != NULL && strcmp(blank, device.bytes) == 0;
}

static bool is_sample_zero(int device, off_t offset, char *buffer)
{
    ssize_t length = pread(device, buffer, SAMPLE_BYTES, offset > 0 ? offset : 0);
    return length >= 0 && memory_is_zero(buffer, (size_t)length);
}

// libblkid knows file systems, but not a database's raw device or an encrypted disk.
static bool looks_blank(const char *path)
{
    CLEANUP_CLOSE int device = open(path, O_RDONLY | O_CLOEXEC);
    CLEANUP_FREE char *buffer = memory_new(SAMPLE_BYTES);
    off_t size = lseek(device, 0, SEEK_END);
    bool is_blank = size >= 0;
    posix_fadvise(device, 0, 0, POSIX_FADV_DONTNEED); // another host may have written since
    for (off_t i = 0; is_blank && i < EDGE_SAMPLES; i++)
        is_blank = is_sample_zero(device, i * SAMPLE_BYTES, buffer) &&
                   is_sample_zero(device, size - (i + 1) * SAMPLE_BYTES, buffer);
    for (off_t i = 0; is_blank && i < SPREAD_SAMPLES; i++)
        is_blank = is_sample_zero(device, size / SPREAD_SAMPLES * i, buffer);
    return is_blank;
}

static bool run_mkfs(const struct format_request *request, const struct setup_volume *volume,
                     bool only_checks)
{
    const char *words[12] = {"mkfs.lunfs", "--quiet", "--uuid", volume->uuid, volume->device};
    size_t count = 5;
    if (request->label != NULL) {
        words[count++] = "--label";
        words[count++] = request->label;
    }
    if (request->is_forced)
        words[count++] = "--force";
    if (only_checks)
        words[count++] = "--dry-run";
    return setup_program_run(words);
}

static void identify(const struct setup_volume *volume, struct signature_names *names)
{
    if (!volume->exists) {
        signatures_identify(volume->device, names);
        return;
    }
    text_copy(names->type, sizeof(names->type), "a lunfs volume");
    text_copy(names->label, sizeof(names->label), volume->geometry.label);
    text_copy(names->uuid, sizeof(names->uuid), volume->uuid);
}

static bool is_confirmed(const char *device, const char *what)
{
    char line[64] = "", answer[sizeof(line)] = "";
    escape_fprintf(stderr, "%s holds %s.\nType 'yes' to destroy it: ", device, what);
    if (fgets(line, sizeof(line), stdin) != NULL)
        (void)sscanf(line, "%63s", answer);
    return strcasecmp(answer, "yes") == 0 || setup_fail("nothing was changed");
}

// A device's name is easily mistyped, and means another LUN on another host.
static bool check_doomed(const struct format_request *request, const char *device,
                         const struct signature_names *names)
{
    const char *word = request->doomed;
    bool is_named = names->label[0] != '\0' || names->uuid[0] != '\0';
    TEXT(what, 512);
    if (!request->is_forced || (!is_named && names->type[0] == '\0' && looks_blank(device)))
        return true;
    text_add(&what, "%s", names->type[0] != '\0' ? names->type : "data of an unknown format");
    if (names->label[0] != '\0')
        text_add(&what, ", label '%s'", names->label);
    if (names->uuid[0] != '\0')
        text_add(&what, ", UUID %s", names->uuid);
    if (is_named && word == NULL && request->may_ask)
        return is_confirmed(device, what.bytes);
    if (is_named && word != NULL &&
        (word[0] == '\0' ||
         (strcmp(word, names->label) != 0 && strcasecmp(word, names->uuid) != 0)))
        return setup_fail("%s does not hold '%s', but %s. Nothing was changed", device, word,
                          what.bytes);
    setup_warn("formatting %s destroys %s", device, what.bytes);
    return true;
}

static bool plan_format(const struct format_request *request, struct setup_volume *volume)
{
    struct signature_names names;
    uint64_t random[2];
    identify(volume, &names);
    volume->exists = false;
    if (getrandom(random, sizeof(random), 0) != sizeof(random))
        return setup_fail("cannot get random numbers: %s", strerror(errno));
    format_uuid_make(volume->geometry.uuid, random);
    name_uuid(volume);
    return run_mkfs(request, volume, true) && check_doomed(request, volume->device, &names) &&
           (request->is_forced || is_recorded(volume) || looks_blank(volume->device) ||
            setup_fail("%s is not blank: it holds data of an unknown format. Check that it is the "
                       "right LUN; --force overwrites it",
                       volume->device));
}

// The volume's UUID is that of the header, by which a joining host finds the locked LUN.
static bool plan_on_map(const struct format_request *request, struct setup_volume *volume)
{
    if (volume->exists || !setup_volume_is_pending(request->key_id))
        return setup_fail("%s is encrypted for the volume with UUID %s. If another host has set it "
                          "up, run 'lunfs cluster join' here. Otherwise --use-existing keeps its "
                          "files, and 'wipefs --all' on the locked LUN destroys them",
                          request->device, request->key_id);
    text_copy(volume->uuid, sizeof(volume->uuid), request->key_id);
    return true;
}

bool setup_volume_plan(const struct format_request *request, struct setup_volume *volume)
{
    if (request->uses_existing)
        return setup_volume_read(request->device, volume);
    if (!set_device(request->device, volume))
        return false;
    volume->exists = volume_probe(volume->device, &volume->geometry) == 0;
    name_uuid(volume);
    if (volume->exists &&
        (is_recorded(volume) || setup_mount_is_started(volume, request->directory) ||
         setup_fstab_has_uuid(volume, request->directory)))
        return true;
    if (request->key_id != NULL)
        return plan_on_map(request, volume);
    // Now, because plan_format replaces the UUID by which fstab names the volume.
    if (volume->exists && !setup_fstab_check(volume, request->directory))
        return false;
    if (volume->exists && !request->is_forced)
        return setup_fail("%s already holds a lunfs volume (UUID %s). If another host has set it "
                          "up, run 'lunfs cluster join' here with that host's token. Otherwise "
                          "--use-existing keeps its files, and --force destroys them",
                          volume->device, volume->uuid);
    return plan_format(request, volume);
}

bool setup_volume_record(const struct setup_volume *volume)
{
    TEXT(record, PATH_MAX + 128);
    text_add(&record, "%s", volume->uuid);
    describe_device(volume, &record);
    return setup_file_write(RECORD_PATH, record.bytes, record.length, 0644);
}

bool setup_volume_format(struct setup *setup, const struct format_request *request,
                         struct setup_volume *volume)
{
    if (volume->exists || !setup_announce(setup, "format %s", volume->device))
        return true;
    if (!setup_volume_record(volume))
        return false;
    if (run_mkfs(request, volume, false))
        return setup_volume_read(volume->device, volume);
    if (request->key_id == NULL)
        unlink(RECORD_PATH); // what is on the LUN now may be another program's
    return false;
}

void setup_volume_finish(const struct setup *setup)
{
    if (!setup->is_dry_run)
        unlink(RECORD_PATH);
}

// --- recognizing -----------------------------------------------------------------------------

bool setup_volume_read(const char *device, struct setup_volume *volume)
{
    if (!set_device(device, volume))
        return false;
    int result = volume_probe(volume->device, &volume->geometry);
    volume->exists = result == 0;
    name_uuid(volume);
    return volume->exists || setup_fail("cannot read a lunfs volume on %s: %s", volume->device,
                                        volume_probe_error_text(result));
}

bool setup_volume_find(const char *device, const uint8_t uuid[16], struct setup_volume *volume)
{
    char found[PATH_MAX];
    TEXT(tag, 64);
    TEXT(why, 1024);
    text_add(&tag, "UUID=");
    text_add_uuid(&tag, uuid);
    if (device == NULL && !volume_find(tag.bytes, found, &why))
        return setup_fail("cannot find the cluster's LUN on this host: %s. Check that the array "
                          "presents it to this host, or name the device after the token",
                          why.bytes);
    if (!setup_volume_read(device != NULL ? device : found, volume))
        return setup_fail("name the cluster's LUN (%s), or omit the device", tag.bytes);
    return memcmp(volume->geometry.uuid, uuid, sizeof(volume->geometry.uuid)) == 0 ||
           setup_fail("%s is not the cluster's LUN (%s): it holds another lunfs volume (UUID=%s)",
                      volume->device, tag.bytes, volume->uuid);
}

static bool sees_heartbeats(const struct setup_volume *volume)
{
    struct claim_users users = {0};
    struct claim_config config = {
        .geometry = &volume->geometry, .clock = claim_clock_system(), .purpose = CLAIM_MKFS};
    if (block_device_file_open(volume->device, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED,
                               &config.device) != 0)
        return false;
    int result = claim_watch_live(&config, &users);
    block_device_close(config.device);
    return result == -ERROR_CLAIM_HELD;
}

static bool was_removed(const struct node_list *list, uint32_t node_id)
{
    for (unsigned i = 0; i < list->removed_count; i++) {
        if (list->removed[i].id == node_id)
            return true;
    }
    return false;
}

// An older heartbeat may be of a host that was removed, or of a cluster that had the volume before.
bool setup_volume_has_other_user(const struct setup_volume *volume, const struct node_list *list,
                                 int64_t since_s, char name[FORMAT_NODE_NAME_BYTES])
{
    CLEANUP_FREE struct slot_survey *survey = memory_new(sizeof(*survey));
    struct block_device *device;
    uint64_t block;
    TEXT(ignored, 1);
    if (volume_file_open(volume->device, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED,
                         &device, &ignored) != 0)
        return false;
    int result = slot_survey_read(survey, device, NULL, &volume->geometry, &block);
    block_device_close(device);
    for (uint32_t i = 0; result == 0 && i < survey->slot_count; i++) {
        const struct heartbeat_content *user = &survey->slots[i].heartbeat;
        if (user->node_id != 0 && node_list_find_id(list, user->node_id) == NULL &&
            !was_removed(list, user->node_id) && user->wall_ns / 1000000000 > since_s) {
            text_copy(name, FORMAT_NODE_NAME_BYTES, user->node_name);
            return true;
        }
    }
    return false;
}

bool setup_volume_check_shared(const struct setup *setup, const struct setup_volume *volume)
{
    uint64_t first_user = setup_deadline(FIRST_USER_WAIT_MS);
    struct setup_wait wait =
        setup_wait_begin(setup, "the other hosts' heartbeats to appear on the LUN");
    while (!sees_heartbeats(volume)) {
        bool has_users = corosync_host_volume_users(volume->geometry.uuid) > 0;
        if (!has_users && !setup_pause_until(first_user))
            return true;
        if (has_users && !setup_wait_pause(&wait))
            return setup_fail("other hosts use the volume, but their heartbeats do not appear on "
                              "%s. It is a snapshot or a copy of their LUN, or their LUN is "
                              "stalled ('lunfs nodes' on one of them shows that). Correct this and "
                              "repeat the command",
                              volume->device);
    }
    return true;
}

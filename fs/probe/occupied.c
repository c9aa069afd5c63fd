// SPDX-License-Identifier: Apache-2.0
#include "fs/probe/occupied.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/block/block_device_file.h"
#include "base/block/device_stack.h"
#include "base/error.h"
#include "base/host/paths.h"
#include "fs/format/format_find.h"
#include "fs/probe/luks_lun.h"
#include "fs/probe/lun_find.h"
#include "fs/probe/qualify_mark.h"
#include "fs/probe/signatures.h"

#define SILENT_WAIT_NS ((uint64_t)10 * 1000 * 1000 * 1000)

// --- foreign signatures ----------------------------------------------------------------------

static int check_signatures(const char *path, bool is_forced, struct text *why)
{
    TEXT(what, 128);
    int found = signatures_find(path, &what);
    if (found < 0)
        text_add(why, "cannot check the device for other file systems: libblkid failed");
    if (found <= 0 || is_forced)
        return found < 0 ? found : 0;
    text_add(why, "the device contains %s; use --force to overwrite it", what.bytes);
    return -EEXIST;
}

// --- a lunfs volume --------------------------------------------------------------------------

static void describe_volume(const struct geometry *g, struct text *why)
{
    text_add(why, "a lunfs volume (UUID ");
    text_add_uuid(why, g->uuid);
    text_add(why, ")");
}

static uint64_t io_max_ns(const struct block_device *device)
{
    return device_stack_read(block_device_file_descriptor(device)).timeouts.try_ms * 1000000;
}

struct waiting {
    struct stop_request *stop;
    const char *path;
    const char *reported;
    uint64_t report_ns; // short waits pass in silence
};

static bool is_cancelled(void *context)
{
    return stop_request_has_come(((struct waiting *)context)->stop);
}

static void show_progress(void *context, const char *what)
{
    struct waiting *waiting = context;
    if (what == waiting->reported || claim_clock_system().boot_ns(NULL) < waiting->report_ns)
        return;
    waiting->reported = what;
    fprintf(stderr, "%s: %s\n", waiting->path, what);
}

static void make_claim_config(const struct occupied_question *question,
                              const struct geometry *geometry, struct claim_config *config)
{
    *config = (struct claim_config){
        .device = question->device,
        .geometry = geometry,
        .clock = claim_clock_system(),
        .purpose = CLAIM_MKFS,
        .hosts_are_fenced = question->hosts_are_fenced,
        .io_max_ns = io_max_ns(question->device),
    };
    config->clock.is_cancelled = is_cancelled;
    config->clock.progress = show_progress;
    gethostname(config->host_name, sizeof(config->host_name) - 1);
    ssize_t got = getrandom(config->holder, sizeof(config->holder), 0);
    (void)got; // 16 bytes never come short
}

static int refuse_users(const struct claim_users *users, struct text *why)
{
    text_add(why, "the lunfs volume on the device is in use by ");
    claim_users_to_text(users, why);
    text_add(why, "; unmount it there first (--force does not override this)");
    return -EBUSY;
}

static int take_volume(const struct occupied_question *question, struct occupied *occupied,
                       struct text *why)
{
    struct claim_config config;
    struct claim_users users = {0};
    struct waiting waiting = {.stop = question->stop,
                              .path = question->path,
                              .report_ns = claim_clock_system().boot_ns(NULL) + SILENT_WAIT_NS};
    make_claim_config(question, &occupied->geometry, &config);
    config.clock.context = &waiting;
    int result = question->only_look ? claim_watch_live(&config, &users)
                                     : claim_acquire(&occupied->claim, &config, &users);
    occupied->claim.config.clock = claim_clock_system(); // `waiting` ends here
    if (result == -ERROR_CLAIM_HELD)
        return refuse_users(&users, why);
    if (result < 0 && result != -ECANCELED) {
        text_add(why, "cannot determine whether the lunfs volume on the device is in use: %s",
                 error_text(result));
        return result;
    }
    occupied->has_claim = result == 0 && !question->only_look;
    return result;
}

static bool is_overwritten_too(const struct occupied_question *question, const char *first)
{
    struct stat status, other;
    bool result = false;
    for (uint32_t i = 0; i < question->path_count; i++)
        result = result || (stat(question->paths[i], &other) == 0 && stat(first, &status) == 0 &&
                            lun_is_same_device(&status, &other));
    return result;
}

// Who has the volume mounted cannot be seen on this LUN; so it stays as long as its volume is here,
// and goes only with it.
static int check_further_lun(const struct occupied_question *question, struct text *why)
{
    struct lun_label label;
    char first[PATH_MAX];
    int result = lun_label_read(question->device, NULL, &label);
    bool is_here = result == 0 && lun_find_volume(question->path, &label, first) == 0;
    if (is_here && !is_overwritten_too(question, first)) {
        text_add(why,
                 "the device belongs to the lunfs volume whose first LUN is %s (--force does not "
                 "override this)",
                 first);
        return -EBUSY;
    }
    if (result != 0 || question->is_forced)
        return result;
    if (is_here) {
        text_add(why,
                 "the device belongs to the lunfs volume whose first LUN is %s; use --force to "
                 "overwrite it",
                 first);
        return -EEXIST;
    }
    text_add(why, "the device belongs to a lunfs volume whose first LUN is not visible on this "
                  "host; use --force to overwrite it");
    return -EEXIST;
}

static int check_volume(const struct occupied_question *question, struct occupied *occupied,
                        struct text *why)
{
    struct format_superblock_finding finding;
    int result = format_superblock_find(question->device, NULL, &finding);
    if (result == -ERROR_LUN_FURTHER)
        return check_further_lun(question, why);
    if (finding.chosen < 0) {
        if (result == -ERROR_SUPERBLOCK_NONE)
            return 0;
        text_add(why, "cannot read the device: %s", error_text(result));
        return result;
    }
    if (result == -ERROR_SUPERBLOCK_IN_PROGRESS) // nobody can have mounted it
        return 0;
    occupied->geometry = finding.places[finding.chosen].geometry;
    if (result < 0 && result != -ERROR_VOLUME_SHRUNK) {
        text_add(
            why,
            "the device contains a lunfs volume that this program cannot check (%s); if it is not "
            "in use, zero the 4096-byte blocks 16 and 272 and the last block, and try again",
            error_text(result));
        return result;
    }
    if (!question->is_forced) {
        text_add(why, "the device contains ");
        describe_volume(&occupied->geometry, why);
        text_add(why, "; use --force to overwrite it");
        return -EEXIST;
    }
    return take_volume(question, occupied, why);
}

int occupied_check(const struct occupied_question *question, struct occupied *occupied,
                   struct text *why)
{
    *occupied = (struct occupied){.has_claim = false};
    if (qualify_mark_is_on(question->device)) {
        text_add(why, "the device is in use by 'lunfs qualify' (--force does not override this); "
                      "if no host runs that any more, use 'lunfs qualify --clean'");
        return -EBUSY;
    }
    struct luks_lun lun;
    if (luks_lun_read(question->path, &lun) == 0 && path_is_same_file(question->path, lun.path)) {
        text_add(why,
                 "the device has an encrypted lunfs volume (UUID %s), which other hosts may be "
                 "using (--force does not override this); if none is, use 'wipefs --all'",
                 lun.key_id);
        return -EBUSY;
    }
    int result = check_volume(question, occupied, why);
    if (result == 0)
        result = check_signatures(question->path, question->is_forced, why);
    if (result == 0 && stop_request_has_come(question->stop))
        result = -ECANCELED;
    if (result == -ECANCELED)
        text_add(why, "interrupted; nothing was written");
    if (result < 0 && occupied->has_claim) {
        claim_release(&occupied->claim);
        occupied->has_claim = false;
    }
    return result;
}

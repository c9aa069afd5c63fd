// SPDX-License-Identifier: Apache-2.0
#include "fs/cluster/fencing/claim.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/block/medium.h"
#include "base/error.h"
#include "base/sabotage.h"
#include "fs/cluster/fencing/heartbeat_block.h"
#include "fs/cluster/fencing/lease.h"
#include "fs/format/format_ticket.h"
#include "fs/format/unused_slot.h"

#define MILLISECOND_NS ((uint64_t)1000000)
#define STEP_NS_MAX    (250 * MILLISECOND_NS) // of a watch

enum {
    BEAT_MS = 1000,      // of a holder of ours
    BEAT_MS_MAX = 60000, // of others, whatever their blocks say
    // The slow path never succeeds sooner than this after its write.
    SLOW_WINDOW_MS = 2 * BEAT_MS,
    // Allowance for slow heartbeats in a watch that safety does not depend on.
    FENCED_IO_MS = 1000,
    READ_ONLY_IO_MS = 3000,
};

// What stood in the claim block and the heartbeats at one look.
struct look {
    bool claim_is_valid;
    enum claim_purpose purpose;
    uint32_t beat_ms; // the slowest of all that may still beat
    bool slots_are_free;
    _Alignas(8) uint8_t claim[BLOCK_BYTES];
    struct heartbeat_content content[FORMAT_SLOT_COUNT_MAX];
    struct lease_sighting slots[FORMAT_SLOT_COUNT_MAX];
};

// One try to take a claim, or one watch.
struct watch {
    const struct claim_config *config;
    struct claim_users *users;
    uint8_t *buffer;
    struct look before, now;
    bool owns_claim; // `ours` stands in the block, if nobody has written since
    _Alignas(8) uint8_t ours[BLOCK_BYTES];
    bool may_restore; // `replaced` is known to be what our write replaced
    _Alignas(8) uint8_t replaced[BLOCK_BYTES];
    uint64_t io_ns;          // how long a watch allows for one I/O
    struct claim_wait *wait; // for status reports; may be NULL
};

// --- clock -----------------------------------------------------------------------------------

static uint64_t now_ns(const struct claim_config *config)
{
    return config->clock.boot_ns(config->clock.context);
}

static void wait_ns(const struct claim_config *config, uint64_t ns)
{
    config->clock.wait_ns(config->clock.context, ns);
}

// --- blocks ----------------------------------------------------------------------------------

static struct block_expectation claim_expectation(const struct claim_config *config)
{
    return (struct block_expectation){.format_id = config->geometry->format_id,
                                      .address = FORMAT_CLAIM_BLOCK,
                                      .type = BLOCK_TYPE_CLAIM};
}

static int read_block(const struct claim_config *config, uint64_t block, void *buffer)
{
    return medium_read(config->device, config->scheduler, block, 1, buffer, NULL);
}

static int read_claim(const struct claim_config *config, void *buffer)
{
    int result = read_block(config, FORMAT_CLAIM_BLOCK, buffer);
    if (result == 0)
        format_claim_notice_strip(buffer);
    return result;
}

static int write_block(const struct claim_config *config, uint64_t block, const void *buffer)
{
    return block_device_write(config->device, config->scheduler, block * BLOCK_BYTES, buffer,
                              BLOCK_BYTES);
}

static int write_durably(const struct claim_config *config, uint64_t block, const void *buffer)
{
    int result = write_block(config, block, buffer);
    return result != 0 ? result : block_device_flush(config->device, config->scheduler);
}

static int write_claim(const struct claim_config *config, const void *buffer)
{
    return write_durably(config, FORMAT_CLAIM_BLOCK, buffer);
}

static bool claim_is_valid(const struct claim_config *config, const void *block)
{
    const struct claim_disk *disk = block;
    struct block_expectation expected = claim_expectation(config);
    return format_block_verify(block, &expected) == 0 &&
           le32_get(disk->purpose) <= CLAIM_PURPOSE_LAST;
}

static void encode_claim(const struct claim *claim, enum claim_purpose purpose, uint8_t *block)
{
    const struct claim_config *config = &claim->config;
    struct block_expectation is = claim_expectation(config);
    struct claim_disk *disk = (struct claim_disk *)block;
    memset(disk, 0, sizeof(*disk));
    format_block_init(disk, &is);
    disk->purpose = le32_make((uint32_t)purpose);
    disk->beat = le64_make(claim->beat);
    disk->wall_ns = le64_make((uint64_t)config->clock.wall_ns(config->clock.context));
    if (purpose != CLAIM_IDLE) {
        memcpy(disk->holder, config->holder, sizeof(disk->holder));
        memcpy(disk->cluster_id, config->cluster_id, sizeof(disk->cluster_id));
        memcpy(disk->host_name, config->host_name,
               strnlen(config->host_name, sizeof(disk->host_name) - 1));
        disk->beat_ms = le32_make(BEAT_MS);
    }
    format_block_seal(disk, claim->version);
}

// --- looking ---------------------------------------------------------------------------------

static int look_at_slot(struct watch *watch, uint32_t slot)
{
    const struct claim_config *config = watch->config;
    struct look *look = &watch->now;
    struct heartbeat_content *content = &look->content[slot];
    int result =
        read_block(config, geometry_heartbeat_block(config->geometry, slot), watch->buffer);
    if (result != 0 && result != -ERROR_BLOCK_UNREADABLE)
        return result;
    memset(content, 0, sizeof(*content));
    look->slots[slot] = (struct lease_sighting){0};
    // A host may be beating there unseen, so no watch can prove it dead (rule 133).
    if (result != 0 && !config->hosts_are_fenced)
        return unused_slot_prove(config->device, config->scheduler, config->geometry, slot);
    if (heartbeat_decode(watch->buffer, config->geometry, slot, content) != 0) {
        look->slots_are_free = false;
        return 0;
    }
    look->slots[slot] = (struct lease_sighting){.incarnation = content->incarnation,
                                                .beat = content->beat,
                                                .version = content->version,
                                                .state = content->state,
                                                .node_id = content->node_id,
                                                .is_valid = true};
    if (content->state == HEARTBEAT_FREE)
        return 0;
    look->slots_are_free = false;
    if (content->beat_ms > look->beat_ms)
        look->beat_ms = content->beat_ms;
    return 0;
}

static int look_at_claim(struct watch *watch)
{
    struct look *look = &watch->now;
    int result = read_block(watch->config, FORMAT_CLAIM_BLOCK, watch->buffer);
    // A lost claim is an invalid one. It is not ours either, until our write has repaired it.
    if (result != 0 && result != -ERROR_BLOCK_UNREADABLE)
        return result;
    const struct claim_disk *disk = (const struct claim_disk *)look->claim;
    memcpy(look->claim, watch->buffer, BLOCK_BYTES);
    format_claim_notice_strip(look->claim);
    look->claim_is_valid = claim_is_valid(watch->config, look->claim);
    look->purpose = look->claim_is_valid ? (enum claim_purpose)le32_get(disk->purpose) : CLAIM_IDLE;
    look->beat_ms = BEAT_MS;
    if (look->claim_is_valid && le32_get(disk->beat_ms) > look->beat_ms)
        look->beat_ms = le32_get(disk->beat_ms);
    return 0;
}

static int look(struct watch *watch)
{
    struct look *look = &watch->now;
    int result = look_at_claim(watch);
    look->slots_are_free = true;
    for (uint32_t slot = 0; slot < watch->config->geometry->slot_count && result == 0; slot++)
        result = look_at_slot(watch, slot);
    if (look->beat_ms > BEAT_MS_MAX)
        look->beat_ms = BEAT_MS_MAX;
    return result;
}

static bool user_is_known(const struct claim_users *users, const struct claim_user *user)
{
    for (uint32_t i = 0; i < users->count; i++)
        if (users->users[i].is_slot == user->is_slot && users->users[i].slot == user->slot)
            return true;
    return false;
}

static void add_user(struct claim_users *users, const struct claim_user *user)
{
    if (users->count < CLAIM_USERS_MAX && !user_is_known(users, user))
        users->users[users->count++] = *user;
}

static void add_slot_user(struct watch *watch, uint32_t slot)
{
    const struct heartbeat_content *content = &watch->now.content[slot];
    struct claim_user user = {.is_slot = true,
                              .slot = slot,
                              .node_id = content->node_id,
                              .state = content->state,
                              .is_same_cluster =
                                  memcmp(content->cluster_id, watch->config->cluster_id, 16) == 0};
    memcpy(user.name, content->node_name, sizeof(user.name));
    add_user(watch->users, &user);
}

static void add_claim_user(struct watch *watch)
{
    const struct claim_disk *disk = (const struct claim_disk *)watch->now.claim;
    struct claim_user user = {.purpose = watch->now.purpose,
                              .is_same_cluster =
                                  memcmp(disk->cluster_id, watch->config->cluster_id, 16) == 0};
    memcpy(user.name, disk->host_name, sizeof(user.name) - 1);
    add_user(watch->users, &user);
}

static bool slot_has_moved(const struct lease_sighting *a, const struct lease_sighting *b)
{
    return a->is_valid != b->is_valid || a->incarnation != b->incarnation || a->beat != b->beat ||
           a->version != b->version || a->state != b->state;
}

// Compares with what stood there before (in the claim block: with ours, once we wrote it).
static void compare(struct watch *watch)
{
    const uint8_t *claim = watch->owns_claim ? watch->ours : watch->before.claim;
    if (memcmp(claim, watch->now.claim, BLOCK_BYTES) != 0)
        add_claim_user(watch);
    for (uint32_t slot = 0; slot < watch->config->geometry->slot_count; slot++)
        if (slot_has_moved(&watch->before.slots[slot], &watch->now.slots[slot]))
            add_slot_user(watch, slot);
}

static void tell_progress(const struct watch *watch, const char *reason, uint64_t until_ns)
{
    const struct claim_config *config = watch->config;
    if (watch->wait != NULL)
        *watch->wait = (struct claim_wait){reason, until_ns};
    if (config->clock.progress != NULL)
        config->clock.progress(config->clock.context, reason);
}

static bool is_cancelled(const struct claim_config *config)
{
    return config->clock.is_cancelled != NULL && config->clock.is_cancelled(config->clock.context);
}

static bool is_cleanly_left(const struct look *look)
{
    if (SABOTAGE(claim_in_use_is_idle))
        return true;
    return look->claim_is_valid && look->purpose == CLAIM_IDLE && look->slots_are_free;
}

static uint64_t patience_ns(const struct watch *watch)
{
    const struct claim_config *config = watch->config;
    uint64_t longest_ns = 0;
    for (uint32_t slot = 0; slot < config->geometry->slot_count; slot++) {
        const struct heartbeat_content *user = &watch->now.content[slot];
        if (user->state == HEARTBEAT_FREE || user->state == HEARTBEAT_STOPPED)
            continue;
        uint64_t ns = config->patience_ns(config->context, user);
        longest_ns = ns > longest_ns ? ns : longest_ns;
    }
    return longest_ns;
}

// Rule 78. Continues the first watch, which began at `since_ns`.
static int wait_for_silent_users(struct watch *watch, uint64_t since_ns)
{
    static const char reason[] = "a host that has the volume mounted is silent, and may only be "
                                 "stalled (if it is off, run lunfs fence confirm)";
    const struct claim_config *config = watch->config;
    uint64_t longest_ns;
    while (config->patience_ns != NULL && !watch->owns_claim &&
           now_ns(config) - since_ns < (longest_ns = patience_ns(watch))) {
        tell_progress(watch, reason, since_ns + longest_ns);
        wait_ns(config, STEP_NS_MAX);
        int result = is_cancelled(config) ? -ECANCELED : look(watch);
        if (result != 0 || is_cleanly_left(&watch->now))
            return result;
        compare(watch);
        if (watch->users->count > 0)
            return -ERROR_CLAIM_HELD;
    }
    return 0;
}

// Two beats of the slowest and io_max without any change; who moves stands in users then. Once one
// has moved, a beat more shows the others too. If the last user leaves cleanly meanwhile (an umount
// just before us), what moved was its leave, and there is nothing to watch any more. Not once we
// wrote a claim: idle is then what a rival wrote that backed off, over ours.
static int watch_for_life(struct watch *watch, const char *reason, uint64_t not_before_ns)
{
    const struct claim_config *config = watch->config;
    uint64_t beat_ns = watch->now.beat_ms * MILLISECOND_NS;
    uint64_t until_ns = now_ns(config) + 2 * beat_ns + watch->io_ns;
    if (until_ns < not_before_ns)
        until_ns = not_before_ns;
    bool has_shortened = false;
    watch->before = watch->now;
    for (;;) {
        uint64_t at_ns = now_ns(config);
        bool is_last = at_ns >= until_ns;
        int result = look(watch);
        if (result != 0)
            return result;
        if (!watch->owns_claim && is_cleanly_left(&watch->now)) {
            watch->users->count = 0;
            return 0;
        }
        compare(watch);
        if (is_last)
            return watch->users->count > 0 ? -ERROR_CLAIM_HELD : 0;
        if (watch->users->count > 0 && !has_shortened) {
            has_shortened = true;
            if (at_ns + beat_ns < until_ns)
                until_ns = at_ns + beat_ns;
        }
        if (is_cancelled(config))
            return -ECANCELED;
        tell_progress(watch, reason, until_ns);
        uint64_t step_ns = beat_ns / 4 < STEP_NS_MAX ? beat_ns / 4 : STEP_NS_MAX;
        wait_ns(config,
                until_ns > at_ns && until_ns - at_ns < step_ns ? until_ns - at_ns : step_ns);
    }
}

static struct watch *watch_new(const struct claim_config *config, struct claim_users *users)
{
    struct watch *watch = block_buffer_new(sizeof(*watch));
    watch->config = config;
    watch->users = users;
    watch->io_ns = config->io_max_ns;
    watch->buffer = block_buffer_new(BLOCK_BYTES);
    users->count = 0;
    return watch;
}

static void watch_free(struct watch *watch)
{
    free(watch->buffer);
    free(watch);
}

// --- taking ----------------------------------------------------------------------------------

static void limit_io(struct watch *watch, uint64_t ms)
{
    if (watch->io_ns > ms * MILLISECOND_NS)
        watch->io_ns = ms * MILLISECOND_NS;
}

// `written_ns`: when other hosts could read it.
static int write_ours(struct claim *claim, struct watch *watch, uint64_t *written_ns)
{
    const struct claim_config *config = &claim->config;
    if (watch->now.claim_is_valid) {
        claim->beat = le64_get(((const struct claim_disk *)watch->now.claim)->beat);
        claim->version = format_block_version(watch->now.claim);
    }
    claim->beat++;
    claim->version++;
    encode_claim(claim, config->purpose, watch->buffer);
    memcpy(watch->ours, watch->buffer, BLOCK_BYTES);
    claim->beaten_ns = now_ns(config);
    int result = write_block(config, FORMAT_CLAIM_BLOCK, watch->buffer);
    *written_ns = now_ns(config);
    if (result == 0)
        result = block_device_flush(config->device, config->scheduler);
    watch->owns_claim = result == 0;
    return result;
}

// --- the fast path (rule 59) -------------------------------------------------------------------

static int write_ticket(struct watch *watch)
{
    format_ticket_encode(watch->buffer, watch->config->holder);
    return write_durably(watch->config, FORMAT_TICKET_BLOCK, watch->buffer);
}

// 1 if no other program has written its ticket since ours, else 0 or an error.
static int ticket_is_ours(struct watch *watch)
{
    int result = read_block(watch->config, FORMAT_TICKET_BLOCK, watch->buffer);
    if (result != 0)
        return result;
    return format_ticket_is_of(watch->buffer, watch->config->holder) ||
           SABOTAGE(claim_ticket_unread);
}

// So that a check which finds nothing leaves the volume as it was. A failure changes nothing else.
static void erase_ticket(struct watch *watch)
{
    memset(watch->buffer, 0, BLOCK_BYTES);
    write_block(watch->config, FORMAT_TICKET_BLOCK, watch->buffer);
}

static bool is_idle(const struct look *look)
{
    return (look->claim_is_valid && look->purpose == CLAIM_IDLE) || SABOTAGE(claim_in_use_is_idle);
}

// Called after our claim was written: 1 if we hold it, 0 if that is not proved, or an error. With
// our ticket in place, a program that overwrote our claim cannot have won, so ours is written
// again.
static int verify_quickly(struct claim *claim, struct watch *watch)
{
    int result = ticket_is_ours(watch);
    if (result != 1)
        return result;
    result = look(watch);
    if (result != 0 || !watch->now.slots_are_free)
        return result;
    if (memcmp(watch->now.claim, watch->ours, BLOCK_BYTES) == 0)
        return 1;
    watch->owns_claim = false;
    result = claim_beat(claim);
    if (result == -ERROR_CLAIM_HELD)
        return 0;
    return result == 0 ? 1 : result;
}

// 1: ours; 0: not proved, take the slow path; or an error.
static int try_quickly(struct claim *claim, struct watch *watch)
{
    const struct claim_config *config = &claim->config;
    int result = write_ticket(watch);
    uint64_t read_ns = now_ns(config), written_ns;
    if (result == 0)
        result = look_at_claim(watch);
    if (result != 0 || !is_idle(&watch->now))
        return result;
    result = write_ours(claim, watch, &written_ns);
    if (result != 0)
        return result;
    // A later write may have replaced the claim of a program that won on the slow path.
    if (written_ns - read_ns >= SLOW_WINDOW_MS * MILLISECOND_NS &&
        !SABOTAGE(claim_late_write_counts))
        return 0;
    result = SABOTAGE(claim_unread) ? 1 : verify_quickly(claim, watch);
    if (result == 1)
        erase_ticket(watch);
    return result;
}

// --- the slow path -----------------------------------------------------------------------------

// Puts back what our write replaced, unless another program has written since. A stalled node then
// finds its own claim again, and a volume that was in use does not look idle.
static void back_off(struct claim *claim, struct watch *watch)
{
    if (!watch->owns_claim || !watch->may_restore || look_at_claim(watch) != 0 ||
        memcmp(watch->now.claim, watch->ours, BLOCK_BYTES) != 0)
        return;
    claim->version++;
    memcpy(watch->buffer, watch->replaced, BLOCK_BYTES);
    if (claim_is_valid(&claim->config, watch->buffer))
        format_block_seal(watch->buffer, claim->version);
    else
        encode_claim(claim, CLAIM_IDLE, watch->buffer);
    write_claim(&claim->config, watch->buffer);
}

static bool is_mount(const struct claim_config *config)
{
    return config->purpose == CLAIM_CLUSTER || config->purpose == CLAIM_LOCAL;
}

// Writes in flight of a mount are covered by its slot, which the next user fences or waits for.
// fsck, mkfs and lunfs have no slot.
static bool holder_has_slot(const struct look *look)
{
    return look->claim_is_valid && (look->purpose == CLAIM_IDLE || look->purpose == CLAIM_CLUSTER ||
                                    look->purpose == CLAIM_LOCAL);
}

// How long the slots must stay unchanged before a program that does not fence them may write.
// UINT64_MAX: a node has published that its writes have no bound.
static uint64_t silence_ns(const struct watch *watch)
{
    const struct lease_config own = lease_config_default(watch->config->io_max_ns);
    uint64_t longest_ns = 0;
    for (uint32_t slot = 0; slot < watch->config->geometry->slot_count; slot++) {
        const struct heartbeat_content *content = &watch->now.content[slot];
        if (content->state == HEARTBEAT_FREE || content->state == HEARTBEAT_STOPPED)
            continue;
        struct lease_sighting sighting = heartbeat_sighting(content);
        struct lease_config lease = lease_config_of_peer(&own, &sighting);
        if (lease.is_unbounded)
            return UINT64_MAX;
        if (lease_silence_ns(&lease) > longest_ns)
            longest_ns = lease_silence_ns(&lease);
    }
    return longest_ns;
}

// A release that publishes no bound is waited for as that release did.
bool claim_slot_is_unbounded(const struct heartbeat_content *content, const char *idle_host)
{
    bool is_own = idle_host != NULL && strcmp(content->node_name, idle_host) == 0;
    return content->state != HEARTBEAT_FREE && content->state != HEARTBEAT_STOPPED &&
           content->io_max_ms == HEARTBEAT_IO_UNBOUNDED && !is_own;
}

// A local mount can fence only by lease. Adds the slots for which that proves nothing to `users`.
static bool find_unbounded(struct watch *watch)
{
    const struct claim_config *config = watch->config;
    for (uint32_t slot = 0; slot < config->geometry->slot_count; slot++) {
        const struct heartbeat_content *content = &watch->now.content[slot];
        if (content->incarnation != config->drained_incarnation &&
            claim_slot_is_unbounded(content, config->host_is_idle ? config->host_name : NULL))
            add_slot_user(watch, slot);
    }
    return watch->users->count > 0;
}

static int try_patiently(struct claim *claim, struct watch *watch)
{
    static const char unclean[] =
        "the volume was not unmounted cleanly: checking that no host uses it (step 1 of 2)";
    static const char contended[] =
        "another program may have opened the volume at the same time: checking (step 1 of 2)";
    static const char landing[] = "waiting for other hosts' writes in flight (step 2 of 2)";
    const struct claim_config *config = &claim->config;
    uint64_t written_ns;
    int result = look(watch);
    if (result != 0)
        return result;
    bool is_fenced =
        config->hosts_are_fenced || (config->fences_by_reservation && holder_has_slot(&watch->now));
    if (is_fenced || (holder_has_slot(&watch->now) && !watch->owns_claim))
        limit_io(watch, FENCED_IO_MS);
    uint64_t looked_ns = now_ns(config);
    result = watch_for_life(watch, watch->owns_claim ? contended : unclean, 0);
    if (result == 0)
        result = wait_for_silent_users(watch, looked_ns);
    if (result != 0)
        return result;
    if (!watch->owns_claim && is_cleanly_left(&watch->now))
        return -EAGAIN;
    uint64_t silent_ns = is_mount(config) || is_fenced ? 0 : silence_ns(watch);
    if (silent_ns == UINT64_MAX || (config->purpose == CLAIM_LOCAL && find_unbounded(watch)))
        return -ERROR_CLAIM_UNBOUNDED;
    if (!is_fenced)
        watch->io_ns = config->io_max_ns;
    watch->may_restore = !watch->owns_claim;
    memcpy(watch->replaced, watch->now.claim, BLOCK_BYTES);
    result = write_ours(claim, watch, &written_ns);
    if (result == 0 && !SABOTAGE(claim_unread))
        result = watch_for_life(watch, landing, looked_ns + silent_ns);
    if (result == -ERROR_CLAIM_HELD || result == -ECANCELED)
        back_off(claim, watch);
    return result;
}

// Another corosync cluster is told apart, for the message.
static int name_refusal(const struct claim_config *config, const struct claim_users *users,
                        int result)
{
    if (result != -ERROR_CLAIM_HELD || config->purpose != CLAIM_CLUSTER)
        return result;
    for (uint32_t i = 0; i < users->count; i++)
        if (users->users[i].is_same_cluster)
            return result;
    return -ERROR_CLUSTER_NAME;
}

static int take(struct claim *claim, struct watch *watch)
{
    int result = look(watch);
    if (result != 0)
        return result;
    do { // again if the last user left cleanly during the watch
        result = is_cleanly_left(&watch->now) ? try_quickly(claim, watch) : 0;
        claim->was_cleanly_left = result > 0;
        if (result != 0)
            return result < 0 ? result : 0;
        result = try_patiently(claim, watch);
    } while (result == -EAGAIN && is_cleanly_left(&watch->now) && !is_cancelled(&claim->config));
    return result == -EAGAIN && is_cancelled(&claim->config) ? -ECANCELED : result;
}

int claim_acquire(struct claim *claim, const struct claim_config *config, struct claim_users *users)
{
    struct watch *watch = watch_new(config, users);
    *claim = (struct claim){.config = *config};
    watch->wait = &claim->wait;
    int result = take(claim, watch);
    claim->wait = (struct claim_wait){0};
    claim->is_held = result == 0;
    watch_free(watch);
    return name_refusal(config, users, result);
}

int claim_watch_live(const struct claim_config *config, struct claim_users *users)
{
    struct watch *watch = watch_new(config, users);
    limit_io(watch, READ_ONLY_IO_MS);
    int result = look(watch);
    if (result == 0 && !is_cleanly_left(&watch->now))
        result = watch_for_life(watch, "checking that no host uses the volume", 0);
    watch_free(watch);
    return result;
}

int claim_is_cleanly_left(const struct claim_config *config)
{
    struct claim_users users;
    struct watch *watch = watch_new(config, &users);
    int result = look(watch);
    if (result == 0)
        result = is_cleanly_left(&watch->now);
    watch_free(watch);
    return result;
}

// --- holding ---------------------------------------------------------------------------------

// Members of a cluster hold the claim together: whichever beats, it is the cluster's.
static bool is_ours(const struct claim_config *config, const uint8_t *block)
{
    const struct claim_disk *disk = (const struct claim_disk *)block;
    if (!claim_is_valid(config, block) || le32_get(disk->purpose) != (uint32_t)config->purpose)
        return false;
    if (config->purpose == CLAIM_CLUSTER)
        return memcmp(disk->cluster_id, config->cluster_id, sizeof(disk->cluster_id)) == 0;
    return memcmp(disk->holder, config->holder, sizeof(disk->holder)) == 0;
}

static bool has_lease(const struct claim_config *config)
{
    return config->lease_until_ns != NULL && now_ns(config) < atomic_load(config->lease_until_ns);
}

// A mount with a valid lease has its slot in use, so idle means only that a rival backed off.
static bool may_reclaim(const struct claim_config *config, const uint8_t *block)
{
    return has_lease(config) && claim_is_valid(config, block) &&
           le32_get(((const struct claim_disk *)block)->purpose) == CLAIM_IDLE;
}

static bool lease_has_expired(const struct claim_config *config)
{
    uint64_t until_ns = config->lease_until_ns != NULL ? atomic_load(config->lease_until_ns) : 0;
    return until_ns != 0 && now_ns(config) >= until_ns;
}

// No other program can have won against a mount with a valid lease, so a lost claim was ours. The
// next beat repairs it. Without a lease, it is unknown whose it was.
static int read_held_claim(const struct claim *claim, uint8_t *block)
{
    int result = read_claim(&claim->config, block);
    if (result != -ERROR_BLOCK_UNREADABLE)
        return result;
    if (!has_lease(&claim->config))
        return -EIO;
    encode_claim(claim, claim->config.purpose, block);
    return 0;
}

int claim_adopt(struct claim *claim, const struct claim_config *config)
{
    uint8_t *block = block_buffer_new(BLOCK_BYTES);
    *claim = (struct claim){.config = *config};
    int result = read_held_claim(claim, block);
    if (result == 0 && !is_ours(config, block) && !may_reclaim(config, block))
        result = lease_has_expired(config) ? -EAGAIN : -ERROR_CLUSTER_NAME;
    if (result == 0) {
        claim->beat = le64_get(((const struct claim_disk *)block)->beat);
        claim->version = format_block_version(block);
        claim->beaten_ns = now_ns(config);
        claim->is_held = true;
    }
    free(block);
    return result;
}

int claim_beat(struct claim *claim)
{
    const struct claim_config *config = &claim->config;
    uint8_t *block = block_buffer_new(BLOCK_BYTES);
    uint64_t began_ns = now_ns(config);
    int result = lease_has_expired(config) ? -EAGAIN : read_held_claim(claim, block);
    if (result == 0 && lease_has_expired(config))
        result = -EAGAIN;
    if (result == 0 && (is_ours(config, block) || may_reclaim(config, block))) {
        claim->beat = le64_get(((const struct claim_disk *)block)->beat);
        claim->version = format_block_version(block);
    } else if (result == 0 && !SABOTAGE(claim_beats_on) &&
               began_ns > claim->beaten_ns + 2 * BEAT_MS * MILLISECOND_NS) {
        claim->is_held = false; // silent for so long that another one could take it
        result = -ERROR_CLAIM_HELD;
    }
    if (result == 0) {
        claim->beat++;
        claim->version++;
        encode_claim(claim, config->purpose, block);
        result = write_claim(config, block);
    }
    if (result == 0)
        claim->beaten_ns = began_ns;
    free(block);
    return result;
}

int claim_confirm(const struct claim *claim)
{
    uint8_t *block = block_buffer_new(BLOCK_BYTES);
    int result = read_claim(&claim->config, block);
    const struct claim_disk *disk = (const struct claim_disk *)block;
    if (result == 0 && (!is_ours(&claim->config, block) ||
                        memcmp(disk->holder, claim->config.holder, sizeof(disk->holder)) != 0))
        result = -ERROR_CLAIM_HELD;
    free(block);
    return result;
}

int claim_release(struct claim *claim)
{
    uint8_t *block = block_buffer_new(BLOCK_BYTES);
    int result = read_claim(&claim->config, block);
    claim->is_held = false;
    if (result == 0 && is_ours(&claim->config, block)) {
        claim->version = format_block_version(block) + 1;
        encode_claim(claim, CLAIM_IDLE, block);
        result = write_claim(&claim->config, block);
    }
    free(block);
    return result;
}

// --- for people ------------------------------------------------------------------------------

const char *claim_purpose_text(enum claim_purpose purpose)
{
    static const char *const names[] = {
        [CLAIM_IDLE] = "an unknown program", [CLAIM_CLUSTER] = "a cluster",
        [CLAIM_LOCAL] = "a local mount",     [CLAIM_FSCK] = "fsck.lunfs",
        [CLAIM_MKFS] = "mkfs.lunfs",         [CLAIM_TOOL] = "lunfs",
    };
    return (unsigned)purpose <= CLAIM_PURPOSE_LAST ? names[purpose] : "unknown";
}

void claim_wait_to_text(const struct claim *claim, struct text *text)
{
    if (claim->wait.reason == NULL)
        return;
    uint64_t at_ns = now_ns(&claim->config);
    uint64_t left_ns = claim->wait.until_ns > at_ns ? claim->wait.until_ns - at_ns : 0;
    text_add(text, "%s, %llu s left\n", claim->wait.reason,
             (unsigned long long)((left_ns + 999999999u) / 1000000000u));
}

void claim_users_to_text(const struct claim_users *users, struct text *text)
{
    for (uint32_t i = 0; i < users->count; i++) {
        const struct claim_user *user = &users->users[i];
        text_add(text, "%s", i > 0 ? ", " : "");
        if (user->is_slot)
            text_add(text, "%s (slot %u, %s)", user->name[0] ? user->name : "a node", user->slot,
                     heartbeat_state_text(user->state));
        else
            text_add(text, "%s on host %s", claim_purpose_text(user->purpose),
                     user->name[0] ? user->name : "unknown");
    }
}

// SPDX-License-Identifier: Apache-2.0
// Whether the hosts agree on the time. Locks and leases do not depend on it, but file times, quota
// grace periods and lunvm's live migration do. Each heartbeat on the LUN has its writer's time.
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/timex.h>

#include "base/block/block_device.h"
#include "base/block/block_device_file.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "fs/doctor/check.h"
#include "fs/format/format_decode.h"
#include "fs/probe/volume_probe.h"

enum {
    SKEW_MS_MAX = 2000, // what lunvm's live migration accepts
    WATCH_MS = 6000,
    POLL_MS = 50,
    SAMPLES = 2, // before a clock is called wrong, because one write or read may be slow
};

// A heartbeat is stamped before it is written and read, so each sample of the offset is too low by
// that delay, and the highest is the best.
struct peer {
    struct json_object *node;
    uint64_t beat;
    bool has_beat;
    unsigned sample_count;
    long long offset_ms;
};

struct lun {
    struct block_device *device;
    struct geometry geometry;
};

static bool read_heartbeat(const struct lun *lun, uint32_t slot, struct format_heartbeat *heartbeat)
{
    CLEANUP_FREE void *block = block_buffer_new(BLOCK_BYTES);
    if (slot >= lun->geometry.slot_count)
        return false;
    uint64_t address = geometry_heartbeat_block(&lun->geometry, slot);
    struct block_expectation expected = {lun->geometry.format_id, address, slot,
                                         BLOCK_TYPE_HEARTBEAT};
    return block_device_read(lun->device, NULL, address * BLOCK_BYTES, block, BLOCK_BYTES) == 0 &&
           format_block_verify(block, &expected) == 0 &&
           format_heartbeat_decode(block, heartbeat, NULL) == 0;
}

static bool agrees(const struct peer *peer)
{
    return peer->sample_count > 0 && llabs(peer->offset_ms) <= SKEW_MS_MAX;
}

// Only a heartbeat that has just changed tells its writer's time.
static void sample(const struct lun *lun, struct peer *peer)
{
    struct format_heartbeat heartbeat;
    if (!read_heartbeat(lun, (uint32_t)json_number(peer->node, "slot"), &heartbeat))
        return;
    long long offset_ms =
        (long long)(heartbeat.wall_ns / 1000000) - (long long)clock_now_ms(CLOCK_REALTIME);
    if (peer->has_beat && heartbeat.beat != peer->beat) {
        if (peer->sample_count++ == 0 || offset_ms > peer->offset_ms)
            peer->offset_ms = offset_ms;
    }
    peer->has_beat = true;
    peer->beat = heartbeat.beat;
}

static void watch(const struct lun *lun, struct peer *peers, unsigned count)
{
    int64_t deadline_ms = (int64_t)clock_now_ms(CLOCK_MONOTONIC) + WATCH_MS;
    for (bool is_done = false; !is_done && (int64_t)clock_now_ms(CLOCK_MONOTONIC) < deadline_ms;
         poll(NULL, 0, POLL_MS)) {
        is_done = true;
        for (unsigned i = 0; i < count; i++) {
            sample(lun, &peers[i]);
            is_done &= agrees(&peers[i]) || peers[i].sample_count >= SAMPLES;
        }
    }
}

static bool open_lun(const char *path, struct lun *lun)
{
    int result = volume_probe(path, &lun->geometry);
    if (result == 0)
        result = block_device_file_open(path, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED,
                                        &lun->device);
    if (result == -EACCES)
        check_denied();
    else if (result != 0)
        check_finding(CHECK_SKIPPED, "cannot read %s: %s", path, error_text(result));
    return result == 0;
}

static void report_peer(const struct peer *peer)
{
    const char *name = json_text(peer->node, "name");
    if (peer->sample_count == 0) {
        check_finding(CHECK_SKIPPED, "no heartbeat of %s was seen", name);
    } else if (!agrees(peer)) {
        check_finding(CHECK_WARNING, "the clock of %s is %.1f s %s this host's", name,
                      (double)llabs(peer->offset_ms) / 1000,
                      peer->offset_ms > 0 ? "ahead of" : "behind");
        check_remedy("Synchronize all hosts with the same NTP servers. File times differ between "
                     "hosts, and lunvm refuses live migration above 2 s.");
    }
}

static void check_skew(const struct host_facts *host, const struct volume_facts *volume)
{
    struct json_object *nodes = volume_facts_answer(volume, "nodes");
    struct peer peers[FORMAT_SLOT_COUNT_MAX];
    struct lun lun;
    unsigned count = 0;
    (void)host;
    for (unsigned i = 0; i < json_count(nodes, "nodes") && count < FORMAT_SLOT_COUNT_MAX; i++) {
        struct json_object *node = json_element(nodes, "nodes", i);
        if (json_flag(node, "member") && !json_flag(node, "self"))
            peers[count++] = (struct peer){.node = node};
    }
    if (count == 0 || !open_lun(json_text(volume->answers, "device"), &lun))
        return;
    watch(&lun, peers, count);
    block_device_close(lun.device);
    for (unsigned i = 0; i < count; i++)
        report_peer(&peers[i]);
}

// Only a note: chrony without rtcsync keeps the time but leaves the kernel's flag set.
static void check_synchronized(const struct host_facts *host, const struct volume_facts *volume)
{
    struct timex state = {0};
    (void)host, (void)volume;
    if (adjtimex(&state) < 0) {
        check_finding(CHECK_SKIPPED, "cannot read the state of the clock: %s", strerror(errno));
    } else if ((state.status & STA_UNSYNC) != 0) {
        check_finding(CHECK_NOTE, "the kernel reports that this host's clock is not synchronized");
        check_remedy("Run chrony or systemd-timesyncd, with the same servers on all hosts.");
    }
}

const struct check clocks_checks[] = {
    {"clocks.skew", "The other hosts' clocks are within 2 s of this one",
     FOR_MOUNT | IF_CLUSTERED | NEEDS_NODES, check_skew},
    {"clocks.synchronized", "This host's clock is synchronized", IF_CLUSTERED, check_synchronized},
    {0},
};

// SPDX-License-Identifier: Apache-2.0
// The usage and health of a published claim. This takes no lock, and does not look at a disk's
// file, which would interrupt its owner's direct path.
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/statvfs.h>

#include "base/memory.h"
#include "fs/csi/node/device.h"
#include "fs/csi/node/mounts.h"
#include "fs/csi/node/node.h"
#include "fs/csi/store/content.h"

enum { UNIT_BYTES = 1, UNIT_INODES = 2 };

static void add_usage(Stats *stats, int unit, uint64_t total, uint64_t used, uint64_t available)
{
    Usage *usage = csi_new(&usage__descriptor);
    usage->unit = unit;
    usage->total = (int64_t)total;
    usage->used = (int64_t)used;
    usage->available = (int64_t)available;
    stats->usage = memory_resize(stats->usage, stats->n_usage + 1, sizeof(Usage *));
    stats->usage[stats->n_usage++] = usage;
}

static bool add_file_system(Stats *stats, const char *path, struct text *problem)
{
    struct statvfs space;
    if (statvfs(path, &space) != 0)
        return csi_fail_errno(problem, "cannot examine the mount");
    add_usage(stats, UNIT_BYTES, space.f_blocks * space.f_frsize,
              (space.f_blocks - space.f_bfree) * space.f_frsize, space.f_bavail * space.f_frsize);
    add_usage(stats, UNIT_INODES, space.f_files, space.f_files - space.f_ffree, space.f_favail);
    return true;
}

static bool check_budget(const struct csi_claim *claim, struct text *problem)
{
    struct json_object *answer = csi_volume_ask(claim->volume, "nodes", NULL, problem);
    for (unsigned i = 0; i < json_count(answer, "claims_at_limit"); i++) {
        struct json_object *row = json_element(answer, "claims_at_limit", i);
        if (json_number(row, "project") == claim->record.project)
            text_add(problem, "%sits pods on this host have %llu %s, and get no more",
                     problem->length > 0 ? "; " : "", json_number(row, "count"),
                     json_text(row, "resource"));
    }
    return problem->length == 0;
}

static bool add_directory(Stats *stats, const struct csi_claim *claim,
                          const struct csi_place *place, struct text *problem)
{
    return add_file_system(stats, place->path, problem) &&
           csi_content_check_quotas(claim->volume, problem) && check_budget(claim, problem);
}

static bool add_disk(Stats *stats, const struct csi_claim *claim, const struct csi_place *place,
                     struct text *problem)
{
    struct csi_device device;
    if (!csi_device_require(claim, &device, problem))
        return false;
    if (device.number != place->device)
        return csi_fail(problem, GRPC_STATUS_NOT_FOUND, "%s is not mounted at %s", claim->path,
                        place->path);
    if (place->is_device)
        add_usage(stats, UNIT_BYTES, device.size_bytes, 0, 0);
    else if (!add_file_system(stats, place->path, problem))
        return false;
    if (device.problem != NULL)
        text_add(problem, "%s", device.problem);
    else if (csi_device_has_ext4_errors(&device))
        text_add(problem, "its ext4 has errors; it is checked when it is next staged");
    return problem->length == 0;
}

static void examine(Stats *stats, struct csi_claim *claim, const struct csi_place *place,
                    struct text *problem)
{
    if (!csi_claim_open(claim, F_UNLCK, problem))
        return;
    if (csi_device_has_mark(claim, CSI_SHUT_DOWN))
        text_add(problem, "the pod was killed while the lunfs volume was full; it can start again "
                          "when there is space");
    else if (csi_mounts_is_dead(place))
        text_add(problem, "the pod has lost its claim, because this host was fenced or its daemon "
                          "has died; delete the pod");
    else if (claim->record.kind == CSI_DIRECTORY ? add_directory(stats, claim, place, problem)
                                                 : add_disk(stats, claim, place, problem))
        csi_volume_find_problem(claim->volume, problem);
}

bool csi_node_stats(const struct csi_call *call)
{
    const StatsRequest *request = call->request;
    Stats *stats = call->reply;
    struct csi_claim claim;
    struct csi_place place;
    TEXT(problem, 1024);
    if (*request->volume_path == '\0')
        return csi_fail(call->why, GRPC_STATUS_INVALID_ARGUMENT, "the request has no volume path");
    if (!csi_claim_parse(&claim, CSI_CLAIMS, request->volume_id, call->why) ||
        !csi_mounts_look(request->volume_path, &place, call->why))
        return false;
    if (place.state != CSI_PLACE_MOUNTED)
        return csi_fail(call->why, GRPC_STATUS_NOT_FOUND, "nothing is mounted at %s", place.path);
    examine(stats, &claim, &place, &problem);
    if (problem.code == GRPC_STATUS_NOT_FOUND)
        return csi_fail(call->why, problem.code, "%s", problem.bytes);
    if (stats->n_usage == 0) // kubelet would drop the condition
        add_usage(stats, UNIT_BYTES, 0, 0, 0);
    stats->volume_condition = csi_condition(&problem);
    return true;
}

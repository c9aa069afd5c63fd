// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/controller.h"

#include <fcntl.h>
#include <inttypes.h>
#include <string.h>

#include "fs/csi/store/content.h"
#include "fs/csi/store/overcommit.h"
#include "fs/csi/store/wish.h"
#include "fs/csi/store/work.h"

// --- creating ------------------------------------------------------------------------------------

struct creation {
    const CreateRequest *request;
    struct csi_class class;
    struct csi_volume volume;
    struct csi_claim claim, origin;
    struct csi_claim *source; // `origin`, or NULL
    struct text *why;
};

static bool read_source(struct creation *c)
{
    const Source *source = c->request->volume_content_source;
    if (source == NULL)
        return true;
    c->source = &c->origin;
    return source->snapshot != NULL
               ? csi_claim_parse(c->source, CSI_SNAPSHOTS, source->snapshot->snapshot_id, c->why)
               : csi_claim_parse(c->source, CSI_CLAIMS,
                                 source->volume != NULL ? source->volume->volume_id : "", c->why);
}

static bool choose_volume(struct creation *c)
{
    if (c->source == NULL)
        return csi_volume_choose(&c->volume, c->class.volume, c->why);
    const char *home = c->source->volume->name;
    c->source->volume = &c->volume;
    return csi_volume_choose(&c->volume, c->class.volume != NULL ? c->class.volume : home,
                             c->why) &&
           (strcmp(c->volume.name, home) == 0 ||
            csi_fail(c->why, GRPC_STATUS_INVALID_ARGUMENT,
                     "a clone must be on the lunfs volume of its source, %s", home));
}

static bool check_placement(const struct creation *c)
{
    const Placement *placement = c->request->accessibility_requirements;
    size_t count = placement != NULL ? placement->n_requisite : 0;
    for (size_t i = 0; i < count; i++) {
        if (csi_volume_is_in(&c->volume, placement->requisite[i]))
            return true;
    }
    return count == 0 ||
           csi_fail(c->why, GRPC_STATUS_RESOURCE_EXHAUSTED,
                    "none of the requested nodes has the lunfs volume %s", c->volume.name);
}

static bool check_same_source(const struct csi_claim *claim, const struct csi_claim *source,
                              struct text *why)
{
    return strcmp(claim->record.source, source != NULL ? source->path : "") == 0 ||
           csi_fail(why, GRPC_STATUS_ALREADY_EXISTS, "%s exists, and has another source",
                    claim->path);
}

// The source may be gone by now.
static bool accept_existing(const struct creation *c)
{
    struct csi_record wanted = c->claim.record;
    bool has_kind = c->source != NULL || csi_kind_is_formatted(wanted.kind);
    TEXT(cause, 512);
    if (!csi_wish_choose_kind(c->request, &c->class, has_kind ? &c->claim.record : NULL, &wanted,
                              &cause) ||
        !csi_wish_choose_size(c->request->capacity_range, &wanted, &cause) ||
        wanted.kind != c->claim.record.kind || wanted.size_bytes != c->claim.record.size_bytes)
        return csi_fail(c->why, GRPC_STATUS_ALREADY_EXISTS,
                        "%s exists, of the kind %s and with %" PRIu64 " bytes%s%s", c->claim.path,
                        csi_kind_name(c->claim.record.kind), c->claim.record.size_bytes,
                        cause.length > 0 ? ": " : "", cause.bytes);
    return check_same_source(&c->claim, c->source, c->why) && csi_work_confirm(&c->claim, c->why);
}

static bool create_new(struct creation *c)
{
    struct csi_record *record = &c->claim.record;
    record->namespace = c->class.namespace;
    record->name = c->class.name;
    record->overcommit_percent = c->class.overcommit_percent;
    if (c->source != NULL) {
        if (!csi_claim_open(c->source, F_RDLCK, c->why))
            return false;
        record->source = c->source->path;
        record->size_bytes = c->source->record.size_bytes;
    }
    return csi_wish_choose_kind(c->request, &c->class,
                                c->source != NULL ? &c->source->record : NULL, record, c->why) &&
           csi_wish_choose_size(c->request->capacity_range, record, c->why) &&
           csi_overcommit_check(&c->claim, 0, c->why) &&
           csi_work_create(&c->claim, c->source, c->why);
}

bool csi_controller_create(const struct csi_call *call)
{
    const CreateRequest *request = call->request;
    struct creation c = {.request = request, .why = call->why};
    if (request->n_mutable_parameters > 0)
        return csi_fail(c.why, GRPC_STATUS_INVALID_ARGUMENT,
                        "volume attributes classes are not supported");
    const char *key = csi_claim_key_of(request->name, c.why);
    if (key == NULL ||
        !csi_wish_check_complete(request->volume_capabilities, request->n_volume_capabilities,
                                 c.why) ||
        !csi_wish_read_class(request->parameters, request->n_parameters, &c.class, c.why) ||
        !read_source(&c) || !choose_volume(&c) || !check_placement(&c) ||
        !csi_volume_open(&c.volume, c.why) || !csi_volume_prepare(&c.volume, c.why))
        return false;
    csi_claim_init(&c.claim, &c.volume, CSI_CLAIMS, key);
    if (!csi_claim_read(&c.claim, F_WRLCK, c.why) ||
        !(c.claim.directory >= 0 ? accept_existing(&c) : create_new(&c)))
        return false;
    ((VolumeEntry *)call->reply)->volume = csi_claim_describe(&c.claim);
    csi_log("created %s", c.claim.path);
    return true;
}

static bool take_snapshot(struct csi_claim *snapshot, struct csi_claim *source,
                          const struct csi_class *class, struct text *why)
{
    if (snapshot->directory >= 0)
        return check_same_source(snapshot, source, why) && csi_work_confirm(snapshot, why);
    if (!csi_claim_open(source, F_RDLCK, why))
        return false;
    snapshot->record =
        (struct csi_record){source->record.kind, source->record.size_bytes, .source = source->path,
                            .namespace = class->namespace, .name = class->name};
    return csi_work_create(snapshot, source, why);
}

bool csi_controller_create_snapshot(const struct csi_call *call)
{
    const SnapshotRequest *request = call->request;
    struct csi_claim source, snapshot;
    struct csi_class class;
    const char *key = csi_claim_key_of(request->name, call->why);
    if (key == NULL ||
        !csi_wish_read_class(request->parameters, request->n_parameters, &class, call->why))
        return false;
    if (class.volume != NULL || class.is_migratable || class.overcommit_percent != 0)
        return csi_fail(call->why, GRPC_STATUS_INVALID_ARGUMENT,
                        "a snapshot class has no parameters");
    if (!csi_claim_parse(&source, CSI_CLAIMS, request->source_volume_id, call->why) ||
        !csi_volume_open(source.volume, call->why))
        return false;
    csi_claim_init(&snapshot, source.volume, CSI_SNAPSHOTS, key);
    if (!csi_claim_read(&snapshot, F_WRLCK, call->why) ||
        !take_snapshot(&snapshot, &source, &class, call->why))
        return false;
    ((SnapshotEntry *)call->reply)->snapshot = csi_claim_describe_snapshot(&snapshot);
    csi_log("created %s", snapshot.path);
    return true;
}

// --- deleting and growing ------------------------------------------------------------------------

// The mark lets the disk's host fail writes that wait for space, and so release it (rule 162).
static bool check_unused(const struct csi_claim *claim, struct text *why)
{
    TEXT(cause, 512);
    if (csi_content_check_unused(claim, why))
        return true;
    if (why->code == GRPC_STATUS_FAILED_PRECONDITION &&
        !csi_claim_set_deleting(claim, true, &cause))
        csi_log("%s", cause.bytes);
    return false;
}

// Only a volume that is mounted can show that a claim is gone.
static bool delete_in(const char *folder, const char *id, struct text *why)
{
    struct csi_claim claim;
    if (!csi_claim_parse(&claim, folder, id, why))
        return why->code == GRPC_STATUS_NOT_FOUND;
    if (!csi_volume_open(claim.volume, why) || !csi_claim_read(&claim, F_WRLCK, why) ||
        (claim.directory >= 0 && !check_unused(&claim, why)) || !csi_work_delete(&claim, why))
        return false;
    csi_log("deleted %s", claim.path);
    return true;
}

bool csi_controller_delete(const struct csi_call *call)
{
    return delete_in(CSI_CLAIMS, ((const VolumeId *)call->request)->volume_id, call->why);
}

bool csi_controller_delete_snapshot(const struct csi_call *call)
{
    return delete_in(CSI_SNAPSHOTS, ((const SnapshotId *)call->request)->snapshot_id, call->why);
}

// Only its owner can grow a disk, so here it gets just the record.
bool csi_controller_grow(const struct csi_call *call)
{
    const GrowRequest *request = call->request;
    Growth *growth = call->reply;
    struct csi_claim claim;
    struct csi_record *record = &claim.record;
    if (request->capacity_range == NULL)
        return csi_fail(call->why, GRPC_STATUS_INVALID_ARGUMENT,
                        "the request has no capacity range");
    if (!csi_claim_parse(&claim, CSI_CLAIMS, request->volume_id, call->why) ||
        !csi_claim_open(&claim, F_WRLCK, call->why))
        return false;
    uint64_t old_bytes = record->size_bytes;
    if (!csi_wish_choose_size(request->capacity_range, record, call->why) ||
        !csi_overcommit_check(&claim, old_bytes, call->why) || !csi_claim_write(&claim, call->why))
        return false;
    growth->capacity_bytes = (int64_t)record->size_bytes;
    growth->node_expansion_required = record->kind != CSI_DIRECTORY;
    return record->project == 0 ||
           (csi_content_limit(claim.volume, record->project, record->size_bytes, call->why) &&
            csi_work_confirm(&claim, call->why));
}

// SPDX-License-Identifier: Apache-2.0
// The calls of the controller service that change nothing.
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/csi/controller.h"
#include "fs/csi/store/overcommit.h"
#include "fs/csi/store/wish.h"

bool csi_controller_validate(const struct csi_call *call)
{
    const ValidateRequest *request = call->request;
    Validation *validation = call->reply;
    struct csi_claim claim;
    TEXT(cause, 512);
    if (!csi_wish_check_complete(request->volume_capabilities, request->n_volume_capabilities,
                                 call->why) ||
        !csi_claim_parse(&claim, CSI_CLAIMS, request->volume_id, call->why) ||
        !csi_claim_open(&claim, F_UNLCK, call->why))
        return false;
    for (size_t i = 0; i < request->n_volume_capabilities; i++) {
        if (!csi_wish_check_kind(&claim.record, request->volume_capabilities[i],
                                 GRPC_STATUS_INVALID_ARGUMENT, &cause)) {
            validation->message = csi_condition(&cause)->message;
            return true;
        }
    }
    validation->confirmed = csi_new(&confirmed__descriptor);
    validation->confirmed->n_volume_capabilities = request->n_volume_capabilities;
    validation->confirmed->volume_capabilities = request->volume_capabilities;
    return true;
}

// The scheduler goes by the maximum, and a thin claim may be larger than the free space.
// After an error it would report a lack of space, so a wrong class passes, and CreateVolume tells
// the user the cause.
bool csi_controller_capacity(const struct csi_call *call)
{
    const CapacityRequest *request = call->request;
    Capacity *capacity = call->reply;
    struct csi_class class;
    struct csi_volume volume;
    uint64_t bytes = 0, room = CSI_BYTES_MAX;
    if (!csi_wish_read_class(request->parameters, request->n_parameters, &class, call->why) ||
        !csi_volume_choose(&volume, class.volume, call->why)) {
        capacity->maximum_volume_size = csi_number(CSI_BYTES_MAX);
        return true;
    }
    if ((request->accessible_topology == NULL ||
         csi_volume_is_in(&volume, request->accessible_topology)) &&
        (!csi_volume_open(&volume, call->why) ||
         !csi_volume_free_bytes(&volume, &bytes, call->why)))
        return false;
    if (bytes > 0 && class.overcommit_percent != 0) {
        if (!csi_overcommit_room(&volume, class.overcommit_percent, &room, call->why))
            return false;
        bytes = MIN(bytes, room);
    }
    capacity->available_capacity = (int64_t)bytes;
    capacity->maximum_volume_size = csi_number(bytes > 0 ? (int64_t)MIN(room, CSI_BYTES_MAX) : 0);
    return true;
}

// --- lists ---------------------------------------------------------------------------------------

// In the order of the IDs. A token is the first ID of the next page, which need not exist by then.
struct listing {
    const ListRequest *request;
    const char *folder;
    // NULL leaves it out. `problem` may say that its record cannot be read.
    void *(*describe)(const struct listing *listing, const struct csi_claim *claim,
                      const struct text *problem);
    void **entries;
    size_t count;
    char *next_token;
    struct text *why;
};

static void list_claim(struct listing *listing, struct csi_claim *claim,
                       const struct text *of_volume)
{
    TEXT(problem, 512);
    bool is_read = csi_claim_read(claim, F_UNLCK, &problem);
    if (is_read && claim->directory < 0)
        return;
    cleanup_close_descriptor(&claim->directory);
    void *entry = listing->describe(listing, claim, is_read ? of_volume : &problem);
    if (entry == NULL)
        return;
    if (listing->count > 0 && listing->count == (size_t)listing->request->max_entries) {
        listing->next_token = claim->id;
        return;
    }
    listing->entries = memory_resize(listing->entries, listing->count + 1, sizeof(void *));
    listing->entries[listing->count++] = entry;
}

static bool list_volume(struct listing *listing, struct csi_volume *volume)
{
    struct dirent **names;
    TEXT(problem, 512);
    if (!csi_volume_open(volume, listing->why))
        return false;
    int count = volume->folder >= 0
                    ? scandirat(volume->folder, listing->folder, &names, NULL, alphasort)
                    : 0;
    if (count < 0)
        return errno == ENOENT || csi_fail_errno(listing->why, "cannot list the %s of %s",
                                                 listing->folder, volume->mount);
    if (strcmp(listing->folder, CSI_CLAIMS) == 0)
        csi_volume_find_problem(volume, &problem);
    for (int i = 0; i < count && listing->next_token == NULL; i++) {
        struct csi_claim claim;
        csi_claim_init(&claim, volume, listing->folder, names[i]->d_name);
        if (csi_claim_is_key(claim.key) && strcmp(claim.id, listing->request->starting_token) >= 0)
            list_claim(listing, &claim, &problem);
    }
    return true;
}

static bool list_all(struct listing *listing)
{
    const char *token = listing->request->starting_token;
    struct csi_volume *volumes;
    struct csi_claim first;
    if (listing->request->max_entries < 0)
        return csi_fail(listing->why, GRPC_STATUS_INVALID_ARGUMENT,
                        "the number of entries is negative");
    if (*token != '\0' && !csi_claim_parse(&first, listing->folder, token, listing->why))
        return csi_fail(listing->why, GRPC_STATUS_ABORTED, ", and so no starting token");
    size_t count = csi_volume_list(&volumes);
    for (size_t i = 0; i < count && listing->next_token == NULL; i++) {
        if (!list_volume(listing, &volumes[i]))
            return false;
    }
    return count > 0 || csi_fail(listing->why, GRPC_STATUS_UNAVAILABLE, CSI_NO_VOLUME);
}

static bool list_one(struct listing *listing, const char *id)
{
    struct csi_claim claim;
    TEXT(none, 1);
    if (!csi_claim_parse(&claim, listing->folder, id, listing->why) ||
        !csi_claim_open(&claim, F_UNLCK, listing->why))
        return listing->why->code == GRPC_STATUS_NOT_FOUND;
    list_claim(listing, &claim, &none);
    return true;
}

static void *describe_claim(const struct listing *listing, const struct csi_claim *claim,
                            const struct text *problem)
{
    VolumeEntry *entry = csi_new(&volume_entry__descriptor);
    (void)listing;
    entry->volume = csi_claim_describe(claim);
    entry->status = csi_new(&volume_status__descriptor);
    entry->status->volume_condition = csi_condition(problem);
    return entry;
}

static void *describe_snapshot(const struct listing *listing, const struct csi_claim *claim,
                               const struct text *problem)
{
    SnapshotEntry *entry = csi_new(&snapshot_entry__descriptor);
    const char *source = listing->request->source_volume_id;
    entry->snapshot = csi_claim_describe_snapshot(claim);
    entry->snapshot->ready_to_use = problem->length == 0;
    return *source == '\0' || strcmp(source, entry->snapshot->source_volume_id) == 0 ? entry : NULL;
}

bool csi_controller_list(const struct csi_call *call)
{
    struct listing listing = {call->request, CSI_CLAIMS, describe_claim, .why = call->why};
    VolumeList *list = call->reply;
    bool is_listed = list_all(&listing);
    list->entries = (VolumeEntry **)listing.entries;
    list->n_entries = listing.count;
    list->next_token = listing.next_token;
    return is_listed;
}

bool csi_controller_list_snapshots(const struct csi_call *call)
{
    struct listing listing = {call->request, CSI_SNAPSHOTS, describe_snapshot, .why = call->why};
    SnapshotList *list = call->reply;
    const char *id = listing.request->snapshot_id;
    bool is_listed = *id != '\0' ? list_one(&listing, id) : list_all(&listing);
    list->entries = (SnapshotEntry **)listing.entries;
    list->n_entries = listing.count;
    list->next_token = listing.next_token;
    return is_listed;
}

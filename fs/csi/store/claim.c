// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/store/claim.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/sha.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/space/full_volume.h"
#include "fs/protocol/csi_folder.h"

// The specification allows 128 bytes for a name, and for an ID.
enum { NAME_BYTES_MAX = 128, KEY_BYTES_MAX = 80, RECORD_VERSION = 1, NS_PER_S = 1000000000 };

const char *csi_kind_name(enum csi_kind kind)
{
    static const char *const names[CSI_KIND_COUNT] = {"block", "migratable", "ext4", "xfs",
                                                      "directory"};
    return names[kind];
}

enum csi_kind csi_kind_parse(const char *name)
{
    enum csi_kind kind = 0;
    while (kind < CSI_KIND_COUNT && strcmp(csi_kind_name(kind), name) != 0)
        kind++;
    return kind;
}

bool csi_kind_is_formatted(enum csi_kind kind)
{
    return kind == CSI_EXT4 || kind == CSI_XFS;
}

// --- names ---------------------------------------------------------------------------------------

bool csi_claim_is_key(const char *text)
{
    size_t length = 0;
    while (isalnum((unsigned char)text[length]) || text[length] == '-' || text[length] == '_')
        length++;
    return length > 0 && length <= KEY_BYTES_MAX && text[length] == '\0';
}

// A plain name is its own key, and any other is hashed. Only a hash begins with an underscore.
const char *csi_claim_key_of(ProtobufCBinaryData name, struct text *why)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    TEXT(key, KEY_BYTES_MAX + 1);
    if (name.len == 0 || name.len > NAME_BYTES_MAX) {
        csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT, "the name must have 1 to %d bytes",
                 NAME_BYTES_MAX);
        return NULL;
    }
    const char *plain = csi_text("%.*s", (int)name.len, name.data);
    if (strlen(plain) == name.len && isalnum((unsigned char)*plain) && csi_claim_is_key(plain))
        return plain;
    if (SHA256(name.data, name.len, digest) == NULL) {
        csi_fail(why, GRPC_STATUS_INTERNAL, "OpenSSL cannot compute SHA-256");
        return NULL;
    }
    for (size_t i = 0; i < sizeof(digest); i++)
        text_add(&key, "%02x", digest[i]);
    return csi_text("_%s", key.bytes);
}

void csi_claim_init(struct csi_claim *claim, struct csi_volume *volume, const char *folder,
                    const char *key)
{
    *claim = (struct csi_claim){.volume = volume,
                                .folder = folder,
                                .id = csi_text("%s:%s", volume->name, key),
                                .key = key,
                                .path = csi_text("%s/%s", folder, key),
                                .disk = CSI_DISK,
                                .directory = -1,
                                .record = {.source = "", .namespace = "", .name = ""}};
}

// Kubernetes would take a second spelling of an ID for another claim.
bool csi_claim_parse(struct csi_claim *claim, const char *folder, const char *id, struct text *why)
{
    struct csi_volume *volume = memory_new(sizeof(*volume));
    bool is_ours = csi_volume_name(volume, id) && strncmp(id, volume->name, CSI_UUID_LENGTH) == 0 &&
                   id[CSI_UUID_LENGTH] == ':' && csi_claim_is_key(id + CSI_UUID_LENGTH + 1);
    csi_claim_init(claim, volume, folder, is_ours ? id + CSI_UUID_LENGTH + 1 : "");
    if (*id == '\0')
        return csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT, "the request has no ID");
    return is_ours || csi_fail(why, GRPC_STATUS_NOT_FOUND, "'%.200s' is no ID of lunfs-csi", id);
}

// --- records -------------------------------------------------------------------------------------

bool csi_record_read(int directory, struct csi_record *record)
{
    char bytes[4096];
    CLEANUP_CLOSE int file = path_beneath_open(directory, CSI_RECORD, O_RDONLY, 0);
    ssize_t length = file >= 0 ? read(file, bytes, sizeof(bytes)) : -1;
    if (length < 0)
        return false;
    struct json_object *stored = json_record_decode(bytes, (size_t)length);
    *record = (struct csi_record){.kind = csi_kind_parse(json_text(stored, "kind")),
                                  .size_bytes = json_number(stored, "size_bytes"),
                                  .created_ns = json_number(stored, "created_ns"),
                                  .project = (uint32_t)json_number(stored, "project"),
                                  .source = json_text(stored, "source"),
                                  .namespace = json_text(stored, "namespace"),
                                  .name = json_text(stored, "name"),
                                  .overcommit_percent =
                                      (uint32_t)json_number(stored, "overcommit_percent")};
    errno = EBADMSG;
    return json_number(stored, "version") == RECORD_VERSION && record->kind < CSI_KIND_COUNT &&
           record->size_bytes > 0;
}

bool csi_claim_write(const struct csi_claim *claim, struct text *why)
{
    struct json_object *stored = json_object_new_object();
    json_add_number(stored, "version", RECORD_VERSION);
    json_add_text(stored, "kind", csi_kind_name(claim->record.kind));
    json_add_number(stored, "size_bytes", claim->record.size_bytes);
    json_add_number(stored, "created_ns", claim->record.created_ns);
    json_add_number(stored, "project", claim->record.project);
    json_add_text(stored, "source", claim->record.source);
    json_add_text(stored, "namespace", claim->record.namespace);
    json_add_text(stored, "name", claim->record.name);
    json_add_number(stored, "overcommit_percent", claim->record.overcommit_percent);
    struct draft_content content = {.mode = 0600, .temporary = CSI_RECORD ".new"};
    content.bytes = json_record_encode(stored, JSON_C_TO_STRING_NOSLASHESCAPE, &content.length);
    int result = draft_replace(claim->directory, CSI_RECORD, &content);
    return full_volume_settle(claim->directory, CSI_RECORD, stored, result) == 0 ||
           csi_fail_errno(why, "cannot write %s/" CSI_RECORD, claim->path);
}

bool csi_claim_read(struct csi_claim *claim, short lock, struct text *why)
{
    if (claim->volume->folder < 0)
        return true;
    if (lock != F_UNLCK && !csi_volume_lock(claim->volume, claim->path, lock, why))
        return false;
    claim->directory =
        openat(claim->volume->folder, claim->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (claim->directory < 0)
        return errno == ENOENT || csi_fail_errno(why, "cannot open %s", claim->path);
    if (csi_record_read(claim->directory, &claim->record))
        return true;
    return errno == EBADMSG || errno == ENOENT
               ? csi_fail(why, GRPC_STATUS_FAILED_PRECONDITION,
                          "%s/" CSI_RECORD " is missing, damaged, or of a later release",
                          claim->path)
               : csi_fail_errno(why, "cannot read %s/" CSI_RECORD, claim->path);
}

bool csi_claim_open(struct csi_claim *claim, short lock, struct text *why)
{
    return (claim->volume->root >= 0 || csi_volume_open(claim->volume, why)) &&
           csi_claim_read(claim, lock, why) &&
           (claim->directory >= 0 ||
            csi_fail(why, GRPC_STATUS_NOT_FOUND, "the lunfs volume %s has no %s",
                     claim->volume->mount, claim->path));
}

bool csi_claim_find_disk(const struct csi_claim *claim, uint64_t *inode, struct text *why)
{
    struct stat status = {.st_ino = 0};
    bool is_found = fstatat(claim->directory, CSI_DISK, &status, AT_SYMLINK_NOFOLLOW) == 0;
    *inode = status.st_ino;
    return is_found || csi_fail_errno(why, "cannot find %s/" CSI_DISK, claim->path);
}

bool csi_claim_is_deleting(const struct csi_claim *claim)
{
    struct statx status;
    return statx(claim->directory, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_MODE, &status) ==
               0 &&
           (status.stx_mode & S_ISVTX) != 0;
}

bool csi_claim_set_deleting(const struct csi_claim *claim, bool is_deleting, struct text *why)
{
    struct stat status;
    return (fstat(claim->directory, &status) == 0 &&
            fchmod(claim->directory,
                   (status.st_mode & ACCESSPERMS) | (is_deleting ? S_ISVTX : 0)) == 0 &&
            fsync(claim->directory) == 0) ||
           csi_fail_errno(why, "cannot change the mode of %s", claim->path);
}

// --- replies -------------------------------------------------------------------------------------

static char *source_id(const struct csi_claim *claim)
{
    const char *slash = strchr(claim->record.source, '/');
    return csi_text("%s:%s", claim->volume->name, slash != NULL ? slash + 1 : "");
}

static Source *describe_source(const struct csi_claim *claim)
{
    Source *source = csi_new(&source__descriptor);
    if (strncmp(claim->record.source, CSI_SNAPSHOTS, strlen(CSI_SNAPSHOTS)) == 0) {
        source->snapshot = csi_new(&snapshot_id__descriptor);
        source->snapshot->snapshot_id = source_id(claim);
    } else {
        source->volume = csi_new(&volume_id__descriptor);
        source->volume->volume_id = source_id(claim);
    }
    return source;
}

Volume *csi_claim_describe(const struct csi_claim *claim)
{
    Volume *volume = csi_new(&volume__descriptor);
    Topology *nodes = csi_new(&topology__descriptor);
    nodes->n_segments = 1;
    nodes->segments = csi_list_of(csi_volume_label(claim->volume));
    volume->volume_id = claim->id;
    volume->capacity_bytes = (int64_t)claim->record.size_bytes;
    volume->content_source =
        strchr(claim->record.source, '/') != NULL ? describe_source(claim) : NULL;
    volume->n_accessible_topology = 1;
    volume->accessible_topology = csi_list_of(nodes);
    return volume;
}

Snapshot *csi_claim_describe_snapshot(const struct csi_claim *claim)
{
    Snapshot *snapshot = csi_new(&snapshot__descriptor);
    snapshot->snapshot_id = claim->id;
    snapshot->source_volume_id = source_id(claim);
    snapshot->size_bytes = (int64_t)claim->record.size_bytes;
    snapshot->creation_time = csi_new(&moment__descriptor);
    snapshot->creation_time->seconds = (int64_t)(claim->record.created_ns / NS_PER_S);
    snapshot->creation_time->nanos = (int32_t)(claim->record.created_ns % NS_PER_S);
    snapshot->ready_to_use = true;
    return snapshot;
}

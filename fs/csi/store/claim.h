// SPDX-License-Identifier: Apache-2.0
// A claim or a snapshot on a volume: its ID, its directory and its record. The ID is UUID:KEY, and
// docs/internals/kubernetes.md has the layout.
#pragma once

#include "fs/csi/store/volume.h"
#include "fs/protocol/csi_folder.h"

#define CSI_IMPORTED "import:" // and the ID of the file or directory

enum csi_kind { CSI_BLOCK, CSI_MIGRATABLE, CSI_EXT4, CSI_XFS, CSI_DIRECTORY, CSI_KIND_COUNT };

struct csi_record {
    enum csi_kind kind;
    uint64_t size_bytes; // a disk's file gets it from the host that owns the disk
    uint64_t created_ns;
    uint32_t project;             // of a directory claim; else 0
    const char *source;           // the `path` of what it is a clone of, CSI_IMPORTED, or ""
    const char *namespace, *name; // in Kubernetes; "" if its sidecar did not say
    uint32_t overcommit_percent;  // of its class; 0: no limit
};

struct csi_claim {
    struct csi_volume *volume;
    const char *folder; // CSI_CLAIMS or CSI_SNAPSHOTS
    char *id;
    const char *key;
    const char *path; // FOLDER/KEY; absolute for the source of an import
    const char *disk; // the name of its disk
    int directory;    // once it is read; -1: it does not exist
    struct csi_record record;
};

const char *csi_kind_name(enum csi_kind kind);
// CSI_KIND_COUNT if it is none.
enum csi_kind csi_kind_parse(const char *name);
bool csi_kind_is_formatted(enum csi_kind kind);

// The key for the name in a request. NULL if that is invalid.
const char *csi_claim_key_of(ProtobufCBinaryData name, struct text *why);
bool csi_claim_is_key(const char *text);
void csi_claim_init(struct csi_claim *claim, struct csi_volume *volume, const char *folder,
                    const char *key);
// NOT_FOUND for an ID that this driver cannot have made. Its volume is not open yet.
bool csi_claim_parse(struct csi_claim *claim, const char *folder, const char *id, struct text *why);

// Takes its lock, unless `lock` is F_UNLCK, and reads it if it exists. Its volume is open.
bool csi_claim_read(struct csi_claim *claim, short lock, struct text *why);
// The same, but it opens the volume if need be, and the claim must exist.
bool csi_claim_open(struct csi_claim *claim, short lock, struct text *why);
bool csi_claim_find_disk(const struct csi_claim *claim, uint64_t *inode, struct text *why);

// The mark of a claim whose deletion was refused because it is in use (rule 162). It needs no
// space.
bool csi_claim_is_deleting(const struct csi_claim *claim);
bool csi_claim_set_deleting(const struct csi_claim *claim, bool is_deleting, struct text *why);

// Fails with errno.
bool csi_record_read(int directory, struct csi_record *record);
// Durable, also on a full volume.
bool csi_claim_write(const struct csi_claim *claim, struct text *why);

Volume *csi_claim_describe(const struct csi_claim *claim);
Snapshot *csi_claim_describe_snapshot(const struct csi_claim *claim);

// SPDX-License-Identifier: Apache-2.0
// What a request asks of a claim: the parameters of its class, its kind and its size.
#pragma once

#include "fs/csi/store/claim.h"

#define CSI_BYTES_MAX ((int64_t)64 << 40)

struct csi_class {
    const char *volume; // NULL: none is named
    bool is_migratable;
    uint32_t overcommit_percent;  // 0: no limit
    const char *namespace, *name; // of the claim or snapshot, which the sidecar adds; else ""
};

bool csi_wish_read_class(Pair *const *parameters, size_t count, struct csi_class *class,
                         struct text *why);
// Whether Kubernetes accepts them for a claim.
bool csi_wish_is_label(const char *namespace, const char *name);
// Whether there is at least one, and none lacks a field.
bool csi_wish_check_complete(Capability *const *capabilities, size_t count, struct text *why);
// Whether the claim can be used in this way. Fails with `code`.
bool csi_wish_check_kind(const struct csi_record *record, const Capability *capability,
                         grpc_status_code code, struct text *why);
// Sets the record's kind. `source` is what the claim is cloned from, or NULL.
bool csi_wish_choose_kind(const CreateRequest *request, const struct csi_class *class,
                          const struct csi_record *source, struct csi_record *record,
                          struct text *why);
// Raises the record's size, which may be 0, into the range. `range` may be NULL.
bool csi_wish_choose_size(const Range *range, struct csi_record *record, struct text *why);
bool csi_wish_is_read_only(const Capability *capability);

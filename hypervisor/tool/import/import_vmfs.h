// SPDX-License-Identifier: Apache-2.0
// `lunvm import --vmfs DEVICE [VM]`. Each function returns the exit status unless it says
// otherwise.
#pragma once

#include "base/cli/cli.h"
#include "hypervisor/storage/vmfs/vmfs.h"

struct json_object;

// Whether it only lists or extracts.
bool import_vmfs_makes_no_vm(const struct cli_call *call);
int import_vmfs(const struct cli_call *call);

// --- between its files ---

struct datastore {
    struct vmfs vmfs;
    const char *device;
    bool are_hosts_fenced;         // by the administrator's word
    bool may_be_mounted;           // by ESXi: a warm import, or its list of VMs
    const char *algorithm;         // of checksums, or NULL
    struct json_object *checksums; // of the files that were copied
};

// import_vmfs.c. Reports the reader's error.
int datastore_fail(const struct datastore *datastore);
// Copies a file into the empty one, and notes its checksum. False as in vmfs.h.
bool datastore_copy(struct datastore *datastore, const char *path, int descriptor);

// vmfs_list.c
int datastore_list_vms(struct datastore *datastore);
int datastore_list_files(struct datastore *datastore, const char *path);
// `wanted` is the path of a .vmx file or of its directory, or a VM's name. False as in vmfs.h.
bool datastore_find_vm(struct datastore *datastore, const char *wanted, char vmx[VMFS_PATH_BYTES]);

// vmfs_store.c
int datastore_import_vm(struct datastore *datastore, const struct cli_call *call);

// vmfs_extract.c
int datastore_extract(struct datastore *datastore, const char *path, const char *directory);

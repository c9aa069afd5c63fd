// SPDX-License-Identifier: Apache-2.0
// Confines the paths of a request to the lunfs volumes. A volume is touched only while its daemon
// reports it as running, so that workers do not pile up behind a stalled LUN.
#pragma once

#include <stdbool.h>

#include "hypervisor/web/broker/request.h"

struct paths;
struct text;

// In a volume's root. It has the tokens and the marks of maintenance mode, and no request reaches
// it.
#define PLACES_PRIVATE ".lunvm"

// Adds the running volumes, sorted. False with a sentence in `why` if there is none, or one is not.
bool places_usable_volumes(struct paths *volumes, struct text *why);

// On false, each of the following has refused the request. Results are free of symbolic links.

// A mount point, or its last part. Does not touch the volume.
bool places_find_volume(struct request *request, const char *name, char volume[PATH_MAX]);
// {vm}: an ID, a name or a directory. Sets `vm` and `vm_id` of the request, once: all checks and
// the command then mean one VM, whatever has its name by then. If there is none and the route
// declares it, sets `is_new_vm` instead.
bool places_find_vm(struct request *request);
// An existing path. `type` is S_IFREG or S_IFDIR.
bool places_find(struct request *request, const char *path, unsigned type, char found[PATH_MAX]);
// An entry of an existing directory. The entry itself is not examined, and need not exist.
bool places_find_entry(struct request *request, const char *path, char found[PATH_MAX]);

// Operators can write to such files, through an upload or a guest. The names keep them away from
// a VM's description, which could name any device of the host.
bool places_is_image_name(const char *path);
bool places_is_backup_name(const char *path);
bool places_is_ova_name(const char *path);
#define PLACES_IMAGE_NAMES                                                                         \
    ".iso, .img, .raw, .qcow2, .vmdk, .vhd, .vhdx, .avhd, .avhdx, .vdi or .qed"

// A VM to import. Only an OVA can be uploaded: the others may name any file beside them.
bool places_is_source_name(const char *path);
#define PLACES_SOURCE_NAMES ".ova, .ovf, .vmx, .vmtx or .vmcx"

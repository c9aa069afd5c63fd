// SPDX-License-Identifier: Apache-2.0
// What a restic of restic.h has printed as errors. Its exit status does not tell the causes apart,
// and it skips what it cannot fetch, so its words are the only evidence (rule 119).
#pragma once

#include "hypervisor/storage/restic/restic.h"

#define RESTIC_SSH_HAS_ENDED "lunvm: ssh has ended"

// Adds the first lines, without the login of any URL.
void restic_add_errors(const struct child *child, struct text *why);
bool restic_met_lock(const struct child *child);
// The storage may be full. Some servers do not say why they refuse data.
bool restic_was_refused_space(const struct child *child);
// restic never connects to an SFTP server again.
bool restic_has_lost_ssh(const struct child *child);
// That, or any other connection has broken.
bool restic_has_lost_link(const struct child *child);
// A request has failed, and the storage has not answered that the file is missing or too short.
bool restic_met_outage(const struct restic *restic, const struct child *child);
// The same has kept a snapshot out of its list.
bool restic_skipped_snapshots(const struct restic *restic, const struct child *child);

// SPDX-License-Identifier: Apache-2.0
// This host's record of the files that each VM uses, so that a question about one file need not
// read every VM (rule 75). An entry holds only while the VM's directory, its description and its
// images have the stamps that they had before it was read (PEEK_STAMP). So a change by another
// host, or by hand, needs no notice, and the record may be lost at any time.
#pragma once

struct paths;
struct stat;

// Removes from `vms` those that do not use `path`, which has the status `wanted`. What is in doubt
// stays: a VM that cannot be read or has a differencing disk, and all if the daemon gives no
// stamps.
void use_index_narrow(struct paths *vms, const char *path, const struct stat *wanted);

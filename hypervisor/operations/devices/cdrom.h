// SPDX-License-Identifier: Apache-2.0
// The medium of a CD-ROM drive. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/vm/vm.h"

struct cdrom_wish {
    unsigned drive;
    const char *image; // NULL empties the drive
    bool is_forced;    // also if the guest has locked the tray
};

// The VM may be running.
bool cdrom_change(struct vm *vm, const struct cdrom_wish *wish, struct text *why);

// Its two halves, for a change of several settings. The first copies the image if that is needed,
// and does not save the description. The second gives the running guest the medium of `vm`.
bool cdrom_insert(struct vm *vm, unsigned drive, const char *image, struct text *why);
bool cdrom_tell_supervisor(const struct vm *vm, unsigned drive, bool is_forced, struct text *why);

// SPDX-License-Identifier: Apache-2.0
// How the hosts of a test find each other on the LUN, and how they leave it as they found it.
#pragma once

#include "fs/qualify/trial.h"

// Takes a seat, waits for the other hosts and gives each its rank. False: aborted.
bool meeting_join(struct trial *trial);
// From any state, also that of a killed worker. The first host that still answers removes the keys
// and the data of all, and the others wait for that. Sets trial->is_clean.
void meeting_leave(struct trial *trial);
// Removes what a test has left whose hosts all died. Aborts if that test still runs.
void meeting_clean(struct trial *trial);

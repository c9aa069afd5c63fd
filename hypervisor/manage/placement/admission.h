// SPDX-License-Identifier: Apache-2.0
// Admission control: whether all protected VMs could be restarted after some more hosts fail.
//
// Each sequence of failures is played through with restart_place. Each running VM occupies its
// demand, also an unprotected one. Above ADMISSION_SEQUENCES_MAX sequences, only each host after
// the largest others is tried.
#pragma once

#include "hypervisor/manage/placement/model.h"

struct text;

enum { ADMISSION_SEQUENCES_MAX = 4100 };

// False with a sentence in `why` that names the failed hosts and a VM that finds no host.
bool admission_check(const struct model *model, int failures, struct text *why);

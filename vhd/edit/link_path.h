// SPDX-License-Identifier: Apache-2.0
// Which paths to a parent an image can store. Both formats store Windows paths in UTF-16.
#pragma once

#include "vhd/vhd.h"

// NULL if an image of that format reads `path` back unchanged; else the cause, as a phrase that
// continues "the path ...".
const char *vhd_link_path_problem(enum vhd_format format, const char *path);

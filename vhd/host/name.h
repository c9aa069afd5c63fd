// SPDX-License-Identifier: Apache-2.0
// What the name of a file says of it.
#pragma once

#include "vhd/vhd.h"

// VHD_FORMAT_AUTO: nothing.
enum vhd_format vhd_format_of_name(const char *path);

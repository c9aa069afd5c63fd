// SPDX-License-Identifier: Apache-2.0
// lunfs-csi import: new claims that are clones of a raw image, or of copies of claims, such as a
// state of a replica. The source is only read.
//
// A new claim's key is derived from the persistent ID of its source and from its name. So a repeat
// finds what an interrupted command has made, and another state never passes for this one.
#pragma once

#include "base/cli/cli.h"

extern const struct cli_command csi_import_command;

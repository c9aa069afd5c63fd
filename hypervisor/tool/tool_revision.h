// SPDX-License-Identifier: Apache-2.0
// The option --if-revision.
#pragma once

#include "hypervisor/tool/tool_options.h"
#include "hypervisor/vm/files/revision.h"

extern const struct cli_option tool_revision_options[];

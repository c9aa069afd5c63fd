// SPDX-License-Identifier: Apache-2.0
// The options of `lunfs export`, and the members of the daemon's request that they become.
#pragma once

#include "base/cli/cli.h"

struct json_object;

extern const struct cli_option tool_export_device_options[];
extern const struct cli_option tool_export_create_options[];
extern const struct cli_option tool_export_resize_options[];
extern const struct cli_option tool_export_set_options[];
extern const struct cli_option tool_export_delete_options[];
extern const struct cli_option tool_export_offer_options[];
extern const struct cli_option tool_export_release_options[];

// The request's arguments, which the caller releases. NULL after a usage error has been printed.
// --device, --foreign and --size are left to the caller.
struct json_object *tool_export_arguments(const struct cli_call *call);

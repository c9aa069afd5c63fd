// SPDX-License-Identifier: Apache-2.0
// The VMs that use a file, for the tools that are installed without lunvm too (rule 75).
#pragma once

struct json_object;

// The rows of `lunvm users` for a file or a directory: an array that
// the caller releases. It is empty without lunvm. NULL: lunvm cannot tell, and has said why.
struct json_object *file_users_ask(const char *path);

#define FILE_USERS_UNKNOWN                                                                         \
    "cannot tell whether a VM uses it; --ignore-vms continues without this check"
#define FILE_USERS_ADVICE "see `lunvm users`, or add --ignore-vms"

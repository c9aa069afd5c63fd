// SPDX-License-Identifier: Apache-2.0
// Who holds which file, from the answers to the questions "holders" and "activity".
#pragma once

struct file_names;
struct json_object;

// The array that `lunfs holders --json` prints, in the order of the nodes. Only disks have a "file"
// yet, as a path below `mount`, this node's mount point. The caller releases it.
struct json_object *holders_list(struct json_object *answers, const char *mount);
// Gives each row the "file" that was found for it, and the "vm" in whose directory it is.
void holders_name(struct json_object *rows, const struct file_names *names);

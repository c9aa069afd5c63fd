// SPDX-License-Identifier: Apache-2.0
// An export's options as JSON: in the control protocol, and in the file that outlives the daemon.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct export_options;
struct json_object;

// The members that say what was asked for, to and from an object; false with a sentence in *why if
// one makes no sense.
void status_export_add_options(struct json_object *object, const struct export_options *options);
bool status_export_take_options(struct json_object *object, struct export_options *options,
                                const char **why);

// The member "inode" or "device"; false with a sentence in *why if both are missing.
bool status_export_take_inode(struct json_object *arguments, uint64_t *inode, const char **why);
// `*shares` is 0 if the member is missing. False with a sentence in *why if it is invalid.
bool status_export_take_shares(struct json_object *arguments, uint64_t *shares, const char **why);

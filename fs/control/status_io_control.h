// SPDX-License-Identifier: Apache-2.0
// The control commands for the volume's I/O control (fs/admin/io_control.h).
//
//   io-control                           returns "threshold_ms"; 0: off
//   io-control-set {"threshold_ms": 30}  returns the same
#pragma once

struct json_object;
struct status_source;

int status_io_control(struct status_source *source, struct json_object *arguments,
                      struct json_object *result, const char **why);
int status_io_control_set(struct status_source *source, struct json_object *arguments,
                          struct json_object *result, const char **why);

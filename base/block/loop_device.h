// SPDX-License-Identifier: Apache-2.0
// Loop devices of this host.
#pragma once

struct loop_config;
struct text;

// Sets up a free device as `config` says, and adds its path to `path`. Returns a descriptor of it,
// which is closed on exec, or a negative errno.
int loop_device_attach(const struct loop_config *config, struct text *path);

// SPDX-License-Identifier: Apache-2.0
// `lunfs doctor --fix`: edits qemu.conf so that libvirt can live-migrate guests on lunfs.
#pragma once

struct host_facts;
struct json_object;

// Takes a bounded time. Returns, for the caller to release:
//   changed    whether qemu.conf was replaced
//   backup     the name of the old file; "" if there is none
//   messages   sentences that say what was done, or why nothing was
//   error      only if it failed
struct json_object *libvirt_fix(const struct host_facts *host);

// SPDX-License-Identifier: Apache-2.0
// What this host's libvirt can do and how it is configured.
//
// libvirt does not recognize lunfs as shared storage. It then refuses a live migration as unsafe,
// and after a forced one the source host gives the image back to its former owner, which cuts off
// the running guest. `shared_filesystems` cures both. Without it, only `dynamic_ownership = 0`
// stops the change of owner.
#pragma once

#include <stdbool.h>

#include "fs/doctor/libvirt_conf.h"

#define LIBVIRT_DIRECTORY "/etc/libvirt"
#define LIBVIRT_QEMU_CONF LIBVIRT_DIRECTORY "/qemu.conf"
#define LIBVIRT_SHARED    "shared_filesystems"
#define LIBVIRT_OWNERSHIP "dynamic_ownership"
#define LIBVIRT_RESTART                                                                            \
    "Restart the libvirt daemon: systemctl restart libvirtd (or virtqemud). Guests keep running."

enum libvirt_kind { LIBVIRT_ABSENT, LIBVIRT_WITHOUT_SHARED, LIBVIRT_WITH_SHARED };

struct libvirt_config {
    char *content; // "" if the file is missing
    struct libvirt_setting shared, ownership;
};

enum libvirt_kind libvirt_host_kind(void);
// Whether any guest is defined or running; true if that cannot be seen.
bool libvirt_host_has_guests(void);

// Reads qemu.conf. 0; or a negative errno, -EINVAL if libvirt would reject the file, with a
// sentence in `why`. The caller ends `config` either way.
int libvirt_config_read(struct libvirt_config *config, struct text *why);
// Replaces the content in memory, and takes ownership of it. Results as above.
int libvirt_config_take(struct libvirt_config *config, char *content, struct text *why);
void libvirt_config_deinit(struct libvirt_config *config);
#define CLEANUP_LIBVIRT_CONFIG __attribute__((cleanup(libvirt_config_deinit)))

// Whether libvirt would treat the canonical path `directory` as shared.
bool libvirt_config_shares(const struct libvirt_config *config, const char *directory);
bool libvirt_config_changes_owners(const struct libvirt_config *config);

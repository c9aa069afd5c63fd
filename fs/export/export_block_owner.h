// SPDX-License-Identifier: Apache-2.0
// The ownership record of a migratable block export (rule 63). It changes as that of a vhost-user
// export does (export_migration.h), with a process in the place of a guest.
#pragma once

struct export;
struct blockdev_report;

// Handles the events of blockdev_host.h that concern ownership. On the metadata thread; waits.
int export_block_owner_handle(struct export *export, const struct blockdev_report *report);

// SPDX-License-Identifier: Apache-2.0
// Joins the "vms" of a report (checks.h) with what its other checks have found. Whatever has a VM's
// ID is matched by that alone, because the checks have run at different times. No I/O.
#pragma once

struct json_object;

// Gives each VM its backups and its replica, and adds a note if some are in no backup job.
void vm_links_add_protection(struct json_object *report);
// Gives each condition about a VM that VM's ID, present name, folder and tags.
void vm_links_name_vms(struct json_object *report);

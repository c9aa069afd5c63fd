// SPDX-License-Identifier: Apache-2.0
// Disks and network cards that come to a running machine, and go. The description changes with
// them:
//
//   device_add  file is made, exported ─► vm.json has it ─► the machine's process plugs it in
//               what goes wrong takes back all that was done before it
//   device_del  the guest is asked ─► has let go ─► export ends ─► vm.json forgets it
//
// Whoever asked is answered at the end. A life that ends in between ends it, too: the next one has
// what vm.json says.
//
// Where the request to the guest cannot be taken back, a detach that has not ended in time stays
// pending (rule 116): the guest is asked again and again, also after a migration.
#pragma once

#include <stdbool.h>
#include <stdint.h>

// For a guest that is asked to let go. Linux does in less than one; who does not answer has no
// driver for slots, or hangs.
enum { KEEPER_GUEST_PATIENCE_S = 30 };

struct json_object;
struct keeper;
struct machine_slots;
struct text;

// {"driver": "virtio-blk-pci", "drive": SIZE or FILE}
// {"driver": "virtio-net-pci" or "e1000", "tap" or "bridge": NAME, "mac": ADDRESS, ...}
// vm_record_update
int keeper_devices_update(struct keeper *keeper, struct json_object **result, const char **why);
// As handlers of control_socket_config, but for `result`.
int keeper_device_add(struct keeper *keeper, struct json_object *arguments, const char **why);
// {"id": a disk's file or a card's address}; "force": true, without asking the guest
int keeper_device_del(struct keeper *keeper, struct json_object *arguments, const char **why);
// {"name": a card, as for vm_find_card, "up": true or false}
int keeper_set_link(struct keeper *keeper, struct json_object *arguments, const char **why);
// keeper_network.c. {"name": such a card, "network": "bridge=NAME[,vlan=N]"}
int keeper_set_network(struct keeper *keeper, struct json_object *arguments, const char **why);
// keeper_settings.c. {"now": live changes, "pending": all of those, "basis": see vm_changes.h}, and
// {"shares": as --disk-shares}, and {"policy": as --on-host-shutdown}
int keeper_settings_set(struct keeper *keeper, struct json_object *arguments, const char **why);
int keeper_shares_set(struct keeper *keeper, struct json_object *arguments, const char **why);
int keeper_host_shutdown_set(struct keeper *keeper, struct json_object *arguments,
                             const char **why);
void keeper_limits_begin(struct keeper *keeper); // when a life's guest is there
// After a standby has taken over: adopts the live settings and the pending changes that its primary
// has stored since it began. False while vm.json cannot be read.
bool keeper_settings_catch_up(struct keeper *keeper);
// keeper_vcpus.c. {"count": N}
int keeper_vcpus_set(struct keeper *keeper, struct json_object *arguments, const char **why);
void keeper_vcpus_hear(struct keeper *keeper, uint64_t count); // REPORT_VCPUS

// keeper_exports.c. Runs the event loop until the exports answer. False: the VM was stopped
// meanwhile.
bool keeper_exports_await(struct keeper *keeper);

// keeper_pending.c. After a reset: whether the boot is to apply pending changes, and can.
bool keeper_pending_is_due(struct keeper *keeper);
// With nothing prepared for a life. The first gives the VM the description of its next boot on
// trial, or says why not; the second takes that back.
bool keeper_pending_try(struct keeper *keeper);
void keeper_pending_undo(struct keeper *keeper, const char *problem);
void keeper_pending_confirm(struct keeper *keeper); // a guest has booted

// Before a life: each disk and card gets its slot.
void keeper_devices_begin(struct keeper *keeper);
void keeper_devices_get_slots(const struct keeper *keeper, struct machine_slots *slots);
// Why nothing can come or go just now, the machine itself neither; or NULL.
const char *keeper_devices_find_hindrance(const struct keeper *keeper);
// REPORT_PLUGGED, REPORT_REFUSED, REPORT_NO_ADDRESSES or REPORT_LEFT of a slot.
void keeper_devices_hear(struct keeper *keeper, uint8_t report, unsigned slot);
void keeper_devices_tick(struct keeper *keeper); // once a second
// A guest has arrived with pending detaches in these slots, a bit each.
void keeper_devices_resume_ejecting(struct keeper *keeper, uint32_t slots);
// The file or MAC address of each device whose detach is pending: an array, the caller's.
struct json_object *keeper_devices_list_pending(const struct keeper *keeper);
void keeper_devices_end(struct keeper *keeper);     // after a life
void keeper_devices_release(struct keeper *keeper); // after the last: removes its tap devices
// The guest has had cards in these slots, a bit each, and the machine has none.
void keeper_devices_tell_lost(struct keeper *keeper, uint32_t slots);

// SPDX-License-Identifier: Apache-2.0
// The driver: the process that stands between a supervisor and its QEMU for one life. It turns
// orders into QMP commands and events into reports, and serves QEMU's disks, screen and NVRAM.
//
//   supervisor ─┬─► driver ── QMP, vhost-user, NBD ──┐
//               └─► QEMU, in a jail ◄────────────────┘
//
// The driver holds the VM's locks until QEMU is dead. If either of them ends, so does the other.
//
// Its work is divided into parts. This header is what they share.
#pragma once

#include <stdatomic.h>

#include "hypervisor/engine/channel/orders.h"
#include "hypervisor/engine/qemu/control/assembly.h"
#include "hypervisor/vm/hardware/machine_options.h"

struct nvram;

// Orders that the driver gives itself.
enum {
    ORDER_RELEASE = 192, // QEMU has removed the device in the slot `index`
    ORDER_RETURN,        // the same, but nobody has asked for that: it is plugged in again
    ORDER_REVIEW,        // the export of the disk in the slot `index` is new, or has grown
    ORDER_BRIDGE,        // that disk must leave the direct path
};

// Shared with the supervisor, which sets `is_barred` and then reads `count`. The driver counts a
// disk before it reads `is_barred`, so one of them always sees the other.
struct direct_use {
    atomic_uint count; // of disks on the direct path
    atomic_bool is_barred;
};

struct driver {
    const struct machine_options *machine; // as it was when the life began
    // What the parts of the source have told; NULL: the guest boots. It may come from a user's
    // file.
    struct json_object *facts;
    bool is_rolled_back; // the guest has been in this state before
    bool is_restored;    // from a file
    bool is_emulated;    // it runs without KVM
    int console;
    int channel;
    int deferred[2];
    _Atomic uint32_t removed; // slots whose device is gone from QEMU, and not yet from its part
    struct direct_use *direct;
    const struct nvram *variables;         // of UEFI; NULL: the VM has a BIOS
    _Atomic uint64_t variables_changed_ms; // by CLOCK_MONOTONIC; 0: not in this life
    bool has_dead_disk;                    // it can never be reached again in this life
    bool is_review_due;                    // a part wants ORDER_REVIEW again a little later
    struct monitor monitor;
    pthread_mutex_t lock; // of these three
    uint64_t lacking_disks;
    bool expects_loss, is_loss_reported;
};

// Any member may be NULL. `own` is `own_bytes` of zeroes at first, and lasts as long as the
// process. What returns false has put one sentence into `why`.
struct part {
    size_t own_bytes;
    // Before QEMU starts, as root, and without threads.
    void (*assemble)(void *own, struct driver *driver, struct assembly *assembly);
    // QEMU is starting, and may wait for this part's threads. It has dropped root's capabilities.
    void (*serve)(void *own, struct driver *driver);
    // The monitor answers, and the guest does not run yet. It is loaded, if it arrives.
    bool (*start)(void *own, struct driver *driver, struct text *why);
    // False: the order is not for this part. `files` become the part's if it is.
    bool (*obey)(void *own, struct driver *driver, const struct message *order,
                 const int files[MESSAGE_FILES_MAX]);
    // On the monitor's thread, so it must not call the monitor.
    void (*hear)(void *own, struct driver *driver, const char *event, struct json_object *data);

    // A move begins: adds what the destination's `assemble` needs, or refuses.
    bool (*tell)(void *own, struct driver *driver, struct json_object *facts, struct text *why);
    // The guest is frozen, and QEMU has sent its state. False: it cannot go on elsewhere.
    bool (*leave)(void *own, struct driver *driver, struct text *why);
    // The move is over, and the guest is about to go on here. It may come without `leave`.
    void (*stay)(void *own, struct driver *driver);
    // It has been told to.
    void (*has_stayed)(void *own, struct driver *driver);
};

// All of these may be called on any thread.
void driver_report(const struct driver *driver, enum report what, unsigned index, uint64_t number);
// Answers ORDER_PLUG, for which `assembly` has added the device.
void driver_report_plug(const struct driver *driver, const struct assembly *assembly,
                        unsigned slot);
// Hands an order to the thread that obeys them.
void driver_defer(const struct driver *driver, unsigned order, unsigned index);
// A command whose failure is only logged.
bool driver_command(struct driver *driver, const char *command, struct json_object *arguments);
// Requests of the drive with this number, below 64, wait or go on. A disk has that of its slot.
void driver_note_disk(struct driver *driver, unsigned number, bool is_lacking);
void driver_expect_loss(struct driver *driver, bool expects_loss);
// A thread that nobody joins.
void driver_start_thread(void *(*run)(void *context), void *context);

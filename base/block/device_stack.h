// SPDX-License-Identifier: Apache-2.0
// The one description of the layers between lunfs and a LUN (rule 143). It is read from sysfs and
// from device-mapper, with the table of device_layers.c, and sends no I/O.
//
//   dm-crypt ─► multipath ─┬─► disk ─► iSCSI session
//      │           │       └─► disk ─► iSCSI session
//   is opened   takes the keys
//
// Without CAP_SYS_ADMIN, a logical volume is an unknown layer and a multipath map is not bounded.
#pragma once

#include <stdint.h>
#include <sys/types.h>

struct device_mapper_types;
struct text;

// From the best to the worst.
enum stack_sharing {
    STACK_SHARED,   // all hosts that have the devices at the bottom see one medium
    STACK_UNKNOWN,  // some layer is not in the table, so nothing is known to pass it
    STACK_UNSHARED, // some layer keeps data or metadata on one host
};

enum stack_flushes {
    STACK_FLUSHES_NEEDLESS, // no layer reports a volatile cache
    STACK_FLUSHES_PASS,
    STACK_FLUSHES_DROPPED, // a layer reports none, although a device below it has one
};

// How long an I/O that was submitted may still be on its way: what a lease must wait out before a
// node that cannot be asked counts as harmless (rule 10). It assumes that multipath does not try a
// failed path again for the same I/O.
struct device_timeouts {
    bool is_bounded;     // else some layer may queue for ever
    bool is_multipath;   // a device-mapper multipath map is among the layers
    uint64_t io_max_ms;  // if bounded: what all layers together may take
    uint64_t command_ms; // how long the LUN may work on one command
    uint64_t try_ms; // that and one recovery of a SCSI transport: what the offline tools allow for
};

struct device_stack {
    enum stack_sharing sharing;
    // The disk or multipath map that takes the reservation keys, because the device is all of it.
    // 0 for a file, a partition, a logical volume. Whether it has reservations shows when asked.
    dev_t lun;
    char lun_name[32]; // the kernel's
    bool passes_discards;
    bool is_encrypted; // one of the layers is dm-crypt
    // The array frees space in pages of this size, the first of which begins at this offset.
    uint64_t discard_page_bytes, discard_page_offset;
    enum stack_flushes flushes;
    struct device_timeouts timeouts;
    char culprit[96]; // unless it is shared, the topmost layer to blame: "DRBD drbd1"
    char layers[256]; // from the top: "dm-crypt vms on multipath lun0 on (disk sda, disk sdb)"
    char limits[300]; // where the timeouts come from: "SCSI command 30 s, iSCSI recovery 120 s"
};

// `descriptor` is open on a block device or a file. What cannot be read is an unknown layer.
struct device_stack device_stack_read(int descriptor);
struct device_stack device_stack_read_number(dev_t block_device);

// True, with a sentence that names the layer and the remedy, if hosts cannot share the device.
bool device_stack_is_unshared(const struct device_stack *stack, struct text *why);

// Only `lun` of a block device's stack, and whether that is a multipath map. Cheap.
dev_t device_stack_find_lun(dev_t device, bool *is_multipath);

// Gets the kernel's name of each multipath map, and of each disk that is not a path of one.
typedef void device_stack_visitor(void *context, const char *name);
void device_stack_visit_luns(dev_t device, device_stack_visitor *visit, void *context);

// --- for tests -----------------------------------------------------------------------------------

struct stack_source {
    const char *sys; // the root of sysfs
    void (*read_types)(dev_t device, struct device_mapper_types *types);
    bool (*queues)(dev_t multipath_map);
    // Of what backs a loop device. For a block device its number, with 0 in *file_system. For a
    // file 0, with the type of its file system as statfs(2) gives it, or 0.
    dev_t (*examine_file)(const char *path, uint32_t *file_system);
};

// Of a block device or, if that is 0, of a file on that type of file system.
struct device_stack device_stack_read_in(const struct stack_source *source, dev_t device,
                                         uint32_t file_system);

// SPDX-License-Identifier: Apache-2.0
// What an import will create: the source's settings, changed by the wish and fitted to the
// devices that the guest can be expected to have drivers for. A dry run shows the same plan that a
// real one carries out.
#pragma once

#include "hypervisor/operations/import/import.h"

#define IMPORT_DOMAIN "domain.xml"

struct import_disk {
    struct disk_imported file; // as inspected, and then as copied
    enum hardware_bus bus;
};

struct import_nic {
    const struct source_nic *source; // NULL: it is from --net
    struct card_options card;
};

struct import_plan {
    const struct import_wish *wish;
    struct import_outcome *outcome;
    const struct remarks *remarks;
    struct create_wish create; // of the new VM; its disks and NICs are below
    char directory[PATH_MAX];  // its target
    struct source *source;
    struct import_batch *batch;
    char name[NAME_MAX + 1];
    bool has_target; // a dry run needs no volume
    bool is_windows;
    bool is_finished;
    bool detects_firmware; // from the first disk
    bool has_uefi_file;    // in place of --uefi, on hardware level 1
    bool needs_ide;        // the guest has no AHCI driver
    struct import_disk disks[SOURCE_DISKS_MAX];
    struct import_nic nics[SOURCE_NICS_MAX];
    unsigned nic_count;
    struct paths strings;  // that the NICs point to
    struct paths problems; // sentences; the import is refused if there are any
    size_t said_bytes;     // of the source's notes
    int problem_code;      // for these; 0: CODE_IMPORT
};

// With the members up to `has_target` set. False with one sentence in `why` if an option
// does not fit the source. The plan is finished unless the source is packed.
bool import_plan_make(struct import_plan *plan, struct text *why);
// Decides all that depends on what the disks hold; nothing changes the plan afterwards. A packed
// source is unpacked into the empty directory `staging`. With NULL it stays packed, which is only
// for a plan that has problems.
void import_plan_finish(struct import_plan *plan, const char *staging);
void import_plan_add_problem(struct import_plan *plan, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

// import_rehearsal.c. import_plan_finish for a dry run, in a directory that it removes again.
void import_plan_rehearse(struct import_plan *plan);

// import_disks.c, in this order. False as for import_plan_make.
bool import_plan_take_disk_options(struct import_plan *plan, struct text *why);
// Also puts the boot disk first.
void import_plan_inspect_disks(struct import_plan *plan);
void import_plan_choose_buses(struct import_plan *plan);
const char *import_plan_bus_name(const struct import_plan *plan, unsigned index);

// import_checks.c. They add problems: those that show before the disks are inspected, and the rest.
void import_plan_check_options(struct import_plan *plan);
void import_plan_check_result(struct import_plan *plan);
// The closest directory above the new VM that exists. False without a target.
bool import_plan_find_folder(const struct import_plan *plan, char folder[PATH_MAX]);

// import_devices.c. Which of the source's devices a VM on QEMU keeps.
bool import_plan_is_on_qemu(const struct import_plan *plan);
// AHCI for a controller that QEMU lacks, and e1000 for such a NIC.
enum hardware_bus import_bus_on_qemu(const struct source_disk *disk);
enum card_model import_model_on_qemu(const struct source_nic *nic);
void import_plan_cdroms(struct import_plan *plan);
// Once the firmware is known: moves the first disk to a bus that it boots from.
void import_plan_fit_boot_disk(struct import_plan *plan);
// Notes what the choice of the engine costs.
void import_plan_advise(const struct import_plan *plan);

// import_networks.c. As import_plan_make, for the NICs. Without `has_virtio`, those that were not
// virtio and that the engine lacks become e1000.
bool import_plan_nics(struct import_plan *plan, bool has_virtio, struct text *why);

// import_libvirt.c. Writes the domain into `path`, durably, for disks that will be in `directory`.
bool import_write_domain(const struct import_plan *plan, const char *directory, const char *path,
                         struct text *why);

// SPDX-License-Identifier: Apache-2.0
// What another hypervisor's description says about a VM. The readers fill it from bytes in memory
// and open no file. It holds no pointers, so that a confined process can send it through a pipe.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct text;

enum {
    SOURCE_BYTES_MAX = 4 << 20, // of a description
    SOURCE_DISKS_MAX = 256,
    SOURCE_NICS_MAX = 32,
    SOURCE_CDROMS_MAX = 8,
    SOURCE_OMISSIONS_MAX = 1024,
    SOURCE_MEMBERS_MAX = 128, // VMs in a vApp
    SOURCE_VCPUS_MAX = 4096,
    SOURCE_WORD_BYTES = 64,
    SOURCE_NAME_BYTES = 256,
    SOURCE_PATH_BYTES = 1024,
    SOURCE_NOTES_BYTES = 16 << 10,
};
#define SOURCE_MEMORY_BYTES_MAX (UINT64_C(1) << 46)

enum source_firmware { SOURCE_FIRMWARE_UNKNOWN, SOURCE_BIOS, SOURCE_UEFI, SOURCE_SECURE_BOOT };

// By the driver that the guest uses. VMware's parallel LSI Logic is none of these: it is another
// chip than QEMU's.
enum source_controller {
    SOURCE_OTHER,
    SOURCE_VIRTIO_SCSI,
    SOURCE_PVSCSI,
    SOURCE_LSI_53C895A,
    SOURCE_LSI_SAS,
    SOURCE_NVME,
};

// Flags are bytes and not bool, so that any value from the pipe is valid.
struct source_disk {
    char label[SOURCE_NAME_BYTES];    // its place in the source: "scsi0:1", "vda"
    char file[SOURCE_PATH_BYTES];     // as the source names it; empty: a blank disk
    char format[SOURCE_WORD_BYTES];   // as for --from; empty: not stated
    char bus[SOURCE_WORD_BYTES];      // its controller, in the source's words; may be empty
    char obstacle[SOURCE_NAME_BYTES]; // why it cannot be copied; empty: it can
    uint64_t bytes;                   // capacity; 0: not stated
    uint64_t file_bytes;              // of all its chunks; 0: not stated
    uint64_t order;                   // disks are sorted by this
    uint8_t controller;               // enum source_controller
    uint8_t is_virtio, is_compressed, is_chunked;
};

struct source_nic {
    char label[SOURCE_NAME_BYTES];
    char network[SOURCE_NAME_BYTES];
    char model[SOURCE_WORD_BYTES];
    uint8_t mac[6]; // all zero: not stated
    uint16_t vlan;
    uint8_t is_nat, is_disconnected;
};

// A VM of an OVF descriptor.
struct source_member {
    char name[SOURCE_NAME_BYTES], id[SOURCE_NAME_BYTES];
};

// Strings are valid UTF-8 without control characters; `notes` may have tabs and newlines.
struct source_vm {
    char name[SOURCE_NAME_BYTES];
    char guest[SOURCE_NAME_BYTES]; // the operating system, in the source's words
    char notes[SOURCE_NOTES_BYTES];
    uint64_t memory_bytes;               // 0: not stated, as for all numbers
    uint32_t vcpu_count, cores, threads; // cores in a socket, threads in a core
    uint32_t firmware;                   // enum source_firmware
    char encoding[SOURCE_WORD_BYTES];    // of the description, if it names one
    // The system UUID as Windows reads it. Below SMBIOS 2.6, other guests read the first three
    // fields in the opposite byte order.
    uint8_t uuid[16], has_old_smbios;
    uint8_t has_tpm, has_local_clock, has_hyperv, is_suspended;
    uint8_t is_shut_down;    // VMware has recorded a clean power-off
    uint8_t names_boot_disk; // else the order of the disks is only that of their buses
    // Which VM of an OVF descriptor to read, from 1. With 0, those of a vApp are only listed.
    uint32_t member, member_count;
    struct source_member members[SOURCE_MEMBERS_MAX];
    uint32_t disk_count, nic_count, cdrom_count, omission_count;
    struct source_disk disks[SOURCE_DISKS_MAX]; // the boot disk first
    struct source_nic nics[SOURCE_NICS_MAX];
    char cdroms[SOURCE_CDROMS_MAX][SOURCE_NAME_BYTES];       // "ide1:0 with tools.iso"
    char omissions[SOURCE_OMISSIONS_MAX][SOURCE_NAME_BYTES]; // what is not carried over
};

// Each fills a `vm` that is zeroed but for `member`. False with one sentence in `why`.
typedef bool source_reader(const char *bytes, size_t length, struct source_vm *vm,
                           struct text *why);
source_reader source_read_vmx;
// An OVF descriptor, a libvirt domain or a Hyper-V configuration, by its root element.
source_reader source_read_xml;
// The binary configuration of Hyper-V 2016 and later.
source_reader source_read_vmcx;

// Makes any bytes satisfy the limits and the rule for strings above, and sorts the disks.
void source_vm_normalize(struct source_vm *vm);

// Reverses the bytes of each of the first three fields.
void source_swap_uuid(uint8_t uuid[16]);

// --- for the readers ---

// NULL with a sentence in `why` if there are too many.
struct source_disk *source_add_disk(struct source_vm *vm, struct text *why);
struct source_nic *source_add_nic(struct source_vm *vm, struct text *why);
// `file` is its medium, or empty.
void source_add_cdrom(struct source_vm *vm, const char *label, const char *file);
// By its name in a .vmx file, an OVF descriptor or a libvirt domain.
enum source_controller source_controller_of(const char *model);
// Adds a phrase to the omissions, once.
void source_omit(struct source_vm *vm, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
// What does not fit becomes an omission.
void source_set_notes(struct source_vm *vm, const char *notes);
// A name that is too long becomes the disk's obstacle.
void source_set_file(struct source_disk *disk, const char *file);
// An empty value changes nothing, and an invalid one becomes an omission.
void source_set_uuid(struct source_vm *vm, const char *value);
void source_set_mac(struct source_vm *vm, struct source_nic *nic, const char *value);
// A decimal number of `unit`s that is at most `max` in all. An empty value leaves *number alone.
bool source_parse_number(const char *name, const char *value, uint64_t unit, uint64_t max,
                         uint64_t *number, struct text *why);
// The same for a number of vCPUs, cores or threads.
bool source_parse_count(const char *name, const char *value, uint32_t *count, struct text *why);
bool source_is_true(const char *value);
bool source_is_false(const char *value); // an empty or misspelt value is neither

// In either case, as the extension of a file is compared.
bool source_has_ending(const char *string, const char *ending);

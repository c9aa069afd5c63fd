// SPDX-License-Identifier: Apache-2.0
// A Serial ATA drive: a disk (ATA8-ACS) or a CD-ROM drive (atapi.h). It decodes a command into a
// plan, which the port carries out; it moves no data itself.
//
// Decoding a command a second time has the same effect as decoding it once, if its plan needs the
// storage. Such commands are started again after a migration or a media change.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/engine/native/devices/ahci/atapi.h"

struct device_state;

enum {
    ATA_FIS_BYTES = 20,
    ATA_BLOCK_BYTES = 512, // of IDENTIFY data, a log page and a block of TRIM ranges
    ATA_REPLY_BYTES = ATAPI_REPLY_BYTES,
    ATA_TRIM_BLOCKS_MAX = 8,
    ATA_MULTIPLE_MAX = 16,
    ATA_HEADS = 16,
    ATA_TRACK_SECTORS = 63,

    ATA_STATUS_ERROR = 0x01,
    ATA_STATUS_DATA = 0x08,
    ATA_STATUS_READY = 0x50,
    ATA_STATUS_BUSY = 0x80,

    ATA_DIAGNOSIS_PASSED = 0x01,
    ATA_ERROR_ABORTED = 0x04,
    ATA_ERROR_NO_SUCH_SECTOR = 0x10,
    ATA_ERROR_UNCORRECTABLE = 0x40,
};

struct ata_drive {
    bool is_cdrom;
    struct atapi cdrom;
    // Fixed while the VM process lasts: Linux drops a disk whose IDENTIFY data has another
    // capacity.
    uint64_t sectors;
    uint32_t sector_bytes; // 512 or 4096
    bool can_trim;
    bool has_small_sectors; // a physical sector is a logical one; from the VM's description

    bool has_write_cache;
    uint8_t dma_mode;                 // as SET FEATURES selects it
    uint8_t multiple;                 // sectors in a block of READ MULTIPLE
    uint8_t failed_tag, failed_error; // of the last queued command that failed, for log 10h
    uint64_t failed_sector;
};

enum ata_action {
    ATA_FINISH, // no data; it has failed if `error` is set
    ATA_REPLY,  // `bytes` of the reply go to the guest
    ATA_READ,
    ATA_WRITE,
    ATA_FLUSH,
    ATA_TRIM,     // the guest sends `bytes` of ranges
    ATA_IDENTIFY, // needs the serial number, then ata_identify
};

struct ata_plan {
    enum ata_action action;
    uint64_t offset, bytes;
    bool is_queued, is_pio, is_packet;
    bool is_durable; // a write that is flushed before it completes
    // The registers at completion.
    uint8_t error, count;
    uint8_t diagnosis; // in the error register of a command that has not failed
    uint32_t address;
};

void ata_init_disk(struct ata_drive *drive, uint64_t bytes, uint32_t sector_bytes, bool can_trim);
void ata_init_cdrom(struct ata_drive *drive);
// COMRESET. A software reset keeps all settings.
void ata_reset(struct ata_drive *drive);
// As in PxSIG: the count register in the low byte, then three of the address.
uint32_t ata_signature(const struct ata_drive *drive);

// `fis` is a Register FIS from the host that has a command.
bool ata_is_queued(const struct ata_drive *drive, const uint8_t fis[ATA_FIS_BYTES]);
struct ata_plan ata_decode(struct ata_drive *drive, const uint8_t fis[ATA_FIS_BYTES],
                           const uint8_t packet[ATAPI_PACKET_BYTES],
                           uint8_t reply[ATA_REPLY_BYTES]);
// The plan cannot be carried out: sets its `error`, and what the guest asks for afterwards.
void ata_fail(struct ata_drive *drive, struct ata_plan *plan, unsigned tag, uint8_t error);
// One 8-byte entry of a TRIM, in bytes. False if it is not on the disk.
bool ata_trim_range(const struct ata_drive *drive, uint64_t entry, uint64_t *offset,
                    uint32_t *bytes);

// ata_identify.c. `serial` has at most 20 bytes.
void ata_identify(const struct ata_drive *drive, const char *serial, uint8_t data[ATA_BLOCK_BYTES]);
// Sets the last byte so that all add up to 0.
void ata_set_checksum(uint8_t data[ATA_BLOCK_BYTES]);

void ata_state(struct ata_drive *drive, struct device_state *state);

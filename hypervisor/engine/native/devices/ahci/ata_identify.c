// SPDX-License-Identifier: Apache-2.0
// The data of IDENTIFY DEVICE and IDENTIFY PACKET DEVICE (ATA8-ACS, 7.16 and 7.17), by word number.
// Guests name a disk after its model and serial number, so neither may ever change.
#include <string.h>

#include "hypervisor/engine/native/devices/ahci/ata.h"

enum { VALID = 0x4000, CYLINDERS_MAX = 16383, SECTORS_28_MAX = 0x0fffffff };

static void put_words(uint8_t *data, size_t word, size_t count, uint64_t value)
{
    for (size_t i = 0; i < 2 * count; i++)
        data[2 * word + i] = (uint8_t)(value >> (8 * i));
}

static void put(uint8_t *data, size_t word, unsigned value)
{
    put_words(data, word, 1, value);
}

// Padded with spaces, and the first of two characters is the high byte.
static void put_text(uint8_t *data, size_t word, size_t count, const char *text)
{
    for (size_t i = 0; i < 2 * count; i++)
        data[2 * word + (i ^ 1)] = *text != '\0' ? (uint8_t)*text++ : ' ';
}

static void put_transfer_modes(const struct ata_drive *drive, uint8_t *data)
{
    unsigned selected = 0x100u << (drive->dma_mode & 7);
    bool is_ultra = (drive->dma_mode & 0x40) != 0;
    put(data, 49, 0x0f00);                           // IORDY, LBA, DMA
    put(data, 63, 0x07 | (is_ultra ? 0 : selected)); // multiword DMA 0 to 2
    put(data, 64, 0x03);                             // PIO 3 and 4
    for (size_t word = 65; word <= 68; word++)
        put(data, word, 120);                        // cycle times in ns
    put(data, 88, 0x3f | (is_ultra ? selected : 0)); // Ultra DMA 0 to 5
}

static void put_capacity(const struct ata_drive *drive, uint8_t *data)
{
    const uint64_t cylinder_sectors = (uint64_t)ATA_HEADS * ATA_TRACK_SECTORS;
    uint64_t cylinders = drive->sectors / cylinder_sectors;
    cylinders = cylinders < CYLINDERS_MAX ? cylinders : CYLINDERS_MAX;
    put(data, 1, (unsigned)cylinders);
    put(data, 3, ATA_HEADS);
    put(data, 6, ATA_TRACK_SECTORS);
    put(data, 54, (unsigned)cylinders);
    put(data, 55, ATA_HEADS);
    put(data, 56, ATA_TRACK_SECTORS);
    put_words(data, 57, 2, cylinders * cylinder_sectors);
    put_words(data, 60, 2, drive->sectors < SECTORS_28_MAX ? drive->sectors : SECTORS_28_MAX);
    put_words(data, 100, 4, drive->sectors);
    if (drive->sector_bytes == ATA_BLOCK_BYTES) {
        // 8 sectors in a physical one, which is a volume's block
        put(data, 106, VALID | (drive->has_small_sectors ? 0 : 0x2003));
    } else {
        put(data, 106, VALID | 0x1000);
        put_words(data, 117, 2, drive->sector_bytes / 2);
    }
    put(data, 209, VALID); // sector 0 begins a physical sector
}

static void put_disk(const struct ata_drive *drive, uint8_t *data)
{
    enum { POWER = 0x0008, CACHE = 0x0020, LBA_48_AND_FLUSH = 0x3400, FUA_AND_LOGS = 0x0060 };
    put(data, 0, 0x0040); // not removable
    put_text(data, 27, 20, "LUNVM HARDDISK");
    put_capacity(drive, data);
    put(data, 47, 0x8000 | ATA_MULTIPLE_MAX);
    put(data, 53, 0x0007); // words 54 to 58, 64 to 70 and 88 are valid
    put(data, 59, 0x0100u | drive->multiple);
    put(data, 75, 31);     // the queue's depth, less one
    put(data, 76, 0x0106); // NCQ; 1.5 and 3 Gbit/s
    put(data, 82, POWER | CACHE);
    put(data, 83, VALID | LBA_48_AND_FLUSH);
    put(data, 84, VALID | FUA_AND_LOGS);
    put(data, 85, POWER | (drive->has_write_cache ? CACHE : 0));
    put(data, 86, LBA_48_AND_FLUSH);
    put(data, 87, VALID | FUA_AND_LOGS);
    put(data, 105, drive->can_trim ? ATA_TRIM_BLOCKS_MAX : 0);
    put(data, 169, drive->can_trim);
    put(data, 217, 1); // does not rotate
}

static void put_cdrom(uint8_t *data)
{
    enum { POWER_PACKET_AND_RESET = 0x0218 };
    put(data, 0, 0x85c0); // a removable CD-ROM device with packets of 12 bytes
    put_text(data, 27, 20, "LUNVM DVD-ROM");
    put(data, 53, 0x0006);
    put(data, 76, 0x0006);
    put(data, 82, POWER_PACKET_AND_RESET);
    put(data, 83, VALID);
    put(data, 84, VALID);
    put(data, 85, POWER_PACKET_AND_RESET);
    put(data, 87, VALID);
}

void ata_set_checksum(uint8_t data[ATA_BLOCK_BYTES])
{
    unsigned sum = 0;
    for (size_t i = 0; i < ATA_BLOCK_BYTES - 1; i++)
        sum += data[i];
    data[ATA_BLOCK_BYTES - 1] = (uint8_t)-sum;
}

void ata_identify(const struct ata_drive *drive, const char *serial, uint8_t data[ATA_BLOCK_BYTES])
{
    memset(data, 0, ATA_BLOCK_BYTES);
    put_text(data, 10, 10, serial);
    put_text(data, 23, 4, "1.0");
    put_transfer_modes(drive, data);
    put(data, 50, VALID);
    put(data, 80, 0x01f0);  // ATA-4 to ATA8-ACS
    put(data, 222, 0x101f); // Serial ATA up to 2.6
    if (drive->is_cdrom)
        put_cdrom(data);
    else
        put_disk(drive, data);
    put(data, 255, 0xa5); // there is a checksum
    ata_set_checksum(data);
}

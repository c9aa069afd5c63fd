// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/ahci/ata.h"

#include <string.h>

#include "hypervisor/engine/native/devices/device_state.h"

// The Register FIS from host to device (Serial ATA 3.0, 10.3.4).
enum {
    FIS_COMMAND = 2,
    FIS_FEATURES = 3,
    FIS_ADDRESS = 4,
    FIS_DEVICE = 7,
    FIS_ADDRESS_HIGH = 8,
    FIS_FEATURES_HIGH = 11,
    FIS_COUNT = 12,
    FIS_COUNT_HIGH = 13,
    DEVICE_LBA = 0x40,
    DEVICE_FUA = 0x80,
};

enum {
    DATA_SET_MANAGEMENT = 0x06,
    DEVICE_RESET = 0x08,
    RECALIBRATE = 0x10,
    READ_SECTORS = 0x20,
    READ_LOG = 0x2f,
    SEEK = 0x70,
    DIAGNOSE = 0x90,
    SET_GEOMETRY = 0x91,
    PACKET = 0xa0,
    IDENTIFY_PACKET = 0xa1,
    SET_MULTIPLE = 0xc6,
    STANDBY_NOW = 0xe0,
    IDLE_NOW = 0xe1,
    STANDBY = 0xe2,
    IDLE = 0xe3,
    CHECK_POWER = 0xe5,
    SLEEP = 0xe6,
    FLUSH = 0xe7,
    FLUSH_48 = 0xea,
    IDENTIFY = 0xec,
    SET_FEATURES = 0xef,
};

enum { UDMA_5 = 0x45, NOT_QUEUED = 0x80 };

static const struct ata_plan finished = {.action = ATA_FINISH};
static const struct ata_plan aborted = {.action = ATA_FINISH, .error = ATA_ERROR_ABORTED};

// --- reading and writing -------------------------------------------------------------------------

enum { IS_48 = 1, IS_PIO = 2, IS_QUEUED = 4, IS_FUA = 8 };

static const struct transfer {
    uint8_t command, action, flags;
} transfers[] = {
    {0x20, ATA_READ, IS_PIO}, // READ SECTORS
    {0x21, ATA_READ, IS_PIO},
    {0x24, ATA_READ, IS_PIO | IS_48},
    {0xc4, ATA_READ, IS_PIO}, // READ MULTIPLE
    {0x29, ATA_READ, IS_PIO | IS_48},
    {0xc8, ATA_READ, 0}, // READ DMA
    {0xc9, ATA_READ, 0},
    {0x25, ATA_READ, IS_48},
    {0x60, ATA_READ, IS_48 | IS_QUEUED},
    {0x30, ATA_WRITE, IS_PIO}, // WRITE SECTORS
    {0x31, ATA_WRITE, IS_PIO},
    {0x34, ATA_WRITE, IS_PIO | IS_48},
    {0xc5, ATA_WRITE, IS_PIO}, // WRITE MULTIPLE
    {0x39, ATA_WRITE, IS_PIO | IS_48},
    {0xce, ATA_WRITE, IS_PIO | IS_48 | IS_FUA},
    {0xca, ATA_WRITE, 0}, // WRITE DMA
    {0xcb, ATA_WRITE, 0},
    {0x35, ATA_WRITE, IS_48},
    {0x3d, ATA_WRITE, IS_48 | IS_FUA},
    {0x61, ATA_WRITE, IS_48 | IS_QUEUED},
    {0x40, ATA_FINISH, 0}, // READ VERIFY SECTORS
    {0x41, ATA_FINISH, 0},
    {0x42, ATA_FINISH, IS_48},
};

static const struct transfer *find_transfer(uint8_t command)
{
    for (size_t i = 0; i < sizeof(transfers) / sizeof(transfers[0]); i++) {
        if (transfers[i].command == command)
            return &transfers[i];
    }
    return NULL;
}

static uint64_t get24(const uint8_t *bytes)
{
    return bytes[0] | (uint64_t)bytes[1] << 8 | (uint64_t)bytes[2] << 16;
}

// UINT64_MAX for a cylinder, head and sector that do not exist.
static uint64_t first_sector(const uint8_t *fis, unsigned flags)
{
    uint64_t low = get24(fis + FIS_ADDRESS), head = fis[FIS_DEVICE] & 0xf;
    if ((flags & IS_48) != 0)
        return low | get24(fis + FIS_ADDRESS_HIGH) << 24;
    if ((fis[FIS_DEVICE] & DEVICE_LBA) != 0)
        return low | head << 24;
    uint64_t cylinder = low >> 8, sector = low & 0xff;
    if (sector == 0 || sector > ATA_TRACK_SECTORS)
        return UINT64_MAX;
    return (cylinder * ATA_HEADS + head) * ATA_TRACK_SECTORS + sector - 1;
}

static uint32_t count_48(const uint8_t *fis)
{
    return fis[FIS_COUNT] | (uint32_t)fis[FIS_COUNT_HIGH] << 8;
}

// A count of 0 means the largest.
static uint32_t sector_count(const uint8_t *fis, unsigned flags)
{
    if ((flags & IS_48) == 0)
        return fis[FIS_COUNT] != 0 ? fis[FIS_COUNT] : 1u << 8;
    uint32_t count = (flags & IS_QUEUED) != 0
                         ? fis[FIS_FEATURES] | (uint32_t)fis[FIS_FEATURES_HIGH] << 8
                         : count_48(fis);
    return count != 0 ? count : 1u << 16;
}

static bool has_sectors(const struct ata_drive *drive, uint64_t first, uint32_t count)
{
    return first <= drive->sectors && count <= drive->sectors - first;
}

static struct ata_plan decode_transfer(const struct ata_drive *drive, const uint8_t *fis,
                                       const struct transfer *transfer)
{
    uint64_t first = first_sector(fis, transfer->flags);
    uint32_t count = sector_count(fis, transfer->flags);
    bool is_queued = (transfer->flags & IS_QUEUED) != 0;
    bool is_fua =
        (transfer->flags & IS_FUA) != 0 || (is_queued && (fis[FIS_DEVICE] & DEVICE_FUA) != 0);
    struct ata_plan plan = {.offset = first * drive->sector_bytes, .is_queued = is_queued};
    if (!has_sectors(drive, first, count)) {
        plan.error = ATA_ERROR_NO_SUCH_SECTOR;
        return plan;
    }
    plan.action = transfer->action;
    plan.bytes = plan.action != ATA_FINISH ? (uint64_t)count * drive->sector_bytes : 0;
    plan.is_pio = (transfer->flags & IS_PIO) != 0;
    plan.is_durable = plan.action == ATA_WRITE && (is_fua || !drive->has_write_cache);
    return plan;
}

static struct ata_plan decode_trim(const struct ata_drive *drive, const uint8_t *fis)
{
    uint64_t blocks = count_48(fis);
    if (!drive->can_trim || (fis[FIS_FEATURES] & 1) == 0 || blocks == 0 ||
        blocks > ATA_TRIM_BLOCKS_MAX)
        return aborted;
    return (struct ata_plan){.action = ATA_TRIM, .bytes = blocks * ATA_BLOCK_BYTES};
}

bool ata_trim_range(const struct ata_drive *drive, uint64_t entry, uint64_t *offset,
                    uint32_t *bytes)
{
    uint64_t first = entry & ((UINT64_C(1) << 48) - 1);
    uint32_t count = (uint32_t)(entry >> 48);
    *offset = first * drive->sector_bytes;
    *bytes = count * drive->sector_bytes;
    return count == 0 || has_sectors(drive, first, count);
}

// --- settings and logs ---------------------------------------------------------------------------

static struct ata_plan set_transfer_mode(struct ata_drive *drive, uint8_t mode)
{
    bool is_pio = mode <= 0x01 || (mode >= 0x08 && mode <= 0x0c);
    bool is_dma = (mode >= 0x20 && mode <= 0x22) || (mode >= 0x40 && mode <= UDMA_5);
    if (is_dma)
        drive->dma_mode = mode;
    return is_pio || is_dma ? finished : aborted;
}

static struct ata_plan set_features(struct ata_drive *drive, const uint8_t *fis)
{
    enum { CACHE_ON = 0x02, MODE = 0x03, KEEP_SETTINGS = 0x66, CACHE_OFF = 0x82, REVERT = 0xcc };
    uint8_t feature = fis[FIS_FEATURES];
    if (feature == MODE)
        return set_transfer_mode(drive, fis[FIS_COUNT]);
    if (feature == KEEP_SETTINGS || feature == REVERT)
        return finished;
    if (drive->is_cdrom || (feature != CACHE_ON && feature != CACHE_OFF))
        return aborted;
    drive->has_write_cache = feature == CACHE_ON;
    return (struct ata_plan){.action = drive->has_write_cache ? ATA_FINISH : ATA_FLUSH};
}

static struct ata_plan set_multiple(struct ata_drive *drive, uint8_t count)
{
    if (count > ATA_MULTIPLE_MAX || (count & (count - 1)) != 0)
        return aborted;
    drive->multiple = count;
    return finished;
}

// Serial ATA 3.0, 13.7.3. Reading the log clears it.
static void tell_queue_error(struct ata_drive *drive, uint8_t *page)
{
    page[0] = drive->failed_tag;
    if (drive->failed_tag != NOT_QUEUED) {
        page[2] = ATA_STATUS_READY | ATA_STATUS_ERROR;
        page[3] = drive->failed_error;
        page[FIS_DEVICE] = DEVICE_LBA;
        for (unsigned i = 0; i < 3; i++) {
            page[FIS_ADDRESS + i] = (uint8_t)(drive->failed_sector >> (8 * i));
            page[FIS_ADDRESS_HIGH + i] = (uint8_t)(drive->failed_sector >> (24 + 8 * i));
        }
    }
    ata_set_checksum(page);
    drive->failed_tag = NOT_QUEUED;
}

static struct ata_plan read_log(struct ata_drive *drive, const uint8_t *fis, uint8_t *page)
{
    enum { DIRECTORY = 0x00, QUEUE_ERROR = 0x10 };
    uint8_t log = fis[FIS_ADDRESS];
    bool is_first_page = fis[FIS_ADDRESS + 1] == 0 && fis[FIS_ADDRESS_HIGH + 1] == 0;
    if ((log != DIRECTORY && log != QUEUE_ERROR) || !is_first_page || count_48(fis) != 1)
        return aborted;
    memset(page, 0, ATA_BLOCK_BYTES);
    if (log == QUEUE_ERROR) {
        tell_queue_error(drive, page);
    } else {
        page[0] = 1;                       // the version
        page[(size_t)QUEUE_ERROR * 2] = 1; // its pages
    }
    return (struct ata_plan){.action = ATA_REPLY, .bytes = ATA_BLOCK_BYTES, .is_pio = true};
}

// --- commands ------------------------------------------------------------------------------------

static struct ata_plan with_signature(const struct ata_drive *drive, uint8_t error)
{
    uint32_t signature = ata_signature(drive);
    return (struct ata_plan){.error = error,
                             .diagnosis = ATA_DIAGNOSIS_PASSED,
                             .count = (uint8_t)signature,
                             .address = signature >> 8};
}

static struct ata_plan decode_for_disk(struct ata_drive *drive, const uint8_t *fis, uint8_t *reply)
{
    const struct transfer *transfer = find_transfer(fis[FIS_COMMAND]);
    if (transfer != NULL)
        return decode_transfer(drive, fis, transfer);
    switch (fis[FIS_COMMAND]) {
    case IDENTIFY:
        return (struct ata_plan){.action = ATA_IDENTIFY, .bytes = ATA_BLOCK_BYTES, .is_pio = true};
    case FLUSH:
    case FLUSH_48:
    case STANDBY_NOW:
    case STANDBY:
    case SLEEP:
        return (struct ata_plan){.action = ATA_FLUSH};
    case DATA_SET_MANAGEMENT:
        return decode_trim(drive, fis);
    case READ_LOG:
        return read_log(drive, fis, reply);
    case SET_MULTIPLE:
        return set_multiple(drive, fis[FIS_COUNT]);
    case SET_GEOMETRY:
        return fis[FIS_COUNT] == ATA_TRACK_SECTORS && (fis[FIS_DEVICE] & 0xf) == ATA_HEADS - 1
                   ? finished
                   : aborted;
    case RECALIBRATE:
    case SEEK:
        return finished;
    default:
        return aborted;
    }
}

static struct ata_plan decode_packet(struct ata_drive *drive, const uint8_t *fis,
                                     const uint8_t *packet, uint8_t *reply)
{
    enum { USES_DMA = 1, REASON_COMPLETE = 3 };
    const struct atapi_result result = atapi_decode(&drive->cdrom, packet, reply);
    enum ata_action action = result.is_read ? ATA_READ : ATA_REPLY;
    return (struct ata_plan){
        .action = result.bytes > 0 ? action : ATA_FINISH,
        .offset = result.offset,
        .bytes = result.bytes,
        .is_pio = (fis[FIS_FEATURES] & USES_DMA) == 0,
        .is_packet = true,
        .error = (uint8_t)(result.sense_key << 4),
        .count = REASON_COMPLETE,
    };
}

static struct ata_plan decode_for_cdrom(struct ata_drive *drive, const uint8_t *fis,
                                        const uint8_t *packet, uint8_t *reply)
{
    switch (fis[FIS_COMMAND]) {
    case PACKET:
        return decode_packet(drive, fis, packet, reply);
    case IDENTIFY_PACKET:
        ata_identify(drive, "CDROM0", reply);
        return (struct ata_plan){.action = ATA_REPLY, .bytes = ATA_BLOCK_BYTES, .is_pio = true};
    case IDENTIFY:
    case READ_SECTORS: // drivers recognize a packet device by this
        return with_signature(drive, ATA_ERROR_ABORTED);
    case DEVICE_RESET:
        return with_signature(drive, 0);
    case STANDBY_NOW:
    case STANDBY:
    case SLEEP:
        return finished;
    default:
        return aborted;
    }
}

bool ata_is_queued(const struct ata_drive *drive, const uint8_t fis[ATA_FIS_BYTES])
{
    const struct transfer *transfer = find_transfer(fis[FIS_COMMAND]);
    return !drive->is_cdrom && transfer != NULL && (transfer->flags & IS_QUEUED) != 0;
}

struct ata_plan ata_decode(struct ata_drive *drive, const uint8_t fis[ATA_FIS_BYTES],
                           const uint8_t packet[ATAPI_PACKET_BYTES], uint8_t reply[ATA_REPLY_BYTES])
{
    enum { ACTIVE = 0xff };
    switch (fis[FIS_COMMAND]) {
    case SET_FEATURES:
        return set_features(drive, fis);
    case DIAGNOSE:
        return with_signature(drive, 0);
    case CHECK_POWER:
        return (struct ata_plan){.count = ACTIVE};
    case IDLE_NOW:
    case IDLE:
        return finished;
    default:
        return drive->is_cdrom ? decode_for_cdrom(drive, fis, packet, reply)
                               : decode_for_disk(drive, fis, reply);
    }
}

void ata_fail(struct ata_drive *drive, struct ata_plan *plan, unsigned tag, uint8_t error)
{
    plan->error = error;
    if (plan->is_packet)
        plan->error = (uint8_t)(atapi_fail(&drive->cdrom, error == ATA_ERROR_UNCORRECTABLE) << 4);
    if (plan->is_queued) {
        drive->failed_tag = (uint8_t)tag;
        drive->failed_error = error;
        drive->failed_sector = plan->offset / drive->sector_bytes;
    }
}

// --- life ----------------------------------------------------------------------------------------

void ata_reset(struct ata_drive *drive)
{
    drive->failed_tag = NOT_QUEUED;
    atapi_reset(&drive->cdrom);
}

// The settings survive a reset, as with software settings preservation (Serial ATA 3.0, 13.5).
static void init(struct ata_drive *drive, uint32_t sector_bytes)
{
    *drive = (struct ata_drive){.sector_bytes = sector_bytes,
                                .has_write_cache = true,
                                .dma_mode = UDMA_5,
                                .multiple = ATA_MULTIPLE_MAX,
                                .failed_tag = NOT_QUEUED};
}

void ata_init_disk(struct ata_drive *drive, uint64_t bytes, uint32_t sector_bytes, bool can_trim)
{
    const uint64_t sectors_max = (UINT64_C(1) << 48) - 1;
    init(drive, sector_bytes);
    drive->sectors = bytes / sector_bytes < sectors_max ? bytes / sector_bytes : sectors_max;
    drive->can_trim = can_trim;
}

void ata_init_cdrom(struct ata_drive *drive)
{
    init(drive, ATA_BLOCK_BYTES);
    drive->is_cdrom = true;
}

uint32_t ata_signature(const struct ata_drive *drive)
{
    return drive->is_cdrom ? 0xeb140101 : 0x00000101;
}

void ata_state(struct ata_drive *drive, struct device_state *state)
{
    bool has_large_sectors = drive->sector_bytes != ATA_BLOCK_BYTES;
    device_state_u64(state, &drive->sectors);
    device_state_flag(state, &has_large_sectors);
    device_state_flag(state, &drive->can_trim);
    device_state_flag(state, &drive->has_write_cache);
    device_state_u8(state, &drive->dma_mode);
    device_state_u8(state, &drive->multiple);
    device_state_u8(state, &drive->failed_tag);
    device_state_u8(state, &drive->failed_error);
    device_state_u64(state, &drive->failed_sector);
    drive->sector_bytes = has_large_sectors ? 4096 : ATA_BLOCK_BYTES;
    drive->sectors &= (UINT64_C(1) << 48) - 1;
    if (drive->is_cdrom)
        atapi_state(&drive->cdrom, state);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/ahci/atapi_replies.h"

#include <string.h>

enum {
    FRAMES_A_SECOND = 75,
    PREGAP_FRAMES = 2 * FRAMES_A_SECOND,
    CD_BLOCKS_MAX = 80 * 60 * FRAMES_A_SECOND,
    PROFILE_CD = 0x08,
    PROFILE_DVD = 0x10,
    DATA_TRACK = 0x14, // the Q subchannel has the position; data, recorded without interruption
    LEAD_OUT = 0xaa,
    WANTS_TIME = 0x02,      // in byte 1 of a packet: addresses as minute, second and frame
    TRAY_EJECT_LOCK = 0x29, // the loading mechanism, and what it can do
};

uint32_t atapi_get(const uint8_t *bytes, size_t size)
{
    uint32_t value = 0;
    for (size_t i = 0; i < size; i++)
        value = value << 8 | bytes[i];
    return value;
}

void atapi_put(uint8_t *bytes, size_t size, uint64_t value)
{
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)(value >> (8 * (size - 1 - i)));
}

// Most replies begin with the number of bytes that follow that number.
static size_t with_length(uint8_t *reply, size_t field_bytes, size_t length)
{
    atapi_put(reply, field_bytes, length - field_bytes);
    return length;
}

static unsigned profile_of(const struct atapi *drive)
{
    if (!atapi_is_ready(drive))
        return 0;
    return drive->blocks > CD_BLOCKS_MAX ? PROFILE_DVD : PROFILE_CD;
}

// --- the drive -----------------------------------------------------------------------------------

size_t atapi_inquiry(const struct atapi *drive, const uint8_t *packet, uint8_t *reply)
{
    [[gnu::nonstring]] static const uint8_t data[36] =
        "\x05\x80\x05\x32\x1f\0\0\0LUNVM   DVD-ROM         1.0 ";
    bool wants_page = (packet[1] & 1) != 0;
    (void)drive;
    if (packet[2] != 0)
        return 0;
    if (!wants_page) {
        memcpy(reply, data, sizeof(data));
        return sizeof(data);
    }
    reply[0] = data[0];
    reply[3] = 1; // the list of pages has only itself
    return 5;
}

static void put_capabilities(const struct atapi *drive, uint8_t *page)
{
    enum { READS_DVD = 0x08, IS_LOCKED = 0x02, KB_A_SECOND = 52 * 176 };
    page[2] = READS_DVD;
    page[6] = TRAY_EJECT_LOCK | (drive->is_locked ? IS_LOCKED : 0);
    atapi_put(page + 8, 2, KB_A_SECOND);
    atapi_put(page + 14, 2, KB_A_SECOND);
}

// Returns the length of the pages. Nothing in them can be changed or saved.
static size_t put_mode_pages(const struct atapi *drive, const uint8_t *packet, uint8_t *to)
{
    enum { RECOVERY = 0x01, POWER = 0x1a, TIMEOUTS = 0x1d, CAPABILITIES = 0x2a, ALL = 0x3f };
    enum { CHANGEABLE = 1, SAVED = 3 };
    static const uint8_t pages[][2] = {
        {RECOVERY, 10}, {POWER, 10}, {TIMEOUTS, 8}, {CAPABILITIES, 20}};
    unsigned wanted = packet[2] & ALL, control = packet[2] >> 6;
    size_t length = 0;
    for (size_t i = 0; i < sizeof(pages) / sizeof(pages[0]) && control != SAVED; i++) {
        if (wanted != ALL && wanted != pages[i][0])
            continue;
        memcpy(to + length, pages[i], 2);
        if (pages[i][0] == CAPABILITIES && control != CHANGEABLE)
            put_capabilities(drive, to + length);
        length += 2u + pages[i][1];
    }
    return length;
}

size_t atapi_mode_sense_6(const struct atapi *drive, const uint8_t *packet, uint8_t *reply)
{
    size_t length = put_mode_pages(drive, packet, reply + 4);
    return length > 0 ? with_length(reply, 1, 4 + length) : 0;
}

size_t atapi_mode_sense_10(const struct atapi *drive, const uint8_t *packet, uint8_t *reply)
{
    size_t length = put_mode_pages(drive, packet, reply + 8);
    return length > 0 ? with_length(reply, 2, 8 + length) : 0;
}

enum { ALWAYS = 0xff, WITH_MEDIUM = 0xfe };

// MMC-5, 5.3: those that the two profiles require.
static const struct feature {
    uint16_t code;
    uint8_t version;
    uint8_t current; // ALWAYS, WITH_MEDIUM, or with this profile
    uint8_t length, data[8];
} features[] = {
    {0x0000, 0, ALWAYS, 8, {0, PROFILE_DVD, 0, 0, 0, PROFILE_CD}}, // profiles
    {0x0001, 2, ALWAYS, 8, {0, 0, 0, 2, 1}},                       // core: ATAPI
    {0x0002, 1, ALWAYS, 4, {2}},                                   // morphing: polled events
    {0x0003, 0, ALWAYS, 4, {TRAY_EJECT_LOCK}},                     // removable medium
    {0x0010, 0, WITH_MEDIUM, 8, {0, 0, 8, 0, 0, 1, 1}},            // random readable
    {0x001e, 2, PROFILE_CD, 4, {0}},                               // CD read
    {0x001f, 1, PROFILE_DVD, 4, {0}},                              // DVD read
    {0x0100, 0, ALWAYS, 0, {0}},                                   // power management
    {0x0105, 1, ALWAYS, 4, {0}},                                   // timeouts
};

static bool is_current(const struct feature *feature, unsigned profile)
{
    return feature->current == ALWAYS || feature->current == profile ||
           (feature->current == WITH_MEDIUM && profile != 0);
}

static size_t put_feature(const struct feature *feature, unsigned profile, uint8_t *to)
{
    atapi_put(to, 2, feature->code);
    to[2] = (uint8_t)(feature->version << 2 | (feature->current == ALWAYS ? 2 : 0) |
                      is_current(feature, profile));
    to[3] = feature->length;
    memcpy(to + 4, feature->data, feature->length);
    if (feature->code == 0) {
        to[6] = profile == PROFILE_DVD;
        to[10] = profile == PROFILE_CD;
    }
    return 4u + feature->length;
}

size_t atapi_configuration(const struct atapi *drive, const uint8_t *packet, uint8_t *reply)
{
    enum { EVERY, CURRENT, ONE };
    unsigned kind = packet[1] & 3, first = atapi_get(packet + 2, 2), profile = profile_of(drive);
    size_t length = 8;
    if (kind > ONE)
        return 0;
    atapi_put(reply + 6, 2, profile);
    for (size_t i = 0; i < sizeof(features) / sizeof(features[0]); i++) {
        const struct feature *feature = &features[i];
        bool is_in_range = kind == ONE ? feature->code == first : feature->code >= first;
        if (is_in_range && (kind != CURRENT || is_current(feature, profile)))
            length += put_feature(feature, profile, reply + length);
    }
    return with_length(reply, 4, length);
}

size_t atapi_mechanism_status(const struct atapi *drive, const uint8_t *packet, uint8_t *reply)
{
    (void)packet;
    reply[1] = drive->is_open ? 0x10 : 0;
    return 8;
}

// --- the medium ----------------------------------------------------------------------------------

size_t atapi_capacity(const struct atapi *drive, const uint8_t *packet, uint8_t *reply)
{
    (void)packet;
    atapi_put(reply, 4, drive->blocks - 1);
    atapi_put(reply + 4, 4, ATAPI_BLOCK_BYTES);
    return 8;
}

// Four bytes. A DVD's time may not fit, and is then the largest.
static void put_address(uint8_t *to, uint32_t block, bool as_time)
{
    const uint64_t frames_max = UINT64_C(256) * 60 * FRAMES_A_SECOND - 1;
    uint64_t frames = (uint64_t)block + PREGAP_FRAMES;
    frames = frames < frames_max ? frames : frames_max;
    uint64_t seconds = frames / FRAMES_A_SECOND;
    uint64_t time = seconds / 60 << 16 | seconds % 60 << 8 | frames % FRAMES_A_SECOND;
    atapi_put(to, 4, as_time ? time : block);
}

static size_t put_track(uint8_t *to, uint8_t track, uint32_t block, bool as_time)
{
    to[1] = DATA_TRACK;
    to[2] = track;
    put_address(to + 4, block, as_time);
    return 8;
}

// The entries of the lead-in: first track, last track, lead-out, and the track itself.
static size_t put_raw_toc(const struct atapi *drive, uint8_t *to)
{
    enum { ENTRY_BYTES = 11, ENTRIES = 4 };
    static const uint8_t points[ENTRIES] = {0xa0, 0xa1, 0xa2, 1};
    for (size_t i = 0; i < ENTRIES; i++, to += ENTRY_BYTES) {
        to[0] = 1;
        to[1] = DATA_TRACK;
        to[3] = points[i];
        if (i < 2)
            to[8] = 1;
        else
            put_address(to + 7, i == 2 ? drive->blocks : 0, true);
    }
    return (size_t)ENTRIES * ENTRY_BYTES;
}

size_t atapi_toc(const struct atapi *drive, const uint8_t *packet, uint8_t *reply)
{
    enum { TRACKS, SESSIONS, RAW };
    // Older drivers have the format in the control byte (SFF-8020i).
    unsigned format = (packet[2] & 0xf) != 0 ? packet[2] & 0xf : packet[9] >> 6;
    bool as_time = (packet[1] & WANTS_TIME) != 0;
    uint8_t first = format == SESSIONS ? 0 : packet[6];
    size_t length = 4;
    if (format > RAW || (first > 1 && (format != TRACKS || first != LEAD_OUT)))
        return 0;
    reply[2] = reply[3] = 1;
    if (format == RAW)
        length += put_raw_toc(drive, reply + length);
    else if (first != LEAD_OUT)
        length += put_track(reply + length, 1, 0, as_time);
    if (format == TRACKS)
        length += put_track(reply + length, LEAD_OUT, drive->blocks, as_time);
    return with_length(reply, 2, length);
}

size_t atapi_subchannel(const struct atapi *drive, const uint8_t *packet, uint8_t *reply)
{
    enum { WANTS_DATA = 0x40, NO_AUDIO_STATUS = 0x15, POSITION = 1, FORMAT_LAST = 3 };
    uint8_t format = packet[3];
    (void)drive;
    reply[1] = NO_AUDIO_STATUS;
    if ((packet[2] & WANTS_DATA) == 0)
        return 4;
    if (format < POSITION || format > FORMAT_LAST)
        return 0;
    reply[3] = format == POSITION ? 12 : 20; // catalog number and ISRC are marked as absent
    reply[4] = format;
    if (format == POSITION) {
        put_track(reply + 4, 1, 0, (packet[1] & WANTS_TIME) != 0);
        reply[7] = 1; // the index
    }
    return 4u + reply[3];
}

size_t atapi_disc_information(const struct atapi *drive, const uint8_t *packet, uint8_t *reply)
{
    enum { COMPLETE = 0x0e, UNRESTRICTED = 0x20 };
    (void)drive;
    if ((packet[1] & 7) != 0)
        return 0;
    reply[2] = COMPLETE;
    memset(reply + 3, 1, 4); // one session with one track
    reply[7] = UNRESTRICTED;
    memset(reply + 16, 0xff, 8); // nothing can be appended
    return with_length(reply, 2, 34);
}

size_t atapi_track_information(const struct atapi *drive, const uint8_t *packet, uint8_t *reply)
{
    enum { BY_BLOCK, BY_TRACK, BY_SESSION };
    unsigned kind = packet[1] & 3;
    uint32_t number = atapi_get(packet + 2, 4);
    if (kind > BY_SESSION || (kind == BY_BLOCK ? number >= drive->blocks : number != 1))
        return 0;
    reply[2] = reply[3] = 1;
    reply[5] = DATA_TRACK & 0xf;
    reply[6] = 1; // mode 1
    atapi_put(reply + 24, 4, drive->blocks);
    return with_length(reply, 2, 36);
}

size_t atapi_dvd_structure(const struct atapi *drive, const uint8_t *packet, uint8_t *reply)
{
    enum { PHYSICAL, COPYRIGHT, FIRST_SECTOR = 0x30000, LAST_SECTOR_MAX = 0xffffff };
    uint64_t last = (uint64_t)FIRST_SECTOR + drive->blocks - 1;
    if (profile_of(drive) != PROFILE_DVD || (packet[1] & 0xf) != 0 || packet[6] != 0 ||
        packet[7] > COPYRIGHT)
        return 0;
    if (packet[7] == COPYRIGHT)
        return with_length(reply, 2, 8); // not protected, all regions
    reply[4] = 0x01;                     // DVD-ROM, version 1
    reply[5] = 0x0f;                     // 120 mm, any rate
    reply[6] = 0x01;                     // one embossed layer
    atapi_put(reply + 8, 4, FIRST_SECTOR);
    atapi_put(reply + 12, 4, last < LAST_SECTOR_MAX ? last : LAST_SECTOR_MAX);
    return with_length(reply, 2, ATAPI_REPLY_BYTES);
}

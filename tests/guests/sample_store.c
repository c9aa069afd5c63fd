// SPDX-License-Identifier: Apache-2.0
#include "tests/guests/sample_store.h"

#include <string.h>

struct guid {
    uint32_t first;
    uint16_t second, third;
    uint8_t rest[8];
};

static const struct guid
    authenticated = {0xaaf32c78, 0x947b, 0x439a, {0xa1, 0x80, 0x2e, 0x14, 0x4e, 0xc3, 0x77, 0x92}},
    global = {0x8be4df61, 0x93ca, 0x11d2, {0xaa, 0x0d, 0x00, 0xe0, 0x98, 0x03, 0x2b, 0x8c}},
    security = {0xd719b2cb, 0x3d3a, 0x4596, {0xa3, 0xbc, 0xda, 0xd0, 0x0e, 0x67, 0x65, 0x6f}},
    setup = {0xf0a30bc7, 0xaf08, 0x4556, {0x99, 0xc4, 0x00, 0x10, 0x09, 0xc9, 0x3a, 0x44}};

uint8_t *sample_store_begin(uint8_t *bytes, uint32_t length)
{
    enum { VOLUME_HEADER_BYTES = 72 };
    const uint32_t size = length - VOLUME_HEADER_BYTES;
    memcpy(bytes + VOLUME_HEADER_BYTES, &authenticated, sizeof(authenticated));
    memcpy(bytes + VOLUME_HEADER_BYTES + sizeof(authenticated), &size, sizeof(size));
    return bytes + SAMPLE_STORE_FIRST;
}

uint8_t *sample_store_add(uint8_t *at, const char *name, uint8_t value)
{
    const size_t name_bytes = 2 * (strlen(name) + 1);
    const struct {
        uint16_t start;
        uint8_t state, unused[33];
        uint32_t name_bytes, data_bytes;
        struct guid vendor;
    } header = {0x55aa, 0x3f,
                {0},    (uint32_t)name_bytes,
                1,      *name == 'd' ? security : *name == 'S' ? setup : global};
    memcpy(at, &header, sizeof(header));
    at += sizeof(header);
    for (size_t i = 0; i < name_bytes; i++)
        at[i] = i % 2 == 0 ? (uint8_t)name[i / 2] : 0;
    at[name_bytes] = value;
    return at + (name_bytes + 4) / 4 * 4;
}

uint8_t *sample_store_add_keys(uint8_t *at)
{
    static const char *const names[] = {"PK", "KEK", "db", "dbx", "SecureBootEnable"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        at = sample_store_add(at, names[i], 0);
    return at;
}

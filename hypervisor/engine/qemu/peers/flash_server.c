// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/peers/flash_server.h"

#include "base/cleanup.h"
#include "base/endian.h"
#include "base/host/clock.h"
#include "base/memory.h"
#include "hypervisor/engine/qemu/peers/exchange.h"

#define GREETING_MAGIC UINT64_C(0x00420281861253)

enum { REQUEST_MAGIC = 0x25609513, REPLY_MAGIC = 0x67446698, HAS_FLAGS = 1 };
enum { COMMAND_READ, COMMAND_WRITE };

struct request_wire {
    be32_t magic;
    be16_t flags, command;
    uint8_t cookie[8];
    be32_t offset_high, offset, length;
};

struct reply_wire {
    be32_t magic, error;
    uint8_t cookie[8];
};

// The "oldstyle" negotiation, which has no options. QEMU sends only what the flags allow.
static bool greet(int socket, uint32_t length)
{
    const struct {
        char name[8];
        be64_t magic, length;
        be32_t flags;
        uint8_t reserved[124];
    } greeting = {{'N', 'B', 'D', 'M', 'A', 'G', 'I', 'C'},
                  be64_make(GREETING_MAGIC),
                  be64_make(length),
                  be32_make(HAS_FLAGS),
                  {0}};
    return exchange_put(socket, &greeting, sizeof(greeting));
}

// A sector in which one byte is programmed, or a block that is erased, may be seen half done. The
// whole flash, which QEMU writes when a guest that has arrived begins to run, may not.
static bool store(struct nvram *nvram, uint32_t offset, const uint8_t *bytes, uint32_t count)
{
    uint32_t length;
    uint8_t *present = nvram_bytes(nvram, &length);
    if (count == length)
        return nvram_replace(nvram, bytes, count);
    nvram_begin_change(nvram);
    memcpy(present + offset, bytes, count);
    return nvram_end_change(nvram);
}

static bool serve_request(int socket, struct nvram *nvram, struct driver *driver, uint8_t *buffer)
{
    struct request_wire request;
    struct reply_wire reply = {.magic = be32_make(REPLY_MAGIC)};
    uint32_t length;
    if (!exchange_get(socket, &request, sizeof(request)))
        return false;
    const uint8_t *present = nvram_bytes(nvram, &length);
    uint32_t offset = be32_get(request.offset), count = be32_get(request.length);
    if (be32_get(request.magic) != REQUEST_MAGIC || be32_get(request.offset_high) != 0 ||
        offset > length || count > length - offset)
        return false;
    memcpy(reply.cookie, request.cookie, sizeof(reply.cookie));
    if (be16_get(request.command) == COMMAND_READ)
        return exchange_put_both(socket, &reply, sizeof(reply), present + offset, count);
    if (be16_get(request.command) != COMMAND_WRITE || !exchange_get(socket, buffer, count))
        return false;
    uint64_t version = nvram->version;
    bool must_report = store(nvram, offset, buffer, count);
    if (nvram->version != version)
        driver->variables_changed_ms = clock_now_ms(CLOCK_MONOTONIC);
    if (must_report)
        driver_report(driver, REPORT_NVRAM, NVRAM_UEFI, 0);
    return exchange_put(socket, &reply, sizeof(reply));
}

void flash_server_run(int socket, struct nvram *nvram, struct driver *driver)
{
    CLEANUP_FREE uint8_t *buffer = memory_resize(NULL, NVRAM_BYTES_MAX, 1);
    uint32_t length;
    nvram_bytes(nvram, &length);
    for (bool goes_on = greet(socket, length); goes_on;)
        goes_on = serve_request(socket, nvram, driver, buffer);
}

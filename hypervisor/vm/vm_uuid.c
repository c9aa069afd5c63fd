// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/vm_uuid.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/text.h"

enum { DIGITS = 2 * HARDWARE_UUID_BYTES };

static bool is_all(const uint8_t uuid[HARDWARE_UUID_BYTES], uint8_t byte)
{
    for (unsigned i = 0; i < HARDWARE_UUID_BYTES; i++) {
        if (uuid[i] != byte)
            return false;
    }
    return true;
}

static bool read_digits(const char *value, uint8_t uuid[HARDWARE_UUID_BYTES])
{
    static const char prefix[] = "urn:uuid:", digits[] = "0123456789abcdef";
    unsigned count = 0;
    value += strspn(value, "{\"'");
    if (strncasecmp(value, prefix, strlen(prefix)) == 0)
        value += strlen(prefix);
    for (; *value != '\0' && count < DIGITS; value++) {
        const char *digit = strchr(digits, tolower((unsigned char)*value));
        if (digit != NULL)
            uuid[count / 2] = (uint8_t)(uuid[count / 2] << 4 | (digit - digits));
        else if (*value != '-' && !isspace((unsigned char)*value))
            return false;
        count += digit != NULL;
    }
    return count == DIGITS && value[strspn(value, " }\"'")] == '\0';
}

bool vm_uuid_parse(struct hardware *hardware, const char *value, struct text *why)
{
    uint8_t uuid[HARDWARE_UUID_BYTES] = {0};
    if (!read_digits(value, uuid)) {
        text_add(why, "use 32 hexadecimal digits (example: 564d2f1a-7c3e-4b90-8d52-0e6f1a2b3c4d)");
        return false;
    }
    if (is_all(uuid, 0) || is_all(uuid, UINT8_MAX)) {
        text_add(why, "use another one, because this value means that there is no UUID");
        return false;
    }
    memcpy(hardware->uuid, uuid, sizeof(uuid));
    return true;
}

void vm_uuid_format(const struct hardware *hardware, struct text *value)
{
    if (!is_all(hardware->uuid, 0))
        text_add_uuid(value, hardware->uuid);
}

// Version 4 of RFC 9562.
void vm_uuid_renew(struct hardware *hardware)
{
    uint8_t *uuid = hardware->uuid;
    memset(uuid, 0, HARDWARE_UUID_BYTES);
    if (!hardware_has_level(hardware, 2))
        return;
    CHECK(TEMP_FAILURE_RETRY(getrandom(uuid, HARDWARE_UUID_BYTES, 0)) == HARDWARE_UUID_BYTES);
    uuid[6] = (uuid[6] & 0x0f) | 0x40;
    uuid[8] = (uuid[8] & 0x3f) | 0x80;
}

void vm_uuid_complete(struct hardware *hardware)
{
    if (is_all(hardware->uuid, 0))
        vm_uuid_renew(hardware);
}

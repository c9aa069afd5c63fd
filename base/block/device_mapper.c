// SPDX-License-Identifier: Apache-2.0
#include "base/block/device_mapper.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/dm-ioctl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/sysmacros.h>

#include "base/cleanup.h"
#include "base/text.h"

enum { REPLY_BYTES = 65536, REPLY_BYTES_MAX = 16 << 20, WORDS_MAX = 256 };

// "<count> <word>..." at the beginning of the table; a count that does not fit is no table.
bool device_multipath_table_queues(const char *table)
{
    static const char wanted[] = "queue_if_no_path";
    char *at;
    unsigned long count = strtoul(table, &at, 10);
    if (at == table || count > WORDS_MAX)
        return true;
    for (unsigned long i = 0; i < count; i++) {
        at += strspn(at, " ");
        size_t length = strcspn(at, " ");
        if (length == 0)
            return true;
        if (length == sizeof(wanted) - 1 && strncmp(at, wanted, length) == 0)
            return true;
        at += length;
    }
    return false;
}

// As the kernel's huge_encode_dev() lays a device number out.
static uint64_t encode(dev_t device)
{
    return (uint64_t)(minor(device) & 0xff) | (uint64_t)major(device) << 8 |
           (uint64_t)(minor(device) & ~0xffu) << 12;
}

// False ends the visit.
typedef bool target_visitor(void *context, const char *type, const char *line);

// A target's line is stored behind its spec; `next` is counted from the first spec.
static bool visit_reply(const struct dm_ioctl *reply, target_visitor *visit, void *context)
{
    const char *first = (const char *)reply + reply->data_start;
    const char *end = (const char *)reply + reply->data_size;
    const char *at = first;
    for (uint32_t i = 0; i < reply->target_count; i++) {
        struct dm_target_spec spec;
        if (at < first || at + sizeof(spec) >= end)
            return false;
        memcpy(&spec, at, sizeof(spec));
        spec.target_type[sizeof(spec.target_type) - 1] = '\0';
        const char *line = at + sizeof(spec);
        if (memchr(line, '\0', (size_t)(end - line)) == NULL ||
            !visit(context, spec.target_type, line))
            return false;
        at = first + spec.next;
    }
    return true;
}

// True if all targets of the active table were read, and `visit` has accepted each.
static bool visit_targets(dev_t device, uint32_t flags, target_visitor *visit, void *context)
{
    CLEANUP_CLOSE int control = open("/dev/mapper/control", O_RDWR | O_CLOEXEC);
    for (uint32_t size = REPLY_BYTES; control >= 0 && size <= REPLY_BYTES_MAX; size *= 4) {
        CLEANUP_FREE struct dm_ioctl *request = calloc(1, size);
        if (request == NULL)
            return false;
        request->version[0] = 4; // of the ioctl interface; the kernel takes any minor below its own
        request->data_size = size;
        request->data_start = sizeof(*request);
        request->dev = encode(device);
        request->flags = flags;
        if (ioctl(control, DM_TABLE_STATUS, request) != 0 || request->data_size > size)
            return false;
        if ((request->flags & DM_BUFFER_FULL_FLAG) == 0)
            return visit_reply(request, visit, context);
    }
    return false;
}

static bool add_type(void *context, const char *type, const char *line)
{
    struct device_mapper_types *types = context;
    (void)line;
    for (unsigned i = 0; i < types->count; i++) {
        if (strcmp(types->names[i], type) == 0)
            return true;
    }
    if (types->count == DEVICE_MAPPER_TYPES_MAX)
        return false;
    text_copy(types->names[types->count++], DEVICE_MAPPER_TYPE_BYTES, type);
    return true;
}

// Without the flag, a thin pool or a cache commits its metadata before it reports its status.
void device_mapper_read_types(dev_t device, struct device_mapper_types *types)
{
    types->count = 0;
    if (!visit_targets(device, DM_NOFLUSH_FLAG, add_type, types))
        types->count = 0;
}

static bool fails_without_paths(void *context, const char *type, const char *line)
{
    (void)context;
    return strcmp(type, "multipath") != 0 || !device_multipath_table_queues(line);
}

bool device_multipath_queues(dev_t device)
{
    return !visit_targets(device, DM_STATUS_TABLE_FLAG, fails_without_paths, NULL);
}

int device_multipath_set_failed(dev_t map, dev_t path, bool is_failed)
{
    struct {
        struct dm_ioctl header;
        uint64_t sector; // with `text` a struct dm_target_msg
        char text[64];
    } request = {.header = {.version = {4},
                            .data_size = sizeof(request),
                            .data_start = sizeof(request.header),
                            .dev = encode(map)}};
    snprintf(request.text, sizeof(request.text), "%s %u:%u",
             is_failed ? "fail_path" : "reinstate_path", major(path), minor(path));
    CLEANUP_CLOSE int control = open("/dev/mapper/control", O_RDWR | O_CLOEXEC);
    return control >= 0 && ioctl(control, DM_TARGET_MSG, &request) == 0 ? 0 : -errno;
}

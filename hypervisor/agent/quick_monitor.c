// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/agent/quick_monitor.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/clock.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "hypervisor/agent/agent_private.h"

enum { VOLUMES_MS = 3000, PASS_MS = 300000, MS_PER_TICK = 10, LINE_BYTES = 2 * PATH_MAX };

struct quick_volumes quick_monitor_begin(const struct paths *volumes)
{
    struct quick_volumes begun = {.seen_ms = clock_now_ms(CLOCK_BOOTTIME)};
    for (size_t i = 0; i < volumes->count; i++)
        begun.checksum = crc32c(begun.checksum, volumes->each[i], strlen(volumes->each[i]) + 1);
    return begun;
}

// The script takes a line without its end for none, so an empty or partial file does no harm.
static void write_line(const char *path, uint64_t until_ms, uint32_t checksum, const char *rest)
{
    CLEANUP_CLOSE int file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    TEXT(line, LINE_BYTES);
    text_add(&line, "%" PRIu64 " %08" PRIx32 " %s\n", until_ms / MS_PER_TICK, checksum, rest);
    if (file >= 0)
        (void)!write(file, line.bytes, line.length);
}

static void name_pass(const char *id, struct text *path)
{
    text_add(path, AGENT_NOTES "/%s.pass", basename(id));
}

void quick_monitor_allow(const char *id, pid_t supervisor, struct quick_volumes volumes)
{
    const char *parameters = getenv("LUNVM_MONITOR_PARAMETERS");
    TEXT(path, PATH_MAX);
    TEXT(rest, LINE_BYTES);
    if (parameters == NULL || supervisor == 0 || volumes.seen_ms == 0)
        return;
    name_pass(id, &path);
    text_add(&rest, "%d %s", (int)supervisor, parameters);
    write_line(path.bytes, volumes.seen_ms + PASS_MS, volumes.checksum, rest.bytes);
    write_line(AGENT_NOTES "/volumes", volumes.seen_ms + VOLUMES_MS, volumes.checksum, "");
}

void quick_monitor_forbid(const char *id)
{
    TEXT(path, PATH_MAX);
    name_pass(id, &path);
    unlink(path.bytes);
}

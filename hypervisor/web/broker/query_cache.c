// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/query_cache.h"

#include <fcntl.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/broker/state.h"

#define CHANGED STATE_CACHE "/changed"

enum { RATION = 200 }; // such a command runs for at most a two-hundredth of the time

// Before the output. It is written last, so a worker that is killed leaves no valid entry.
struct entry_header {
    int64_t begun_ms, ended_ms;
};

void query_cache_invalidate(void)
{
    int64_t now_ms = state_clock_ms();
    state_write(AT_FDCWD, CHANGED, &now_ms, sizeof(now_ms));
}

static int64_t last_change_ms(void)
{
    int64_t time_ms;
    CLEANUP_CLOSE int file = open(CHANGED, O_RDONLY | O_CLOEXEC);
    return file >= 0 && read(file, &time_ms, sizeof(time_ms)) == sizeof(time_ms) ? time_ms : 0;
}

char *query_cache_open(struct query_cache *cache, const struct cli_request *call,
                       const struct route *route, size_t *length)
{
    char name[DIGEST_LENGTH + 1];
    struct entry_header header;
    TEXT(key, 2 * PATH_MAX);
    TEXT(path, PATH_MAX);
    *cache = (struct query_cache){.file = -1};
    if (route->cache_s == 0)
        return NULL;
    text_add(&key, "%s\n", call->name);
    for (size_t i = 0; i < call->count; i++)
        text_add(&key, "%s=%s\n", call->members[i].option ?: "", call->members[i].value ?: "");
    state_digest(key.bytes, name);
    text_add(&path, STATE_CACHE "/%s", name);
    int64_t oldest_ms = state_clock_ms() - (int64_t)route->cache_s * 1000,
            changed_ms = last_change_ms();
    cache->file = state_lock(path.bytes);
    cache->begun_ms = state_clock_ms();
    if (cache->file < 0 || read(cache->file, &header, sizeof(header)) != sizeof(header))
        return NULL;
    int64_t ration_ms = route->is_rationed ? RATION * (header.ended_ms - header.begun_ms) : 0;
    bool is_fresh = header.begun_ms > changed_ms && header.ended_ms >= oldest_ms;
    return is_fresh || cache->begun_ms < header.ended_ms + ration_ms
               ? state_read(cache->file, WEB_OUTPUT_BYTES, length)
               : NULL;
}

void query_cache_store(struct query_cache *cache, const char *output, size_t length)
{
    const struct entry_header header = {cache->begun_ms, state_clock_ms()};
    if (cache->file < 0 || ftruncate(cache->file, 0) != 0 ||
        pwrite(cache->file, output, length, sizeof(header)) != (ssize_t)length ||
        pwrite(cache->file, &header, sizeof(header), 0) != sizeof(header))
        query_cache_close(cache);
}

void query_cache_close(struct query_cache *cache)
{
    cleanup_close_descriptor(&cache->file);
    cache->file = -1;
}

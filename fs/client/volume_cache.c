// SPDX-License-Identifier: Apache-2.0
#include "fs/client/volume_cache.h"

#include <string.h>
#include <unistd.h>

#include "base/host/cached_result.h"
#include "base/text.h"
#include "fs/client/tool_target.h"
#include "fs/protocol/control_protocol.h"

enum { WAIT_MS = 200, MODE = 0644 };

static struct cached_result result_of(const struct volume_cache *cache, const char *mount,
                                      const char *socket, struct text *path)
{
    text_add(path, "%.*s%s", (int)(strlen(socket) - strlen(CONTROL_SOCKET_SUFFIX)), socket,
             cache->suffix);
    return (struct cached_result){path->bytes, MODE, cache->interval_s, cache->produce, mount};
}

void volume_cache_renew(const struct volume_cache *cache, const char *mount, bool creates)
{
    struct tool_target volume;
    TEXT(path, PATH_MAX);
    TEXT(ignored, 1);
    if (!tool_target_of_file(mount, &volume, &ignored))
        return;
    const struct cached_result result = result_of(cache, mount, volume.socket, &path);
    if (creates || access(path.bytes, F_OK) == 0)
        cached_result_renew(&result);
}

struct json_object *volume_cache_read(const struct volume_cache *cache, const char *mount,
                                      const char *control_socket)
{
    uint64_t age_s;
    TEXT(path, PATH_MAX);
    const struct cached_result result = result_of(cache, mount, control_socket, &path);
    if (access(path.bytes, F_OK) != 0)
        return NULL;
    cached_result_renew_if_due(&result, WAIT_MS);
    return cached_result_read(&result, &age_s);
}

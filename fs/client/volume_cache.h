// SPDX-License-Identifier: Apache-2.0
// The state of a volume's periodic jobs for the metrics, which must not wait for the volume. It is
// kept beside the mount's control socket. Only the jobs' timer creates it, so scrapes leave a
// volume without jobs alone.
#pragma once

#include <stdbool.h>

struct json_object;

struct volume_cache {
    const char *suffix; // of the file's name
    unsigned interval_s;
    struct json_object *(*produce)(const void *mount); // as in base/host/cached_result.h
};

// Unless it `creates` one, it renews only a cache that exists.
void volume_cache_renew(const struct volume_cache *cache, const char *mount, bool creates);
// The last result, for the caller to release, or NULL. Only root's call renews it.
struct json_object *volume_cache_read(const struct volume_cache *cache, const char *mount,
                                      const char *control_socket);

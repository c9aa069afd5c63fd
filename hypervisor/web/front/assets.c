// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/front/assets.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/memory.h"
#include "base/text.h"

enum { ASSET_BYTES_MAX = 16 * 1024 * 1024 };

// NULL: it is no part of a console, and is not served.
static const char *type_of(const char *name)
{
    static const char *const types[][2] = {
        {".html", "text/html; charset=utf-8"},
        {".js", "text/javascript; charset=utf-8"},
        {".css", "text/css; charset=utf-8"},
        {".txt", "text/plain; charset=utf-8"},
        {".svg", "image/svg+xml"},
        {".png", "image/png"},
    };
    const char *ending = strrchr(name, '.');
    for (size_t i = 0; ending != NULL && i < sizeof(types) / sizeof(types[0]); i++) {
        if (strcmp(ending, types[i][0]) == 0)
            return types[i][1];
    }
    return NULL;
}

// False with errno.
static bool load(struct assets *assets, int folder, const char *name)
{
    struct stat status;
    struct text tag;
    CLEANUP_CLOSE int file = openat(folder, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (file < 0 || fstat(file, &status) != 0)
        return false;
    if (!S_ISREG(status.st_mode))
        return true;
    errno = EFBIG;
    if (status.st_size > ASSET_BYTES_MAX)
        return false;
    assets->each = memory_resize(assets->each, assets->count + 1, sizeof(assets->each[0]));
    struct asset *asset = &assets->each[assets->count++];
    *asset = (struct asset){.name = memory_new(strlen(name) + 1),
                            .bytes = memory_new((size_t)status.st_size + 1),
                            .length = (size_t)status.st_size,
                            .type = type_of(name)};
    text_copy(asset->name, strlen(name) + 1, name);
    errno = EIO;
    if (read(file, asset->bytes, asset->length) != status.st_size)
        return false;
    text_init(&tag, asset->tag, sizeof(asset->tag));
    text_add(&tag, "\"%08x-%zx\"", crc32c(0, asset->bytes, asset->length), asset->length);
    return true;
}

bool assets_load(struct assets *assets, const char *directory, struct text *why)
{
    DIR *folder = opendir(directory);
    bool is_whole = folder != NULL;
    if (!is_whole) {
        text_add(why, "%s: %s", directory, strerror(errno));
        return false;
    }
    for (const struct dirent *entry = readdir(folder); entry != NULL && is_whole;
         entry = readdir(folder)) {
        is_whole = type_of(entry->d_name) == NULL || load(assets, dirfd(folder), entry->d_name);
        if (!is_whole)
            text_add(why, "%s/%s: %s", directory, entry->d_name, strerror(errno));
    }
    closedir(folder);
    return is_whole;
}

const struct asset *assets_find(const struct assets *assets, const char *name)
{
    for (size_t i = 0; i < assets->count; i++) {
        if (strcmp(assets->each[i].name, name) == 0)
            return &assets->each[i];
    }
    return NULL;
}

void assets_deinit(struct assets *assets)
{
    for (size_t i = 0; i < assets->count; i++) {
        free(assets->each[i].name);
        free(assets->each[i].bytes);
    }
    free(assets->each);
    *assets = (struct assets){.count = 0};
}

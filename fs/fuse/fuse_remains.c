// SPDX-License-Identifier: Apache-2.0
#include "fs/fuse/fuse_remains.h"

#include <stdlib.h>

#include "base/hash_limit.h"
#include "base/memory.h"
#include "fs/structures/attributes.h"

struct fuse_remnant {
    UT_hash_handle hh;
    uint64_t node;
    uint64_t lookups;
    struct attributes attributes;
};

void fuse_remains_init(struct fuse_remains *remains)
{
    *remains = (struct fuse_remains){.mutex = PTHREAD_MUTEX_INITIALIZER};
}

void fuse_remains_deinit(struct fuse_remains *remains)
{
    struct fuse_remnant *next = remains->by_node;
    HASH_CLEAR(hh, remains->by_node);
    while (next != NULL) {
        struct fuse_remnant *remnant = next;
        next = remnant->hh.next;
        free(remnant);
    }
    pthread_mutex_destroy(&remains->mutex);
}

static struct fuse_remnant *lock_and_find(struct fuse_remains *remains, uint64_t node)
{
    struct fuse_remnant *remnant;
    pthread_mutex_lock(&remains->mutex);
    HASH_FIND(hh, remains->by_node, &node, sizeof(node), remnant);
    return remnant;
}

void fuse_remains_note(struct fuse_remains *remains, uint64_t node, uint64_t lookups,
                       const struct attributes *attributes)
{
    if (S_ISREG(attributes->stat.st_mode) || S_ISLNK(attributes->stat.st_mode))
        return;
    struct fuse_remnant *remnant = lock_and_find(remains, node);
    if (remnant == NULL && lookups > 0) {
        remnant = memory_new(sizeof(*remnant));
        remnant->node = node;
        HASH_ADD(hh, remains->by_node, node, sizeof(node), remnant);
    }
    if (remnant != NULL) {
        remnant->lookups += lookups;
        remnant->attributes = *attributes;
    }
    pthread_mutex_unlock(&remains->mutex);
}

void fuse_remains_forget(struct fuse_remains *remains, uint64_t node, uint64_t lookups)
{
    struct fuse_remnant *remnant = lock_and_find(remains, node);
    if (remnant != NULL && remnant->lookups > lookups) {
        remnant->lookups -= lookups;
    } else if (remnant != NULL) {
        HASH_DEL(remains->by_node, remnant);
        free(remnant);
    }
    pthread_mutex_unlock(&remains->mutex);
}

bool fuse_remains_find(struct fuse_remains *remains, uint64_t node, struct attributes *out)
{
    const struct fuse_remnant *remnant = lock_and_find(remains, node);
    bool is_kept = remnant != NULL;
    if (is_kept) {
        *out = remnant->attributes;
        out->stat.st_nlink = 0;
    }
    pthread_mutex_unlock(&remains->mutex);
    return is_kept;
}

// SPDX-License-Identifier: Apache-2.0
#include "fs/quota/quota_writer.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/memory.h"
#include "fs/quota/quota_private.h"

struct quota_writing_owner *quota_writing_owner_find(const struct quota *quota,
                                                     struct quota_owner owner)
{
    struct quota_writing_owner *found;
    uint64_t key = quota_key(owner.kind, owner.id);
    HASH_FIND(by_key, quota->writing_owners, &key, sizeof(key), found);
    return found;
}

static void add_file(struct quota *quota, struct quota_owner owner)
{
    struct quota_writing_owner *writing = quota_writing_owner_find(quota, owner);
    if (writing == NULL) {
        writing = memory_new(sizeof(*writing));
        writing->key = quota_key(owner.kind, owner.id);
        writing->owner = owner;
        HASH_ADD(by_key, quota->writing_owners, key, sizeof(writing->key), writing);
        quota_renew_soon(quota);
    }
    writing->file_count++;
}

static void remove_file(struct quota *quota, struct quota_owner owner)
{
    struct quota_writing_owner *writing = quota_writing_owner_find(quota, owner);
    CHECK(writing != NULL);
    if (--writing->file_count > 0)
        return;
    HASH_DELETE(by_key, quota->writing_owners, writing);
    free(writing);
    if (quota->is_on)
        quota_idle_later(quota);
}

static void for_each_owner(struct quota *quota, const struct quota_writer *writer,
                           void (*change)(struct quota *quota, struct quota_owner owner))
{
    if (quota == NULL || !writer->has_owners || writer->handle_count == 0)
        return;
    for (int kind = 0; kind < QUOTA_KIND_COUNT; kind++)
        change(quota, (struct quota_owner){(enum quota_kind)kind, writer->ids[kind]});
}

void quota_writer_add_handle(struct quota *quota, struct quota_writer *writer)
{
    if (++writer->handle_count == 1)
        for_each_owner(quota, writer, add_file);
}

void quota_writer_remove_handle(struct quota *quota, struct quota_writer *writer)
{
    CHECK(writer->handle_count > 0);
    if (writer->handle_count == 1)
        for_each_owner(quota, writer, remove_file);
    writer->handle_count--;
}

void quota_writer_set_owners(struct quota *quota, struct quota_writer *writer, uint32_t uid,
                             uint32_t gid, uint32_t project)
{
    const uint32_t ids[] = {[QUOTA_USER] = uid, [QUOTA_GROUP] = gid, [QUOTA_PROJECT] = project};
    if (writer->has_owners && memcmp(writer->ids, ids, sizeof(ids)) == 0)
        return;
    for_each_owner(quota, writer, remove_file);
    memcpy(writer->ids, ids, sizeof(ids));
    writer->has_owners = true;
    for_each_owner(quota, writer, add_file);
}

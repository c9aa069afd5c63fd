// SPDX-License-Identifier: Apache-2.0
#include "fs/quota/quota_shortage.h"

#include "fs/quota/quota_private.h"
#include "fs/volume/volume.h"

static const uint64_t shortage_ns = 30000000000;

static uint64_t now_ns(const struct quota *quota)
{
    return environment_boot_ns(quota->volume->environment);
}

bool quota_shortage_decode(uint64_t code, struct quota_owner *owner)
{
    if (code >> 32 > QUOTA_KIND_COUNT)
        return false;
    *owner = (struct quota_owner){(enum quota_kind)(code >> 32), (uint32_t)code};
    return true;
}

struct quota_shortage *quota_shortage_note(struct quota *quota, struct quota_owner owner)
{
    struct quota_shortage *found = quota->shortages;
    for (unsigned i = 0; i < QUOTA_SHORTAGES_MAX; i++) {
        struct quota_shortage *each = &quota->shortages[i];
        if (each->until_ns != 0 && quota_owner_equal(each->owner, owner)) {
            found = each;
            break;
        }
        if (each->until_ns < found->until_ns)
            found = each;
    }
    if (found->until_ns <= now_ns(quota) || !quota_owner_equal(found->owner, owner))
        *found = (struct quota_shortage){.owner = owner};
    found->until_ns = quota->shortages_until_ns = now_ns(quota) + shortage_ns;
    return found;
}

void quota_shortage_note_refusal(struct quota *quota, struct quota_owner owner)
{
    if (quota != NULL)
        quota_shortage_note(quota, owner)->refused_ns = now_ns(quota);
}

struct quota_shortage quota_shortage_get(const struct quota *quota, unsigned index)
{
    return quota != NULL ? quota->shortages[index] : (struct quota_shortage){};
}

bool quota_writer_is_of(const struct quota_writer *writer, struct quota_owner owner)
{
    return owner.kind == QUOTA_KIND_COUNT ||
           (writer->has_owners && writer->ids[owner.kind] == owner.id);
}

bool quota_writer_is_short(const struct quota *quota, const struct quota_writer *writer)
{
    if (quota == NULL || quota->shortages_until_ns == 0)
        return false;
    uint64_t now = now_ns(quota);
    for (unsigned i = 0; i < QUOTA_SHORTAGES_MAX && now < quota->shortages_until_ns; i++) {
        const struct quota_shortage *each = &quota->shortages[i];
        if (now < each->until_ns && quota_writer_is_of(writer, each->owner) &&
            !quota_owner_equal(each->owner, QUOTA_OWNER_ALL_ONCE))
            return true;
    }
    return false;
}

static bool has_endless_share(const struct quota_ledger *ledger, struct quota_owner owner)
{
    struct format_quota_entry entry;
    int index = ledger != NULL ? quota_ledger_find(ledger, owner) : -1;
    if (index < 0)
        return false;
    quota_entry_read(ledger, index, &entry);
    return entry.block_share == QUOTA_SHARE_ENDLESS;
}

bool quota_writer_may_have_limit(const struct quota *quota, const struct quota_writer *writer)
{
    if (quota == NULL || !quota->is_on || !writer->has_owners)
        return false;
    const struct quota_ledger *ledger = cluster_lock_object(quota->ledger_lock);
    for (int kind = 0; kind < QUOTA_KIND_COUNT; kind++) {
        struct quota_owner owner = {(enum quota_kind)kind, writer->ids[kind]};
        if (owner.id != 0 && !has_endless_share(ledger, owner))
            return true;
    }
    return false;
}

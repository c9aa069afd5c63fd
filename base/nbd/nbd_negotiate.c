// SPDX-License-Identifier: Apache-2.0
// The "fixed newstyle" handshake. A malformed option gets an error reply; only a client whose next
// message cannot be found is disconnected.
#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/nbd/nbd_session.h"
#include "base/nbd/nbd_wire.h"

enum {
    OPTION_BYTES_MAX = 64 << 10,
    PREFERRED_BYTES = 4096,
    EXPORT_FLAGS = NBD_FLAG_HAS_FLAGS | NBD_FLAG_READ_ONLY | NBD_FLAG_CAN_MULTI_CONN,
};

enum step { STEP_NEXT_OPTION, STEP_TRANSMIT, STEP_END };

struct option {
    struct nbd_session *session;
    uint32_t number;
    const uint8_t *next; // of its data
    size_t left;
    bool is_short; // more was taken than it has
};

struct string {
    const uint8_t *bytes; // not terminated
    size_t length;
};

static struct string take(struct option *option, size_t length)
{
    option->is_short = option->is_short || length > option->left;
    struct string taken = {option->next, option->is_short ? 0 : length};
    option->next += taken.length;
    option->left -= taken.length;
    return taken;
}

static uint32_t take_number(struct option *option, size_t bytes)
{
    struct string digits = take(option, bytes);
    uint32_t number = 0;
    for (size_t i = 0; i < digits.length; i++)
        number = number << 8 | digits.bytes[i];
    return number;
}

static struct string take_string(struct option *option)
{
    return take(option, take_number(option, sizeof(be32_t)));
}

static bool is_well_formed(const struct option *option)
{
    return !option->is_short && option->left == 0;
}

static bool begins(const char *text, struct string prefix)
{
    return strlen(text) >= prefix.length && memcmp(text, prefix.bytes, prefix.length) == 0;
}

static bool equals(const char *text, struct string string)
{
    return strlen(text) == string.length && begins(text, string);
}

static bool names_export(const struct option *option, struct string name)
{
    return name.length == 0 || equals(option->session->export->name, name);
}

static be16_t flags_of(const struct nbd_export *export)
{
    return be16_make(export->flags != 0 ? export->flags : EXPORT_FLAGS);
}

// --- replies -------------------------------------------------------------------------------------

// Its data is `length` bytes of `fields`, and then `text`.
static bool reply(const struct option *option, uint32_t type, const void *fields, size_t length,
                  const char *text)
{
    struct nbd_peer *peer = option->session->peer;
    const struct nbd_option_reply_wire head = {be64_make(NBD_OPTION_REPLY_MAGIC),
                                               be32_make(option->number), be32_make(type),
                                               be32_make((uint32_t)(length + strlen(text)))};
    return peer->send(peer, &head, sizeof(head)) && peer->send(peer, fields, length) &&
           peer->send(peer, text, strlen(text));
}

static enum step conclude(const struct option *option, uint32_t type, const char *message)
{
    return reply(option, type, "", 0, message) ? STEP_NEXT_OPTION : STEP_END;
}

static enum step refuse_malformed(const struct option *option)
{
    return conclude(option, NBD_REP_ERR_INVALID, "the option has an invalid length");
}

static enum step refuse_name(const struct option *option)
{
    return conclude(option, NBD_REP_ERR_UNKNOWN, "no such export; the empty name selects the disk");
}

static enum step end_for(struct nbd_session *session, const char *violation)
{
    session->violation = violation;
    return STEP_END;
}

// --- options -------------------------------------------------------------------------------------

// The old way to open an export, which has no error reply.
static enum step open_by_name(struct option *option, bool wants_padding)
{
    struct nbd_session *session = option->session;
    const struct __attribute__((packed)) {
        be64_t size;
        be16_t flags;
        uint8_t padding[124];
    } answer = {be64_make(session->export->size), flags_of(session->export), {0}};
    if (!names_export(option, take(option, option->left)))
        return end_for(session, "it asked for an unknown export");
    size_t length = sizeof(answer) - (wants_padding ? 0 : sizeof(answer.padding));
    return session->peer->send(session->peer, &answer, length) ? STEP_TRANSMIT : STEP_END;
}

static enum step list_exports(const struct option *option)
{
    const char *name = option->session->export->name;
    const be32_t length = be32_make((uint32_t)strlen(name));
    if (!is_well_formed(option))
        return refuse_malformed(option);
    return reply(option, NBD_REP_SERVER, &length, sizeof(length), name)
               ? conclude(option, NBD_REP_ACK, "")
               : STEP_END;
}

// The default block sizes may be sent to a client that has not asked. Others are only for QEMU,
// which asks.
static enum step describe_export(struct option *option)
{
    const struct nbd_export *served = option->session->export;
    const struct __attribute__((packed)) {
        be16_t type;
        be64_t size;
        be16_t flags;
    } export = {be16_make(NBD_INFO_EXPORT), be64_make(served->size), flags_of(served)};
    const struct __attribute__((packed)) {
        be16_t type;
        be32_t minimum, preferred, maximum;
    } sizes = {be16_make(NBD_INFO_BLOCK_SIZE),
               be32_make(served->block_bytes != 0 ? served->block_bytes : 1),
               be32_make(PREFERRED_BYTES),
               be32_make(served->payload_bytes_max != 0 ? served->payload_bytes_max
                                                        : NBD_PAYLOAD_BYTES_MAX)};
    struct string name = take_string(option);
    take(option, take_number(option, sizeof(be16_t)) * sizeof(be16_t));
    if (!is_well_formed(option))
        return refuse_malformed(option);
    if (!names_export(option, name))
        return refuse_name(option);
    if (!reply(option, NBD_REP_INFO, &export, sizeof(export), "") ||
        !reply(option, NBD_REP_INFO, &sizes, sizeof(sizes), "") ||
        !reply(option, NBD_REP_ACK, "", 0, ""))
        return STEP_END;
    return option->number == NBD_OPT_GO ? STEP_TRANSMIT : STEP_NEXT_OPTION;
}

// In a list, a query that ends with a colon matches all that begin with it, and none matches all.
static uint32_t match_queries(struct option *option, bool is_list)
{
    const struct nbd_export *export = option->session->export;
    uint32_t count = take_number(option, sizeof(be32_t));
    uint32_t matches = is_list && count == 0 ? UINT32_MAX : 0;
    for (; count > 0 && !option->is_short; count--) {
        struct string query = take_string(option);
        bool is_prefix = is_list && query.length > 0 && query.bytes[query.length - 1] == ':';
        for (unsigned i = 0; i < export->context_count; i++) {
            if ((is_prefix ? begins : equals)(export->contexts[i], query))
                matches |= UINT32_C(1) << i;
        }
    }
    return matches;
}

static enum step answer_contexts(struct option *option)
{
    struct nbd_session *session = option->session;
    bool is_list = option->number == NBD_OPT_LIST_META_CONTEXT;
    struct string name = take_string(option);
    uint32_t matches = match_queries(option, is_list);
    if (!is_list)
        session->contexts = 0; // also if this one fails
    if (!is_well_formed(option))
        return refuse_malformed(option);
    if (!is_list && !session->is_structured)
        return conclude(option, NBD_REP_ERR_INVALID, "contexts need structured replies");
    if (!names_export(option, name))
        return refuse_name(option);
    if (!is_list)
        session->contexts = matches;
    for (unsigned i = 0; i < session->export->context_count; i++) {
        const be32_t id = be32_make(is_list ? 0 : i);
        if ((matches >> i & 1) != 0 &&
            !reply(option, NBD_REP_META_CONTEXT, &id, sizeof(id), session->export->contexts[i]))
            return STEP_END;
    }
    return conclude(option, NBD_REP_ACK, "");
}

static enum step answer(struct option *option, uint32_t client_flags)
{
    switch (option->number) {
    case NBD_OPT_EXPORT_NAME:
        return open_by_name(option, (client_flags & NBD_FLAG_NO_ZEROES) == 0);
    case NBD_OPT_ABORT:
        conclude(option, NBD_REP_ACK, "");
        return STEP_END;
    case NBD_OPT_LIST:
        return list_exports(option);
    case NBD_OPT_INFO:
    case NBD_OPT_GO:
        return describe_export(option);
    case NBD_OPT_STRUCTURED_REPLY:
        if (!is_well_formed(option))
            return refuse_malformed(option);
        option->session->is_structured = true;
        return conclude(option, NBD_REP_ACK, "");
    case NBD_OPT_LIST_META_CONTEXT:
    case NBD_OPT_SET_META_CONTEXT:
        return answer_contexts(option);
    default:
        return conclude(option, NBD_REP_ERR_UNSUP, "");
    }
}

static enum step take_option(struct nbd_session *session, uint32_t client_flags)
{
    struct nbd_peer *peer = session->peer;
    struct nbd_option_wire head;
    if (!peer->receive(peer, &head, sizeof(head)))
        return STEP_END;
    size_t length = be32_get(head.length);
    if (be64_get(head.magic) != NBD_OPTION_MAGIC)
        return end_for(session, "it sent an option with an invalid magic number");
    if (length > OPTION_BYTES_MAX)
        return end_for(session, "it sent an option of more than 64 KiB");
    CLEANUP_FREE uint8_t *data = memory_new(length + 1);
    struct option option = {session, be32_get(head.option), data, length, false};
    return peer->receive(peer, data, length) ? answer(&option, client_flags) : STEP_END;
}

bool nbd_session_negotiate(struct nbd_session *session)
{
    const uint16_t flags = NBD_FLAG_FIXED_NEWSTYLE | NBD_FLAG_NO_ZEROES;
    const struct nbd_greeting_wire greeting = {be64_make(NBD_MAGIC), be64_make(NBD_OPTION_MAGIC),
                                               be16_make(flags)};
    struct nbd_peer *peer = session->peer;
    be32_t client;
    if (!peer->send(peer, &greeting, sizeof(greeting)) ||
        !peer->receive(peer, &client, sizeof(client)))
        return false;
    enum step step = (be32_get(client) & ~(uint32_t)flags) == 0
                         ? STEP_NEXT_OPTION
                         : end_for(session, "it sent unknown handshake flags");
    while (step == STEP_NEXT_OPTION)
        step = take_option(session, be32_get(client));
    return step == STEP_TRANSMIT;
}

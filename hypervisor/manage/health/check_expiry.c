// SPDX-License-Identifier: Apache-2.0
// What stops working on a certain day: the web service's certificate, and API tokens.
#include "base/host/clock.h"
#include "base/host/local_socket.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/health/checks.h"
#include "hypervisor/manage/health/health.h"
#include "hypervisor/store/record.h"
#include "hypervisor/store/store.h"

#define DAY_MS UINT64_C(86400000)

enum {
    NOTICE_DAYS = 14,
    // A token for a shorter time is meant to run out, and one that nobody misses is forgotten.
    LASTING_TOKEN_DAYS = 30,
    EXPIRED_TOKEN_DAYS = 7,
};

static void describe(uint64_t expires_ms, uint64_t now_ms, struct text *detail)
{
    if (now_ms >= expires_ms)
        text_add(detail, "it has expired");
    else
        text_add(detail, "it expires within %llu h",
                 (unsigned long long)((expires_ms - now_ms) * 24 / DAY_MS) + 1);
}

void judge_certificate(struct json_object *report, const char *host, uint64_t expires_ms,
                       uint64_t now_ms)
{
    TEXT(detail, 64);
    describe(expires_ms, now_ms, &detail);
    const struct condition about = {
        .kind = KIND_CERTIFICATE_EXPIRING,
        .level = now_ms >= expires_ms ? LEVEL_ERROR : LEVEL_WARNING,
        .source = report_add_source(report, "certificate of %s", host),
        .host = host,
        .detail = detail.bytes,
        .remedy = "Run `lunvm-web certificate set` there, or `lunvm-web certificate reset` for a "
                  "self-signed one"};
    if (now_ms + NOTICE_DAYS * DAY_MS >= expires_ms)
        report_add(report, &about, "the web service of %s needs a new certificate", host);
}

void check_certificate(struct json_object *report, const char *host)
{
    report_add_source(report, "certificate of %s", host);
    if (!local_socket_is_bound(HEALTH_CERTIFICATE_SOCKET))
        return;
    CLEANUP_JSON struct json_object *served = json_object_from_file(HEALTH_CERTIFICATE);
    if (served != NULL)
        judge_certificate(report, host, json_number(served, "expires_ms"),
                          clock_now_ms(CLOCK_REALTIME));
    else
        report_add_unchecked(report, host, "its certificate",
                             "lunvm-web has not recorded it; restart that service");
}

void judge_token(struct json_object *report, struct json_object *token, uint64_t now_ms)
{
    uint64_t expires_ms = json_number(token, "expires_ms");
    TEXT(detail, 64);
    TEXT(remedy, 160);
    if (expires_ms < json_number(token, "created_ms") + LASTING_TOKEN_DAYS * DAY_MS ||
        now_ms + NOTICE_DAYS * DAY_MS < expires_ms ||
        now_ms >= expires_ms + EXPIRED_TOKEN_DAYS * DAY_MS)
        return;
    describe(expires_ms, now_ms, &detail);
    text_add(&remedy, "Give its program a new token, and run `lunvm-web token revoke %s`",
             json_text(token, "id"));
    const struct condition about = {.kind = KIND_TOKEN_EXPIRING,
                                    .source = "tokens",
                                    .detail = detail.bytes,
                                    .remedy = remedy.bytes};
    report_add(report, &about, "the API token %s of %s must be replaced", json_text(token, "name"),
               json_text(token, "user"));
}

// A damaged record is no token, so it cannot expire.
static bool judge_tokens(struct json_object *report, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    STORE(store);
    if (!record_list(&token_records, &ids, why) || !store_open(&store, why))
        return false;
    for (size_t i = 0; i < ids.count; i++) {
        RECORD(record);
        text_init(why, why->bytes, why->capacity);
        if (!record_find_in(&record, &store, &token_records, ids.each[i], why) &&
            !record.is_damaged)
            return false;
        judge_token(report, record.value, clock_now_ms(CLOCK_REALTIME));
    }
    return true;
}

void check_tokens(struct json_object *report, const char *host)
{
    TEXT(why, STORE_WHY_BYTES);
    if (judge_tokens(report, &why))
        report_add_source(report, "tokens");
    else
        report_add_unchecked(report, host, "the tokens", why.bytes);
}

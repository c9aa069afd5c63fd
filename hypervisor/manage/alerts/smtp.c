// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/smtp.h"

#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/clock.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/alerts/destination.h"
#include "hypervisor/manage/alerts/ehlo_name.h"
#include "hypervisor/manage/alerts/message.h"
#include "hypervisor/manage/alerts/transfer.h"

enum { URL_BYTES = 600, REPLY_BYTES = 256, WHY_BYTES = 1024, SUBMISSION_PORT = 587 };
enum { SMTP_TEMPORARY = 400, SMTP_PERMANENT = 500 };

// libcurl tries only the strongest that is offered, even if that needs a Kerberos ticket. A login
// is always within TLS, so those that work with any store of passwords come first.
static const char *const mechanisms[] = {"PLAIN",      "LOGIN", "CRAM-MD5",
                                         "DIGEST-MD5", "NTLM",  "GSSAPI"};
enum { MECHANISMS = sizeof(mechanisms) / sizeof(mechanisms[0]) };

struct session {
    const struct destination *destination;
    const char *url;
    char *mail;
    bool is_strict;
    uint64_t deadline_ms;
    bool is_offered[MECHANISMS];
    // Of the last attempt:
    char refusal[REPLY_BYTES]; // the server's last negative reply
    bool has_sent_data;
};

static size_t take_reply(char *bytes, size_t size, size_t count,
                         void *context) // NOLINT: libcurl's type
{
    struct session *session = context;
    TEXT(line, REPLY_BYTES);
    text_add(&line, "%.*s", (int)(size * count), bytes);
    line.bytes[strcspn(line.bytes, "\r\n")] = '\0';
    if (strtol(line.bytes, NULL, 10) >= SMTP_TEMPORARY)
        text_copy(session->refusal, REPLY_BYTES, line.bytes);
    char *rest = strcasestr(line.bytes, "AUTH ");
    while (rest != NULL) {
        const char *word = strsep(&rest, " ");
        for (unsigned i = 0; i < MECHANISMS; i++)
            session->is_offered[i] |= strcasecmp(word, mechanisms[i]) == 0;
    }
    return size * count;
}

static void choose_server(CURL *curl, const struct session *session, const char *mechanism)
{
    const struct destination *destination = session->destination;
    const char *colon = strrchr(destination->server, ':');
    TEXT(login, REPLY_BYTES);
    curl_easy_setopt(curl, CURLOPT_URL, session->url);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "smtp,smtps");
    curl_easy_setopt(curl, CURLOPT_HTTPPROXYTUNNEL, 1L);
    if (strcmp(destination->security, "none") != 0)
        curl_easy_setopt(curl, CURLOPT_USE_SSL, (long)CURLUSESSL_ALL);
    if (strcmp(destination->security, "starttls") == 0 &&
        (colon == NULL || strchr(colon, ']') != NULL))
        curl_easy_setopt(curl, CURLOPT_PORT, (long)SUBMISSION_PORT);
    if (destination->user[0] == '\0')
        return;
    text_add(&login, "AUTH=%s", mechanism);
    curl_easy_setopt(curl, CURLOPT_LOGIN_OPTIONS, login.bytes);
    curl_easy_setopt(curl, CURLOPT_USERNAME, destination->user);
    curl_easy_setopt(curl, CURLOPT_PASSWORD, destination->password);
}

static CURLcode attempt(struct session *session, const char *mechanism, struct text *why)
{
    const struct destination *destination = session->destination;
    const uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
    struct curl_slist *recipients = NULL;
    FILE *input = fmemopen(session->mail, strlen(session->mail), "r");
    CURL *curl = curl_easy_init();
    CHECK(input != NULL && curl != NULL);
    for (size_t i = 0; i < destination->to.count; i++)
        recipients = curl_slist_append(recipients, destination->to.each[i]);
    choose_server(curl, session, mechanism);
    curl_easy_setopt(curl, CURLOPT_MAIL_FROM, destination->from);
    curl_easy_setopt(curl, CURLOPT_MAIL_RCPT, recipients);
    curl_easy_setopt(curl, CURLOPT_MAIL_RCPT_ALLLOWFAILS, session->is_strict ? 0L : 1L);
    curl_easy_setopt(curl, CURLOPT_UPLOAD, 1L);
    curl_easy_setopt(curl, CURLOPT_READDATA, input);
    curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, take_reply);
    curl_easy_setopt(curl, CURLOPT_HEADERDATA, session);
    session->refusal[0] = '\0';
    CURLcode code =
        transfer_perform(curl, destination, MAX(session->deadline_ms, now_ms + 1) - now_ms, why);
    session->has_sent_data = ftell(input) > 0;
    curl_easy_cleanup(curl);
    curl_slist_free_all(recipients);
    (void)fclose(input);
    return code;
}

static enum delivery judge(const struct session *session, CURLcode code, struct text *why)
{
    long reply = strtol(session->refusal, NULL, 10);
    if (reply != 0) {
        text_add(why, " (the server has replied: ");
        escape_add(why, session->refusal);
        text_add(why, ")");
    }
    if (session->has_sent_data)
        return DELIVERY_REJECTED;
    if (code == CURLE_SEND_ERROR && reply != 0)
        return reply >= SMTP_PERMANENT ? DELIVERY_REFUSED : DELIVERY_DEFERRED;
    return DELIVERY_FAILED;
}

// The first attempt also learns what the server offers.
static enum delivery try_mechanisms(struct session *session, struct text *why)
{
    long denial = 0; // only its number, because its text may quote the password
    for (unsigned i = 0; i < MECHANISMS; i++) {
        TEXT(failure, WHY_BYTES);
        if (i > 0 && !session->is_offered[i])
            continue;
        CURLcode code = attempt(session, mechanisms[i], &failure);
        if (code == CURLE_OK)
            return DELIVERY_SENT;
        if (code == CURLE_LOGIN_DENIED || code == CURLE_AUTH_ERROR) {
            denial = denial != 0 ? denial : strtol(session->refusal, NULL, 10);
        } else if (denial == 0 || code != CURLE_OPERATION_TIMEDOUT || session->has_sent_data) {
            text_fail(why, CODE_DELIVERY, "%s", failure.bytes);
            return judge(session, code, why);
        }
    }
    if (denial != 0)
        text_fail(why, CODE_DELIVERY, "Login denied (the server has replied: %ld)", denial);
    else
        text_fail(why, CODE_DELIVERY, "the server offers no login with a password");
    return DELIVERY_FAILED;
}

enum delivery smtp_send(const struct destination *destination, struct json_object *batch,
                        bool is_strict, struct text *why)
{
    CLEANUP_FREE char *mail = message_make_mail(destination, batch);
    TEXT(url, URL_BYTES);
    text_add(&url, "%s://%s/", strcmp(destination->security, "tls") == 0 ? "smtps" : "smtp",
             destination->server);
    // libcurl greets with the path, and without one cuts the host's name at its first dot.
    if (destination->ehlo[0] != '\0')
        text_add(&url, "%s", destination->ehlo);
    else
        ehlo_name_add(&url);
    struct session session = {.destination = destination,
                              .url = url.bytes,
                              .mail = mail,
                              .is_strict = is_strict,
                              .deadline_ms =
                                  clock_now_ms(CLOCK_MONOTONIC) + (uint64_t)DELIVERY_S * 1000};
    return try_mechanisms(&session, why);
}

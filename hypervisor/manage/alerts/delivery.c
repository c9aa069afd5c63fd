// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/delivery.h"

#include <curl/curl.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/alerts/destination.h"
#include "hypervisor/manage/alerts/message.h"

enum {
    URL_BYTES = 300,
    SUBMISSION_PORT = 587,
    HTTP_OK = 200,
    HTTP_REDIRECT = 300,
    HTTP_ERROR = 400,
    SMTP_TEMPORARY = 400,
    SMTP_PERMANENT = 500,
};

static size_t discard(char *bytes, size_t size, size_t count,
                      void *context) // NOLINT: libcurl's type
{
    (void)bytes;
    (void)context;
    return size * count;
}

static CURLcode perform(CURL *curl, const struct destination *destination, struct text *why)
{
    char error[CURL_ERROR_SIZE] = "";
    bool verifies = destination->verify;
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, error);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, discard);
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long)DELIVERY_S);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYPEER, verifies ? 1L : 0L);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, verifies ? 2L : 0L);
    CURLcode code = curl_easy_perform(curl);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, NULL);
    if (code != CURLE_OK)
        text_fail(why, CODE_DELIVERY, "%s", error[0] != '\0' ? error : curl_easy_strerror(code));
    return code;
}

static void choose_server(CURL *curl, const struct destination *destination)
{
    const char *server = destination->server, *colon = strrchr(server, ':');
    const char *security = destination->security;
    bool is_plain = strcmp(security, "none") == 0, is_wrapped = strcmp(security, "tls") == 0;
    TEXT(url, URL_BYTES);
    text_add(&url, "%s://%s", is_wrapped ? "smtps" : "smtp", server);
    curl_easy_setopt(curl, CURLOPT_URL, url.bytes);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "smtp,smtps");
    if (!is_plain)
        curl_easy_setopt(curl, CURLOPT_USE_SSL, (long)CURLUSESSL_ALL);
    if (!is_plain && !is_wrapped && (colon == NULL || strchr(colon, ']') != NULL))
        curl_easy_setopt(curl, CURLOPT_PORT, (long)SUBMISSION_PORT);
    curl_easy_setopt(curl, CURLOPT_USERNAME,
                     destination->user[0] != '\0' ? destination->user : NULL);
    curl_easy_setopt(curl, CURLOPT_PASSWORD,
                     destination->user[0] != '\0' ? destination->password : NULL);
}

static enum delivery send_mail(CURL *curl, const struct destination *destination,
                               struct json_object *batch, struct text *why)
{
    CLEANUP_FREE char *mail = message_make_mail(destination, batch);
    struct curl_slist *recipients = NULL;
    FILE *input = fmemopen(mail, strlen(mail), "r");
    CHECK(input != NULL);
    for (size_t i = 0; i < destination->to.count; i++)
        recipients = curl_slist_append(recipients, destination->to.each[i]);
    choose_server(curl, destination);
    curl_easy_setopt(curl, CURLOPT_MAIL_FROM, destination->from);
    curl_easy_setopt(curl, CURLOPT_MAIL_RCPT, recipients);
    curl_easy_setopt(curl, CURLOPT_UPLOAD, 1L);
    curl_easy_setopt(curl, CURLOPT_READDATA, input);
    CURLcode code = perform(curl, destination, why);
    long reply = 0;
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &reply);
    if (code != CURLE_OK && reply >= SMTP_TEMPORARY)
        text_add(why, " (the server's last reply was %ld)", reply);
    curl_slist_free_all(recipients);
    (void)fclose(input);
    if (code == CURLE_SEND_ERROR && reply >= SMTP_TEMPORARY)
        return reply >= SMTP_PERMANENT ? DELIVERY_REFUSED : DELIVERY_DEFERRED;
    return code == CURLE_OK ? DELIVERY_SENT : DELIVERY_FAILED;
}

static enum delivery send_webhook(CURL *curl, const struct destination *destination,
                                  struct json_object *batch, struct text *why)
{
    CLEANUP_FREE char *body = message_make_webhook(batch);
    struct curl_slist *headers = curl_slist_append(NULL, "Content-Type: application/json");
    long status = 0;
    curl_easy_setopt(curl, CURLOPT_URL, destination->url);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(curl, CURLOPT_USERAGENT, "lunvm");
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_POSTFIELDS, body);
    bool has_reply = perform(curl, destination, why) == CURLE_OK;
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    curl_slist_free_all(headers);
    bool is_accepted = status >= HTTP_OK && status < HTTP_REDIRECT;
    if (has_reply && !is_accepted)
        text_fail(why, CODE_DELIVERY, "the receiver has answered with status %ld%s", status,
                  status < HTTP_ERROR ? ", and redirects are not followed" : "");
    return has_reply && is_accepted ? DELIVERY_SENT : DELIVERY_FAILED;
}

enum delivery delivery_send(struct json_object *stored, struct json_object *batch, bool is_strict,
                            struct text *why)
{
    DESTINATION(destination);
    if (!destination_read(stored, &destination, why))
        return DELIVERY_FAILED;
    CURL *curl = curl_easy_init();
    CHECK(curl != NULL);
    curl_easy_setopt(curl, CURLOPT_MAIL_RCPT_ALLLOWFAILS, is_strict ? 0L : 1L);
    enum delivery result = destination_is_mail(&destination)
                               ? send_mail(curl, &destination, batch, why)
                               : send_webhook(curl, &destination, batch, why);
    curl_easy_cleanup(curl);
    return result;
}

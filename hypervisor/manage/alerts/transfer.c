// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/transfer.h"

#include <string.h>

#include "base/check.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/alerts/destination.h"

enum {
    HTTP_OK = 200,
    HTTP_REDIRECT = 300,
    HTTP_ERROR = 400,
    HTTP_UNAUTHORIZED = 401,
    HTTP_NOT_FOUND = 404,
    HTTP_PROXY_LOGIN = 407,
    HTTP_TOO_MANY = 429,
    HTTP_UNAVAILABLE = 503,
};

static size_t discard(char *bytes, size_t size, size_t count,
                      void *context) // NOLINT: libcurl's type
{
    (void)bytes;
    (void)context;
    return size * count;
}

// Empty values keep libcurl from reading the environment.
static void choose_proxy(CURL *curl, const struct destination *destination)
{
    char login[sizeof(destination->proxy_login)], *password = login;
    curl_easy_setopt(curl, CURLOPT_PROXY, destination->proxy);
    curl_easy_setopt(curl, CURLOPT_NOPROXY, "");
    if (destination->proxy_login[0] == '\0')
        return;
    text_copy(login, sizeof(login), destination->proxy_login);
    const char *user = strsep(&password, ":");
    curl_easy_setopt(curl, CURLOPT_PROXYUSERNAME, user);
    curl_easy_setopt(curl, CURLOPT_PROXYPASSWORD, password);
}

CURLcode transfer_perform(CURL *curl, const struct destination *destination, uint64_t limit_ms,
                          struct text *why)
{
    char error[CURL_ERROR_SIZE] = "";
    choose_proxy(curl, destination);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, error);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, discard);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)limit_ms);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYPEER, destination->verify ? 1L : 0L);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, destination->verify ? 2L : 0L);
    CURLcode code = curl_easy_perform(curl);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, NULL);
    if (code != CURLE_OK)
        text_fail(why, CODE_DELIVERY, "%s", error[0] != '\0' ? error : curl_easy_strerror(code));
    return code;
}

// Receivers do not agree on a status for a body that they dislike, so this lists the other causes.
enum delivery transfer_judge_status(long status, struct text *why)
{
    if (status >= HTTP_OK && status < HTTP_REDIRECT)
        return DELIVERY_SENT;
    text_fail(why, CODE_DELIVERY, "the receiver has answered with status %ld%s", status,
              status < HTTP_ERROR ? ", and redirects are not followed" : "");
    bool is_general = status < HTTP_ERROR || status == HTTP_UNAUTHORIZED ||
                      status == HTTP_NOT_FOUND || status == HTTP_PROXY_LOGIN ||
                      status == HTTP_TOO_MANY || status == HTTP_UNAVAILABLE;
    return is_general ? DELIVERY_FAILED : DELIVERY_REJECTED;
}

enum delivery transfer_post(const struct destination *destination, const char *url,
                            const char *body, struct text *why)
{
    CURL *curl = curl_easy_init();
    struct curl_slist *headers = curl_slist_append(NULL, "Content-Type: application/json");
    long status = 0;
    curl_off_t sent_bytes = 0;
    CHECK(curl != NULL);
    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(curl, CURLOPT_USERAGENT, "lunvm");
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_POSTFIELDS, body);
    CURLcode code = transfer_perform(curl, destination, (uint64_t)DELIVERY_S * 1000, why);
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_getinfo(curl, CURLINFO_SIZE_UPLOAD_T, &sent_bytes);
    curl_easy_cleanup(curl);
    curl_slist_free_all(headers);
    if (code == CURLE_OK)
        return transfer_judge_status(status, why);
    // Some just close the connection, or stop reading.
    return sent_bytes > 0 || code == CURLE_SEND_ERROR ? DELIVERY_REJECTED : DELIVERY_FAILED;
}

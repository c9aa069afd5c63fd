// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/destination.h"

#include <curl/curl.h>
#include <string.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/alerts/ehlo_name.h"
#include "hypervisor/manage/alerts/pagerduty.h"
#include "hypervisor/store/layout.h"

#define BLANKS       " \t\r\n"
#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

enum {
    NAME_BYTES_MAX = DESTINATION_WORD_BYTES - 1,
    ADDRESS_BYTES_MAX = DESTINATION_ADDRESS_BYTES - 1
};
enum { VALUE_BYTES = 4096, PROBLEM_BYTES = 200 };

#define MEMBER(field, type) LAYOUT_MEMBER(struct destination, field, type)

const struct layout destination_layout = LAYOUT(
    struct destination, MEMBER(name, LAYOUT_TEXT), MEMBER(type, LAYOUT_TEXT),
    MEMBER(level, LAYOUT_TEXT),
    LAYOUT_MEMBER(struct destination, verify, LAYOUT_FLAG, .is_required = true),
    MEMBER(added_ms, LAYOUT_NUMBER), MEMBER(to, LAYOUT_TEXTS), MEMBER(from, LAYOUT_TEXT),
    MEMBER(server, LAYOUT_TEXT), MEMBER(security, LAYOUT_TEXT), MEMBER(user, LAYOUT_TEXT),
    MEMBER(password, LAYOUT_TEXT), MEMBER(url, LAYOUT_TEXT), MEMBER(service_url, LAYOUT_TEXT),
    MEMBER(ehlo, LAYOUT_TEXT), MEMBER(proxy, LAYOUT_TEXT), MEMBER(proxy_login, LAYOUT_TEXT));

void destination_release(struct destination *destination)
{
    layout_release(&destination_layout, destination);
}

bool destination_read(struct json_object *stored, struct destination *destination, struct text *why)
{
    TEXT(problem, PROBLEM_BYTES);
    if (layout_read(&destination_layout, stored, destination, &problem))
        return true;
    text_fail(why, CODE_FILE, "the destination '%.80s' is damaged (%s); remove it and add it again",
              json_text(stored, "name"), problem.bytes);
    return false;
}

int level_rank(const char *level)
{
    return strcmp(level, "info") == 0      ? RANK_INFO
           : strcmp(level, "warning") == 0 ? RANK_WARNING
                                           : RANK_ERROR;
}

// --- values --------------------------------------------------------------------------------------

static char *trim(char *text)
{
    size_t length = strlen(text);
    while (length > 0 && strchr(BLANKS, text[length - 1]) != NULL)
        text[--length] = '\0';
    return text + strspn(text, BLANKS);
}

static char *copy_trimmed(const char *text, char copy[VALUE_BYTES])
{
    text_copy(copy, VALUE_BYTES, text);
    return trim(copy);
}

static bool consists_of(const char *text, const char *characters)
{
    return text[0] != '\0' && text[strspn(text, characters)] == '\0';
}

static bool take_choice(char chosen[DESTINATION_WORD_BYTES], const char *member, const char *value,
                        const char *choices, struct text *why)
{
    char typed[VALUE_BYTES], all[NAME_BYTES_MAX];
    if (value == NULL)
        return true;
    text_copy(all, sizeof(all), choices);
    for (char *rest = all; rest != NULL;) {
        const char *choice = strsep(&rest, "|");
        if (strcasecmp(choice, copy_trimmed(value, typed)) == 0) {
            text_copy(chosen, DESTINATION_WORD_BYTES, choice);
            return true;
        }
    }
    text_fail(why, CODE_USAGE, "invalid value '%.40s' for %s: choose %s", value, member, choices);
    return false;
}

static bool take_verify(struct destination *destination, const char *value, struct text *why)
{
    char chosen[DESTINATION_WORD_BYTES];
    if (value == NULL)
        return true;
    if (!take_choice(chosen, "verify", value, "on|off", why))
        return false;
    destination->verify = strcmp(chosen, "on") == 0;
    return true;
}

// --- mail ----------------------------------------------------------------------------------------

// Of "a@example.org" or "Ann <a@example.org>". The result is safe in a header and in SMTP.
static const char *parse_address(char *text, struct text *why)
{
    char *address = trim(text), *bracket = strrchr(address, '<');
    size_t length = strlen(address);
    if (bracket != NULL && address[length - 1] == '>') {
        address[length - 1] = '\0';
        address = trim(bracket + 1);
    }
    const char *at = strchr(address, '@');
    if (at != NULL && at != address && strlen(address) <= ADDRESS_BYTES_MAX &&
        address + strspn(address, ALPHANUMERIC ".!#$%&'*+/=?^_`{|}~-") == at &&
        consists_of(at + 1, ALPHANUMERIC ".-"))
        return address;
    text_fail(why, CODE_USAGE, "invalid mail address '%.80s' (example: ops@example.org)", address);
    return NULL;
}

static bool take_recipients(struct destination *destination, const char *value, struct text *why)
{
    char copy[VALUE_BYTES];
    paths_deinit(&destination->to);
    destination->to = (struct paths){.count = 0};
    for (char *rest = copy_trimmed(value, copy); rest != NULL;) {
        char *part = trim(strsep(&rest, ",;\n"));
        const char *address = *part != '\0' ? parse_address(part, why) : "";
        if (address == NULL)
            return false;
        if (*address != '\0')
            paths_add(&destination->to, address);
    }
    if (destination->to.count <= DESTINATION_RECIPIENTS_MAX && strlen(value) < VALUE_BYTES)
        return true;
    text_fail(why, CODE_USAGE, "a destination has at most %d recipients, in %d bytes",
              DESTINATION_RECIPIENTS_MAX, VALUE_BYTES - 1);
    return false;
}

static bool take_sender(struct destination *destination, const char *value, struct text *why)
{
    char copy[VALUE_BYTES];
    const char *address = parse_address(copy_trimmed(value, copy), why);
    if (address != NULL)
        text_copy(destination->from, sizeof(destination->from), address);
    return address != NULL;
}

// Appends the scheme, the host and the port. False if it is no URL with a host.
static bool add_origin(struct text *origin, const char *url)
{
    char *scheme = NULL, *host = NULL, *port = NULL;
    CURLU *parsed = curl_url();
    bool is_valid = curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK &&
                    curl_url_get(parsed, CURLUPART_SCHEME, &scheme, 0) == CURLUE_OK &&
                    curl_url_get(parsed, CURLUPART_HOST, &host, 0) == CURLUE_OK;
    curl_url_get(parsed, CURLUPART_PORT, &port, 0);
    if (is_valid)
        text_add(origin, "%s://%s%s%s", scheme, host, port ? ":" : "", port ? port : "");
    curl_free(scheme);
    curl_free(host);
    curl_free(port);
    curl_url_cleanup(parsed);
    return is_valid;
}

static bool take_server(struct destination *destination, const char *value, struct text *why)
{
    char copy[VALUE_BYTES];
    const char *server = copy_trimmed(value, copy);
    TEXT(url, VALUE_BYTES);
    TEXT(ignored, 1); // it takes the origin, which is only parsed here
    text_add(&url, "smtp://%s", server);
    text_copy(destination->server, sizeof(destination->server), server);
    if (consists_of(server, ALPHANUMERIC "._-:[]") && strlen(server) <= ADDRESS_BYTES_MAX &&
        add_origin(&ignored, url.bytes))
        return true;
    text_fail(why, CODE_USAGE,
              "invalid mail server: give HOST or HOST:PORT (example: mail.example.org:25)");
    return false;
}

static bool take_ehlo(struct destination *destination, const char *value, struct text *why)
{
    char copy[VALUE_BYTES];
    const char *name = copy_trimmed(value, copy);
    text_copy(destination->ehlo, sizeof(destination->ehlo), name);
    if (*name == '\0' || ehlo_name_is_qualified(name))
        return true;
    text_fail(why, CODE_USAGE, "invalid name '%.80s' for EHLO (example: vm.example.org)", name);
    return false;
}

static bool take_login(struct destination *destination, const struct destination_wish *wish,
                       struct text *why)
{
    char copy[VALUE_BYTES];
    const char *user = wish->user != NULL ? copy_trimmed(wish->user, copy) : NULL;
    if (user != NULL)
        text_copy(destination->user, sizeof(destination->user), user);
    if (user != NULL && *user == '\0')
        destination->password[0] = '\0';
    if (wish->password != NULL)
        text_copy(destination->password, sizeof(destination->password), wish->password);
    if (strpbrk(destination->user, "\r\n") == NULL &&
        strpbrk(destination->password, "\r\n") == NULL &&
        (user == NULL || strlen(user) <= ADDRESS_BYTES_MAX))
        return true;
    text_fail(why, CODE_USAGE,
              "the user and the password are one line each, the user of at most %d bytes",
              ADDRESS_BYTES_MAX);
    return false;
}

static const char *find_mail_problem(const struct destination *destination,
                                     bool needs_password_again)
{
    bool has_user = destination->user[0] != '\0';
    if (destination->to.count == 0)
        return "mail needs a recipient";
    if (destination->server[0] == '\0')
        return "mail needs a server";
    if (has_user != (destination->password[0] != '\0'))
        return "a login needs both a user and a password";
    if (has_user && strcmp(destination->security, "none") == 0)
        return "a password is not sent without encryption; choose starttls or tls";
    return has_user && needs_password_again
               ? "give the password again, because the server or its verification changes"
               : NULL;
}

// Changing the settings must not be a way to have the stored password sent elsewhere.
static bool change_mail(struct destination *destination, const struct destination_wish *wish,
                        struct text *why)
{
    bool was_verified = destination->verify;
    TEXT(server, VALUE_BYTES);
    text_add(&server, "%s", destination->server);
    if (!take_verify(destination, wish->verify, why) ||
        !take_choice(destination->security, "security", wish->security, DESTINATION_SECURITIES,
                     why) ||
        (wish->to != NULL && !take_recipients(destination, wish->to, why)) ||
        (wish->from != NULL && !take_sender(destination, wish->from, why)) ||
        (wish->server != NULL && !take_server(destination, wish->server, why)) ||
        (wish->ehlo != NULL && !take_ehlo(destination, wish->ehlo, why)) ||
        !take_login(destination, wish, why))
        return false;
    bool is_exposed =
        strcmp(server.bytes, destination->server) != 0 || (was_verified && !destination->verify);
    const char *problem = find_mail_problem(destination, is_exposed && wish->password == NULL);
    if (problem != NULL)
        text_fail(why, CODE_USAGE, "%s", problem);
    else if (destination->from[0] == '\0')
        text_copy(destination->from, sizeof(destination->from), destination->to.each[0]);
    return problem == NULL;
}

// --- URLs ----------------------------------------------------------------------------------------

static bool has_scheme(const char *url, const char *scheme)
{
    return strncasecmp(url, scheme, strlen(scheme)) == 0;
}

static bool add_http_origin(struct text *origin, const char *url)
{
    return add_origin(origin, url) && (has_scheme(url, "https:") || has_scheme(url, "http:"));
}

// What looks like the host in a URL of apprise is often a token. apprise.h checks the rest.
static bool add_apprise_origin(struct text *origin, const char *url)
{
    size_t scheme = strspn(url, ALPHANUMERIC);
    if (has_scheme(url, "http"))
        return add_http_origin(origin, url);
    text_add(origin, "%.*s://", (int)scheme, url);
    return scheme > 0 && has_scheme(url + scheme, "://") && strpbrk(url, BLANKS) == NULL;
}

static bool take_url(struct destination *destination, const char *value, struct text *why)
{
    char copy[VALUE_BYTES];
    const char *url = copy_trimmed(value, copy);
    bool is_webhook = destination_is(destination, "webhook");
    bool is_apprise = destination_is(destination, "apprise");
    struct pagerduty service;
    TEXT(origin, VALUE_BYTES);
    text_copy(is_webhook ? destination->url : destination->service_url, sizeof(destination->url),
              url);
    if (destination_is(destination, "pagerduty")) {
        if (!pagerduty_parse(url, &service, why))
            return false;
        url = service.url;
    }
    if (is_apprise ? add_apprise_origin(&origin, url) : add_http_origin(&origin, url)) {
        text_copy(destination->server, sizeof(destination->server), is_webhook ? "" : origin.bytes);
        return true;
    }
    text_fail(
        why, CODE_USAGE, "%s",
        is_apprise
            ? "invalid URL for apprise: give one, without spaces (example: discord://ID/TOKEN)"
            : "invalid URL of a webhook: it must begin with https:// or http://, and have no "
              "spaces; other URLs need the type apprise");
    return false;
}

// --- the proxy -----------------------------------------------------------------------------------

// libcurl and Python assume different ports, so it has to be given.
static bool is_proxy(const char *url)
{
    TEXT(origin, VALUE_BYTES);
    return strlen(url) <= ADDRESS_BYTES_MAX && add_http_origin(&origin, url) &&
           strcasecmp(origin.bytes, url) == 0 && consists_of(strrchr(url, ':') + 1, "0123456789");
}

static bool take_proxy(struct destination *destination, const char *value, struct text *why)
{
    char copy[VALUE_BYTES], *url = copy_trimmed(value, copy);
    size_t length = strlen(url);
    if (length > 1 && url[length - 1] == '/')
        url[length - 1] = '\0';
    if (strcmp(url, destination->proxy) != 0)
        destination->proxy_login[0] = '\0';
    text_copy(destination->proxy, sizeof(destination->proxy), url);
    if (length == 0 || is_proxy(url))
        return true;
    text_fail(
        why, CODE_USAGE,
        "invalid proxy: give http://HOST:PORT or https://HOST:PORT, and its login separately");
    return false;
}

static bool take_proxy_login(struct destination *destination, const char *login, struct text *why)
{
    text_copy(destination->proxy_login, sizeof(destination->proxy_login), login);
    if (*login == '\0' || (destination->proxy[0] != '\0' && strchr(login, ':') != NULL &&
                           strpbrk(login, "\r\n") == NULL))
        return true;
    text_fail(why, CODE_USAGE, "a proxy's login is one line, USER:PASSWORD, and needs a proxy");
    return false;
}

// The proxy if it could read the destination's secret, or else "".
static const char *find_reader(const struct destination *destination)
{
    bool is_mail = destination_is(destination, "mail");
    bool is_encrypted =
        is_mail || has_scheme(destination->url, "https:") ||
        (has_scheme(destination->server, "https:") && !destination_is(destination, "apprise"));
    bool has_secret = !is_mail || destination->password[0] != '\0';
    return has_secret && !(is_encrypted && destination->verify) ? destination->proxy : "";
}

// --- all destinations ----------------------------------------------------------------------------

bool destination_is(const struct destination *destination, const char *type)
{
    return strcmp(destination->type, type) == 0;
}

static const char *find_type_problem(const struct destination *destination,
                                     const struct destination_wish *wish)
{
    char copy[VALUE_BYTES];
    bool is_mail = destination_is(destination, "mail");
    bool is_for_mail = wish->to != NULL || wish->from != NULL || wish->server != NULL ||
                       wish->security != NULL || wish->user != NULL || wish->password != NULL ||
                       wish->ehlo != NULL;
    bool has_url =
        wish->url != NULL || destination->url[0] != '\0' || destination->service_url[0] != '\0';
    if (wish->type != NULL && strcasecmp(copy_trimmed(wish->type, copy), destination->type) != 0)
        return "a destination keeps its type; add another one";
    if (is_mail ? wish->url != NULL : is_for_mail)
        return "a destination has either a URL or the settings of mail";
    return is_mail || has_url ? NULL : "a destination of this type needs a URL or a key";
}

static bool take_settings(struct destination *destination, const struct destination_wish *wish,
                          struct text *why)
{
    if (!take_choice(destination->level, "level", wish->level, DESTINATION_LEVELS, why) ||
        (wish->proxy != NULL && !take_proxy(destination, wish->proxy, why)) ||
        (wish->proxy_login != NULL && !take_proxy_login(destination, wish->proxy_login, why)))
        return false;
    if (destination_is(destination, "mail"))
        return change_mail(destination, wish, why);
    return take_verify(destination, wish->verify, why) &&
           (wish->url == NULL || take_url(destination, wish->url, why));
}

static bool change(struct destination *destination, const struct destination_wish *wish,
                   struct text *why)
{
    char reader_before[DESTINATION_ADDRESS_BYTES];
    const char *problem = find_type_problem(destination, wish);
    if (problem != NULL) {
        text_fail(why, CODE_USAGE, "%s", problem);
        return false;
    }
    text_copy(reader_before, sizeof(reader_before), find_reader(destination));
    if (!take_settings(destination, wish, why))
        return false;
    const char *reader = find_reader(destination);
    if (*reader == '\0' || strcmp(reader, reader_before) == 0 || wish->url != NULL ||
        wish->password != NULL)
        return true;
    text_fail(why, CODE_USAGE, "give the %s again, because this proxy could read it",
              destination_is(destination, "mail") ? "password" : "URL");
    return false;
}

struct json_object *destination_change(struct json_object *stored,
                                       const struct destination_wish *wish, struct text *why)
{
    DESTINATION(destination);
    return destination_read(stored, &destination, why) && change(&destination, wish, why)
               ? layout_write(&destination_layout, &destination)
               : NULL;
}

struct json_object *destination_new(const char *name, const struct destination_wish *wish,
                                    struct text *why)
{
    DESTINATION(destination);
    char copy[VALUE_BYTES];
    name = copy_trimmed(name, copy);
    if (!consists_of(name, ALPHANUMERIC "._-") || name[0] == '.' || strlen(name) > NAME_BYTES_MAX) {
        text_fail(why, CODE_USAGE,
                  "a destination's name has 1 to %d letters, digits, '.', '_' and '-', and does "
                  "not begin with a dot",
                  NAME_BYTES_MAX);
        return NULL;
    }
    destination.stored = json_object_new_object(); // so that the other type's members are left out
    text_copy(destination.name, sizeof(destination.name), name);
    text_copy(destination.type, sizeof(destination.type), wish->url != NULL ? "webhook" : "mail");
    text_copy(destination.level, sizeof(destination.level), "warning");
    destination.verify = true;
    destination.added_ms = clock_now_ms(CLOCK_REALTIME);
    if (!take_choice(destination.type, "type", wish->type, DESTINATION_TYPES, why))
        return NULL;
    if (destination_is(&destination, "mail"))
        text_copy(destination.security, sizeof(destination.security), "starttls");
    return change(&destination, wish, why) ? layout_write(&destination_layout, &destination) : NULL;
}

bool destination_wants(struct json_object *destination, const char *level)
{
    return level_rank(level) >= level_rank(json_text(destination, "level"));
}

struct json_object *destination_describe(struct json_object *destination)
{
    static const char *const members[] = {"name",   "type",     "level", "verify", "to",   "from",
                                          "server", "security", "user",  "ehlo",   "proxy"};
    struct json_object *shown = json_object_new_object();
    TEXT(origin, VALUE_BYTES);
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        json_object_object_add(shown, members[i],
                               json_object_get(json_object_object_get(destination, members[i])));
    if (add_origin(&origin, json_text(destination, "url")))
        json_add_text(shown, "server", origin.bytes);
    json_add_flag(shown, "has_proxy_login", json_text(destination, "proxy_login")[0] != '\0');
    return shown;
}

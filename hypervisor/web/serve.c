// SPDX-License-Identifier: Apache-2.0
// Starts the service: prepares as root what the front needs, forks it, and becomes the broker.
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/escape.h"
#include "base/host/descriptors.h"
#include "base/host/local_socket.h"
#include "base/text.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/broker/state.h"
#include "hypervisor/web/commands.h"
#include "hypervisor/web/front/front.h"
#include "hypervisor/web/handlers/broker.h"
#include "hypervisor/web/tls/certificate.h"

#define DEFAULT_ADDRESS "127.0.0.1"
#define DEFAULT_PORT    "7443"
#define FRONT_USER      "lunvm-web"

enum { FILES_PER_CONNECTION = 5 };

int web_fail(const char *sentence)
{
    escape_fprintf(stderr, "lunvm-web: %s\n", sentence);
    return WEB_EXIT_FAILURE;
}

// --- the listener --------------------------------------------------------------------------------

struct endpoint {
    char host[NI_MAXHOST], port[8];
};

// ADDRESS, ADDRESS:PORT, [IPV6]:PORT, :PORT or PORT. Without an address it stays on loopback.
static bool parse_endpoint(const char *given, struct endpoint *endpoint, struct text *why)
{
    static const struct value_rule rule = {
        .name = "port", .example = DEFAULT_PORT, .min = 1, .max = UINT16_MAX};
    char copy[NI_MAXHOST], *host = copy;
    const char *port = DEFAULT_PORT;
    uint64_t number;
    struct text digits;
    text_copy(copy, sizeof(copy), given);
    char *colon = strrchr(copy, ':'), *bracket = strchr(copy, ']');
    if (copy[strspn(copy, "0123456789")] == '\0' && copy[0] != '\0') {
        port = given;
        copy[0] = '\0';
    } else if (colon != NULL && (bracket != NULL ? colon > bracket : colon == strchr(copy, ':'))) {
        *colon = '\0';
        port = colon + 1;
    }
    if (copy[0] == '[' && bracket != NULL) {
        *bracket = '\0';
        host++;
    }
    if (!value_parse_number(port, &rule, &number, why))
        return false;
    text_copy(endpoint->host, sizeof(endpoint->host), host[0] != '\0' ? host : DEFAULT_ADDRESS);
    text_init(&digits, endpoint->port, sizeof(endpoint->port));
    text_add(&digits, "%u", (unsigned)number);
    return true;
}

static int listen_at(const struct endpoint *endpoint, struct text *why)
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICSERV, .ai_socktype = SOCK_STREAM};
    const int on = 1, off = 0;
    struct addrinfo *found;
    int error = getaddrinfo(endpoint->host, endpoint->port, &hints, &found);
    if (error != 0) {
        text_add(why, "cannot listen on '%s': %s", endpoint->host, gai_strerror(error));
        return -1;
    }
    int listener = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    if (found->ai_family == AF_INET6)
        setsockopt(listener, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off));
    if (listener < 0 || bind(listener, found->ai_addr, found->ai_addrlen) != 0 ||
        listen(listener, WEB_CONNECTIONS) != 0) {
        text_add(why, "cannot listen on %s, port %s: %s", endpoint->host, endpoint->port,
                 strerror(errno));
        cleanup_close_descriptor(&listener);
        listener = -1;
    }
    freeaddrinfo(found);
    return listener;
}

// --- what the front needs ------------------------------------------------------------------------

static bool find_programs(char directory[PATH_MAX], struct text *why)
{
    if (realpath("/proc/self/exe", directory) == NULL) {
        text_add(why, "/proc/self/exe: %s", strerror(errno));
        return false;
    }
    *strrchr(directory, '/') = '\0';
    return true;
}

static bool find_user(struct front *front, struct text *why)
{
    const struct passwd *account = getpwnam(FRONT_USER);
    if (account == NULL || account->pw_uid == 0) {
        text_add(why, "the unprivileged user " FRONT_USER " does not exist; run systemd-sysusers");
        return false;
    }
    front->user = account->pw_uid;
    front->group = account->pw_gid;
    return true;
}

static bool load_console(struct front *front, const char *given, const char *programs,
                         struct text *why)
{
    static const char *const places[] = {"console", "../share/lunvm-web/console"};
    if (given != NULL)
        return assets_load(&front->assets, given, why);
    for (size_t i = 0; i < sizeof(places) / sizeof(places[0]); i++) {
        TEXT(path, PATH_MAX);
        text_add(&path, "%s/%s", programs, places[i]);
        if (access(path.bytes, F_OK) == 0)
            return assets_load(&front->assets, path.bytes, why);
    }
    fputs("the web console is not installed; serving only the API\n", stderr);
    return true;
}

static void name_cookie(struct front *front)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-";
    char node[HOST_NAME_MAX + 1];
    struct text name;
    state_node_name(node);
    text_init(&name, front->cookie_name, sizeof(front->cookie_name));
    text_add(&name, "__Host-lunvm-%.*s", (int)strspn(node, allowed), node);
}

// The port comes before the local socket, which a second start must not take from a running
// service.
static bool listen_with_certificate(const struct cli_call *call, const struct endpoint *endpoint,
                                    struct front *front, struct certificate *certificate,
                                    struct text *why)
{
    const char *chain = cli_value(call, "certificate"), *key = cli_value(call, "key");
    CLEANUP_CLOSE int lock = certificate_lock(why);
    if (lock < 0 || !(chain != NULL ? certificate_load(certificate, chain, key ?: chain, why)
                                    : certificate_load_default(certificate, why)))
        return false;
    front->credentials.is_fixed = chain != NULL;
    front->listener = listen_at(endpoint, why);
    if (front->listener < 0 || !certificate_record(certificate, why))
        return false;
    front->replacements = local_socket_listen(CERTIFICATE_SOCKET, 1);
    if (front->replacements < 0)
        text_add(why, "cannot listen on " CERTIFICATE_SOCKET ": %s",
                 strerror(-front->replacements));
    return front->replacements >= 0;
}

// --- the two processes ---------------------------------------------------------------------------

// Closes the listener and releases the key, which the broker and its workers must not have.
static int run_both(struct front *front, struct certificate *certificate, const char *programs)
{
    int ends[2];
    TEXT(why, 400);
    pid_t child = socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) == 0 ? fork() : -1;
    if (child < 0) {
        text_add(&why, "cannot start the network process: %s", strerror(errno));
        return web_fail(why.bytes);
    }
    if (child == 0) {
        close(ends[0]);
        setsid(); // the broker decides when it ends
        front->control = ends[1];
        front->certificate = certificate->chain;
        front->key = certificate->key;
        descriptors_reserve(WEB_CONNECTIONS * FILES_PER_CONNECTION);
        _exit(front_run(front, &why) ? 0 : web_fail(why.bytes));
    }
    close(ends[1]);
    close(front->listener);
    close(front->replacements);
    certificate_deinit(certificate);
    assets_deinit(&front->assets);
    bool was_asked = broker_run(ends[0], programs);
    close(ends[0]);
    if (was_asked) {
        kill(child, SIGKILL);
        waitpid(child, NULL, 0);
    }
    return was_asked ? 0 : web_fail("the network process has ended");
}

int serve_run(const struct cli_call *call)
{
    struct front front = {.root = STATE_EMPTY};
    struct certificate certificate = {.chain = NULL};
    struct endpoint endpoint;
    char programs[PATH_MAX];
    TEXT(why, 2 * PATH_MAX);
    TEXT(url, NI_MAXHOST + 32);
    if (!parse_endpoint(cli_has(call, "listen") ? cli_value(call, "listen") : "", &endpoint, &why))
        return cli_refuse(call, "%s", why.bytes);
    if (cli_has(call, "key") && !cli_has(call, "certificate"))
        return cli_refuse(call, "--key needs --certificate");
    if (geteuid() != 0)
        return web_fail("permission denied: run it as root; its network part drops the privileges");
    signal(SIGPIPE, SIG_IGN);
    umask(022);
    text_add(&url, strchr(endpoint.host, ':') != NULL ? "https://[%s]:%s" : "https://%s:%s",
             endpoint.host, endpoint.port);
    front.url = url.bytes;
    name_cookie(&front);
    bool is_ready = find_user(&front, &why) && state_prepare(&why) &&
                    find_programs(programs, &why) &&
                    load_console(&front, cli_value(call, "console"), programs, &why) &&
                    listen_with_certificate(call, &endpoint, &front, &certificate, &why);
    if (is_ready)
        fprintf(stderr, "certificate fingerprint (SHA-256): %s\n", certificate.fingerprint);
    int status = is_ready ? run_both(&front, &certificate, programs) : web_fail(why.bytes);
    certificate_deinit(&certificate);
    assets_deinit(&front.assets);
    return status;
}

const struct cli_option serve_options[] = {
    {.name = "listen",
     .value = "ADDRESS[:PORT]",
     .help = "Listen here; :: is every address (default: " DEFAULT_ADDRESS ":" DEFAULT_PORT ")"},
    {.name = "certificate",
     .value = "FILE",
     .help = "The certificate and its chain, in PEM format (default: that of 'certificate set', or "
             "a self-signed one)"},
    {.name = "key", .value = "FILE", .help = "Its private key (default: in the same file)"},
    {.name = "console",
     .value = "DIR",
     .help = "The files of the web console (default: the installed ones)"},
    {0},
};

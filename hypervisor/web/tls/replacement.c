// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/tls/replacement.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/api/channel.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/tls/certificate.h"

#define CERTIFICATE(name)                                                                          \
    __attribute__((cleanup(certificate_deinit))) struct certificate name = {.chain = NULL}

// Offers a certificate, or with NULL only asks (front/credentials.h). `served` gets the chain, and
// stays empty if no service runs; it may be NULL.
static bool ask_front(const struct certificate *offer, struct certificate *served, bool *is_fixed,
                      struct text *why)
{
    CLEANUP_JSON struct json_object *question = json_object_new_object();
    CLEANUP_CLOSE int front = local_socket_connect(CERTIFICATE_SOCKET);
    *is_fixed = false;
    if (front == -ENOENT || front == -ECONNREFUSED)
        return true;
    if (offer != NULL) {
        json_add_text(question, "chain", offer->chain);
        json_add_text(question, "key", offer->key ?: offer->chain);
    }
    channel_set_timeout(front, WEB_IDLE_S);
    CLEANUP_JSON struct json_object *answer =
        channel_send(front, question) ? channel_receive(front) : NULL;
    if (json_string(answer, "chain") == NULL) {
        text_add(why, "the running lunvm-web %s%s",
                 answer != NULL ? "cannot use it: " : "does not answer",
                 json_text(answer, "error"));
        return false;
    }
    if (served != NULL)
        served->chain = strdup(json_text(answer, "chain"));
    *is_fixed = json_flag(answer, "fixed");
    return true;
}

static int describe(const char *chain, const char *source, struct json_object **shown,
                    struct text *why)
{
    *shown = chain_describe(chain, why);
    if (*shown == NULL)
        return 500;
    json_add_text(*shown, "source", source);
    return 0;
}

static int show(struct certificate *served, bool is_fixed, struct json_object **shown,
                struct text *why)
{
    if (served->chain == NULL && !certificate_load_default(served, why))
        return 500;
    const char *stored = access(CERTIFICATE_INSTALLED, F_OK) == 0 ? "installed" : "self-signed";
    return describe(served->chain, is_fixed ? "option" : stored, shown, why);
}

static int switch_to(const struct certificate *next, bool is_own, struct text *why)
{
    bool is_fixed;
    if (!ask_front(next, NULL, &is_fixed, why))
        return 503;
    if (is_own ? unlink(CERTIFICATE_INSTALLED) == 0 || errno == ENOENT
               : state_write(AT_FDCWD, CERTIFICATE_INSTALLED, next->chain, strlen(next->chain)))
        return certificate_record(next, why) ? 0 : 500;
    text_add(why,
             "cannot change " CERTIFICATE_INSTALLED
             ": %s; the next start of lunvm-web uses the previous certificate",
             strerror(errno));
    return 500;
}

static int replace(const struct replacement *wish, struct json_object **shown, struct text *said)
{
    CERTIFICATE(next);
    bool is_own = wish->action == REPLACEMENT_RESET;
    if (is_own && !certificate_load_own(&next, said))
        return 500;
    if (!is_own)
        next.chain = chain_prepare(wish->certificates, wish->key ?: wish->certificates, said);
    if (next.chain == NULL)
        return 400;
    int status = wish->is_dry_run ? 0 : switch_to(&next, is_own, said);
    if (status == 0)
        status = describe(next.chain, is_own ? "self-signed" : "installed", shown, said);
    if (status == 0 && !wish->is_dry_run)
        text_add(said, "Replaced the certificate by that of %s (%s)", json_text(*shown, "subject"),
                 json_text(*shown, "fingerprint"));
    return status;
}

int replacement_apply(const struct replacement *wish, struct json_object **shown, struct text *said)
{
    struct certificate served = {.chain = NULL};
    bool is_fixed;
    if (!state_prepare(said))
        return 500;
    CLEANUP_CLOSE int lock = certificate_lock(said);
    if (lock < 0 || !ask_front(NULL, &served, &is_fixed, said))
        return 503;
    int status = 409;
    if (wish->action == REPLACEMENT_SHOW)
        status = show(&served, is_fixed, shown, said);
    else if (!is_fixed)
        status = replace(wish, shown, said);
    else
        text_add(said, "lunvm-web runs with --certificate; remove that option from "
                       "/etc/default/lunvm-web, and restart the service");
    certificate_deinit(&served);
    return status;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/front/credentials.h"

#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/api/channel.h"
#include "hypervisor/web/api/limits.h"

static gnutls_datum_t datum_of(const char *text)
{
    return (gnutls_datum_t){(unsigned char *)text, (unsigned)strlen(text)};
}

int credentials_replace(struct credentials *credentials, const char *chain, const char *key)
{
    const gnutls_datum_t chain_pem = datum_of(chain), key_pem = datum_of(key);
    gnutls_certificate_credentials_t next;
    int result = gnutls_certificate_allocate_credentials(&next);
    if (result < 0)
        return result;
    result = gnutls_certificate_set_x509_key_mem(next, &chain_pem, &key_pem, GNUTLS_X509_FMT_PEM);
    if (result < 0) {
        gnutls_certificate_free_credentials(next);
        return result;
    }
    credentials->current = next;
    return 0;
}

static void add_chain(struct json_object *answer, gnutls_certificate_credentials_t current)
{
    gnutls_datum_t raw, pem;
    TEXT(chain, WEB_BODY_BYTES);
    for (unsigned i = 0; gnutls_certificate_get_crt_raw(current, 0, i, &raw) == 0 &&
                         gnutls_pem_base64_encode2("CERTIFICATE", &raw, &pem) == 0;
         i++) {
        text_add(&chain, "%.*s", (int)pem.size, pem.data);
        gnutls_free(pem.data);
    }
    json_add_text(answer, "chain", chain.bytes);
}

void credentials_answer(struct credentials *credentials, int listener)
{
    CLEANUP_CLOSE int asker = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    if (asker < 0)
        return;
    channel_set_timeout(asker, WEB_IDLE_S);
    CLEANUP_JSON struct json_object *question = channel_receive(asker);
    CLEANUP_JSON struct json_object *answer = json_object_new_object();
    const char *chain = json_string(question, "chain");
    int result =
        chain != NULL ? credentials_replace(credentials, chain, json_text(question, "key")) : 0;
    if (result == 0) {
        add_chain(answer, credentials->current);
        json_add_flag(answer, "fixed", credentials->is_fixed);
    } else {
        json_add_text(answer, "error", gnutls_strerror(result));
    }
    channel_send(asker, answer);
}

void credentials_present(void *credentials, struct MHD_Connection *connection, void **unused,
                         enum MHD_ConnectionNotificationCode code)
{
    (void)unused;
    if (code != MHD_CONNECTION_NOTIFY_STARTED)
        return;
    const union MHD_ConnectionInfo *tls =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION);
    if (tls != NULL)
        gnutls_credentials_set(tls->tls_session, GNUTLS_CRD_CERTIFICATE,
                               ((struct credentials *)credentials)->current);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/front/front.h"

#include <json-c/json.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/text.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/front/exchange.h"
#include "hypervisor/web/front/sandbox.h"

#define TLS_PRIORITIES "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:-RSA:-SHA1"

enum { STACK_BYTES = 512 * 1024 };

// A VM's directory is one segment of the path, with %2F in it. Segments are decoded after the
// split.
static size_t keep_escapes(void *context, struct MHD_Connection *connection, char *text)
{
    (void)context;
    (void)connection;
    return strlen(text);
}

// Until the broker ends.
static void take_certificates(struct front *front)
{
    struct pollfd files[] = {{front->control, POLLIN, 0}, {front->replacements, POLLIN, 0}};
    while (files[0].revents == 0) {
        if (poll(files, 2, -1) > 0 && files[1].revents != 0)
            credentials_answer(&front->credentials, front->replacements);
    }
}

bool front_run(struct front *front, struct text *why)
{
    const unsigned flags = MHD_USE_TLS | MHD_USE_THREAD_PER_CONNECTION |
                           MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC | MHD_ALLOW_UPGRADE;
    const struct MHD_OptionItem options[] = {
        {MHD_OPTION_LISTEN_SOCKET, front->listener, NULL},
        {MHD_OPTION_HTTPS_MEM_CERT, 0, (void *)front->certificate},
        {MHD_OPTION_HTTPS_MEM_KEY, 0, (void *)front->key},
        {MHD_OPTION_HTTPS_PRIORITIES, 0, (void *)TLS_PRIORITIES},
        {MHD_OPTION_CONNECTION_LIMIT, WEB_CONNECTIONS, NULL},
        {MHD_OPTION_PER_IP_CONNECTION_LIMIT, WEB_CONNECTIONS_PER_ADDRESS, NULL},
        {MHD_OPTION_CONNECTION_MEMORY_LIMIT, WEB_HEADER_BYTES, NULL},
        {MHD_OPTION_CONNECTION_TIMEOUT, WEB_IDLE_S, NULL},
        {MHD_OPTION_THREAD_STACK_SIZE, STACK_BYTES, NULL},
        {MHD_OPTION_NOTIFY_COMPLETED, (intptr_t)exchange_end, (void *)front},
        {MHD_OPTION_NOTIFY_CONNECTION, (intptr_t)credentials_present, &front->credentials},
        {MHD_OPTION_UNESCAPE_CALLBACK, (intptr_t)keep_escapes, NULL},
        {MHD_OPTION_END, 0, NULL},
    };
    // Both read files at their first use.
    tzset();
    json_object_put(json_tokener_parse("{\"seed\": 0}"));
    int error = sandbox_enter(front->root, front->user, front->group);
    if (error != 0) {
        text_add(why, "cannot give up the privileges: %s", strerror(-error));
        return false;
    }
    if (credentials_replace(&front->credentials, front->certificate, front->key) != 0 ||
        MHD_start_daemon(flags, 0, NULL, NULL, exchange_advance, (void *)front, MHD_OPTION_ARRAY,
                         options, MHD_OPTION_END) == NULL) {
        text_add(why, "cannot start the HTTPS server with this certificate and key");
        return false;
    }
    fprintf(stderr, "listening on %s\n", front->url);
    take_certificates(front);
    return true;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/ehlo_name.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <ifaddrs.h>
#include <limits.h>
#include <net/if.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/background.h"

enum { NAME_BYTES_MAX = 253, RESOLVER_MS = 2000 };

bool ehlo_name_is_qualified(const char *name)
{
    const char *last = strrchr(name, '.');
    for (const char *at = name; *at != '\0'; at++) {
        bool is_inner = at > name && at[-1] != '.' && at[1] != '.' && at[1] != '\0';
        if (!isalnum((unsigned char)*at) && !(is_inner && (*at == '.' || *at == '-')))
            return false;
    }
    return last != NULL && isalpha((unsigned char)last[1]) && strlen(name) <= NAME_BYTES_MAX &&
           strncmp(name, "localhost.", strlen("localhost.")) != 0;
}

static struct json_object *resolve(const void *host)
{
    struct json_object *result = json_object_new_object();
    struct addrinfo *found;
    if (getaddrinfo(host, NULL, &(struct addrinfo){.ai_flags = AI_CANONNAME}, &found) == 0) {
        json_add_text(result, "name", found->ai_canonname);
        freeaddrinfo(found);
    }
    return result;
}

static void add_address(struct text *name)
{
    char address[INET_ADDRSTRLEN] = "127.0.0.1";
    struct ifaddrs *all;
    if (getifaddrs(&all) == 0) {
        const struct ifaddrs *each = all;
        while (each != NULL && (each->ifa_addr == NULL || each->ifa_addr->sa_family != AF_INET ||
                                (each->ifa_flags & (IFF_UP | IFF_LOOPBACK)) != IFF_UP))
            each = each->ifa_next;
        if (each != NULL)
            getnameinfo(each->ifa_addr, sizeof(struct sockaddr_in), address, sizeof(address), NULL,
                        0, NI_NUMERICHOST);
        freeifaddrs(all);
    }
    text_add(name, "[%s]", address);
}

// The name server may be among what has failed.
void ehlo_name_add(struct text *name)
{
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, sizeof(host));
    CLEANUP_JSON struct json_object *resolved =
        ehlo_name_is_qualified(host) ? NULL : background_run(resolve, host, RESOLVER_MS);
    const char *full = json_text_or(resolved, "name", host);
    if (ehlo_name_is_qualified(full))
        text_add(name, "%s", full);
    else
        add_address(name);
}

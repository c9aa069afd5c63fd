// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/limits/nic_limit.h"

#include <inttypes.h>
#include <net/if.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/card.h"
#include "hypervisor/vm/program.h"

#define IFB_PREFIX "lvifb"

// A bucket holds 10 ms of traffic, and at least the largest frame.
enum { BURSTS_PER_S = 100, BURST_BYTES_MIN = 72 << 10, WORD_BYTES = 32 };

static bool run(const char *const *arguments, struct text *why)
{
    TEXT(problem, 300);
    bool is_done = program_run_quietly(arguments, &problem);
    if (!is_done)
        text_fail(why, CODE_NETWORK, "cannot limit the rate of a NIC: %s: %s", arguments[0],
                  problem.bytes);
    return is_done;
}

static bool set_bucket(const char *device, uint64_t bytes_per_s, struct text *why)
{
    TEXT(rate, WORD_BYTES);
    TEXT(burst, WORD_BYTES);
    text_add(&rate, "%" PRIu64 "bps", bytes_per_s); // for tc, that is bytes
    text_add(&burst, "%" PRIu64, MAX(bytes_per_s / BURSTS_PER_S, (uint64_t)BURST_BYTES_MIN));
    return run(CHILD_ARGUMENTS("tc", "qdisc", "replace", "dev", device, "root", "tbf", "rate",
                               rate.bytes, "burst", burst.bytes, "latency", "25ms"),
               why);
}

// A supervisor that was killed has left these.
static void remove_orphans(void)
{
    struct if_nameindex *devices = if_nameindex();
    for (const struct if_nameindex *each = devices; each != NULL && each->if_name != NULL; each++) {
        char tap[IF_NAMESIZE], *end;
        TEXT(ignored, 1); // another supervisor may have been faster
        if (strncmp(each->if_name, IFB_PREFIX, strlen(IFB_PREFIX)) != 0)
            continue;
        unsigned index = (unsigned)strtoul(each->if_name + strlen(IFB_PREFIX), &end, 10);
        if (index != 0 && *end == '\0' && if_indextoname(index, tap) == NULL)
            run(CHILD_ARGUMENTS("ip", "link", "delete", each->if_name, "type", "ifb"), &ignored);
    }
    if (devices != NULL)
        if_freenameindex(devices);
}

// The redirection goes first: without its target it would drop all frames.
static bool remove_limit(const char *tap, const char *ifb, struct text *why)
{
    TEXT(ignored, 1); // a limit that was not completed lacks these
    run(CHILD_ARGUMENTS("tc", "qdisc", "delete", "dev", tap, "ingress"), &ignored);
    run(CHILD_ARGUMENTS("tc", "qdisc", "delete", "dev", tap, "root"), &ignored);
    return run(CHILD_ARGUMENTS("ip", "link", "delete", ifb), why);
}

static bool add_limit(const char *tap, const char *ifb, uint64_t bytes_per_s, struct text *why)
{
    TEXT(ignored, 1); // the first failure is reported
    remove_orphans();
    if (!run(CHILD_ARGUMENTS("ip", "link", "add", ifb, "up", "type", "ifb"), why))
        return false;
    if (!set_bucket(ifb, bytes_per_s, why) ||
        !run(CHILD_ARGUMENTS("tc", "qdisc", "add", "dev", tap, "ingress"), why)) {
        run(CHILD_ARGUMENTS("ip", "link", "delete", ifb),
            &ignored); // the administrator's own ingress rules stay
        return false;
    }
    if (run(CHILD_ARGUMENTS("tc", "filter", "add", "dev", tap, "ingress", "protocol", "all", "u32",
                            "match", "u32", "0", "0", "action", "mirred", "egress", "redirect",
                            "dev", ifb),
            why) &&
        set_bucket(tap, bytes_per_s, why))
        return true;
    remove_limit(tap, ifb, &ignored);
    return false;
}

bool nic_limit_set(const struct card_options *card, uint64_t bytes_per_s, struct text *why)
{
    char tap[CARD_NAME_BYTES];
    TEXT(ifb, IF_NAMESIZE);
    unsigned index = card_find_tap(card, tap) ? if_nametoindex(tap) : 0;
    if (index == 0)
        return true;
    text_add(&ifb, IFB_PREFIX "%u", index);
    if (if_nametoindex(ifb.bytes) == 0)
        return bytes_per_s == 0 || add_limit(tap, ifb.bytes, bytes_per_s, why);
    if (bytes_per_s == 0)
        return remove_limit(tap, ifb.bytes, why);
    return set_bucket(ifb.bytes, bytes_per_s, why) && set_bucket(tap, bytes_per_s, why);
}

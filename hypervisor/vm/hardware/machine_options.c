// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/hardware/machine_options.h"

#include <strings.h>

#include "base/text.h"

const char *const guest_pages_names[] = {[GUEST_PAGES_SMALL] = "4k",
                                         [GUEST_PAGES_KSM] = "ksm",
                                         [GUEST_PAGES_THP] = "thp",
                                         [GUEST_PAGES_HUGETLB] = "hugetlb"};

bool guest_pages_parse(const char *text, enum guest_pages *pages)
{
    for (*pages = GUEST_PAGES_THP; text != NULL && *pages <= GUEST_PAGES_HUGETLB; ++*pages) {
        if (strcasecmp(text, guest_pages_names[*pages]) == 0)
            return true;
    }
    return false;
}

void machine_hold_cards(struct machine_options *options)
{
    TEXT(ignored, 1); // opening the NIC says why
    for (unsigned i = 0; i < options->card_count; i++)
        card_hold(&options->cards[i], machine_guest_mtu(options, i), &ignored);
}

// SPDX-License-Identifier: Apache-2.0
// Collects the metrics of this host's volumes from their daemons. It never waits for a mount or a
// LUN, unless it is told to measure the provisioned space.
#pragma once

#include <stdbool.h>
#include <stdio.h>

struct text;

struct scrape_request {
    const char *mount; // NULL: all volumes that are mounted, or configured to be
    bool is_json;
    bool refreshes; // measures the provisioned space now, and waits for that
    bool is_light;  // does not renew that figure in the background
};

// False with a sentence in `why`, and nothing printed. A volume without a daemon is no failure:
// its lunfs_up is 0. The caller has only one thread.
bool scrape_print(const struct scrape_request *request, FILE *out, struct text *why);

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/registered.h"

#include <string.h>

#include "base/host/paths.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/places/place.h"

static bool is_equal(const char *stored, const char *value)
{
    return strcmp(stored, value != NULL ? value : "") == 0;
}

static bool is_site(const struct place *place, const struct plan_address *site)
{
    bool is_same = place_kind_of(place) == PLACE_SITE && is_equal(place->path, site->volume) &&
                   is_equal(place->user, site->user) &&
                   is_equal(place->ssh_config, site->ssh_config) &&
                   place->hosts.count == site->host_count;
    for (size_t i = 0; is_same && i < site->host_count; i++)
        is_same = strcmp(place->hosts.each[i], site->hosts[i]) == 0;
    return is_same;
}

static bool is_registered(const struct paths *names, const struct plan_address *site)
{
    for (size_t i = 0; i < names->count; i++) {
        PLACE(place);
        TEXT(ignored, 1); // a place that cannot be read admits no site
        if (place_read(&place, names->each[i], &ignored) && is_site(&place, site))
            return true;
    }
    return false;
}

bool registered_check_sites(const struct plan *plan, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    if (!record_list(&place_records, &names, why))
        return false;
    for (int side = 0; side < PLAN_SIDES; side++) {
        if (!is_registered(&names, &plan->sites[side])) {
            text_fail(
                why, CODE_NO_PLACE,
                "the %s site is not registered with these hosts, volume, user and ssh_config; "
                "see `lunvm place add --site`",
                plan_side_names[side]);
            return false;
        }
    }
    return true;
}

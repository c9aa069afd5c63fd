// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/api/role.h"

#include <stddef.h>
#include <strings.h>

const char *role_name(enum role role)
{
    static const char *const names[] = {"none", "viewer", "operator", "administrator"};
    return names[role];
}

enum role role_parse(const char *name)
{
    for (enum role role = ROLE_VIEWER; name != NULL && role <= ROLE_ADMINISTRATOR; role++) {
        if (strcasecmp(name, role_name(role)) == 0)
            return role;
    }
    return name != NULL && strcasecmp(name, "admin") == 0 ? ROLE_ADMINISTRATOR : ROLE_NONE;
}

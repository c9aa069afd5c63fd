// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/caller.h"

#include <string.h>

#include "base/text.h"
#include "hypervisor/web/broker/access.h"
#include "hypervisor/web/broker/account.h"
#include "hypervisor/web/broker/people.h"
#include "hypervisor/web/broker/people_store.h"
#include "hypervisor/web/broker/sessions.h"
#include "hypervisor/web/broker/tokens.h"

static void add_permission(struct caller *caller, const struct grant *grant, enum role most)
{
    const char *folder = grant->folder[0] != '\0' ? grant->folder : NULL;
    const char *tag = grant->tag[0] != '\0' ? grant->tag : NULL;
    enum role role = role_lower(role_parse(grant->role), most);
    if (folder == NULL && tag == NULL) {
        caller->role = role_higher(caller->role, role);
    } else if (caller->permission_count < WEB_PERMISSIONS_PER_CALLER) {
        struct permission *permission = &caller->permissions[caller->permission_count++];
        permission->role = role;
        permission->is_tag = folder == NULL;
        text_copy(permission->name, sizeof(permission->name), folder != NULL ? folder : tag);
    }
    caller->best_role = role_higher(caller->best_role, role);
}

// Returns how many the entry has.
static size_t add_permissions(struct caller *caller, const struct user *entry, enum role most)
{
    for (size_t i = 0; i < entry->permissions.count; i++)
        add_permission(caller, user_grant_at(entry, i), most);
    return entry->permissions.count;
}

// A copy may have rights that have been revoked since (rule 103). The groups still count while the
// volume only hangs, because that is when a node must be fenced or a volume thawed (rule 110).
static bool trusts_groups(const struct people *people, const char *name)
{
    return people->source <= PEOPLE_DELAYED || account_is_root(name);
}

static bool is_admitted(const struct caller *caller, const struct user *user, const char *name)
{
    return strcmp(user->id, caller->id) == 0 && !user->disabled &&
           (caller->session == NULL || strcmp(user->stamp, caller->stamp) == 0) &&
           (people_is_stored(user) || account_is_valid(name));
}

bool caller_find_roles(struct caller *caller, const struct people *people, enum role most)
{
    char name[USER_NAME_BYTES];
    const struct user *user = people_find(people, caller->user, name);
    enum role doubted = people->source == PEOPLE_CURRENT ? most : role_lower(most, ROLE_VIEWER);
    caller->role = caller->best_role = ROLE_NONE;
    caller->permission_count = 0;
    caller->is_degraded |= people->source == PEOPLE_UNKNOWN;
    if (people->source == PEOPLE_UNKNOWN || !is_admitted(caller, user, name))
        return false;
    ACCOUNT_GROUPS(groups);
    if (!people_is_stored(user))
        account_groups_read(name, &groups);
    caller->role = caller->best_role =
        role_lower(account_role(&groups), trusts_groups(people, name) ? most : doubted);
    size_t count = add_permissions(caller, user, doubted);
    for (size_t i = 0; i < people->users.count; i++) {
        if (people_is_among(people_at(people, i), &groups))
            count += add_permissions(caller, people_at(people, i), doubted);
    }
    caller->is_degraded |=
        people->source != PEOPLE_CURRENT && (count > 0 || !trusts_groups(people, name));
    caller->must_enrol = people->totp_required && caller->token == NULL && user->totp[0] == '\0';
    caller->is_unconfirmed = people->source != PEOPLE_CURRENT && !account_is_root(name);
    text_copy(caller->doubt, sizeof(caller->doubt), people->doubt);
    return caller->best_role != ROLE_NONE;
}

bool caller_may_log_in(const char *name, const struct people *people)
{
    return people->source == PEOPLE_CURRENT ||
           (people->source != PEOPLE_UNKNOWN && account_is_root(name));
}

static bool identify(struct caller *caller, enum people_effort effort)
{
    PEOPLE(people);
    caller->is_degraded = false;
    caller->doubt[0] = '\0';
    caller->role = ROLE_ADMINISTRATOR; // a token lowers it
    if (caller->token != NULL ? !token_find(caller)
                              : caller->session == NULL || !session_find(caller)) {
        caller->role = caller->best_role = ROLE_NONE;
        return false;
    }
    people_store_read(&people, effort);
    return caller_find_roles(caller, &people, caller->role);
}

bool caller_identify(struct caller *caller, const struct route *route)
{
    bool is_known = identify(caller, route->is_for_emergency     ? PEOPLE_ASK_HOSTS
                                     : route->role > ROLE_VIEWER ? PEOPLE_WAIT
                                                                 : PEOPLE_TAKE_COPY);
    if (is_known && caller->is_unconfirmed && route->role > ROLE_VIEWER &&
        !route->is_for_emergency) {
        caller->role = role_lower(caller->role, ROLE_VIEWER);
        caller->best_role = ROLE_VIEWER;
        caller->is_degraded = true;
    }
    return is_known;
}

bool caller_is_still_allowed(struct request *request)
{
    return identify(&request->caller, PEOPLE_TAKE_COPY) && !request->caller.must_enrol &&
           access_still_holds(request);
}

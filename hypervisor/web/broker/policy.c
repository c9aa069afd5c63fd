// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/policy.h"

#include <strings.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/broker/people_store.h"

static struct json_object *describe(const struct people *people)
{
    struct json_object *policy = json_object_new_object();
    json_add_text(policy, "second_factor", people->totp_required ? "required" : "optional");
    return policy;
}

int policy_read(struct json_object **policy, struct text *said)
{
    PEOPLE(people);
    if (!people_store_read_now(&people, said))
        return 503;
    *policy = describe(&people);
    return 0;
}

int policy_set(const char *second_factor, struct json_object **policy, struct text *said)
{
    struct people_store store;
    bool is_required = strcasecmp(second_factor, "required") == 0;
    if (!is_required && strcasecmp(second_factor, "optional") != 0) {
        text_add(said, "invalid rule '%.40s' for the second factor: choose required or optional",
                 second_factor);
        return 400;
    }
    int status = people_store_open(&store, said);
    if (status == 0 && store.people.totp_required != is_required) {
        store.people.totp_required = is_required;
        status = people_store_commit(&store, said);
    }
    if (status == 0) {
        *policy = describe(&store.people);
        text_add(said, "Made the second factor %s", is_required ? "mandatory" : "optional");
    }
    people_store_close(&store);
    return status;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/settings/user_layout.h"

#include <string.h>

const char *user_entry_group(const char *name)
{
    return strncmp(name, GROUP_PREFIX, strlen(GROUP_PREFIX)) == 0 ? name + strlen(GROUP_PREFIX)
                                                                  : NULL;
}

const struct layout grant_layout =
    LAYOUT(struct grant, LAYOUT_MEMBER(struct grant, folder, LAYOUT_TEXT),
           LAYOUT_MEMBER(struct grant, tag, LAYOUT_TEXT),
           LAYOUT_MEMBER(struct grant, role, LAYOUT_TEXT, .is_required = true));

const struct layout user_layout = LAYOUT(
    struct user, LAYOUT_MEMBER(struct user, name, LAYOUT_TEXT),
    LAYOUT_MEMBER(struct user, id, LAYOUT_TEXT), LAYOUT_MEMBER(struct user, password, LAYOUT_TEXT),
    LAYOUT_MEMBER(struct user, stamp, LAYOUT_TEXT), LAYOUT_MEMBER(struct user, totp, LAYOUT_TEXT),
    LAYOUT_MEMBER(struct user, totp_step, LAYOUT_NUMBER),
    LAYOUT_MEMBER(struct user, disabled, LAYOUT_FLAG),
    LAYOUT_MEMBER(struct user, deleted, LAYOUT_FLAG),
    LAYOUT_MEMBER(struct user, permissions, LAYOUT_LIST, .item = &grant_layout));

struct user_list {
    struct json_object *stored;
    struct layout_list users;
    bool totp_required;
};

const struct layout user_list_layout = LAYOUT(
    struct user_list,
    LAYOUT_MEMBER(struct user_list, users, LAYOUT_MAP, .is_required = true, .item = &user_layout),
    LAYOUT_MEMBER(struct user_list, totp_required, LAYOUT_FLAG));

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/sign.h"

#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/json_folder.h"
#include "hypervisor/store/record_file.h"

enum { PROBLEM_BYTES = 200 };

static const struct layout sign_layout =
    LAYOUT(struct sign, LAYOUT_MEMBER(struct sign, store, LAYOUT_TEXT, .is_required = true),
           LAYOUT_MEMBER(struct sign, founded_ms, LAYOUT_NUMBER),
           LAYOUT_MEMBER(struct sign, epoch, LAYOUT_NUMBER, .is_required = true),
           LAYOUT_MEMBER(struct sign, home, LAYOUT_TEXT, .is_required = true),
           LAYOUT_MEMBER(struct sign, home_mount, LAYOUT_TEXT),
           LAYOUT_MEMBER(struct sign, volume, LAYOUT_TEXT, .is_required = true),
           LAYOUT_MEMBER(struct sign, sources, LAYOUT_TEXTS));

void sign_release(struct sign *sign)
{
    layout_release(&sign_layout, sign);
}

void sign_copy(struct sign *to, const struct sign *from)
{
    sign_release(to);
    *to = *from;
    to->stored = json_object_get(from->stored);
    to->sources = (struct paths){.count = 0};
}

bool sign_read(const char *mount, struct sign *sign, struct text *why)
{
    JSON_FOLDER(folder);
    CLEANUP_JSON struct json_object *value = NULL;
    TEXT(problem, PROBLEM_BYTES);
    sign_release(sign);
    if (!json_folder_open_private(&folder, mount, SIGN_FOLDER, false, why) ||
        (folder.descriptor >= 0 && !json_folder_load(&folder, SIGN_FILE, &value, why)))
        return false;
    if (value == NULL || layout_read(&sign_layout, value, sign, &problem))
        return true;
    text_fail(why, CODE_FILE, "%s/" SIGN_FILE " is damaged: %s", folder.path, problem.bytes);
    return false;
}

int sign_lock(const char *mount, struct text *why)
{
    JSON_FOLDER(folder);
    return json_folder_open_private(&folder, mount, SIGN_FOLDER, true, why)
               ? json_folder_lock(&folder, "lock", true, why)
               : -1;
}

bool sign_write(const char *mount, const struct sign *sign, struct text *why)
{
    JSON_FOLDER(folder);
    CLEANUP_JSON struct json_object *value = layout_write(&sign_layout, sign);
    return json_folder_open_private(&folder, mount, SIGN_FOLDER, true, why) &&
           (record_write(folder.descriptor, SIGN_FILE, value) ||
            json_folder_fail(&folder, SIGN_FILE, why));
}

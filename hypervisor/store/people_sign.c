// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/people_sign.h"

#include <errno.h>
#include <fcntl.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/record_file.h"
#include "hypervisor/store/record_volume.h"
#include "hypervisor/store/store.h"

#define NAME "people-volume.json"

static int open_root(const char *mount)
{
    struct stat status;
    int root = path_named_open_folder(mount, RECORD_ROOT, false);
    if (root < 0 || (fstat(root, &status) == 0 && path_is_root_only(&status)))
        return root;
    close(root);
    errno = ENOENT; // a user has made it
    return -1;
}

// The caller's, or NULL with errno.
static struct json_object *read_sign(const char *mount)
{
    CLEANUP_CLOSE int root = open_root(mount);
    return root >= 0 ? record_read(root, NAME) : NULL;
}

void people_sign_remove(const char *mount)
{
    CLEANUP_CLOSE int root = open_root(mount);
    if (root >= 0 && faccessat(root, NAME, F_OK, AT_SYMLINK_NOFOLLOW) == 0)
        unlinkat(root, NAME, 0);
}

// If a sign names another volume that is here, the users have been deleted.
bool people_sign_check(const struct store *store, struct text *why)
{
    for (size_t i = 0; i < store->count; i++) {
        const struct store_volume *volume = &store->volumes[i];
        if (!store_volume_counts(volume, &people_records))
            continue;
        CLEANUP_JSON struct json_object *sign = read_sign(volume->mount);
        if (sign == NULL && errno != ENOENT && errno != ENOTDIR && errno != ELOOP) {
            text_fail(why, CODE_FILE,
                      "cannot read %s/" RECORD_ROOT "/" NAME ", which says where the users are: %s",
                      volume->mount, record_error_text(errno));
            return false;
        }
        const struct store_volume *named = store_find_volume(store, json_text(sign, "volume"));
        if (sign == NULL ||
            (named != NULL && named != volume && store_volume_counts(named, &people_records)))
            continue;
        text_fail(why, CODE_SETTINGS_AWAY,
                  "the cluster's users are on the volume that other hosts have at %s; mount it "
                  "here, or if it is gone, delete %s/" RECORD_ROOT "/" NAME,
                  json_text(sign, "volume"), volume->mount);
        return false;
    }
    return true;
}

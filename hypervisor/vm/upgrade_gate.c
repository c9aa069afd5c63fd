// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/upgrade_gate.h"

#include <errno.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/host/mount_type.h"
#include "base/host/node_name.h"
#include "base/text.h"
#include "fs/protocol/node_names.h"
#include "hypervisor/errors/codes.h"

_Static_assert(NODE_NAME_BYTES <= HOST_NAME_MAX, "the name of a member fits");

bool upgrade_gate_check(const char *path, struct text *why)
{
    char host[HOST_NAME_MAX + 1] = "";
    ssize_t length = getxattr(path, OLDER_MEMBER_NAME, host, NODE_NAME_BYTES);
    int error = errno;
    if (length == 0 || (length < 0 && mount_type_is_foreign(path)))
        return true;
    if (length < 0 && error != ENODATA && error != EOPNOTSUPP) {
        text_fail(why, code_of_errno(error), "%s: cannot tell whether all hosts are upgraded: %s",
                  path, strerror(error));
        return false;
    }
    if (length < 0)
        node_name_own(host);
    text_fail(why, CODE_UPGRADE_PENDING,
              "this has to wait until %s is upgraded: its daemon is still of release 0.4.0", host);
    return false;
}

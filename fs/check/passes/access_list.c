// SPDX-License-Identifier: Apache-2.0
#include "fs/check/passes/access_list.h"

#include <string.h>
#include <sys/stat.h>

static bool is_named(const struct format_xattr *xattr, const char *name)
{
    return xattr->name_length == strlen(name) && memcmp(xattr->name, name, strlen(name)) == 0;
}

void access_list_begin(struct access_list *list, const struct format_xattr *first)
{
    list->name = is_named(first, ACL_ACCESS_NAME)    ? ACL_ACCESS_NAME
                 : is_named(first, ACL_DEFAULT_NAME) ? ACL_DEFAULT_NAME
                                                     : NULL;
    list->length = 0;
    access_list_add(list, first->value, first->part_length);
}

enum { TOO_LONG = ACL_VALUE_BYTES_MAX + 1 };

void access_list_add(struct access_list *list, const void *bytes, uint32_t length)
{
    if (list->length == TOO_LONG || length > sizeof(list->value) - list->length) {
        list->length = TOO_LONG;
        return;
    }
    memcpy(list->value + list->length, bytes, length);
    list->length += length;
}

static const char *find_fault(const struct access_list *list, uint32_t mode, struct acl *acl)
{
    bool is_default = strcmp(list->name, ACL_DEFAULT_NAME) == 0;
    if (list->length == TOO_LONG || acl_decode(list->value, list->length, acl) != 0)
        return "the value is not a valid ACL";
    if (acl->count == 0)
        return "the ACL is empty";
    if (S_ISLNK(mode))
        return "a symbolic link cannot have an ACL";
    if (is_default && !S_ISDIR(mode))
        return "only a directory can have a default ACL";
    if (!is_default && acl_is_mode(acl))
        return "the ACL only repeats the file mode";
    return NULL;
}

enum access_list_verdict access_list_judge(const struct access_list *list, uint32_t mode,
                                           struct acl *acl, const char **reason)
{
    if (list->name == NULL)
        return ACCESS_LIST_SOUND;
    *reason = find_fault(list, mode, acl);
    if (*reason != NULL)
        return ACCESS_LIST_INVALID;
    if (strcmp(list->name, ACL_ACCESS_NAME) != 0 || acl_to_mode(acl, mode) == mode)
        return ACCESS_LIST_SOUND;
    *reason = "the ACL and the file mode grant different permissions";
    return ACCESS_LIST_OFF_MODE;
}

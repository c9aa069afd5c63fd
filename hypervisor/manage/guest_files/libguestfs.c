// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/guest_files/libguestfs.h"

#include <dlfcn.h>

#include "base/host/paths.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

// Nothing is tried after a failure, so that dlerror describes that one.
static void *find(void **library, const char *name)
{
    void *found = *library != NULL ? dlsym(*library, name) : NULL;
    if (found == NULL)
        *library = NULL;
    return found;
}

bool libguestfs_load(struct libguestfs *calls, struct text *why)
{
    void *library = dlopen("libguestfs.so.0", RTLD_NOW);
#define FIND(result, name, ...) calls->name = find(&library, "guestfs_" #name);
    LIBGUESTFS_CALLS(FIND)
#undef FIND
    if (library == NULL)
        text_fail(why, CODE_PROGRAM_MISSING,
                  "reading a guest's files needs libguestfs: install the package libguestfs0 on "
                  "this host (%s)",
                  dlerror());
    return library != NULL;
}

bool libguestfs_take(char **strings, struct paths *list)
{
    *list = (struct paths){.each = strings};
    while (strings != NULL && strings[list->count] != NULL)
        list->count++;
    return strings != NULL;
}

// SPDX-License-Identifier: Apache-2.0
// Chooses the paths by which a child names its parent, and verifies that they lead there.
#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "vhd/edit/link_path.h"
#include "vhd/tool/tool.h"

// --- paths ---------------------------------------------------------------------------------------

// The directory of a path, absolute and without symbolic links; NULL if there is none.
static char *real_folder(const char *path)
{
    char copy[PATH_MAX]; // the caller has opened the path, so it fits
    text_copy(copy, sizeof(copy), path);
    return realpath(dirname(copy), NULL);
}

// The length of the directories that two absolute paths have in common, without the last slash.
static size_t common_length(const char *here, const char *there)
{
    size_t same = 0, i = 0;
    for (; here[i] == there[i] && here[i] != '\0'; i++) {
        if (here[i] == '/')
            same = i;
    }
    bool both_end = (here[i] == '\0' || here[i] == '/') && (there[i] == '\0' || there[i] == '/');
    return both_end ? i : same;
}

// The path to `target` from the directory `here`; NULL, with errno, if it has no directory.
static char *relative_path(const char *here, const char *target)
{
    struct text path;
    CLEANUP_FREE char *there = real_folder(target);
    const char *slash = strrchr(target, '/'), *name = slash == NULL ? target : slash + 1;
    if (there == NULL)
        return NULL;
    size_t same = common_length(here, there);
    size_t capacity = 3 * strlen(here) + strlen(there) + strlen(name) + 2;
    text_init(&path, memory_new(capacity), capacity);
    for (const char *p = here + same; *p != '\0'; p++) {
        if (*p == '/' && p[1] != '\0')
            text_add(&path, "../");
    }
    const char *rest = there + same + (there[same] == '/');
    text_add(&path, "%s%s%s", rest, rest[0] == '\0' ? "" : "/", name);
    return path.bytes;
}

// --- verifying -----------------------------------------------------------------------------------

// Root follows a user's image with that user's rights, down the whole chain. Takes the file over.
static int verify_ancestors(struct vhd_opener *opener, const struct vhd_file *child,
                            struct vhd_file *file, enum vhd_format format, struct text *why)
{
    struct stat status;
    struct vhd_image *parent;
    if (geteuid() != 0 ||
        (fstat(vhd_posix_descriptor(child), &status) == 0 && status.st_uid == 0)) {
        vhd_file_close(file);
        return 0;
    }
    int result = vhd_image_open(file, format, &parent, why);
    if (result == 0)
        result = vhd_chain_open_parents(opener, parent, 0, why);
    vhd_image_close(parent);
    return result;
}

// Follows the path as every later reader of the child will.
static int verify_path(const struct vhd_file *child, const struct vhd_image *parent,
                       enum vhd_format format, const char *path, struct text *why)
{
    struct vhd_posix_opener opener;
    struct vhd_file *file;
    const char *problem = vhd_link_path_problem(format, path);
    if (problem != NULL) {
        text_add(why, "the path %s, so an image cannot store it; rename or move the parent",
                 problem);
        return -EINVAL;
    }
    vhd_posix_opener_init(&opener, VHD_POSIX_NO_LOCK | VHD_POSIX_EXACT_CASE);
    int result = opener.opener.open(&opener.opener, child->viewed != NULL ? child->viewed : child,
                                    path, false, &file);
    if (result < 0) {
        text_add(why, "the child could not open it: %s", vhd_opener_error_text(result));
        return result;
    }
    if (memcmp(file->identity, vhd_image_file(parent)->identity, sizeof(file->identity)) != 0) {
        text_add(why, "the path now refers to a different file");
        vhd_file_close(file);
        return -ESTALE;
    }
    opener.flags = VHD_POSIX_NO_LOCK;
    return verify_ancestors(&opener.opener, child, file, format, why);
}

static int verify_depth(const struct vhd_image *parent, struct text *why)
{
    unsigned count = 1;
    for (; parent != NULL; parent = vhd_image_parent(parent))
        count++;
    if (count <= VHD_CHAIN_MAX)
        return 0;
    text_add(why, "the chain would have more than %d images; coalesce some first", VHD_CHAIN_MAX);
    return -ELOOP;
}

// --- choosing ------------------------------------------------------------------------------------

// The name that the user gave, or else what that name's symbolic link leads to.
static int choose_paths(struct tool_link *link, const struct vhd_file *child,
                        const char *child_path, const char *parent_path, struct text *why)
{
    struct vhd_information parent;
    CLEANUP_FREE char *real_child = realpath(child_path, NULL); // a new one has no name yet
    CLEANUP_FREE char *here = real_folder(real_child != NULL ? real_child : child_path);
    link->absolute = here == NULL ? NULL : realpath(parent_path, NULL);
    if (link->absolute == NULL)
        return -errno;
    const char *const targets[] = {parent_path, link->absolute};
    int result = -ENOENT;
    vhd_image_information(link->link.parent, &parent);
    for (size_t i = 0; result < 0 && i < sizeof(targets) / sizeof(targets[0]); i++) {
        text_init(why, why->bytes, why->capacity);
        free(link->relative);
        link->relative = relative_path(here, targets[i]);
        result = link->relative == NULL
                     ? -ENOENT
                     : verify_path(child, link->link.parent, parent.format, link->relative, why);
    }
    link->link.path = link->relative;
    // The relative path is enough, so an absolute one that cannot be stored is left out.
    if (vhd_link_path_problem(parent.format, link->absolute) == NULL)
        link->link.absolute = link->absolute;
    return result;
}

int tool_link_init(struct tool_link *link, const struct vhd_file *child, const char *child_path,
                   const struct vhd_image *parent, const char *parent_path)
{
    TEXT(why, 1024);
    *link = (struct tool_link){.link.parent = parent};
    int result = verify_depth(parent, &why);
    if (result == 0)
        result = choose_paths(link, child, child_path, parent_path, &why);
    if (result == 0)
        return TOOL_EXIT_OK;
    return tool_fail(TOOL_EXIT_FAILURE, "%s cannot be the parent of %s: %s", parent_path,
                     child_path, why.length > 0 ? why.bytes : vhd_opener_error_text(result));
}

void tool_link_deinit(struct tool_link *link)
{
    free(link->relative);
    free(link->absolute);
}

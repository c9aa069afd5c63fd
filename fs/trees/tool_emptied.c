// SPDX-License-Identifier: Apache-2.0
#include "fs/trees/tool_emptied.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>

#include "base/host/path_beneath.h"
#include "base/text.h"
#include "fs/trees/tool_clone_tree.h"

enum content { NO_FILES, FILES, UNREADABLE };

static enum content search(int parent, const char *name, unsigned depth)
{
    int folder = path_beneath_open(parent, name, O_RDONLY | O_DIRECTORY, 0);
    DIR *list = folder >= 0 ? fdopendir(folder) : NULL;
    enum content content = list != NULL && depth < TOOL_TREE_DEPTH_MAX ? NO_FILES : UNREADABLE;
    for (const struct dirent *entry; content == NO_FILES && (entry = readdir(list)) != NULL;) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
            !left_out_is_reserved(entry->d_name))
            content = entry->d_type == DT_DIR ? search(folder, entry->d_name, depth + 1) : FILES;
    }
    if (list != NULL)
        closedir(list);
    return content;
}

bool tool_is_emptied(int directory, const char *newest)
{
    TEXT(snapshot, PATH_MAX);
    text_add(&snapshot, TOOL_SNAPSHOTS "/%s", newest);
    return *newest != '\0' && search(directory, ".", 0) == NO_FILES &&
           search(directory, snapshot.bytes, 0) == FILES;
}

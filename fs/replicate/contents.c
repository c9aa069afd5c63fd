// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/contents.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "fs/protocol/changes.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/file_identity.h"
#include "fs/protocol/persistent_id.h"
#include "fs/replicate/states.h"
#include "fs/trees/tool_clone_tree.h"
#include "fs/trees/tool_members.h"

bool contents_is_carried(const char *attribute)
{
    if (strcmp(attribute, FILE_IDENTITY_MARK_NAME) == 0 || persistent_id_is_attribute(attribute))
        return false;
    return strncmp(attribute, "user.", 5) == 0 || strncmp(attribute, "trusted.", 8) == 0 ||
           strcmp(attribute, "system.posix_acl_access") == 0 ||
           strcmp(attribute, "system.posix_acl_default") == 0;
}

// --- extents -------------------------------------------------------------------------------------

bool contents_changes(const struct replicated *replicated, int before, int after,
                      struct changes *changes)
{
    int result = changes_read(changes, before, after);
    return result == 0 || replicated_refuse(replicated, "cannot read the extents of a file: %s",
                                            changes_error_text(result));
}

// --- digests -------------------------------------------------------------------------------------

bool contents_read(int file, void *bytes, size_t length, uint64_t offset)
{
    for (size_t done = 0; done < length;) {
        ssize_t count = pread(file, (char *)bytes + done, length - done, (off_t)(offset + done));
        if (count == 0)
            errno = ENODATA;
        if (count <= 0)
            return false;
        done += (size_t)count;
    }
    return true;
}

bool contents_digest(int file, uint64_t size, uint64_t offset, struct contents_digests *digests,
                     uint64_t *read_bytes)
{
    CLEANUP_FREE uint8_t *chunk = memory_new(CONTENTS_CHUNK_BYTES);
    off_t data = -1;
    memset(digests, 0, sizeof(*digests));
    for (size_t i = 0; i < CONTENTS_CHUNKS && offset < size; i++, offset += CONTENTS_CHUNK_BYTES) {
        size_t length = MIN(size - offset, CONTENTS_CHUNK_BYTES);
        if (data < (off_t)offset)
            data = lseek(file, (off_t)offset, SEEK_DATA);
        if (data < 0)
            return errno == ENXIO;
        if ((uint64_t)data >= offset + length)
            continue;
        if (!contents_read(file, chunk, length, offset))
            return false;
        *read_bytes += length;
        if (!memory_is_zero(chunk, length))
            SHA256(chunk, length, digests->each[i]);
    }
    return true;
}

// --- in use --------------------------------------------------------------------------------------

// The daemon is asked directly: a `lunfs stat` for each file would dominate a tree of small ones.
static struct json_object *ask_stat(const struct replicated *replicated, int file)
{
    struct stat status;
    struct json_object *answer = NULL;
    TEXT(cause, 512);
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    int result = fstat(file, &status) == 0 ? 0 : -errno;
    if (result == 0) {
        json_add_number(arguments, "inode", status.st_ino);
        json_add_flag(arguments, "no_extents", true);
        result = control_client_call(replicated->volume.socket, "stat", arguments, &answer, &cause);
    }
    if (result == 0)
        return answer;
    replicated_refuse(replicated, "cannot tell whether a file is in use: %s",
                      cause.length > 0 ? cause.bytes : strerror(-result));
    return NULL;
}

static bool check_entry_idle(void *context, const struct tool_directory *parent, const char *name,
                             unsigned char type)
{
    const struct replicated *replicated = context;
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    TOOL_DIRECTORY(directory);
    if (left_out_is_reserved(name) || (type != DT_DIR && type != DT_REG))
        return true;
    if (type == DT_DIR)
        return tool_tree_enter(parent, name, &directory, replicated->why) &&
               contents_check_idle(replicated, &directory);
    CLEANUP_CLOSE int file = path_beneath_open(parent->fd, name, O_RDONLY, 0);
    if (file < 0 || fcntl(file, F_OFD_GETLK, &lock) != 0)
        return tool_tree_fail(replicated->why, parent, name, "cannot tell whether it is in use");
    CLEANUP_JSON struct json_object *answer = ask_stat(replicated, file);
    if (answer == NULL)
        return false;
    if (lock.l_type == F_UNLCK && json_number(answer, "disk_of_node") == 0)
        return true;
    tool_tree_refuse(replicated->why, parent, name, "it is in use; stop its VM or program first");
    if (lock.l_type == F_UNLCK)
        text_add(replicated->why, ". If its host has failed, run `lunfs export release FILE`");
    return false;
}

bool contents_check_idle(const struct replicated *replicated, const struct tool_directory *tree)
{
    return tool_tree_visit(tree, check_entry_idle, (void *)replicated, replicated->why);
}

// --- comparing -----------------------------------------------------------------------------------

static bool refuse_changed(const struct replicated *replicated, const char *name)
{
    return replicated_refuse(replicated,
                             "%s has changed during the last transfer; stop what "
                             "writes to it, and try again",
                             name);
}

static bool check_same_bytes(const struct replicated *replicated, int before, int after,
                             uint64_t size, const char *name)
{
    __attribute__((cleanup(changes_deinit))) struct changes changes = {0};
    CLEANUP_FREE uint8_t *old = memory_new(CONTENTS_CHUNK_BYTES);
    CLEANUP_FREE uint8_t *new = memory_new(CONTENTS_CHUNK_BYTES);
    if (before < 0 || after < 0 || fsync(after) != 0)
        return replicated_refuse(replicated, "cannot open %s: %s", name, strerror(errno));
    if (!contents_changes(replicated, before, after, &changes))
        return false;
    for (uint64_t offset = 0, length; offset < size; offset += length) {
        length = size - offset;
        if (changes_find(&changes, offset, &length) == CHANGE_NONE)
            continue;
        length = MIN(length, CONTENTS_CHUNK_BYTES);
        if (!contents_read(before, old, length, offset) ||
            !contents_read(after, new, length, offset))
            return replicated_refuse(replicated, "cannot read %s: %s", name, strerror(errno));
        if (memcmp(old, new, length) != 0)
            return refuse_changed(replicated, name);
    }
    return true;
}

static bool has_attributes_of(int file, int other)
{
    CLEANUP_FREE char *names = memory_new(XATTR_LIST_MAX + 1);
    CLEANUP_FREE char *own = memory_new(XATTR_SIZE_MAX);
    CLEANUP_FREE char *wanted = memory_new(XATTR_SIZE_MAX);
    ssize_t total = flistxattr(other, names, XATTR_LIST_MAX);
    for (const char *name = names; total > 0 && name < names + total; name += strlen(name) + 1) {
        if (!contents_is_carried(name))
            continue;
        ssize_t length = fgetxattr(other, name, wanted, XATTR_SIZE_MAX);
        if (length < 0 || fgetxattr(file, name, own, XATTR_SIZE_MAX) != length ||
            memcmp(own, wanted, (size_t)length) != 0)
            return false;
    }
    return total >= 0;
}

bool contents_check_same_attributes(const struct replicated *replicated, int before, int after,
                                    const char *name)
{
    struct stat old, new;
    return (fstat(before, &old) == 0 && fstat(after, &new) == 0 &&
            old.st_mode == new.st_mode &&old.st_uid == new.st_uid &&old.st_gid ==
                new.st_gid &&has_attributes_of(before, after) &&
            has_attributes_of(after, before)) ||
           refuse_changed(replicated, name);
}

static bool is_same_link(int before, int after, const char *name)
{
    CLEANUP_FREE char *old = memory_new(PATH_MAX + 1);
    CLEANUP_FREE char *new = memory_new(PATH_MAX + 1);
    return readlinkat(before, name, old, PATH_MAX) > 0 &&
           readlinkat(after, name, new, PATH_MAX) > 0 && strcmp(old, new) == 0;
}

static bool check_same_entry(const struct replicated *replicated,
                             const struct tool_directory *state, const struct tool_directory *tree,
                             const char *name)
{
    struct stat old, new;
    TOOL_DIRECTORY(old_directory);
    TOOL_DIRECTORY(new_directory);
    if (fstatat(state->fd, name, &old, AT_SYMLINK_NOFOLLOW) != 0 ||
        fstatat(tree->fd, name, &new, AT_SYMLINK_NOFOLLOW) != 0 || old.st_mode != new.st_mode ||
        old.st_uid != new.st_uid || old.st_gid != new.st_gid ||
        (S_ISREG(old.st_mode) && old.st_size != new.st_size) ||
        (S_ISLNK(old.st_mode) && !is_same_link(state->fd, tree->fd, name)))
        return refuse_changed(replicated, name);
    if (S_ISDIR(old.st_mode))
        return tool_tree_enter(state, name, &old_directory, replicated->why) &&
               tool_tree_enter(tree, name, &new_directory, replicated->why) &&
               contents_check_same_attributes(replicated, old_directory.fd, new_directory.fd,
                                              name) &&
               contents_check_same(replicated, &old_directory, &new_directory);
    if (!S_ISREG(old.st_mode))
        return true;
    CLEANUP_CLOSE int before = path_beneath_open(state->fd, name, O_RDONLY, 0);
    CLEANUP_CLOSE int after = path_beneath_open(tree->fd, name, O_RDONLY, 0);
    return check_same_bytes(replicated, before, after, (uint64_t)old.st_size, name) &&
           contents_check_same_attributes(replicated, before, after, name);
}

static bool check_same_member(const struct replicated *replicated,
                              const struct tool_directory *state, const char *name,
                              const char *path)
{
    struct stat old, new;
    CLEANUP_CLOSE int before = annex_open(state->fd, name, O_RDONLY);
    CLEANUP_CLOSE int after = path_named_open(path, O_RDONLY, 0);
    if (fstat(before, &old) != 0 || fstat(after, &new) != 0 || old.st_dev != new.st_dev ||
        old.st_size != new.st_size)
        return refuse_changed(replicated, path);
    return check_same_bytes(replicated, before, after, (uint64_t)old.st_size, path);
}

// A state may hold files from elsewhere, and other text in some (fs/trees/tool_members.h).
bool contents_check_same(const struct replicated *replicated, const struct tool_directory *state,
                         const struct tool_directory *tree)
{
    CLEANUP_JSON struct json_object *old = names_of(state, replicated->why);
    CLEANUP_JSON struct json_object *new = old != NULL ? names_of(tree, replicated->why) : NULL;
    if (new == NULL)
        return false;
    CLEANUP_JSON struct json_object *members = tool_members_read(state);
    for (size_t i = 0; i < json_length(new); i++) {
        if (faccessat(state->fd, names_at(new, i), F_OK, AT_SYMLINK_NOFOLLOW) != 0 &&
            !tool_clone_is_of_storage_move(tree, names_at(new, i)))
            return refuse_changed(replicated, "the list of files");
    }
    for (size_t i = 0; i < json_length(old); i++) {
        const char *name = names_at(old, i);
        const char *path = json_string(json_object_object_get(members, "with"), name);
        bool is_same =
            path != NULL ? check_same_member(replicated, state, name, path)
            : json_object_object_get_ex(json_object_object_get(members, "replaced"), name, NULL)
                ? tool_members_is_original(members, tree, name) || refuse_changed(replicated, name)
                : check_same_entry(replicated, state, tree, name);
        if (!is_same)
            return false;
    }
    return true;
}

// SPDX-License-Identifier: Apache-2.0
#include <endian.h>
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
#include "fs/protocol/annex/annex.h"
#include "fs/protocol/changes.h"
#include "fs/replicate/contents.h"
#include "fs/replicate/origins.h"
#include "fs/replicate/states.h"
#include "fs/replicate/tree_stream.h"

enum { SMALL_FILE_BYTES = 4096 };

struct source {
    const struct tool_directory *parent;
    const char *name;
    int fd;
    uint64_t size;
    uint8_t *buffer;
};

static bool fail(const struct tree_sender *sender, const struct source *source, const char *what)
{
    return tool_tree_fail(sender->wire->why, source->parent, source->name, what);
}

static bool send_zeroes(struct tree_sender *sender, uint64_t offset, uint64_t length)
{
    uint64_t encoded = htole64(length);
    return wire_send(sender->wire, WIRE_ZEROES, offset, &encoded, sizeof(encoded));
}

// `length` is at most WIRE_PAYLOAD_BYTES_MAX.
static bool send_data(struct tree_sender *sender, const struct source *source, uint64_t offset,
                      size_t length)
{
    if (!contents_read(source->fd, source->buffer, length, offset))
        return fail(sender, source, "cannot read it");
    sender->read_bytes += length;
    return memory_is_zero(source->buffer, length)
               ? send_zeroes(sender, offset, length)
               : wire_send(sender->wire, WIRE_DATA, offset, source->buffer, length);
}

static bool send_changes(struct tree_sender *sender, const struct source *source,
                         const struct changes *changes, uint64_t offset)
{
    bool is_good = true;
    for (uint64_t length; is_good && offset < source->size; offset += length) {
        length = source->size - offset;
        enum change change = changes_find(changes, offset, &length);
        if (change == CHANGE_TO_ZEROES)
            is_good = send_zeroes(sender, offset, length);
        if (change == CHANGE_TO_DATA) {
            length = MIN(length, WIRE_PAYLOAD_BYTES_MAX);
            is_good = send_data(sender, source, offset, length);
        }
    }
    return is_good;
}

// Both sides compute their digests at the same time.
static bool send_differences(struct tree_sender *sender, const struct source *source,
                             uint64_t offset)
{
    CLEANUP_FREE struct contents_digests *ours = memory_new(sizeof(*ours));
    struct wire_frame theirs;
    while (offset < source->size) {
        if (!wire_send(sender->wire, WIRE_COMPARE, offset, NULL, 0))
            return false;
        if (!contents_digest(source->fd, source->size, offset, ours, &sender->read_bytes))
            return fail(sender, source, "cannot read it");
        if (!wire_expect(sender->wire, WIRE_DIGESTS, &theirs))
            return false;
        if (theirs.length != sizeof(*ours))
            return wire_refuse(sender->wire, "wrong number of digests");
        for (size_t i = 0; i < CONTENTS_CHUNKS && offset < source->size; i++) {
            size_t length = MIN(source->size - offset, CONTENTS_CHUNK_BYTES);
            if (memcmp(ours->each[i], theirs.payload + i * SHA256_DIGEST_LENGTH,
                       SHA256_DIGEST_LENGTH) != 0 &&
                !send_data(sender, source, offset, length))
                return false;
            offset += length;
        }
    }
    return true;
}

static bool send_attributes(struct tree_sender *sender, const struct source *source)
{
    CLEANUP_FREE char *names = memory_new(XATTR_LIST_MAX + 1);
    CLEANUP_FREE char *payload = memory_new(XATTR_NAME_MAX + 1 + XATTR_SIZE_MAX);
    ssize_t total = flistxattr(source->fd, names, XATTR_LIST_MAX);
    if (total < 0)
        return errno == ENOTSUP || fail(sender, source, "cannot list its attributes");
    for (const char *name = names; name < names + total; name += strlen(name) + 1) {
        if (!contents_is_carried(name))
            continue;
        char *value = stpcpy(payload, name) + 1;
        ssize_t length = fgetxattr(source->fd, name, value, XATTR_SIZE_MAX);
        if (length < 0)
            return fail(sender, source, "cannot read its attributes");
        if (!wire_send(sender->wire, WIRE_ATTRIBUTE, 0, payload,
                       (size_t)(value + length - payload)))
            return false;
    }
    return true;
}

static struct json_object *describe(struct tree_sender *sender, const char *name,
                                    const struct stat *status)
{
    struct json_object *entry = json_object_new_object();
    sender->entry++;
    json_add_text(entry, "name", name);
    json_add_number(entry, "mode", status->st_mode);
    json_add_number(entry, "uid", status->st_uid);
    json_add_number(entry, "gid", status->st_gid);
    json_add_number(entry, "size", (uint64_t)status->st_size);
    json_add_signed(entry, "seconds", status->st_mtim.tv_sec);
    json_add_number(entry, "nanoseconds", (uint64_t)status->st_mtim.tv_nsec);
    return entry;
}

static bool send_end(struct tree_sender *sender)
{
    return wire_send(sender->wire, WIRE_END, 0, NULL, 0);
}

static bool is_annexed(const struct tree_sender *sender, int directory, const char *name)
{
    return sender->firsts == NULL && annex_is_link(directory, name);
}

static int open_file(const struct tree_sender *sender, int directory, const char *name)
{
    return (sender->firsts != NULL ? tool_claims_open : annex_open)(directory, name, O_RDONLY);
}

// Finds what the receiver has to clone, and the changes from that. A file whose transfer is resumed
// has no origin: the receiver records no position in one that has.
static bool find_changes(struct tree_sender *sender, const struct source *source, int namesake,
                         struct json_object *entry, struct changes *changes)
{
    if (!contents_changes(sender->replicated, namesake, source->fd, changes))
        return false;
    const char *origin = !is_annexed(sender, source->parent->fd, source->name) &&
                                 sender->entry > sender->resume.entry
                             ? origins_find(sender->origins, changes)
                             : NULL;
    CLEANUP_CLOSE int old =
        origin != NULL ? path_beneath_open(sender->origins->base->fd, origin, O_RDONLY, 0) : -1;
    if (old < 0)
        return true;
    json_add_text(entry, "from", "origin");
    json_add_text(entry, "origin", origin);
    changes_deinit(changes);
    return contents_changes(sender->replicated, old, source->fd, changes);
}

// Files of two volumes cannot be compared.
static int open_base(const struct tree_sender *sender, int directory, const char *name,
                     const struct stat *after)
{
    struct stat before;
    int base = directory >= 0 ? open_file(sender, directory, name) : -1;
    if (base < 0 || (fstat(base, &before) == 0 && before.st_dev == after->st_dev))
        return base;
    close(base);
    return -1;
}

// Bytes in an inode are never shared, so only reading tells. Each file that is sent costs the
// receiver a sync. If a read fails, sending the file reports that.
static bool is_small_and_same(const struct source *source, int base)
{
    struct stat before;
    uint8_t *old = source->buffer + SMALL_FILE_BYTES;
    return base >= 0 && source->size <= SMALL_FILE_BYTES && fstat(base, &before) == 0 &&
           (uint64_t)before.st_size == source->size && contents_read(base, old, source->size, 0) &&
           contents_read(source->fd, source->buffer, source->size, 0) &&
           memcmp(old, source->buffer, source->size) == 0;
}

static bool send_file(struct tree_sender *sender, const struct tool_directory *parent,
                      const char *name, const struct stat *status, int base_directory)
{
    CLEANUP_CLOSE int file = open_file(sender, parent->fd, name);
    CLEANUP_FREE uint8_t *buffer = aligned_alloc(BUFFER_ALIGNMENT, WIRE_PAYLOAD_BYTES_MAX);
    const struct source source = {parent, name, file, (uint64_t)status->st_size, buffer};
    if (file < 0 || buffer == NULL)
        return fail(sender, &source, "cannot open it");
    // Without a base the whole file is sent, which is right whatever the reason is.
    CLEANUP_CLOSE int base = open_base(sender, base_directory, name, status);
    posix_fadvise(file, 0, 0, POSIX_FADV_RANDOM); // read-ahead would read what has not changed
    __attribute__((cleanup(changes_deinit))) struct changes changes = {0};
    CLEANUP_JSON struct json_object *entry = describe(sender, name, status);
    json_add_text(entry, "from", sender->compares ? "seed" : base >= 0 ? "base" : "");
    if (sender->firsts != NULL && status->st_nlink > 1)
        json_add_flag(entry, "has_links", true);
    uint64_t offset = sender->entry < sender->resume.entry    ? source.size
                      : sender->entry == sender->resume.entry ? sender->resume.offset
                                                              : 0;
    if (!sender->compares && offset < source.size && is_small_and_same(&source, base))
        offset = source.size;
    return (offset >= source.size || sender->compares ||
            find_changes(sender, &source, base, entry, &changes)) &&
           wire_send_json(sender->wire, WIRE_ENTRY, json_object_get(entry)) &&
           (offset >= source.size ||
            (sender->compares ? send_differences(sender, &source, offset)
                              : send_changes(sender, &source, &changes, offset))) &&
           send_attributes(sender, &source) && send_end(sender);
}

// As separate files, the names would each be sent, and count against the tenant's quota.
static bool send_linked(struct tree_sender *sender, const struct tool_directory *parent,
                        const char *name, const struct stat *status, int base_directory)
{
    TEXT(inode, 24);
    text_add(&inode, "%llu", (unsigned long long)status->st_ino);
    uint64_t first = json_number(sender->firsts, inode.bytes);
    if (first == 0) {
        json_add_number(sender->firsts, inode.bytes, sender->entry + 1);
        return send_file(sender, parent, name, status, base_directory);
    }
    struct json_object *entry = describe(sender, name, status);
    json_add_number(entry, "link", first);
    return wire_send_json(sender->wire, WIRE_ENTRY, entry) && send_end(sender);
}

static bool send_special(struct tree_sender *sender, const struct tool_directory *parent,
                         const char *name, const struct stat *status)
{
    CLEANUP_FREE char *target = memory_new(PATH_MAX + 1);
    if (!S_ISLNK(status->st_mode) && !S_ISFIFO(status->st_mode)) {
        tool_tree_warn(parent, name, "skipped: devices and sockets are not replicated");
        return true;
    }
    if (S_ISLNK(status->st_mode) && readlinkat(parent->fd, name, target, PATH_MAX) < 0)
        return tool_tree_fail(sender->wire->why, parent, name, "cannot read the link");
    struct json_object *entry = describe(sender, name, status);
    json_add_text(entry, "target", target);
    return wire_send_json(sender->wire, WIRE_ENTRY, entry) && send_end(sender);
}

static bool send_directory(struct tree_sender *sender, const struct tool_directory *directory,
                           int base, unsigned depth);

static bool send_entry(struct tree_sender *sender, const struct tool_directory *parent,
                       const char *name, int base, unsigned depth)
{
    struct text *why = sender->wire->why;
    struct stat status;
    TOOL_DIRECTORY(directory);
    if (fstatat(parent->fd, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return tool_tree_fail(why, parent, name, "cannot examine it");
    if (S_ISLNK(status.st_mode) && is_annexed(sender, parent->fd, name)) {
        CLEANUP_CLOSE int file = annex_open(parent->fd, name, O_PATH);
        if (file < 0 || fstat(file, &status) != 0)
            return tool_tree_fail(why, parent, name, "cannot open it on its volume");
    }
    if (S_ISREG(status.st_mode))
        return (sender->firsts != NULL && status.st_nlink > 1 ? send_linked : send_file)(
            sender, parent, name, &status, base);
    if (!S_ISDIR(status.st_mode))
        return send_special(sender, parent, name, &status);
    if (depth == TREE_STREAM_DEPTH_MAX)
        return tool_tree_refuse(why, parent, name, "at most %d levels can be replicated",
                                TREE_STREAM_DEPTH_MAX);
    CLEANUP_CLOSE int below =
        base >= 0 ? path_beneath_open(base, name, O_RDONLY | O_DIRECTORY, 0) : -1;
    return tool_tree_enter(parent, name, &directory, why) &&
           send_directory(sender, &directory, below, depth + 1);
}

static bool send_directory(struct tree_sender *sender, const struct tool_directory *directory,
                           int base, unsigned depth)
{
    const struct source source = {.parent = directory, .fd = directory->fd};
    CLEANUP_JSON struct json_object *names =
        (sender->firsts != NULL && depth > 0 ? names_of_tenant : names_of)(directory,
                                                                           sender->wire->why);
    bool is_good =
        names != NULL && wire_send_json(sender->wire, WIRE_ENTRY,
                                        describe(sender, directory->name, &directory->status));
    for (size_t i = 0; is_good && i < json_object_array_length(names); i++)
        is_good = send_entry(sender, directory, names_at(names, i), base, depth);
    return is_good && send_attributes(sender, &source) && send_end(sender);
}

bool tree_send(struct tree_sender *sender, const struct tool_directory *state,
               const struct tool_directory *base)
{
    struct origins origins = {.replicated = sender->replicated, .base = base};
    sender->entry = 0;
    sender->origins = &origins;
    sender->firsts = replicated_has_claims(sender->replicated) ? json_object_new_object() : NULL;
    bool is_sent = send_directory(sender, state, base->fd, 0);
    sender->origins = NULL;
    json_object_put(sender->firsts);
    origins_deinit(&origins);
    return is_sent;
}

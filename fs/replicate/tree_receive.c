// SPDX-License-Identifier: Apache-2.0
// Every name is one component, created anew relative to an open directory, and no symbolic link is
// followed. So no stream can reach anything outside the tree that is being built.
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "fs/protocol/clone_request.h"
#include "fs/protocol/copying/file_copy.h"
#include "fs/protocol/persistent_id.h"
#include "fs/replicate/contents.h"
#include "fs/replicate/tree_stream.h"
#include "fs/trees/tool_attributes.h"
#include "fs/trees/tool_clone_tree.h"

// Directories and links count too. Each claim of Kubernetes may have as many.
enum { ENTRIES_MAX = 10 * LUNFS_CLONE_FILES_MAX };
static_assert((int)TOOL_CLAIMS_NAMES_MAX + 2 < (int)ENTRIES_MAX);
static_assert((int)TOOL_CLAIMS_DEPTH_MAX + 2 <= (int)TREE_STREAM_DEPTH_MAX);

struct entry {
    const struct tool_directory *parent;
    const char *name;
    struct json_object *fields;
    mode_t mode;
    uint64_t size, number;
    unsigned depth;
    bool exists;  // from an interrupted transfer
    bool is_done; // by that transfer
};

static bool fail(const struct tree_receiver *receiver, const struct entry *entry, const char *what)
{
    return tool_tree_fail(receiver->wire->why, entry->parent, entry->name, what);
}

static void advance(struct tree_receiver *receiver, uint64_t entry, uint64_t offset)
{
    const struct tree_position *position = &receiver->position;
    if (receiver->has_origin) // another sender may choose another origin, or none
        return;
    if (entry > position->entry || (entry == position->entry && offset > position->offset))
        receiver->position = (struct tree_position){entry, offset};
}

// Before the extended attributes, of which the ACL refines the mode.
static bool set_metadata(struct tree_receiver *receiver, const struct entry *entry)
{
    int directory = entry->parent->fd;
    mode_t mask = receiver->is_confined && !S_ISDIR(entry->mode) ? 01777 : 07777;
    const struct timespec times[2] = {
        {.tv_nsec = UTIME_OMIT},
        {json_signed(entry->fields, "seconds"),
         (long)(json_number(entry->fields, "nanoseconds") % 1000000000)}};
    return (fchownat(directory, entry->name, (uid_t)json_number(entry->fields, "uid"),
                     (gid_t)json_number(entry->fields, "gid"), AT_SYMLINK_NOFOLLOW) == 0 &&
            (S_ISLNK(entry->mode) ||
             fchmodat(directory, entry->name, entry->mode & mask, AT_SYMLINK_NOFOLLOW) == 0) &&
            utimensat(directory, entry->name, times, AT_SYMLINK_NOFOLLOW) == 0) ||
           fail(receiver, entry, "cannot set its owner, mode and time");
}

// Takes the frames from `frame` to the entry's END. `fd` is -1 if it has no extended attributes.
static bool finish(struct tree_receiver *receiver, const struct entry *entry, int fd,
                   struct wire_frame *frame)
{
    if (!entry->is_done && !set_metadata(receiver, entry))
        return false;
    while (frame->type == WIRE_ATTRIBUTE) {
        const char *name = (const char *)frame->payload;
        size_t length = strlen(name) + 1;
        if (length > frame->length || !contents_is_carried(name))
            return wire_refuse(receiver->wire, "an extended attribute is not allowed");
        bool is_dropped = receiver->is_confined && strncmp(name, "trusted.", 8) == 0;
        if (!entry->is_done && !is_dropped &&
            fsetxattr(fd, name, name + length, frame->length - length, 0) != 0)
            return fail(receiver, entry, "cannot set an extended attribute");
        if (!wire_receive(receiver->wire, frame))
            return false;
    }
    return frame->type == WIRE_END || wire_refuse(receiver->wire, "a frame is out of place");
}

// --- files ---------------------------------------------------------------------------------------

static bool keep_alive(void *wire)
{
    return wire_keep_alive(wire);
}

// It can take hours, in which the sender waits and a forced promotion may want the lock.
static bool copy_base(struct tree_receiver *receiver, const struct entry *entry, int old)
{
    struct copier copier = {.continues = keep_alive, .context = receiver->wire};
    errno = -file_copy(&copier, -1, old, receiver->file);
    return errno == 0 ||
           (errno != ECANCELED && fail(receiver, entry, "cannot copy its previous state"));
}

static bool clone_base(struct tree_receiver *receiver, const struct entry *entry, int base)
{
    const char *from = json_text(entry->fields, "from");
    uint64_t token;
    if (from[0] == '\0')
        return true;
    errno = ENOENT;
    int folder = receiver->has_origin ? receiver->base : base;
    const char *path = receiver->has_origin ? json_text(entry->fields, "origin") : entry->name;
    CLEANUP_CLOSE int old =
        folder >= 0
            ? (receiver->is_verbatim ? tool_claims_open : annex_open)(folder, path, O_RDONLY)
            : -1;
    if (old < 0 && strcmp(from, "seed") == 0)
        return true;
    if (old < 0) {
        fail(receiver, entry, "cannot open its previous state");
        if (folder >= 0 && annex_is_link(folder, path))
            text_add(receiver->wire->why,
                     "; mount the volume that had this disk or, if that is lost, delete the "
                     "target's replica- snapshots");
        return false;
    }
    // This site was the source, and had the file on another volume.
    if (annex_is_link(folder, path))
        return copy_base(receiver, entry, old);
    return (ioctl(old, LUNFS_IOC_CLONE_SOURCE, &token) == 0 &&
            ioctl(receiver->file, LUNFS_IOC_CLONE, &token) == 0) ||
           fail(receiver, entry, "cannot clone its previous state");
}

static bool open_file(struct tree_receiver *receiver, const struct entry *entry, int base)
{
    receiver->file = entry->exists && receiver->is_verbatim
                         ? tool_claims_open(entry->parent->fd, entry->name, O_RDWR)
                         : path_beneath_open(entry->parent->fd, entry->name,
                                             entry->exists ? O_RDWR : O_RDWR | O_CREAT | O_EXCL,
                                             entry->exists ? 0 : 0600);
    if (receiver->file < 0)
        return fail(receiver, entry, "cannot create it");
    if (entry->exists)
        return true;
    if (!clone_base(receiver, entry, base))
        return false;
    return (ftruncate(receiver->file, (off_t)entry->size) == 0 &&
            tool_attributes_drop_acls(receiver->file, false) == 0) ||
           fail(receiver, entry, "cannot set its size");
}

static bool write_data(int file, const struct wire_frame *frame)
{
    for (size_t done = 0; done < frame->length;) {
        ssize_t count = pwrite(file, frame->payload + done, frame->length - done,
                               (off_t)(frame->number + done));
        if (count <= 0)
            return false;
        done += (size_t)count;
    }
    return true;
}

static bool apply(struct tree_receiver *receiver, const struct entry *entry,
                  const struct wire_frame *frame)
{
    uint64_t offset = frame->number, length = frame->length;
    if (frame->type == WIRE_ZEROES) {
        if (frame->length != sizeof(length))
            return wire_refuse(receiver->wire, "a range has no length");
        memcpy(&length, frame->payload, sizeof(length));
        length = le64toh(length);
    }
    if (entry->is_done || length == 0 || offset > entry->size || length > entry->size - offset)
        return wire_refuse(receiver->wire, "a range is outside its file");
    if (frame->type == WIRE_DATA
            ? !write_data(receiver->file, frame)
            : fallocate(receiver->file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset,
                        (off_t)length) != 0)
        return fail(receiver, entry, "cannot write it");
    advance(receiver, entry->number, offset + length);
    return true;
}

static bool answer_digests(struct tree_receiver *receiver, const struct entry *entry,
                           uint64_t offset)
{
    CLEANUP_FREE struct contents_digests *digests = memory_new(sizeof(*digests));
    uint64_t read_bytes = 0;
    if (entry->is_done || offset >= entry->size)
        return wire_refuse(receiver->wire, "a range is outside its file");
    advance(receiver, entry->number, offset);
    if (!contents_digest(receiver->file, entry->size, offset, digests, &read_bytes))
        return fail(receiver, entry, "cannot read it");
    return wire_send(receiver->wire, WIRE_DIGESTS, offset, digests, sizeof(*digests));
}

// The link of an interrupted transfer may be to a file that has been made again since.
static bool note_first_name(struct tree_receiver *receiver, const struct entry *entry)
{
    TEXT(path, 32);
    if (!receiver->is_verbatim || !json_flag(entry->fields, "has_links"))
        return true;
    text_add(&path, REPLICATED_LINKS "/%llu", (unsigned long long)entry->number);
    return ((mkdirat(receiver->staging, REPLICATED_LINKS, 0700) == 0 || errno == EEXIST) &&
            (unlinkat(receiver->staging, path.bytes, 0) == 0 || errno == ENOENT) &&
            linkat(entry->parent->fd, entry->name, receiver->staging, path.bytes, 0) == 0) ||
           fail(receiver, entry, "cannot link it");
}

static bool receive_further_name(struct tree_receiver *receiver, const struct entry *entry)
{
    struct wire_frame frame;
    TEXT(path, 32);
    text_add(&path, REPLICATED_LINKS "/%llu", json_number(entry->fields, "link"));
    return (entry->exists ||
            linkat(receiver->staging, path.bytes, entry->parent->fd, entry->name, 0) == 0 ||
            fail(receiver, entry, "cannot link it")) &&
           wire_expect(receiver->wire, WIRE_END, &frame);
}

static bool receive_file(struct tree_receiver *receiver, const struct entry *entry, int base)
{
    struct wire_frame frame;
    bool is_written = false;
    receiver->has_origin = strcmp(json_text(entry->fields, "from"), "origin") == 0;
    if (!entry->is_done && !(open_file(receiver, entry, base) && note_first_name(receiver, entry)))
        return false;
    advance(receiver, entry->number, 0);
    for (;;) {
        if (!wire_receive(receiver->wire, &frame))
            return false;
        bool is_range = frame.type == WIRE_DATA || frame.type == WIRE_ZEROES;
        if (!is_range && frame.type != WIRE_COMPARE)
            break;
        if (is_range ? !apply(receiver, entry, &frame)
                     : !answer_digests(receiver, entry, frame.number))
            return false;
        is_written |= is_range;
    }
    // A write error is reported once. The position goes back, so that no checkpoint hides it.
    if (is_written && !tree_receiver_flush(receiver)) {
        receiver->position = (struct tree_position){0, 0};
        return fail(receiver, entry, "cannot write it");
    }
    if (!finish(receiver, entry, receiver->file, &frame))
        return false;
    tree_receiver_deinit(receiver);
    receiver->has_origin = false;
    return true;
}

// --- other entries -------------------------------------------------------------------------------

static bool receive_special(struct tree_receiver *receiver, const struct entry *entry)
{
    struct wire_frame frame;
    int directory = entry->parent->fd;
    if (!entry->exists && (S_ISLNK(entry->mode) ? symlinkat(json_text(entry->fields, "target"),
                                                            directory, entry->name)
                                                : mkfifoat(directory, entry->name, 0600)) != 0)
        return fail(receiver, entry, "cannot create it");
    return wire_receive(receiver->wire, &frame) && finish(receiver, entry, -1, &frame);
}

static bool is_name(struct json_object *fields, bool is_verbatim)
{
    struct json_object *member = json_object_object_get(fields, "name");
    if (!json_object_is_type(member, json_type_string))
        return false;
    const char *name = json_object_get_string(member);
    size_t length = strlen(name);
    return length > 0 && length <= NAME_MAX &&
           length == (size_t)json_object_get_string_len(member) && strchr(name, '/') == NULL &&
           strcmp(name, ".") != 0 && strcmp(name, "..") != 0 &&
           (is_verbatim || !left_out_is_reserved(name));
}

static bool receive_entry(struct tree_receiver *receiver, struct entry *entry, int base);

static bool receive_directory(struct tree_receiver *receiver, struct entry *entry, int base)
{
    struct wire *wire = receiver->wire;
    struct wire_frame frame;
    CLEANUP_JSON struct json_object *previous = NULL;
    TOOL_DIRECTORY(directory);
    if (entry->depth > TREE_STREAM_DEPTH_MAX)
        return wire_refuse(wire, "the tree is too deep");
    if (!entry->exists && mkdirat(entry->parent->fd, entry->name, 0700) != 0)
        return fail(receiver, entry, "cannot create it");
    if (!tool_tree_enter(entry->parent, entry->name, &directory, wire->why))
        return false;
    if (tool_attributes_drop_acls(directory.fd, true) != 0)
        return fail(receiver, entry, "cannot remove the inherited ACL");
    advance(receiver, entry->number, 0);
    while (wire_receive(wire, &frame)) {
        if (frame.type != WIRE_ENTRY) {
            entry->is_done = false; // entries that were made again have changed its time
            return finish(receiver, entry, directory.fd, &frame);
        }
        CLEANUP_JSON struct json_object *fields = wire_json(wire, &frame);
        if (fields == NULL)
            return false;
        struct entry child = {&directory, json_text(fields, "name"), fields,
                              .depth = entry->depth + 1};
        if (!is_name(fields, receiver->is_verbatim && entry->depth > 0) ||
            (previous != NULL && strcmp(json_text(previous, "name"), child.name) >= 0))
            return wire_refuse(wire, "a name is invalid or out of order");
        if (!receive_entry(receiver, &child, base))
            return false;
        json_object_put(previous);
        previous = json_object_get(fields);
    }
    return false;
}

// `base` is the counterpart of the entry's parent, or for the top directory of itself.
static bool receive_entry(struct tree_receiver *receiver, struct entry *entry, int base)
{
    entry->number = ++receiver->entry;
    entry->mode = (mode_t)json_number(entry->fields, "mode");
    entry->size = json_number(entry->fields, "size");
    entry->exists = entry->number <= receiver->resume.entry;
    entry->is_done = entry->number < receiver->resume.entry;
    if (receiver->is_verbatim && entry->depth == 1)
        receiver->counted_from = entry->number;
    if (entry->number - receiver->counted_from > ENTRIES_MAX || entry->size > INT64_MAX)
        return wire_refuse(receiver->wire, "too many entries, or too large a file");
    if (!entry->exists && receiver->resume.entry != 0 &&
        !tool_tree_remove(entry->parent, entry->name, true, receiver->wire->why))
        return false;
    if (entry->depth == 0)
        return S_ISDIR(entry->mode) ? receive_directory(receiver, entry, base)
                                    : wire_refuse(receiver->wire, "the top is not a directory");
    if (receiver->is_verbatim && json_number(entry->fields, "link") != 0)
        return receive_further_name(receiver, entry);
    if (S_ISREG(entry->mode))
        return receive_file(receiver, entry, base);
    if (S_ISLNK(entry->mode) || S_ISFIFO(entry->mode))
        return receive_special(receiver, entry);
    if (!S_ISDIR(entry->mode))
        return wire_refuse(receiver->wire, "this type of file is not allowed");
    CLEANUP_CLOSE int below =
        base >= 0 ? path_beneath_open(base, entry->name, O_RDONLY | O_DIRECTORY, 0) : -1;
    return receive_directory(receiver, entry, below);
}

bool tree_receive(struct tree_receiver *receiver, const struct tool_directory *parent,
                  const char *name, const struct tool_directory *base)
{
    receiver->entry = receiver->counted_from = 0;
    receiver->staging = parent->fd;
    receiver->file = -1;
    receiver->base = base->fd;
    receiver->position = receiver->resume;
    CLEANUP_JSON struct json_object *fields = wire_expect_json(receiver->wire, WIRE_ENTRY);
    struct entry top = {.parent = parent, .name = name, .fields = fields};
    if (fields == NULL || !receive_entry(receiver, &top, base->fd))
        return false;
    advance(receiver, receiver->entry + 1, 0);
    return true;
}

bool tree_receiver_flush(const struct tree_receiver *receiver)
{
    return receiver->file < 0 || fsync(receiver->file) == 0;
}

void tree_receiver_deinit(struct tree_receiver *receiver)
{
    cleanup_close_descriptor(&receiver->file);
    receiver->file = -1;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/newer_state.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/endian.h"
#include "base/error.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/disk_import.h"
#include "hypervisor/storage/import/readers/charset.h"
#include "hypervisor/storage/import/readers/source_vm.h"
#include "hypervisor/storage/notes.h"
#include "hypervisor/storage/source_opener.h"
#include "hypervisor/storage/vmdk/keys.h"
#include "hypervisor/storage/vmdk_descriptor.h"

enum { ID_BYTES = 40, VDI_ID_AT = 392, VDI_PARENT_ID_AT = 424, VDI_ID_BYTES = 16 };

enum relation { UNRELATED, UNREAD, ORPHAN, CHILD };

struct parent {
    const struct vhd_file *file;
    const struct vhd_image *image; // VHD and VHDX
    const char *name;              // VMDK and qcow2
    uint32_t content_id;           // VMDK
    char id[ID_BYTES];             // VirtualBox's
};

// NULL with errno.
static struct vhd_file *open_beside(const struct vhd_file *file, const char *name)
{
    struct vhd_posix_opener opener;
    struct vhd_file *other;
    vhd_posix_opener_init(&opener, VHD_POSIX_NO_LOCK | VHD_POSIX_CONFINED);
    opener.allowed = vhd_posix_folder(file);
    errno = -opener.opener.open(&opener.opener, file, name, false, &other);
    return errno == 0 ? other : NULL;
}

// These errors say what the file is: missing, no image, too short for one, or outside the folder.
static enum relation relate_failure(int error)
{
    return error == 0 || error == ENOENT || error == EISDIR || error == ENOTDIR ||
                   error == EINVAL || error == ELOOP || error == EXDEV || error_is_check(-error)
               ? UNRELATED
               : UNREAD;
}

// The name in its directory: it may have been opened through a link, or in another letter case.
static const char *find_name(const struct vhd_file *file, char path[PATH_MAX])
{
    TEXT(link, 32);
    text_add(&link, "/proc/self/fd/%d", vhd_posix_descriptor(file));
    ssize_t length = readlink(link.bytes, path, PATH_MAX - 1);
    path[length > 0 ? length : 0] = '\0';
    return basename(path);
}

// `below` is empty, or a directory and a slash. It keeps a snapshot that was found before.
static void search(const struct parent *parent, const char *below,
                   enum relation (*relate)(const struct parent *, const char *name),
                   struct newer_state *found)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    const char *folder = *below != '\0' ? below : ".";
    if (found->name[0] != '\0')
        return;
    if (relate_failure(-paths_add_entries(&names, vhd_posix_folder(parent->file), folder)) ==
        UNREAD)
        text_copy(found->unread, sizeof(found->unread), folder);
    for (size_t i = 0; i < names.count && (found->name[0] == '\0' || found->is_orphan); i++) {
        TEXT(name, NAME_MAX + 32);
        text_add(&name, "%s%s", below, names.each[i]);
        enum relation relation = relate(parent, name.bytes);
        if (relation == UNREAD) {
            text_copy(found->unread, sizeof(found->unread), name.bytes);
        } else if (relation != UNRELATED) {
            text_copy(found->name, sizeof(found->name), name.bytes);
            found->is_orphan = relation == ORPHAN;
        }
    }
}

bool newer_state_check(struct newer_state newer, const char *path, bool accepts_stale,
                       struct text *notes, struct text *why)
{
    // No refusal: it may be the locked file of another VM in that folder.
    if (newer.unread[0] != '\0' && (newer.name[0] == '\0' || newer.is_orphan))
        text_add(notes,
                 NOTE_WARNING "%s cannot be read, so %s may have a snapshot with a newer state.\n",
                 newer.unread, path);
    if (newer.name[0] == '\0')
        return true;
    if (newer.is_orphan) {
        text_add(notes,
                 NOTE_WARNING "the snapshot %s is left out, because %s was changed after it was "
                              "taken.\n",
                 newer.name, path);
        return true;
    }
    if (accepts_stale) {
        text_add(notes,
                 NOTE_WARNING
                 "%s is the parent of %s. Import the last image of the chain to get the "
                 "disk's current state.\n",
                 path, newer.name);
        return true;
    }
    text_fail(why, CODE_IMAGE,
              "it is the parent of %s, so it is not the disk's current state; import the last "
              "image of the chain, or " DISK_STALE_ADVICE,
              newer.name);
    return false;
}

// --- Hyper-V -------------------------------------------------------------------------------------

static enum relation relate_checkpoint(const struct parent *parent, const char *name)
{
    struct vhd_posix_opener opener;
    struct vhd_image *child;
    struct vhd_information information;
    TEXT(path, NAME_MAX + 32);
    TEXT(ignored, 1); // only compares two headers that have been read
    if (!source_has_ending(name, ".avhd") && !source_has_ending(name, ".avhdx"))
        return UNRELATED;
    text_add(&path, "/proc/self/fd/%d/%s", vhd_posix_folder(parent->file), name);
    vhd_posix_opener_init(&opener, VHD_POSIX_NO_LOCK);
    if (vhd_chain_open(&opener.opener, path.bytes, VHD_FORMAT_AUTO, VHD_CHAIN_NO_PARENTS, &child,
                       NULL) != 0)
        return UNREAD;
    vhd_image_information(child, &information);
    unsigned flags = information.format == VHD_FORMAT_VHD ? VHD_CHAIN_SAME_UUID : 0;
    bool is_child = information.kind == VHD_DIFFERENCING &&
                    vhd_chain_check_parent(child, parent->image, flags, &ignored) == 0;
    vhd_image_close(child);
    return is_child ? CHILD : UNRELATED;
}

struct newer_state newer_state_of_vhd(const struct vhd_image *image)
{
    struct newer_state newer = {.is_orphan = false};
    search(&(struct parent){.file = vhd_image_file(image), .image = image}, "", relate_checkpoint,
           &newer);
    return newer;
}

// --- VirtualBox and QEMU -------------------------------------------------------------------------

#define VIRTUALBOX_FOLDER "Snapshots/"

static enum relation relate_vdi(const struct parent *parent, const char *name)
{
    char id[VDI_ID_BYTES];
    if (!source_has_ending(name, ".vdi"))
        return UNRELATED;
    struct vhd_file *file = open_beside(parent->file, name);
    int error = file != NULL ? -vhd_file_read(file, VDI_PARENT_ID_AT, id, sizeof(id)) : errno;
    vhd_file_close(file);
    return error == 0 && !memory_is_zero(id, sizeof(id)) && memcmp(id, parent->id, sizeof(id)) == 0
               ? CHILD
               : relate_failure(error);
}

struct newer_state newer_state_of_vdi(struct vhd_file *file)
{
    struct parent parent = {.file = file};
    struct newer_state newer = {.is_orphan = false};
    if (vhd_file_read(file, VDI_ID_AT, parent.id, VDI_ID_BYTES) < 0)
        return (struct newer_state){.unread = "the disk's header"};
    search(&parent, "", relate_vdi, &newer);
    search(&parent, VIRTUALBOX_FOLDER, relate_vdi, &newer);
    return newer;
}

// libvirt gives an external snapshot any ending.
static enum relation relate_overlay(const struct parent *parent, const char *name)
{
    struct {
        char magic[4];
        be32_t version;
        be64_t backing_offset;
        be32_t backing_bytes;
    } header;
    char backing[PATH_MAX] = "";
    if (strcmp(name, parent->name) == 0)
        return UNRELATED;
    struct vhd_file *file = open_beside(parent->file, name);
    int error = file != NULL ? -vhd_file_read(file, 0, &header, sizeof(header)) : errno;
    if (file != NULL && error == 0 && memcmp(header.magic, "QFI\xfb", sizeof(header.magic)) == 0 &&
        be32_get(header.backing_bytes) < sizeof(backing))
        error = -vhd_file_read(file, be64_get(header.backing_offset), backing,
                               be32_get(header.backing_bytes));
    vhd_file_close(file);
    return error == 0 && strcmp(basename(backing), parent->name) == 0 ? CHILD
                                                                      : relate_failure(error);
}

struct newer_state newer_state_of_qcow2(const struct vhd_file *file)
{
    char path[PATH_MAX];
    struct newer_state newer = {.is_orphan = false};
    search(&(struct parent){.file = file, .name = find_name(file, path)}, "", relate_overlay,
           &newer);
    return newer;
}

// --- VMware --------------------------------------------------------------------------------------

bool newer_state_names_parent(const char *text, const char *name)
{
    char hint[PATH_MAX], encoding[SOURCE_WORD_BYTES];
    vmdk_keys_copy(text, "parentFileNameHint", hint, sizeof(hint));
    vmdk_keys_copy(text, "encoding", encoding, sizeof(encoding));
    CLEANUP_FREE char *decoded = charset_name_to_utf8(hint, encoding);
    return source_names_match(hint, name) || (decoded != NULL && source_names_match(decoded, name));
}

// New disks all have one content ID, so the name has to match too.
static enum relation relate_snapshot(const struct parent *parent, const char *name)
{
    char id[ID_BYTES];
    if (!source_has_ending(name, ".vmdk") || strcmp(name, parent->name) == 0)
        return UNRELATED;
    struct vhd_file *file = open_beside(parent->file, name);
    CLEANUP_FREE char *text = file != NULL ? vmdk_descriptor_load(file) : NULL;
    int error = errno;
    vhd_file_close(file);
    if (text == NULL)
        return relate_failure(error);
    if (vmdk_keys_copy_parent_uuid(text, id, sizeof(id)) && strcasecmp(id, parent->id) == 0)
        return CHILD;
    if (strchr(name, '/') != NULL || !newer_state_names_parent(text, parent->name))
        return UNRELATED;
    return vmdk_keys_id(text, "parentCID") == parent->content_id ? CHILD : ORPHAN;
}

struct newer_state newer_state_of_vmdk(struct vhd_file *file)
{
    char path[PATH_MAX];
    CLEANUP_FREE char *text = vmdk_descriptor_load(file);
    struct parent parent = {.file = file,
                            .name = find_name(file, path),
                            .content_id = vmdk_keys_id(text != NULL ? text : "", "CID")};
    vmdk_keys_copy(text != NULL ? text : "", "ddb.uuid.image", parent.id, sizeof(parent.id));
    struct newer_state newer = {.is_orphan = false};
    search(&parent, "", relate_snapshot, &newer);
    search(&parent, VIRTUALBOX_FOLDER, relate_snapshot, &newer);
    return newer;
}

struct vhd_file *newer_state_open_descriptor(const struct vhd_file *flat)
{
    static const char ending[] = "-flat.vmdk";
    char path[PATH_MAX];
    const char *name = find_name(flat, path);
    TEXT(descriptor, NAME_MAX + 1);
    if (!source_has_ending(name, ending))
        return NULL;
    text_add(&descriptor, "%.*s.vmdk", (int)(strlen(name) - strlen(ending)), name);
    return open_beside(flat, descriptor.bytes);
}

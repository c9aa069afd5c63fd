// SPDX-License-Identifier: Apache-2.0
#include "vhd/host/chain.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/memory.h"
#include "vhd/image_private.h"

// --- is it the right one? --------------------------------------------------------------------

static int check_vhdx(const struct vhd_image *image, const struct vhd_image *parent, unsigned flags,
                      struct text *why)
{
    const struct vhd_vhdx *vhdx = &image->vhdx;
    const struct vhdx_guid *is = &parent->vhdx.header.data_write;
    if ((flags & VHD_CHAIN_SAME_UUID) || vhdx_guid_equal(is, &vhdx->parent_write) ||
        (!vhdx_guid_is_zero(&vhdx->parent_write2) && vhdx_guid_equal(is, &vhdx->parent_write2)))
        return 0;
    text_add(why, "%s was changed after %s was created from it, or is a different image",
             parent->file->name, image->file->name);
    return -ERROR_IMAGE_PARENT_CHANGED;
}

static int check_vhd(const struct vhd_image *image, const struct vhd_image *parent, unsigned flags,
                     struct text *why)
{
    const struct vhd_header_disk *header = &image->vhd.header;
    int64_t wanted_s = VHD_EPOCH_S + be32_get(header->parent_time_s);
    if (memcmp(header->parent_uuid, parent->vhd.footer.uuid, 16) != 0) {
        text_add(why, "%s has UUID ", parent->file->name);
        text_add_uuid(why, parent->vhd.footer.uuid);
        text_add(why, "; %s was created from ", image->file->name);
        text_add_uuid(why, header->parent_uuid);
        return -ERROR_IMAGE_PARENT_CHANGED;
    }
    if ((flags & VHD_CHAIN_SAME_UUID) || be32_get(header->parent_time_s) == 0 ||
        vhd_footer_is_xen(&image->vhd.footer) || parent->file->modified_s == wanted_s)
        return 0;
    text_add(why,
             "%s was last changed %lld s %s the time recorded in %s; if only the timestamp "
             "differs, as after a copy, run `lunvhd rebase --relink`",
             parent->file->name, llabs((long long)(parent->file->modified_s - wanted_s)),
             parent->file->modified_s > wanted_s ? "after" : "before", image->file->name);
    return -ERROR_IMAGE_PARENT_CHANGED;
}

int vhd_chain_check_parent(const struct vhd_image *image, const struct vhd_image *parent,
                           unsigned flags, struct text *why)
{
    if (image->format != parent->format) {
        text_add(why, "%s and %s have different formats", parent->file->name, image->file->name);
        return -ERROR_IMAGE_PARENT_CHANGED;
    }
    return image->format == VHD_FORMAT_VHDX ? check_vhdx(image, parent, flags, why)
                                            : check_vhd(image, parent, flags, why);
}

// --- the chain -------------------------------------------------------------------------------

struct chain {
    struct vhd_opener *opener;
    struct vhd_image *top;
    unsigned flags, length;
    struct text *why;
};

static bool is_in_chain(const struct chain *chain, const struct vhd_file *file)
{
    for (const struct vhd_image *at = chain->top; at != NULL; at = at->parent)
        if (memcmp(at->file->identity, file->identity, sizeof(file->identity)) == 0)
            return true;
    return false;
}

static bool has_raw_parent(const struct vhd_image *image)
{
    const struct vhd_vhd *vhd = &image->vhd;
    return image->format == VHD_FORMAT_VHD && vhd_footer_is_xen(&vhd->footer) &&
           memory_is_zero(vhd->header.parent_uuid, sizeof(vhd->header.parent_uuid));
}

const char *vhd_opener_error_text(int error)
{
    switch (-error) {
    case EXDEV:
        return "it is on a different file system";
    case EACCES:
        return "permission denied: the owner of the image or link that names it needs access to it";
    case EPERM:
        return "it is outside the image's directory; use --allow-dir to permit that";
    case ENXIO:
        return "not a regular file";
    default:
        return error_text(error);
    }
}

// 0: it is the parent of `child` now. -ENOENT and the like: try the next path.
static int try_path(struct chain *chain, struct vhd_image *child, const char *path)
{
    struct vhd_file *file;
    struct vhd_image *parent;
    bool is_writable = (chain->flags & VHD_CHAIN_WRITABLE_PARENT) && child == chain->top;
    const struct vhd_file *from = child->file->viewed != NULL ? child->file->viewed : child->file;
    int result = chain->opener->open(chain->opener, from, path, is_writable, &file);
    if (result < 0)
        return result;
    if (is_in_chain(chain, file)) {
        text_add(chain->why, "%s is its own ancestor", file->name);
        vhd_file_close(file);
        return -ERROR_IMAGE_CHAIN;
    }
    text_init(chain->why, chain->why->bytes, chain->why->capacity);
    if (has_raw_parent(child))
        return vhd_image_open(file, VHD_FORMAT_RAW, &child->parent, chain->why);
    result = vhd_image_open(file, child->format, &parent, chain->why);
    if (result < 0)
        return result;
    result = vhd_chain_check_parent(child, parent, chain->flags, chain->why);
    if (result < 0)
        vhd_image_close(parent);
    else
        child->parent = parent;
    return result;
}

// Each path as it stands there, then its last name in the child's own folder: images are moved
// together, and from hosts that had drives.
static int open_parent(struct chain *chain, struct vhd_image *child)
{
    int result = -ENOENT, refusal = 0;
    if (has_raw_parent(child) && !(chain->flags & VHD_CHAIN_RAW_PARENT)) {
        text_add(chain->why,
                 "%s has a raw disk as its parent; only lunvm import reads such a chain",
                 child->file->name);
        return -ERROR_IMAGE_PARENT;
    }
    for (unsigned i = 0; i < VHD_LOCATORS_MAX && child->locators[i] != NULL; i++) {
        const char *path = child->locators[i], *name = strrchr(path, '/');
        int tried = try_path(chain, child, path);
        if (refusal == 0 && (tried == -EACCES || tried == -EPERM))
            refusal = tried;
        if (tried < 0 && !error_is_check(tried) && name != NULL && name[1] != '\0')
            tried = try_path(chain, child, name + 1);
        if (tried == 0 || tried == -ERROR_IMAGE_CHAIN)
            return tried;
        if (!error_is_check(result)) // the first file that was there tells most
            result = tried;
    }
    if (error_is_check(result) && chain->why->length > 0)
        return result;
    int error = refusal != 0 ? refusal : result;
    // Only an import is confined to a directory, and it does not write: this EPERM is the kernel's.
    bool is_immutable = error == -EPERM && (chain->flags & VHD_CHAIN_WRITABLE_PARENT);
    text_init(chain->why, chain->why->bytes, chain->why->capacity);
    text_add(chain->why, "the parent of %s, %s, cannot be opened: %s", child->file->name,
             child->locators[0] != NULL ? child->locators[0] : "whose name is not recorded",
             is_immutable ? error_text(error) : vhd_opener_error_text(error));
    return -ERROR_IMAGE_PARENT;
}

int vhd_chain_open_parents(struct vhd_opener *opener, struct vhd_image *image, unsigned flags,
                           struct text *why)
{
    struct chain chain = {.opener = opener, .top = image, .flags = flags, .length = 1, .why = why};
    for (struct vhd_image *at = image; at->kind == VHD_DIFFERENCING; at = at->parent) {
        if (++chain.length > VHD_CHAIN_MAX) {
            text_add(why, "the chain has more than %d images", VHD_CHAIN_MAX);
            return -ERROR_IMAGE_CHAIN;
        }
        int result = open_parent(&chain, at);
        if (result < 0)
            return result;
    }
    return 0;
}

int vhd_chain_open(struct vhd_opener *opener, const char *path, enum vhd_format format,
                   unsigned flags, struct vhd_image **image, struct text *why)
{
    struct vhd_file *file;
    TEXT(nobody, 256);
    if (why == NULL)
        why = &nobody;
    int result = opener->open(opener, NULL, path, flags & VHD_CHAIN_WRITABLE, &file);
    if (result < 0)
        return result;
    result = vhd_image_open(file, format, image, why);
    if (result < 0 || (flags & VHD_CHAIN_NO_PARENTS))
        return result;
    result = vhd_chain_open_parents(opener, *image, flags, why);
    if (result < 0) {
        vhd_image_close(*image);
        *image = NULL;
    }
    return result;
}

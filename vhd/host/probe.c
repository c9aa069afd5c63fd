// SPDX-License-Identifier: Apache-2.0
#include "vhd/host/probe.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "vhd/host/name.h"
#include "vhd/image_private.h"

enum { HEAD_BYTES = 512 };

// Where a header has the disk's capacity.
struct capacity_field {
    uint16_t offset, unit_bytes; // unit_bytes 0: there is none
    uint8_t length;
    bool is_big_endian;
};

#define MAGIC(offset, bytes) offset, sizeof(bytes) - 1, bytes

static const struct signature {
    unsigned offset, length;
    const char *bytes;
    struct vhd_probe probe;
    struct capacity_field capacity;
} signatures[] = {
    {MAGIC(0, "vhdxfile"), {VHD_CONTENT_VHDX, "a VHDX image"}, {0}},
    {MAGIC(0, "conectix"), {VHD_CONTENT_VHD, "a VHD image"}, {0}},
    {MAGIC(0, "QFI\xfb\0\0\0\1"), {VHD_CONTENT_OTHER, "a qcow version 1 image"}, {0}},
    {MAGIC(0, "QFI\xfb"), {VHD_CONTENT_QCOW2, "a qcow2 image"}, {24, 1, 8, true}},
    {MAGIC(0, "QED\0"), {VHD_CONTENT_QED, "a QED image"}, {48, 1, 8, false}},
    {MAGIC(0, "KDMV"), {VHD_CONTENT_VMDK, "a VMDK image"}, {12, 512, 8, false}},
    {MAGIC(0, "COWD"), {VHD_CONTENT_VMDK, "a VMDK extent"}, {12, 512, 4, false}},
    {MAGIC(0, "\xbe\xba\xfe\xca\0\0\0\0"),
     {VHD_CONTENT_VMDK, "a VMDK extent"},
     {16, 512, 8, false}},
    {MAGIC(0, "# Disk DescriptorFile"), {VHD_CONTENT_VMDK, "a VMDK descriptor"}, {0}},
    {MAGIC(64, "\x7f\x10\xda\xbe"), {VHD_CONTENT_VDI, "a VDI image"}, {368, 1, 8, false}},
    {MAGIC(0, "WithoutFreeSpace"), {VHD_CONTENT_OTHER, "a Parallels image"}, {0}},
    {MAGIC(0, "WithouFreSpacExt"), {VHD_CONTENT_OTHER, "a Parallels image"}, {0}},
    {MAGIC(0, "Bochs Virtual HD Image"), {VHD_CONTENT_OTHER, "a Bochs image"}, {0}},
    {MAGIC(0, "VMA\0\0\0\0\1"), {VHD_CONTENT_OTHER, "a Proxmox VMA archive"}, {0}},
    {MAGIC(257, "ustar"), {VHD_CONTENT_OTHER, "a tar archive (OVA, XVA)"}, {0}},
    {MAGIC(0, "PK\3\4"), {VHD_CONTENT_OTHER, "a zip archive"}, {0}},
    {MAGIC(0, "7z\xbc\xaf\x27\x1c"), {VHD_CONTENT_OTHER, "a 7-Zip archive"}, {0}},
    {MAGIC(0, "\x1f\x8b\x08"), {VHD_CONTENT_OTHER, "gzip-compressed data"}, {0}},
    {MAGIC(0, "\3757zXZ\0"), {VHD_CONTENT_OTHER, "xz-compressed data"}, {0}},
    {MAGIC(0, "\x28\xb5\x2f\xfd"), {VHD_CONTENT_OTHER, "zstd-compressed data"}, {0}},
    {MAGIC(0, "\x04\x22\x4d\x18"), {VHD_CONTENT_OTHER, "lz4-compressed data"}, {0}},
    {MAGIC(4, "1AY&SY"), {VHD_CONTENT_OTHER, "bzip2-compressed data"}, {0}},
    {MAGIC(0, "<?xml"), {VHD_CONTENT_OTHER, "an XML document"}, {0}},
    {MAGIC(0, "<!DOCTYPE"), {VHD_CONTENT_OTHER, "an HTML document"}, {0}},
};

static const char *const drivers[] = {
    [VHD_CONTENT_RAW] = "raw",     [VHD_CONTENT_VHD] = "vpc",   [VHD_CONTENT_VHDX] = "vhdx",
    [VHD_CONTENT_QCOW2] = "qcow2", [VHD_CONTENT_VMDK] = "vmdk", [VHD_CONTENT_VDI] = "vdi",
    [VHD_CONTENT_QED] = "qed",
};

const char *vhd_content_driver(enum vhd_content content)
{
    return drivers[content];
}

enum vhd_content vhd_content_of_name(const char *path)
{
    const char *dot = strrchr(path, '.');
    enum vhd_format format = vhd_format_of_name(path);
    if (format == VHD_FORMAT_VHD || format == VHD_FORMAT_VHDX)
        return format == VHD_FORMAT_VHD ? VHD_CONTENT_VHD : VHD_CONTENT_VHDX;
    for (enum vhd_content i = VHD_CONTENT_QCOW2; dot != NULL && i < VHD_CONTENT_OTHER; i++) {
        if (strcasecmp(dot + 1, drivers[i]) == 0)
            return i;
    }
    return VHD_CONTENT_RAW;
}

// Reads the file's first bytes into `head`, which is zero, and finds their signature or NULL.
static int match_head(struct vhd_file *file, uint8_t head[HEAD_BYTES],
                      const struct signature **found)
{
    size_t length = file->size_bytes < HEAD_BYTES ? file->size_bytes : HEAD_BYTES;
    int result = length == 0 ? 0 : vhd_file_read(file, 0, head, length);
    *found = NULL;
    for (size_t i = 0; *found == NULL && i < sizeof(signatures) / sizeof(signatures[0]); i++) {
        if (memcmp(head + signatures[i].offset, signatures[i].bytes, signatures[i].length) == 0)
            *found = &signatures[i];
    }
    return result;
}

// Old versions of Virtual PC wrote a footer of 511 bytes.
static bool ends_in_vhd_footer(struct vhd_file *file)
{
    char tail[VHD_SECTOR_BYTES];
    return file->size_bytes >= sizeof(tail) &&
           vhd_file_read(file, file->size_bytes - sizeof(tail), tail, sizeof(tail)) == 0 &&
           (memcmp(tail, "conectix", 8) == 0 || memcmp(tail + 1, "conectix", 8) == 0);
}

// The comment that usually opens a descriptor is optional.
static bool is_vmdk_descriptor(const char *head)
{
    return strcasestr(head, "version=") != NULL && strcasestr(head, "createType=\"") != NULL;
}

int vhd_probe(struct vhd_file *file, enum vhd_content named, struct vhd_probe *probe)
{
    uint8_t head[HEAD_BYTES + 1] = {0};
    const struct signature *found;
    int result = match_head(file, head, &found);
    if ((found == NULL || named == VHD_CONTENT_VHD) && ends_in_vhd_footer(file))
        *probe = (struct vhd_probe){VHD_CONTENT_VHD, "a VHD image"};
    else if (found != NULL)
        *probe = found->probe;
    else if (is_vmdk_descriptor((const char *)head))
        *probe = (struct vhd_probe){VHD_CONTENT_VMDK, "a VMDK descriptor"};
    else
        *probe = (struct vhd_probe){VHD_CONTENT_RAW, "data without an image header"};
    return result;
}

int vhd_probe_refuse_references(struct text *why)
{
    text_add(why,
             "the image refers to other files, but its file name does not indicate its format; if "
             "no guest can have written its header, rename it or give the format with --from");
    return -EPERM;
}

static uint64_t read_capacity(const uint8_t *head, const struct capacity_field *field)
{
    uint64_t units = 0, bytes;
    for (unsigned i = 0; i < field->length; i++)
        units =
            units << 8 | head[field->offset + (field->is_big_endian ? i : field->length - 1 - i)];
    return __builtin_mul_overflow(units, field->unit_bytes, &bytes) ? UINT64_MAX : bytes;
}

int vhd_probe_capacity(struct vhd_file *file, enum vhd_content named, uint64_t *bytes)
{
    uint8_t head[HEAD_BYTES] = {0};
    const struct signature *found = NULL;
    if (named == VHD_CONTENT_VHD || named == VHD_CONTENT_VHDX)
        return vhd_image_measure(file, named == VHD_CONTENT_VHD ? VHD_FORMAT_VHD : VHD_FORMAT_VHDX,
                                 bytes);
    int result = named == VHD_CONTENT_RAW ? 0 : match_head(file, head, &found);
    bool has_field = found != NULL && found->probe.content == named && found->capacity.length > 0;
    *bytes = has_field ? read_capacity(head, &found->capacity) : file->size_bytes;
    vhd_file_close(file);
    return result;
}

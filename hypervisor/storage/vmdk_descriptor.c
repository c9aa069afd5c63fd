// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/vmdk_descriptor.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/mman.h>

#include "base/cleanup.h"
#include "base/endian.h"
#include "base/error.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/vmdk/keys.h"

enum { SECTOR_BYTES = 512, TEXT_BYTES_MAX = 1 << 20 };
#define SECTORS_MAX (UINT64_C(1) << 48)

struct __attribute__((packed)) sparse_header_disk {
    char magic[4];       //  0  "KDMV"
    uint8_t unused[8];   //  4
    le64_t sectors;      // 12  0: the descriptor lists other extents, and QEMU would open them
    le64_t grain;        // 20
    le64_t text_sector;  // 28  of the descriptor
    le64_t text_sectors; // 36
};

struct extent_line {
    uint64_t sectors, first_sector;
    const char *type, *path;
};

// --- keys ----------------------------------------------------------------------------------------

// The hint is a path of the host that made the image; the opener looks for its tails.
static int take_parent(struct qemu_source *source, struct qemu_layer *layer, const char *text)
{
    char uuid[64];
    vmdk_keys_copy(text, "parentFileNameHint", layer->backing, sizeof(layer->backing));
    if (layer->backing[0] != '\0')
        text_copy(layer->backing_format, sizeof(layer->backing_format), "vmdk");
    else if (layer->parent_content_id != VMDK_NO_ID)
        return qemu_source_damaged(source, layer, "it has a parent, but does not name it");
    else if (vmdk_keys_copy_parent_uuid(text, uuid, sizeof(uuid)))
        return qemu_source_damaged(source, layer,
                                   "it is a snapshot of VirtualBox, which holds only changes; "
                                   "export the VM, or merge it with `VBoxManage clonemedium`");
    return 0;
}

// --- extents -------------------------------------------------------------------------------------

// `line` follows the access mode: ` 4192256 FLAT "disk-f001.vmdk" 0`. It is cut into its parts.
static bool parse_extent(char *line, struct extent_line *extent)
{
    char *type, *path = strchr(line, '"'), *end = path == NULL ? NULL : strchr(path + 1, '"');
    if (end == NULL)
        return false;
    *path = *end = '\0';
    extent->sectors = strtoull(line, &type, 10);
    type += strspn(type, " \t");
    type[strcspn(type, " \t")] = '\0';
    for (char *letter = type; *letter != '\0'; letter++)
        *letter = (char)toupper((unsigned char)*letter);
    extent->type = type;
    extent->path = path + 1;
    extent->first_sector = strtoull(end + 1, NULL, 10);
    return extent->sectors > 0 && extent->sectors < SECTORS_MAX &&
           extent->first_sector < SECTORS_MAX;
}

static bool is_flat(const struct extent_line *extent)
{
    return strcmp(extent->type, "FLAT") == 0 || strcmp(extent->type, "VMFS") == 0;
}

static bool is_sparse(const struct extent_line *extent)
{
    return strcmp(extent->type, "SPARSE") == 0 || strcmp(extent->type, "VMFSSPARSE") == 0 ||
           strcmp(extent->type, "SESPARSE") == 0;
}

// The sectors that the extent adds to the disk: QEMU goes by a sparse extent's own header. 0: the
// file is too short, or is no such extent.
static uint64_t measure(const struct extent_line *extent, struct vhd_file *file)
{
    uint64_t bytes = 0;
    struct vhd_probe probe;
    TEXT(path, 32);
    if (is_flat(extent))
        return extent->first_sector + extent->sectors <= file->size_bytes / SECTOR_BYTES
                   ? extent->sectors
                   : 0;
    text_add(&path, "/proc/self/fd/%d", vhd_posix_descriptor(file));
    if (vhd_probe(file, VHD_CONTENT_VMDK, &probe) < 0 || probe.content != VHD_CONTENT_VMDK ||
        vhd_posix_capacity(path.bytes, VHD_CONTENT_VMDK, &bytes) < 0)
        return 0;
    return bytes / SECTOR_BYTES >= extent->sectors && bytes / SECTOR_BYTES < SECTORS_MAX
               ? bytes / SECTOR_BYTES
               : 0;
}

static int add_extent(struct qemu_source *source, struct qemu_layer *layer, char *line)
{
    struct extent_line extent;
    struct vhd_file *file;
    TEXT(what, PATH_MAX + 64);
    if (!parse_extent(line, &extent) || (!is_flat(&extent) && !is_sparse(&extent))) {
        text_fail(source->why, CODE_IMAGE,
                  "%s has an invalid extent, or one of an unsupported type (ZERO, raw "
                  "device mapping)",
                  layer->file->name);
        return -ERROR_IMAGE_FEATURE;
    }
    unsigned count = layer->extent_count;
    uint64_t start = count > 0 ? layer->extents[count - 1].end_bytes : 0;
    if (source->skips_top_extents && layer == source->layers) {
        qemu_layer_add_extent(layer, NULL, start + extent.sectors * SECTOR_BYTES);
        return 0;
    }
    int result = qemu_source_reference(source, layer, "extent", extent.path, &file);
    if (result < 0)
        return result;
    uint64_t sectors = measure(&extent, file);
    text_add(&what, "the extent %s is smaller than its descriptor says", extent.path);
    if (sectors == 0)
        return qemu_source_damaged(source, layer, what.bytes);
    qemu_layer_add_extent(layer, file, start + sectors * SECTOR_BYTES);
    layer->extents[count].is_flat = is_flat(&extent);
    layer->extents[count].file_offset = extent.first_sector * SECTOR_BYTES;
    layer->has_flat_extent = layer->has_flat_extent || is_flat(&extent);
    TEXT(offset, 32);
    if (is_flat(&extent))
        text_add(&offset, " %" PRIu64, extent.first_sector);
    int written =
        dprintf(layer->descriptor, "RW %" PRIu64 " %s \"/proc/self/fd/%d\"%s\n", extent.sectors,
                is_flat(&extent) ? "FLAT" : extent.type, vhd_posix_descriptor(file), offset.bytes);
    return written < 0 ? -errno : 0;
}

// QEMU only checks that it knows the type; each extent's line says how that is read.
static int rewrite(struct qemu_source *source, struct qemu_layer *layer, char *text)
{
    layer->descriptor = memfd_create("vmdk", MFD_CLOEXEC);
    if (layer->descriptor < 0 ||
        dprintf(layer->descriptor,
                "# Disk DescriptorFile\nversion=1\nCID=%08" PRIx32 "\nparentCID=%08" PRIx32
                "\ncreateType=\"twoGbMaxExtentSparse\"\n",
                layer->content_id, layer->parent_content_id) < 0)
        return -errno;
    int result = 0;
    for (char *line; result == 0 && (line = strsep(&text, "\r\n")) != NULL;) {
        line += strspn(line, " \t");
        if (line[strcspn(line, " \t")] == '\t')
            line[strcspn(line, " \t")] = ' ';
        if (strncasecmp(line, "RW ", 3) == 0 || strncasecmp(line, "RDONLY ", 7) == 0 ||
            strncasecmp(line, "NOACCESS ", 9) == 0)
            result = add_extent(source, layer, strchr(line, ' '));
    }
    if (result == 0 && layer->extent_count == 0)
        return qemu_source_damaged(source, layer, "the descriptor lists no extent");
    return result;
}

// --- the descriptor ------------------------------------------------------------------------------

static bool is_embedded(const struct sparse_header_disk *header)
{
    return memcmp(header->magic, "KDMV", sizeof(header->magic)) == 0;
}

char *vmdk_descriptor_load(struct vhd_file *file)
{
    struct sparse_header_disk header;
    uint64_t offset = 0, bytes = file->size_bytes;
    if ((errno = -vhd_file_read(file, 0, &header, sizeof(header))) != 0)
        return NULL;
    if (is_embedded(&header)) {
        offset = le64_get(header.text_sector) % SECTORS_MAX * SECTOR_BYTES;
        bytes = le64_get(header.text_sectors) % SECTORS_MAX * SECTOR_BYTES;
    }
    if (bytes == 0 || bytes > TEXT_BYTES_MAX)
        return NULL;
    char *text = memory_new(bytes + 1);
    if ((errno = -vhd_file_read(file, offset, text, bytes)) == 0)
        return text;
    free(text);
    return NULL;
}

int vmdk_descriptor_read(struct qemu_source *source, struct qemu_layer *layer)
{
    struct sparse_header_disk header;
    if (vhd_file_read(layer->file, 0, &header, sizeof(header)) < 0)
        return qemu_source_damaged(source, layer, "invalid header");
    CLEANUP_FREE char *text = vmdk_descriptor_load(layer->file);
    if (text != NULL && vmdk_keys_is_encrypted(text)) {
        text_fail(source->why, CODE_IMAGE, "%s " VMDK_ENCRYPTED_ADVICE,
                  layer == source->layers ? "it" : layer->file->name);
        return -ERROR_IMAGE_FEATURE;
    }
    if (text == NULL || vmdk_keys_find(text, "createType") == NULL)
        return qemu_source_damaged(source, layer,
                                   "it has no descriptor; if it is an extent, import the .vmdk "
                                   "file that lists it");
    vmdk_keys_copy(text, "encoding", layer->encoding, sizeof(layer->encoding));
    layer->content_id = vmdk_keys_id(text, "CID");
    layer->parent_content_id = vmdk_keys_id(text, "parentCID");
    int result = take_parent(source, layer, text);
    if (result < 0 || (is_embedded(&header) && le64_get(header.sectors) != 0))
        return result;
    return rewrite(source, layer, text);
}

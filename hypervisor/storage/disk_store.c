// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/disk_store.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/host/progress.h"
#include "fs/protocol/clone_request.h"
#include "fs/protocol/copying/file_copy.h"
#include "vhd/edit/copy.h"
#include "vhd/edit/source.h"
#include "vhd/host/file_posix.h"
#include "vhd/host/name.h"

enum { STEM_BYTES_MAX = 200, DESCRIPTOR_PATH_BYTES = 32 };

// An export goes by the ending, so it has to be one of the format.
static const char *ending_for(const char *source, enum vhd_format format)
{
    static const char *const endings[] = {
        [VHD_FORMAT_RAW] = ".raw", [VHD_FORMAT_VHD] = ".vhd", [VHD_FORMAT_VHDX] = ".vhdx"};
    bool keeps_ending = format == VHD_FORMAT_RAW && vhd_format_of_name(source) == format;
    return keeps_ending ? strrchr(source, '.') : endings[format];
}

int disk_store_create(const char *directory, const char *source, enum vhd_format format,
                      char name[PATH_MAX], struct vhd_file **file)
{
    const char *stem = strrchr(source, '/') + 1, *dot = strrchr(stem, '.');
    size_t length = dot != NULL ? (size_t)(dot - stem) : strlen(stem);
    int result = -EEXIST;
    for (unsigned number = 1; result == -EEXIST; number++) {
        TEXT(prefix, 16);
        TEXT(path, 2 * PATH_MAX);
        if (number > 1)
            text_add(&prefix, "%u-", number);
        snprintf(name, PATH_MAX, "%s%.*s%s", prefix.bytes,
                 length < STEM_BYTES_MAX ? (int)length : STEM_BYTES_MAX, stem,
                 ending_for(source, format));
        text_add(&path, "%s/%s", directory, name);
        result = vhd_posix_create(path.bytes, file);
    }
    return result;
}

static void name_descriptor(const struct vhd_file *file, char path[DESCRIPTOR_PATH_BYTES])
{
    snprintf(path, DESCRIPTOR_PATH_BYTES, "/proc/self/fd/%d", vhd_posix_descriptor(file));
}

int disk_store_reopen(const struct vhd_file *file)
{
    char path[DESCRIPTOR_PATH_BYTES];
    name_descriptor(file, path);
    int descriptor = open(path, O_RDWR | O_CLOEXEC);
    return descriptor < 0 ? -errno : descriptor;
}

struct copying {
    struct vhd_progress listener; // first
    struct progress progress;
};

static bool report(struct vhd_progress *listener, uint64_t done_bytes, uint64_t total_bytes)
{
    progress_update(&((struct copying *)listener)->progress, clock_now_ns(CLOCK_MONOTONIC),
                    done_bytes, total_bytes);
    return true;
}

static int copy_image(struct vhd_image *source, struct vhd_image *target, const char *name)
{
    struct copying copying = {.listener = {report}};
    TEXT(what, NAME_MAX + 16);
    text_add(&what, "copying %s", name);
    progress_init(&copying.progress);
    progress_begin(&copying.progress, what.bytes, "B");
    int result = vhd_copy(source, target, &copying.listener, NULL);
    progress_clear(&copying.progress);
    return result;
}

// Takes the empty file over.
static int fill(struct vhd_file *file, const char *name, const struct vhd_create_request *request,
                struct vhd_image *source, struct text *why)
{
    struct vhd_image *target;
    TEXT(ignored, 1); // for a caller that needs only the errno
    int result = vhd_create(file, request, why != NULL ? why : &ignored);
    if (result < 0) {
        vhd_file_close(file);
        return result;
    }
    result = vhd_image_open(file, request->format, &target, why);
    if (result == 0)
        result = copy_image(source, target, name);
    int closed = vhd_image_close(target);
    return result < 0 ? result : closed;
}

int disk_store_clone(int from, int to)
{
    int result = file_copy_clone(from, to);
    return result == 0 && fsync(to) != 0 ? -errno : result;
}

// Takes the empty file over.
static int copy_bytes(const struct vhd_file *from, struct vhd_file *to, const char *name)
{
    struct vhd_posix_opener opener;
    struct vhd_image *bytes;
    char path[DESCRIPTOR_PATH_BYTES];
    name_descriptor(from, path);
    vhd_posix_opener_init(&opener, VHD_POSIX_NO_LOCK);
    int result = vhd_chain_open(&opener.opener, path, VHD_FORMAT_RAW, 0, &bytes, NULL);
    if (result < 0) {
        vhd_file_close(to);
        return result;
    }
    const struct vhd_create_request request = vhd_source_request(bytes, VHD_FORMAT_RAW);
    result = fill(to, name, &request, bytes, NULL);
    vhd_image_close(bytes);
    return result;
}

int disk_store_copy(const char *directory, const char *source, const struct vhd_image *image,
                    bool is_in_use, char name[PATH_MAX])
{
    struct vhd_information information;
    struct vhd_file *file;
    vhd_image_information(image, &information);
    int result = disk_store_create(directory, source, information.format, name, &file);
    if (result < 0)
        return result;
    result =
        disk_store_clone(vhd_posix_descriptor(vhd_image_file(image)), vhd_posix_descriptor(file));
    if (result == -EXDEV && !is_in_use)
        return copy_bytes(vhd_image_file(image), file, name);
    vhd_file_close(file);
    return result == -EXDEV ? -EBUSY : result;
}

int disk_store_rewrite(const char *directory, const char *source, struct vhd_image *image,
                       enum vhd_format format, char name[PATH_MAX], struct text *why)
{
    struct vhd_information information;
    struct vhd_file *file;
    struct vhd_create_request request = vhd_source_request(image, format);
    vhd_image_information(image, &information);
    if (information.format == VHD_FORMAT_VHDX)
        request.original = image;
    int result = disk_store_create(directory, source, format, name, &file);
    return result < 0 ? result : fill(file, name, &request, image, why);
}

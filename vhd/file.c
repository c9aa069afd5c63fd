// SPDX-License-Identifier: Apache-2.0
#include "vhd/file.h"

#include <errno.h>

#include "base/check.h"
#include "base/error.h"

static bool lies_inside(const struct vhd_file *file, uint64_t offset, uint64_t length)
{
    return offset <= file->size_bytes && length <= file->size_bytes - offset;
}

int vhd_file_read(struct vhd_file *file, uint64_t offset, void *buffer, size_t length)
{
    if (!lies_inside(file, offset, length))
        return -ERROR_IMAGE_BLOCK;
    return length == 0 ? 0 : file->operations->read(file, offset, buffer, length);
}

int vhd_file_write(struct vhd_file *file, uint64_t offset, const void *buffer, size_t length)
{
    CHECK(!file->is_read_only && offset <= INT64_MAX - length);
    if (length == 0)
        return 0;
    int result = file->operations->write(file, offset, buffer, length);
    if (result == 0 && offset + length > file->size_bytes)
        file->size_bytes = offset + length;
    return result;
}

int vhd_file_zero(struct vhd_file *file, uint64_t offset, uint64_t length)
{
    CHECK(!file->is_read_only && lies_inside(file, offset, length));
    return length == 0 ? 0 : file->operations->zero(file, offset, length);
}

int vhd_file_resize(struct vhd_file *file, uint64_t bytes)
{
    CHECK(!file->is_read_only && bytes <= INT64_MAX);
    int result = bytes == file->size_bytes ? 0 : file->operations->resize(file, bytes);
    if (result == 0)
        file->size_bytes = bytes;
    return result;
}

int vhd_file_flush(struct vhd_file *file)
{
    return file->is_read_only ? 0 : file->operations->flush(file);
}

int vhd_file_find_data(struct vhd_file *file, uint64_t offset, uint64_t *begin, uint64_t *end)
{
    *begin = *end = file->size_bytes;
    if (offset >= file->size_bytes)
        return 0;
    *begin = offset;
    if (file->operations->find_data == NULL)
        return 0;
    int result = file->operations->find_data(file, offset, begin, end);
    CHECK(result < 0 || (*begin >= offset && *begin <= *end && *end <= file->size_bytes));
    return result;
}

int vhd_file_share(struct vhd_file *file, uint64_t offset, struct vhd_file *to, uint64_t to_offset,
                   uint64_t length)
{
    CHECK(!to->is_read_only && lies_inside(file, offset, length));
    if (file->operations != to->operations || file->operations->share == NULL)
        return -EOPNOTSUPP;
    int result = file->operations->share(file, offset, to, to_offset, length);
    if (result == 0 && to_offset + length > to->size_bytes)
        to->size_bytes = to_offset + length;
    return result;
}

void vhd_file_close(struct vhd_file *file)
{
    if (file != NULL)
        file->operations->close(file);
}

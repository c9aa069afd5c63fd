// SPDX-License-Identifier: Apache-2.0
#include "vhd/edit/found_data.h"

#include "vhd/file.h"

int vhd_found_data_seek(struct vhd_found_data *found, struct vhd_file *file, uint64_t offset)
{
    if (found->file == file && offset >= found->from && offset < found->end)
        return 0;
    int result = vhd_file_find_data(file, offset, &found->begin, &found->end);
    found->file = result == 0 ? file : NULL;
    found->from = offset;
    return result;
}

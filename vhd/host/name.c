// SPDX-License-Identifier: Apache-2.0
#include "vhd/host/name.h"

#include <string.h>

static const struct {
    const char *suffix;
    enum vhd_format format;
} names[] = {
    {".vhd", VHD_FORMAT_VHD},    {".avhd", VHD_FORMAT_VHD}, {".vhdx", VHD_FORMAT_VHDX},
    {".avhdx", VHD_FORMAT_VHDX}, {".raw", VHD_FORMAT_RAW},  {".img", VHD_FORMAT_RAW},
};

enum vhd_format vhd_format_of_name(const char *path)
{
    const char *dot = strrchr(path, '.');
    for (size_t i = 0; dot != NULL && i < sizeof(names) / sizeof(names[0]); i++)
        if (strcasecmp(dot, names[i].suffix) == 0)
            return names[i].format;
    return VHD_FORMAT_AUTO;
}

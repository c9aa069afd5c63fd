// SPDX-License-Identifier: Apache-2.0
#include "base/block/loop_device.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/loop.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/text.h"

enum { ATTEMPTS = 64 };

// -EBUSY if another process has taken the free device first.
static int attach_to_free_device(int control, const struct loop_config *config, struct text *path)
{
    TEXT(name, 32);
    int number = ioctl(control, LOOP_CTL_GET_FREE);
    if (number < 0)
        return -errno;
    text_add(&name, "/dev/loop%d", number);
    int device = open(name.bytes, O_RDWR | O_CLOEXEC);
    if (device < 0)
        return -errno;
    if (ioctl(device, LOOP_CONFIGURE, config) != 0) {
        int error = errno;
        close(device);
        return -error;
    }
    text_add(path, "%s", name.bytes);
    return device;
}

int loop_device_attach(const struct loop_config *config, struct text *path)
{
    CLEANUP_CLOSE int control = open("/dev/loop-control", O_RDWR | O_CLOEXEC);
    if (control < 0)
        return -errno;
    int result = -EBUSY;
    for (unsigned attempt = 0; attempt < ATTEMPTS && result == -EBUSY; attempt++)
        result = attach_to_free_device(control, config, path);
    return result;
}

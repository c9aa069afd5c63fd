# SPDX-License-Identifier: Apache-2.0
# lunfs on top of faulty_array.c.
TEST_PROGRAMS += tests/lunfs_on_faulty_array
tests/lunfs_on_faulty_array_SOURCES   := $(lunfs_SOURCES) tests/qualify/faulty_array.c
tests/lunfs_on_faulty_array_LIBRARIES := $(lunfs_LIBRARIES)
tests/lunfs_on_faulty_array_LDLIBS    := $(lunfs_LDLIBS) \
    -Wl,--wrap=ioctl,--wrap=block_device_pread,--wrap=block_device_pwrite,--wrap=block_device_sync

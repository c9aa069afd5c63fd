# SPDX-License-Identifier: Apache-2.0
LIBRARIES += base
base_PURE  := fs/base/crc32c.c fs/base/random.c fs/base/text.c fs/base/error.c fs/base/siphash.c fs/base/memory.c \
              fs/base/reservation.c fs/base/lun_map.c fs/base/lun_table.c fs/base/path_owners.c
base_PURE  += $(wildcard fs/base/cli/value*.c)
base_SHELL := fs/base/capabilities.c fs/base/check.c fs/base/descriptors.c fs/base/local_socket.c fs/base/log.c fs/base/coroutine.c fs/base/environment.c \
              fs/base/block_device.c fs/base/write_log.c fs/base/change_map.c fs/base/mount_type.c fs/base/paths.c \
              fs/base/path_beneath.c fs/base/path_walk.c fs/base/escape.c
# The block devices; who uses the aio one links -laio.
base_SHELL += fs/base/block_device_open.c fs/base/block_device_luns.c fs/base/block_device_file.c \
              fs/base/block_device_aio.c
base_SHELL += fs/base/environment_tool.c fs/base/progress.c fs/base/stop_request.c
# The command line; users of json.c link -ljson-c.
base_SHELL += $(addprefix fs/base/cli/,command.c completion.c help.c json.c manual.c mistakes.c parse.c scan.c table.c)
# The real event loop; who uses it links -levent_core.
base_SHELL += fs/base/environment_event.c fs/base/errand.c fs/base/post_list.c fs/base/timer_heap.c
# Reservations of a LUN, asked for by lunfsd's helper.
base_SHELL += fs/base/reservation_device.c fs/base/reservation_nvme.c fs/base/reservation_scsi.c
# Corosync's configuration; its users link -lcmap.
base_SHELL += fs/base/corosync_map.c
# How long a device may take (rule 10).
base_SHELL += fs/base/device_multipath.c fs/base/device_timeouts.c

# SPDX-License-Identifier: Apache-2.0
PURE += $(addprefix base/block/,lun_map.c lun_table.c reservation.c)
PURE += $(addprefix base/cli/,value_duration.c value_mac.c value_number.c value_scan.c \
    value_size.c)
PURE += $(addprefix base/,crc32c.c error.c hash_limit.c histogram.c memory.c random.c siphash.c sort.c text.c)
PURE += base/host/path_owners.c base/jobs/job_policy.c
PURE += $(wildcard base/virtio/*.c)

.PHONY: errors-page
errors-page:
	@base/errors-page > docs/reference/error-codes.md

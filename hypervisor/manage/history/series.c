// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/history/series.h"

#include <inttypes.h>

#include "base/text.h"

const char *const series_names[SERIES_COUNT] = {
    [SERIES_CPU] = "cpu_percent",
    [SERIES_MEMORY] = "memory_bytes",
    [SERIES_MEMORY_SIZE] = "memory_size_bytes",
    [SERIES_DISK_READ] = "disk_read_bytes_per_s",
    [SERIES_DISK_WRITE] = "disk_write_bytes_per_s",
    [SERIES_NETWORK_RECEIVE] = "network_receive_bytes_per_s",
    [SERIES_NETWORK_SEND] = "network_send_bytes_per_s",
};

void reading_add(struct reading *reading, enum series series, double value)
{
    reading->values[series] += value;
    reading->sources[series]++;
}

void reading_add_sample(struct text *line, uint64_t time_s, const struct reading *before,
                        const struct reading *now)
{
    text_add(line, "%" PRIu64, time_s);
    for (enum series i = 0; i < SERIES_COUNT; i++) {
        uint64_t from_ms = before->clock_ms + before->late_ms[i];
        double passed_s = ((double)(now->clock_ms + now->late_ms[i]) - (double)from_ms) / 1000;
        double growth = now->values[i] - before->values[i];
        if (now->sources[i] > 0 && (i == SERIES_MEMORY || i == SERIES_MEMORY_SIZE))
            text_add(line, ":%.0f", now->values[i]);
        else if (now->sources[i] > 0 && now->sources[i] == before->sources[i] && growth >= 0 &&
                 passed_s > 0)
            text_add(line, ":%.*f", i == SERIES_CPU ? 2 : 0, growth / passed_s);
        else
            text_add(line, ":U");
    }
    text_add(line, "\n");
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/status/run_status.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/vm/vm.h"

// Each record is padded to this length, and replaces the last one in place.
enum { RECORD_BYTES = 1024 };

void run_status_write(int folder, struct json_object *status)
{
    char record[RECORD_BYTES + 1];
    json_object_object_del(status, "detaching"); // its paths may not fit the record
    json_add_number(status, "at_s", clock_now_s(CLOCK_MONOTONIC));
    const char *text = json_record_encode(status, JSON_C_TO_STRING_PLAIN, NULL);
    if (text == NULL)
        return;
    CLEANUP_CLOSE int file = openat(folder, VM_RUN_STATUS, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (file < 0 || snprintf(record, sizeof(record), "%-*s", RECORD_BYTES, text) != RECORD_BYTES)
        return;
    record[strlen(text)] = '\n'; // a shell reads up to there, with a system call for each byte
    (void)!write(file, record, RECORD_BYTES);
}

struct json_object *run_status_read(const char *folder)
{
    char record[RECORD_BYTES + 1] = "";
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/" VM_RUN_STATUS, folder);
    CLEANUP_CLOSE int file = open(path.bytes, O_RDONLY | O_CLOEXEC);
    if (file < 0 || read(file, record, RECORD_BYTES) != RECORD_BYTES)
        return NULL;
    CLEANUP_JSON struct json_object *status = json_tokener_parse(record);
    if (json_string(status, "status") == NULL)
        return NULL;
    json_add_number(status, "busy_seconds",
                    clock_now_s(CLOCK_MONOTONIC) - json_number(status, "at_s"));
    json_object_object_del(status, "at_s");
    return json_object_get(status);
}

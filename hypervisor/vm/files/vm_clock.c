// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/files/vm_clock.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/machine_clock.h"
#include "hypervisor/vm/vm_labels.h"

static const char *setting_of(const struct vm *vm)
{
    return vm->machine.hardware.clock == HARDWARE_CLOCK_LOCAL ? "local" : "utc";
}

bool vm_clock_load(const struct vm *vm, int64_t *offset, struct text *why)
{
    CLEANUP_JSON struct json_object *record = NULL;
    bool is_read = vm_read_record(vm, VM_CLOCK, &record, why);
    int64_t seconds = json_signed(record, "offset_seconds");
    bool applies = strcmp(json_text(record, "clock"), setting_of(vm)) == 0 &&
                   seconds > -RTC_OFFSET_MAX / 2 && seconds < RTC_OFFSET_MAX / 2;
    *offset = applies ? seconds : 0;
    return is_read;
}

bool vm_clock_store(const struct vm *vm, int64_t offset, struct text *why)
{
    int64_t stored;
    TEXT(ignored, 1); // the guest's new time replaces all that the file held
    if (vm_clock_load(vm, &stored, &ignored) && stored == offset)
        return true;
    CLEANUP_JSON struct json_object *record = json_object_new_object();
    json_add_text(record, "clock", setting_of(vm));
    json_add_signed(record, "offset_seconds", offset);
    struct draft_content content = {.mode = 0644, .temporary = "." VM_CLOCK};
    content.bytes = json_record_encode(record, JSON_C_TO_STRING_SPACED, &content.length);
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    if (folder >= 0 && draft_replace(folder, VM_CLOCK, &content) == 0)
        return true;
    text_fail(why, code_of_errno(errno), "%s/" VM_CLOCK ": %s", vm->directory,
              path_beneath_error_text(-errno));
    return false;
}

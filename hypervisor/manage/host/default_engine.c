// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/host/default_engine.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/cpu_features.h"
#include "hypervisor/vm/hardware/engine_settings.h"
#include "hypervisor/vm/vm_settings.h"

#define FOLDER ".lunvm"
#define NAME   "engine"

enum { LINE_BYTES = 64 };

static bool fail(const char *volume, struct text *why)
{
    text_fail(why, code_of_errno(errno), "%s/" FOLDER "/" NAME ": %s", volume,
              path_beneath_error_text(-errno));
    return false;
}

bool default_engine_read(const char *volume, enum hardware_engine *engine, bool *is_set,
                         struct text *why)
{
    char line[LINE_BYTES] = "";
    struct hardware hardware = {0};
    TEXT(expected, LINE_BYTES);
    CLEANUP_CLOSE int folder = path_named_open_folder(volume, FOLDER, false);
    CLEANUP_CLOSE int file = folder >= 0 ? path_beneath_open(folder, NAME, O_RDONLY, 0) : -1;
    *is_set = file >= 0;
    // The folder may be closed to a user who can create VMs in a directory of their own.
    if (file < 0 && (errno == ENOENT || errno == EACCES))
        return true;
    if (file < 0 || read(file, line, sizeof(line) - 1) < 0)
        return fail(volume, why);
    if (!vm_setting_parse(vm_setting_of_member("engine"), &hardware, line, &expected)) {
        text_fail(why, CODE_FILE,
                  "%s/" FOLDER "/" NAME " is invalid: %s with `lunvm engines --default`", volume,
                  expected.bytes);
        return false;
    }
    *engine = hardware.engine;
    return true;
}

bool default_engine_write(const char *volume, enum hardware_engine engine, struct text *why)
{
    TEXT(line, LINE_BYTES);
    text_add(&line, "%s\n", vm_engine_names[engine]);
    const struct draft_content content = {line.bytes, line.length, .mode = 0644};
    CLEANUP_CLOSE int folder = path_named_open_folder(volume, FOLDER, true);
    return (folder >= 0 && draft_replace(folder, NAME, &content) == 0) || fail(volume, why);
}

bool default_engine_host_has_kvm(void)
{
    struct cpu_features features;
    TEXT(ignored, 1); // the failure is the answer: this host has no usable KVM
    return (access("/dev/kvm", R_OK | W_OK) != 0 && errno == EACCES) ||
           engine_find_cpu(&features, &ignored);
}

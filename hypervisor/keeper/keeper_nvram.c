// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_nvram.h"

#include <errno.h>
#include <event2/event.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/nvram/nvram_file.h"
#include "hypervisor/vm/nvram/uefi_files.h"
#include "hypervisor/vm/vm_access.h"

enum { SETTLE_US = 20000, RETRY_US = 999999, CAPTURE_TRIES = 1000, CAPTURE_REST_US = 1000 };

// --- reports -------------------------------------------------------------------------------------

static void describe_error(const struct keeper_nvram *nvram, struct text *why)
{
    text_fail(why, code_of_errno(nvram->error), "cannot save %s to %s/%s: %s",
              nvram_file_title(nvram->kind), nvram->keeper->vm->directory,
              nvram_file_name(nvram->kind),
              nvram->error == ENOLCK   ? "this host does not hold the VM's lock"
              : nvram->error == EAGAIN ? "the guest writes without a pause"
                                       : path_beneath_error_text(-nvram->error));
}

// `error`: NULL, or why it is not saved.
static void announce(const struct keeper_nvram *nvram, const char *error)
{
    struct json_object *data = json_object_new_object();
    json_add_text(data, "file", nvram_file_name(nvram->kind));
    if (error != NULL)
        json_add_text(data, "error", error);
    control_socket_announce(nvram->keeper->control, error != NULL ? "NVRAM_ERROR" : "NVRAM_SAVED",
                            data);
}

static void report_failure(struct keeper_nvram *nvram, int error)
{
    TEXT(why, VM_PATH_BYTES);
    bool is_new = error != nvram->error;
    nvram->error = error;
    describe_error(nvram, &why);
    if (is_new) {
        vm_log("%s; retrying every second", why.bytes);
        announce(nvram, why.bytes);
    }
    control_socket_fail(nvram->keeper->control, KEEPER_NVRAM_ANSWER, code_or(&why, CODE_NVRAM),
                        why.bytes);
}

static bool is_unsaved(const struct keeper_nvram *nvram)
{
    return nvram->memory != NULL && !nvram_is_saved(nvram->memory);
}

static bool is_flushed(const struct keeper *keeper)
{
    for (unsigned kind = 0; kind < NVRAM_KINDS; kind++) {
        const struct keeper_nvram *nvram = &keeper->nvram[kind];
        if (nvram->memory != NULL && nvram->memory->saved_version < nvram->flushed_version)
            return false;
    }
    return true;
}

static void report_success(struct keeper_nvram *nvram)
{
    if (nvram->error != 0) {
        vm_log("saved %s", nvram_file_title(nvram->kind));
        announce(nvram, NULL);
    }
    nvram->error = 0;
    if (is_flushed(nvram->keeper))
        control_socket_settle(nvram->keeper->control, KEEPER_NVRAM_ANSWER);
}

// --- saving --------------------------------------------------------------------------------------

static bool may_write(const struct keeper *keeper)
{
    const struct departure *departure = keeper->move.departure;
    return keeper->started < 0 && !keeper_has_left(keeper) && !keeper_is_standby(keeper) &&
           keeper->primary.state != PRIMARY_DECIDING &&
           (departure == NULL || !(departure->leaves_nvram || departure->may_be_offered));
}

// 0 or an errno.
static int save(const struct keeper_nvram *nvram, struct nvram *memory)
{
    const struct keeper *keeper = nvram->keeper;
    CLEANUP_FREE uint8_t *bytes = memory_new(NVRAM_BYTES_MAX);
    uint32_t length;
    for (int i = 0; i < CAPTURE_TRIES; i++) {
        if (nvram_capture(memory, bytes, &length))
            return -nvram_file_save(keeper->vm, &keeper->runner, nvram->kind, bytes, length);
        usleep(CAPTURE_REST_US);
    }
    return EAGAIN;
}

// It has inherited the VM's lock, so the VM cannot be started again before it has ended.
_Noreturn static void run_writer(const struct keeper_nvram *nvram)
{
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    struct nvram *memory =
        nvram_map(nvram->keeper->vm->machine.files[nvram_file_slot(nvram->kind)]);
    _exit(memory != NULL ? save(nvram, memory) : errno);
}

static void schedule(struct keeper_nvram *nvram, long delay_us)
{
    if (nvram->writer == 0 && !evtimer_pending(nvram->timer, NULL))
        CHECK(evtimer_add(nvram->timer, &(struct timeval){.tv_usec = delay_us}) == 0);
}

static void start_writer(struct keeper_nvram *nvram)
{
    nvram->memory->is_reported = false;
    nvram->written_version = nvram->memory->version;
    if (!is_unsaved(nvram))
        return;
    pid_t writer = fork();
    if (writer == 0)
        run_writer(nvram);
    if (writer > 0) {
        nvram->writer = writer;
        return;
    }
    report_failure(nvram, errno);
    schedule(nvram, RETRY_US);
}

// A mover sets leaves_nvram and then reads is_being_saved, so one of both sees the other's flag.
static void on_timer(int none, short what, void *context)
{
    struct keeper_nvram *nvram = context;
    (void)none, (void)what;
    nvram->memory->is_being_saved = true;
    if (may_write(nvram->keeper))
        start_writer(nvram);
    else
        schedule(nvram, SETTLE_US);
    nvram->memory->is_being_saved = nvram->writer != 0;
}

static void reap_writer(struct keeper_nvram *nvram, int flags)
{
    int waited;
    if (nvram->writer == 0 || waitpid(nvram->writer, &waited, flags) != nvram->writer)
        return;
    nvram->writer = 0;
    int error = WIFEXITED(waited) ? WEXITSTATUS(waited) : EINTR;
    if (error == 0) {
        nvram->memory->saved_version = nvram->written_version;
        report_success(nvram);
    } else {
        report_failure(nvram, error);
    }
    nvram->memory->is_being_saved = false;
    if (is_unsaved(nvram))
        schedule(nvram, error == 0 ? SETTLE_US : RETRY_US);
}

void keeper_nvram_hear_change(struct keeper *keeper)
{
    for (unsigned kind = 0; kind < NVRAM_KINDS; kind++) {
        if (is_unsaved(&keeper->nvram[kind]))
            schedule(&keeper->nvram[kind], SETTLE_US);
    }
}

void keeper_nvram_save_again(struct keeper *keeper)
{
    for (unsigned kind = 0; kind < NVRAM_KINDS; kind++) {
        if (keeper->nvram[kind].memory == NULL)
            continue;
        nvram_begin_change(keeper->nvram[kind].memory);
        nvram_end_change(keeper->nvram[kind].memory);
    }
    keeper_nvram_hear_change(keeper);
}

void keeper_nvram_hear_child(struct keeper *keeper)
{
    for (unsigned kind = 0; kind < NVRAM_KINDS; kind++)
        reap_writer(&keeper->nvram[kind], WNOHANG);
}

void keeper_nvram_await_writers(struct keeper *keeper)
{
    for (unsigned kind = 0; kind < NVRAM_KINDS; kind++)
        reap_writer(&keeper->nvram[kind], 0);
}

int keeper_nvram_flush(struct keeper *keeper, struct json_object **result, const char **why)
{
    (void)result, (void)why;
    for (unsigned kind = 0; kind < NVRAM_KINDS; kind++) {
        struct keeper_nvram *nvram = &keeper->nvram[kind];
        nvram->flushed_version = nvram->memory != NULL ? nvram->memory->version : 0;
    }
    keeper_nvram_hear_change(keeper);
    return is_flushed(keeper) ? 0 : KEEPER_NVRAM_ANSWER;
}

// A guest that never stops writing does so when it is frozen.
const char *keeper_nvram_find_hindrance(struct keeper *keeper)
{
    const char *hindrance = NULL;
    for (unsigned kind = 0; kind < NVRAM_KINDS && hindrance == NULL; kind++) {
        const struct keeper_nvram *nvram = &keeper->nvram[kind];
        if (nvram->error == 0 || nvram->error == EAGAIN)
            continue;
        struct text why = keeper_answer(keeper, &hindrance);
        describe_error(nvram, &why);
    }
    return hindrance;
}

// --- the start -----------------------------------------------------------------------------------

// A missing file is read as an empty one.
static bool load(struct keeper *keeper, enum nvram_kind kind, struct text *why)
{
    struct vm *vm = keeper->vm;
    struct keeper_nvram *nvram = &keeper->nvram[kind];
    int shared = nvram_create();
    *nvram = (struct keeper_nvram){keeper, kind, .memory = shared >= 0 ? nvram_map(shared) : NULL};
    if (nvram->memory == NULL) {
        text_fail(why, CODE_HOST_RESOURCES, "cannot allocate memory for %s: %s",
                  nvram_file_title(kind), strerror(errno));
        return false;
    }
    vm->machine.files[nvram_file_slot(kind)] = shared;
    nvram->timer = evtimer_new(keeper->base, on_timer, nvram);
    CHECK(nvram->timer != NULL);
    CLEANUP_CLOSE int file = vm_open(vm, nvram_file_name(kind), O_RDONLY, 0);
    int result = file >= 0 ? nvram_file_read(file, nvram->memory) : file;
    if (result != 0 && result != -ENOENT)
        text_fail(why, code_of_errno(result), "%s/%s: %s", vm->directory, nvram_file_name(kind),
                  path_beneath_error_text(result));
    return result == 0 || result == -ENOENT;
}

// A description that was edited or defined may be the first to name UEFI.
static bool load_uefi(struct keeper *keeper, struct text *why)
{
    struct vm *vm = keeper->vm;
    enum hardware_uefi uefi = vm->machine.hardware.uefi;
    bool boots = keeper->move.arrival == NULL;
    char path[VM_PATH_BYTES];
    vm_path(vm, VM_UEFI_VARIABLES, path);
    vm->machine.boot.uefi_code = vm_keep_path(vm, uefi_code_name(&vm->machine.hardware));
    if ((boots && !uefi_files_provide(vm->directory, &vm->machine.hardware, NULL, why)) ||
        vm_access_check(vm, vm->machine.boot.uefi_code, why) == VM_ACCESS_DENIED ||
        !load(keeper, NVRAM_UEFI, why))
        return false;
    struct nvram *variables = keeper->nvram[NVRAM_UEFI].memory;
    return uefi_check_variables(variables, path, why) &&
           (!boots || uefi_apply_secure_boot(variables, uefi, why));
}

bool keeper_nvram_open(struct keeper *keeper, struct text *why)
{
    const struct hardware *hardware = &keeper->vm->machine.hardware;
    return (hardware->uefi == HARDWARE_UEFI_OFF || load_uefi(keeper, why)) &&
           (!hardware->has_tpm || load(keeper, NVRAM_TPM, why));
}

// --- the end -------------------------------------------------------------------------------------

// The administrator can still copy the file from there.
static void leave_on_host(const struct keeper_nvram *nvram)
{
    const struct vm *vm = nvram->keeper->vm;
    const char *name = nvram_file_name(nvram->kind);
    char path[VM_RUN_PATH_BYTES];
    uint32_t length;
    TEXT(why, VM_PATH_BYTES);
    const uint8_t *bytes = nvram_bytes(nvram->memory, &length);
    describe_error(nvram, &why);
    vm_run_path(vm, name, path);
    if (nvram_file_write(vm->here, name, bytes, length) == 0)
        vm_log("%s; the unsaved version is in %s", why.bytes, path);
    else
        vm_log("%s; the latest changes are lost", why.bytes);
}

void keeper_nvram_close(struct keeper *keeper)
{
    for (unsigned kind = 0; kind < NVRAM_KINDS; kind++) {
        struct keeper_nvram *nvram = &keeper->nvram[kind];
        reap_writer(nvram, 0);
        if (!is_unsaved(nvram) || !may_write(keeper))
            continue;
        nvram->error = save(nvram, nvram->memory);
        if (nvram->error != 0)
            leave_on_host(nvram);
    }
}

void keeper_nvram_release(struct keeper *keeper)
{
    struct machine_options *machine = &keeper->vm->machine;
    for (unsigned kind = 0; kind < NVRAM_KINDS; kind++) {
        struct keeper_nvram *nvram = &keeper->nvram[kind];
        if (nvram->memory == NULL)
            continue;
        event_free(nvram->timer);
        nvram_unmap(nvram->memory);
        close(machine->files[nvram_file_slot(kind)]);
        machine->files[nvram_file_slot(kind)] = 0;
        *nvram = (struct keeper_nvram){.memory = NULL};
    }
    vm_forget(keeper->vm, machine->boot.uefi_code);
    machine->boot.uefi_code = NULL;
}

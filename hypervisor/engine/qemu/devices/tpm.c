// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/devices/tpm.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/endian.h"
#include "hypervisor/engine/qemu/peers/exchange.h"
#include "hypervisor/engine/qemu/peers/swtpm_client.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/log/vm_log.h"

#define UNREADABLE_STATE                                                                           \
    "swtpm cannot start the TPM; its file tpm-state may be damaged, or from a newer version of "   \
    "libtpms than this host has"

// A bit for each of enum swtpm_request. Commands cannot be cancelled, as on the compact engine.
enum { CAPABILITIES = 0x378f, RESULT_FAILED = 0x101 };
// The thread that obeys ORDER_TPM may be waiting for a QEMU that waits for its TPM.
enum { REPLACEMENT_PATIENCE_MS = 30000 };

struct tpm {
    const struct driver *driver;
    struct nvram *nvram;   // NULL: the VM has no TPM
    int control, commands; // QEMU's; -1: not yet, or no longer
    int replacements[2];   // ORDER_TPM goes on to the thread
    bool is_on;            // QEMU has asked for that
    bool is_loaded;        // the checkpoint has come from QEMU, and swtpm does not have it yet
    bool is_replacing;     // REPORT_TPM_LOST has no answer yet
    struct swtpm_client swtpm;
};

// --- swtpm ---------------------------------------------------------------------------------------

static void publish(const struct tpm *tpm)
{
    const struct swtpm_blob *state = &tpm->swtpm.permanent;
    if (state->length > 0 && nvram_replace(tpm->nvram, state->bytes, state->length))
        driver_report(tpm->driver, REPORT_NVRAM, NVRAM_TPM, 0);
}

static void report_loss(struct tpm *tpm)
{
    close(tpm->swtpm.commands);
    close(tpm->swtpm.control);
    tpm->swtpm.commands = tpm->swtpm.control = -1;
    tpm->is_replacing = true;
    driver_report(tpm->driver, REPORT_TPM_LOST, 0, 0);
}

static void take_replacement(struct tpm *tpm)
{
    struct message order;
    int files[MESSAGE_FILES_MAX];
    if (!message_receive_files(tpm->replacements[0], &order, files))
        return;
    tpm->is_replacing = false;
    tpm->swtpm.commands = files[0];
    tpm->swtpm.control = files[1];
    if (files[0] >= 0 && !swtpm_client_restore(&tpm->swtpm))
        report_loss(tpm);
}

// False: there is no swtpm.
static bool await_swtpm(struct tpm *tpm)
{
    struct pollfd order = {tpm->replacements[0], POLLIN, 0};
    while (tpm->is_replacing && poll(&order, 1, REPLACEMENT_PATIENCE_MS) > 0)
        take_replacement(tpm);
    return tpm->swtpm.commands >= 0;
}

// --- QEMU's commands -----------------------------------------------------------------------------

// QEMU learns the TPM's version from the failure of a command that it sends before the power is on.
static bool serve_command(struct tpm *tpm)
{
    static const uint8_t failure[SWTPM_HEADER_BYTES] = {0x80, 1, 0, 0, 0, SWTPM_HEADER_BYTES,
                                                        0,    0, 1, 1};
    struct swtpm_message command, response;
    if (!swtpm_message_get(&command, tpm->commands))
        return false;
    while (tpm->is_on && await_swtpm(tpm)) {
        if (swtpm_client_execute(&tpm->swtpm, &command, &response)) {
            publish(tpm);
            return exchange_put(tpm->commands, response.bytes, response.length);
        }
        report_loss(tpm);
    }
    return exchange_put(tpm->commands, failure, sizeof(failure));
}

// --- QEMU's control channel ----------------------------------------------------------------------

// The first `count` of the result and three more words.
static bool answer(const struct tpm *tpm, size_t count, const uint32_t words[4])
{
    be32_t reply[4];
    for (size_t i = 0; i < count; i++)
        reply[i] = be32_make(words[i]);
    return exchange_put(tpm->control, reply, count * sizeof(*reply));
}
#define ANSWER(tpm, count, ...) answer(tpm, count, (const uint32_t[4]){__VA_ARGS__})

// NULL for the "save state", which only a TPM 1.2 has.
static struct swtpm_blob *find_blob(struct tpm *tpm, be32_t type)
{
    return be32_get(type) == SWTPM_PERMANENT  ? &tpm->swtpm.permanent
           : be32_get(type) == SWTPM_VOLATILE ? &tpm->swtpm.transient
                                              : NULL;
}

static bool give_blob(struct tpm *tpm)
{
    struct {
        be32_t flags, type, offset;
    } request;
    if (!exchange_get(tpm->control, &request, sizeof(request)))
        return false;
    const struct swtpm_blob *blob = find_blob(tpm, request.type);
    uint32_t length = blob != NULL ? blob->length : 0;
    return ANSWER(tpm, 4, 0, 0, length, length) &&
           (length == 0 || exchange_put(tpm->control, blob->bytes, length));
}

// Only a guest that arrives brings a state, and the NVRAM gets none that swtpm has not accepted.
static bool take_blob(struct tpm *tpm)
{
    struct {
        be32_t flags, type, length;
    } request;
    if (!exchange_get(tpm->control, &request, sizeof(request)))
        return false;
    struct swtpm_blob *blob = find_blob(tpm, request.type);
    if (blob == NULL || be32_get(request.length) > sizeof(blob->bytes) || tpm->is_on ||
        tpm->driver->facts == NULL)
        return false;
    blob->length = be32_get(request.length);
    tpm->is_loaded = true;
    return exchange_get(tpm->control, blob->bytes, blob->length) && ANSWER(tpm, 1, 0);
}

// A reset ends the life, so the power is switched on once.
static bool switch_on(struct tpm *tpm)
{
    if (tpm->is_loaded && !swtpm_client_restore(&tpm->swtpm)) {
        vm_log("swtpm cannot load the guest's TPM; it may be from a newer version of libtpms than "
               "this host has");
        return ANSWER(tpm, 1, RESULT_FAILED);
    }
    publish(tpm);
    tpm->is_loaded = false;
    tpm->is_on = true;
    return ANSWER(tpm, 1, 0);
}

// A CRB has only locality 0, so nothing can set the "established" flag.
static bool serve_control(struct tpm *tpm)
{
    be32_t request, ignored;
    CLEANUP_CLOSE int file = -1;
    if (!socket_files_receive(tpm->control, &request, sizeof(request), &file, 1, MSG_WAITALL))
        return false;
    switch (be32_get(request)) {
    case SWTPM_SET_DATA_FILE:
        if (tpm->commands >= 0)
            return false;
        tpm->commands = file;
        file = -1;
        return ANSWER(tpm, 1, 0);
    case SWTPM_GET_CAPABILITIES:
        return ANSWER(tpm, 2, 0, CAPABILITIES);
    case SWTPM_GET_ESTABLISHED:
        return ANSWER(tpm, 2, 0);
    case SWTPM_STOP:
    case SWTPM_SHUTDOWN:
        return ANSWER(tpm, 1, 0);
    case SWTPM_SET_LOCALITY:
    case SWTPM_RESET_ESTABLISHED:
        return exchange_get(tpm->control, &ignored, sizeof(ignored)) && ANSWER(tpm, 1, 0);
    case SWTPM_SET_BUFFER_SIZE:
        return exchange_get(tpm->control, &ignored, sizeof(ignored)) &&
               ANSWER(tpm, 4, 0, SWTPM_MESSAGE_BYTES_MAX, SWTPM_MESSAGE_BYTES_MAX,
                      SWTPM_MESSAGE_BYTES_MAX);
    case SWTPM_INIT:
        return exchange_get(tpm->control, &ignored, sizeof(ignored)) && switch_on(tpm);
    case SWTPM_GET_BLOB:
        return give_blob(tpm);
    case SWTPM_SET_BLOB:
        return take_blob(tpm);
    default:
        return false;
    }
}

// --- the part ------------------------------------------------------------------------------------

// An idle swtpm says nothing, unless it has died.
static bool work(struct tpm *tpm)
{
    struct pollfd sources[] = {{tpm->control, POLLIN, 0},
                               {tpm->commands, POLLIN, 0},
                               {tpm->swtpm.commands, POLLIN, 0},
                               {tpm->replacements[0], POLLIN, 0}};
    poll(sources, 4, -1);
    if (sources[2].revents != 0)
        report_loss(tpm);
    if (sources[3].revents != 0)
        take_replacement(tpm);
    return (sources[0].revents == 0 || serve_control(tpm)) &&
           (sources[1].revents == 0 || serve_command(tpm));
}

static void *run(void *context)
{
    struct tpm *tpm = context;
    while (work(tpm))
        continue;
    close(tpm->control);
    cleanup_close_descriptor(&tpm->commands);
    return NULL;
}

// Also for a guest that arrives: a state that this host's swtpm cannot read is refused before any
// memory is copied.
static bool start_swtpm(struct tpm *tpm, const int files[MACHINE_FILES])
{
    struct swtpm_blob *state = &tpm->swtpm.permanent;
    const uint8_t *bytes = nvram_bytes(tpm->nvram, &state->length);
    tpm->swtpm.commands = files[MACHINE_FILE_TPM_COMMANDS];
    tpm->swtpm.control = files[MACHINE_FILE_TPM_CONTROL];
    if (state->length > sizeof(state->bytes))
        return false;
    memcpy(state->bytes, bytes, state->length);
    return swtpm_client_restore(&tpm->swtpm);
}

// Requests by the Physical Presence Interface would be lost with QEMU's memory at the reset that
// they wait for, so it is not offered.
static void assemble(void *own, struct driver *driver, struct assembly *assembly)
{
    const int *files = driver->machine->files;
    struct tpm *tpm = own;
    if (!driver->machine->hardware.has_tpm)
        return;
    tpm->driver = driver;
    tpm->commands = -1;
    tpm->nvram = nvram_map(files[MACHINE_FILE_TPM]);
    if (tpm->nvram == NULL ||
        socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, tpm->replacements) != 0)
        assembly_fail(assembly, CODE_HOST_RESOURCES, "cannot map the TPM's state: %s",
                      strerror(errno));
    else if (files[MACHINE_FILE_TPM_COMMANDS] == 0)
        assembly_fail(assembly, CODE_NVRAM, "the VM cannot boot without its TPM");
    else if (!start_swtpm(tpm, files))
        assembly_fail(assembly, CODE_NVRAM, UNREADABLE_STATE);
    tpm->control = assembly_add_pair(assembly, "tpm-control");
    assembly_add_option(assembly, "-tpmdev", "emulator,id=tpm,chardev=tpm-control");
    assembly_add(assembly, ASSEMBLY_DEVICE,
                 MEMBERS(STRING("driver", "tpm-crb"), STRING("tpmdev", "tpm"), FLAG("ppi", false)));
}

static void serve(void *own, struct driver *driver)
{
    struct tpm *tpm = own;
    (void)driver;
    if (tpm->nvram != NULL)
        driver_start_thread(run, tpm);
}

static bool obey(void *own, struct driver *driver, const struct message *order,
                 const int files[MESSAGE_FILES_MAX])
{
    const struct tpm *tpm = own;
    (void)driver;
    if (order->what != ORDER_TPM || tpm->nvram == NULL)
        return false;
    CLEANUP_CLOSE int commands = files[0];
    CLEANUP_CLOSE int control = files[1];
    message_send_files(tpm->replacements[1], order, files, commands >= 0 && control >= 0 ? 2 : 0);
    return true;
}

// QEMU clears the CRB's start register when the response is in the buffer. QMP has no command that
// returns a register.
bool tpm_is_busy(struct driver *driver)
{
    TEXT(ignored, 1); // a QEMU that has ended runs no command
    CLEANUP_JSON struct json_object *shown =
        monitor_ask(&driver->monitor, "human-monitor-command",
                    MEMBERS(STRING("command-line", "xp /1wx 0xfed4004c")), &ignored);
    return json_object_is_type(shown, json_type_string) &&
           strstr(json_object_get_string(shown), ": 0x00000001") != NULL;
}

const struct part tpm_part = {
    .own_bytes = sizeof(struct tpm), .assemble = assemble, .serve = serve, .obey = obey};

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/nvram/tpm.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/endian.h"
#include "hypervisor/engine/native/devices/nvram/nvram_state.h"

enum { INIT = 2, GET_BLOB = 12, SET_BLOB = 13, STOP = 14, SET_BUFFER_SIZE = 17 };
enum { BLOB_PERMANENT = 1, BLOB_VOLATILE = 2, BLOB_DECRYPTED = 1, INIT_DELETES_VOLATILE = 1 };
enum { RESULT_BYTES = 4, RESPONSE_SIZE_AT = 2, BLOB_LENGTH_AT = 12, REQUEST_WORDS_MAX = 4 };

// --- requests ------------------------------------------------------------------------------------

static void disconnect(struct tpm *tpm)
{
    tpm->step = TPM_DISCONNECTED;
    tpm->wires.disconnected(tpm->wires.context);
}

int tpm_socket(const struct tpm *tpm)
{
    if (tpm->step == TPM_DISCONNECTED || tpm->step == TPM_FAILED)
        return -1;
    return tpm->step == TPM_IDLE || tpm->step == TPM_EXECUTING ? tpm->commands : tpm->control;
}

// One request is in flight at a time, so a socket without room for it is broken.
static void send_request(struct tpm *tpm, enum tpm_step step, struct iovec head, struct iovec body)
{
    struct iovec parts[] = {head, body};
    const struct msghdr message = {.msg_iov = parts, .msg_iovlen = 2};
    tpm->step = step;
    tpm->reply_length = 0;
    if (sendmsg(tpm_socket(tpm), &message, MSG_DONTWAIT | MSG_NOSIGNAL) !=
        (ssize_t)(head.iov_len + body.iov_len))
        disconnect(tpm);
}

struct request {
    unsigned word_count;
    uint32_t words[REQUEST_WORDS_MAX];
    struct iovec blob;
};

static struct request request_to_set(uint32_t type, struct tpm_blob *blob)
{
    return (struct request){4, {SET_BLOB, 0, type, blob->length}, {blob->bytes, blob->length}};
}

static struct request request_of(struct tpm *tpm, enum tpm_step step)
{
    switch (step) {
    case TPM_GETTING_PERMANENT:
        return (struct request){4, .words = {GET_BLOB, BLOB_DECRYPTED, BLOB_PERMANENT, 0}};
    case TPM_GETTING_VOLATILE:
        return (struct request){4, .words = {GET_BLOB, BLOB_DECRYPTED, BLOB_VOLATILE, 0}};
    case TPM_STOPPING:
        return (struct request){1, .words = {STOP}};
    case TPM_SIZING:
        return (struct request){2, .words = {SET_BUFFER_SIZE, TPM_CRB_BUFFER_BYTES}};
    case TPM_SETTING_PERMANENT:
        return request_to_set(BLOB_PERMANENT, &tpm->permanent);
    case TPM_SETTING_VOLATILE:
        return request_to_set(BLOB_VOLATILE, &tpm->transient);
    default:
        return (struct request){2, .words = {INIT, INIT_DELETES_VOLATILE}};
    }
}

static void begin_control_step(struct tpm *tpm, enum tpm_step step)
{
    if (step == TPM_SETTING_PERMANENT && tpm->permanent.length == 0)
        step = TPM_SETTING_VOLATILE;
    if (step == TPM_SETTING_VOLATILE && tpm->transient.length == 0)
        step = TPM_STARTING;
    struct request request = request_of(tpm, step);
    be32_t words[REQUEST_WORDS_MAX];
    for (unsigned i = 0; i < REQUEST_WORDS_MAX; i++)
        words[i] = be32_make(request.words[i]);
    send_request(tpm, step, (struct iovec){words, request.word_count * sizeof(words[0])},
                 request.blob);
}

static void take_command(void *context)
{
    struct tpm *tpm = context;
    uint32_t length = tpm_crb_command(&tpm->crb);
    if (length > 0 && tpm->step == TPM_FAILED)
        tpm_crb_refuse(&tpm->crb, TPM_RC_FAILURE);
    else if (length > 0 && tpm->step == TPM_IDLE)
        send_request(tpm, TPM_EXECUTING, (struct iovec){tpm->crb.buffer, length},
                     (struct iovec){NULL, 0});
}

// --- replies -------------------------------------------------------------------------------------

static uint32_t reply_word(const struct tpm *tpm, size_t offset)
{
    be32_t word;
    memcpy(&word, tpm->reply + offset, sizeof(word));
    return be32_get(word);
}

// The length of the reply, as far as its beginning tells; 0: it is an error or invalid.
static uint32_t expected_length(const struct tpm *tpm)
{
    if (tpm->step == TPM_IDLE)
        return 0;
    if (tpm->step == TPM_EXECUTING) {
        uint32_t size = tpm->reply_length < TPM_HEADER_BYTES ? TPM_HEADER_BYTES
                                                             : reply_word(tpm, RESPONSE_SIZE_AT);
        return size >= TPM_HEADER_BYTES && size <= TPM_CRB_BUFFER_BYTES ? size : 0;
    }
    if (tpm->reply_length >= RESULT_BYTES && reply_word(tpm, 0) != 0)
        return 0;
    if (tpm->step != TPM_GETTING_PERMANENT && tpm->step != TPM_GETTING_VOLATILE)
        return tpm->step == TPM_SIZING ? TPM_REPLY_HEAD_BYTES : RESULT_BYTES;
    if (tpm->reply_length < TPM_REPLY_HEAD_BYTES)
        return TPM_REPLY_HEAD_BYTES;
    uint32_t length = reply_word(tpm, BLOB_LENGTH_AT);
    return length > 0 && length <= TPM_BLOB_BYTES_MAX ? TPM_REPLY_HEAD_BYTES + length : 0;
}

static void set_blob(struct tpm_blob *blob, const uint8_t *bytes, uint32_t length)
{
    memcpy(blob->bytes, bytes, length);
    blob->length = length;
}

static void take_blob(const struct tpm *tpm, struct tpm_blob *blob)
{
    set_blob(blob, tpm->reply + TPM_REPLY_HEAD_BYTES, tpm->reply_length - TPM_REPLY_HEAD_BYTES);
}

static void publish(struct tpm *tpm)
{
    if (nvram_replace(tpm->nvram, tpm->permanent.bytes, tpm->permanent.length))
        tpm->wires.changed(tpm->wires.context);
}

static void finish_command(struct tpm *tpm)
{
    take_blob(tpm, &tpm->transient);
    set_blob(&tpm->permanent, tpm->next_permanent.bytes, tpm->next_permanent.length);
    publish(tpm);
    tpm_crb_respond(&tpm->crb, tpm->response, tpm->response_length);
}

static void finish_step(struct tpm *tpm)
{
    if (tpm->step == TPM_EXECUTING) {
        memcpy(tpm->response, tpm->reply, tpm->reply_length);
        tpm->response_length = tpm->reply_length;
    } else if (tpm->step == TPM_GETTING_PERMANENT) {
        take_blob(tpm, &tpm->next_permanent);
    } else if (tpm->step == TPM_GETTING_VOLATILE) {
        finish_command(tpm);
    }
    if (tpm->step != TPM_GETTING_VOLATILE && tpm->step != TPM_STARTING) {
        begin_control_step(tpm, tpm->step + 1);
        return;
    }
    tpm->step = TPM_IDLE;
    tpm->reply_length = 0;
    take_command(tpm);
}

void tpm_work(struct tpm *tpm)
{
    struct iovec room = {tpm->reply + tpm->reply_length, sizeof(tpm->reply) - tpm->reply_length};
    struct msghdr message = {.msg_iov = &room, .msg_iovlen = 1};
    if (tpm_socket(tpm) < 0)
        return;
    ssize_t count = recvmsg(tpm_socket(tpm), &message, MSG_DONTWAIT);
    if (count < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    tpm->reply_length += count > 0 ? (uint32_t)count : 0;
    if (count <= 0 || tpm->reply_length > expected_length(tpm))
        disconnect(tpm);
    else if (tpm->reply_length == expected_length(tpm))
        finish_step(tpm);
}

// --- setup and state -----------------------------------------------------------------------------

bool tpm_init(struct tpm *tpm, struct nvram *nvram, const struct tpm_wires *wires)
{
    uint32_t length;
    const uint8_t *bytes = nvram_bytes(nvram, &length);
    tpm->wires = *wires;
    tpm->crb.started = take_command;
    tpm->crb.context = tpm;
    tpm->nvram = nvram;
    tpm->commands = tpm->control = -1;
    if (length <= TPM_BLOB_BYTES_MAX)
        set_blob(&tpm->permanent, bytes, length);
    return length <= TPM_BLOB_BYTES_MAX;
}

void tpm_deinit(struct tpm *tpm)
{
    if (tpm->commands >= 0)
        close(tpm->commands);
    if (tpm->control >= 0)
        close(tpm->control);
}

void tpm_connect(struct tpm *tpm, int commands, int control)
{
    tpm_deinit(tpm);
    tpm->commands = commands;
    tpm->control = control;
    if (commands >= 0 && control >= 0) {
        begin_control_step(tpm, TPM_STOPPING);
        return;
    }
    tpm->step = TPM_FAILED;
    take_command(tpm);
}

void tpm_restore(struct tpm *tpm)
{
    publish(tpm);
    if (tpm->step == TPM_IDLE)
        begin_control_step(tpm, TPM_STOPPING);
}

static void pass_blob(struct tpm_blob *blob, struct device_state *state)
{
    device_state_u32(state, &blob->length);
    if (blob->length > TPM_BLOB_BYTES_MAX) {
        blob->length = 0;
        state->is_cut = true;
    }
    device_state_bytes(state, blob->bytes, blob->length);
}

void tpm_state(struct tpm *tpm, struct device_state *state)
{
    tpm_crb_state(&tpm->crb, state);
    pass_blob(&tpm->permanent, state);
    pass_blob(&tpm->transient, state);
    if (nvram_state(tpm->nvram, state))
        tpm->wires.changed(tpm->wires.context);
}

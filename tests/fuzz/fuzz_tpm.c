// SPDX-License-Identifier: Apache-2.0
// A hostile guest at the TPM's registers, and a hostile swtpm at its sockets. Beside "no crash":
// swtpm gets only whole commands with a valid tag, and the TPM works again with a new swtpm.
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/endian.h"
#include "hypervisor/engine/native/devices/nvram/tpm.h"
#include "tests/fuzz/fuzz.h"

enum { STEPS_MAX = 48, START = 0x4c, REPLY_BYTES_MAX = 6000 };
enum action { WRITE, READ, COMMAND, ANSWER, NOISE, RECONNECT, GIVE_UP, MIGRATE, ACTIONS };

struct step {
    uint8_t action, size;
    uint16_t place;
    uint8_t bytes[8];
};

static const char *const marks[] = {
    "a command sent", "a state kept", "a disconnection", "a state loaded", "a state refused", NULL,
};
enum mark { SENT, KEPT, DISCONNECTED, LOADED, REFUSED };

static struct tpm tpm;
static struct nvram nvram;
static int commands, control; // swtpm's ends
static uint64_t reached;

static void on_changed(void *context)
{
    (void)context;
    reached |= 1 << KEPT;
}

static void on_disconnected(void *context)
{
    (void)context;
    reached |= 1 << DISCONNECTED;
}

static int make_socket(int *theirs)
{
    int pair[2];
    CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair) == 0);
    if (*theirs != 0)
        close(*theirs);
    *theirs = pair[1];
    return pair[0];
}

static void reconnect(void)
{
    int ours = make_socket(&commands);
    tpm_connect(&tpm, ours, make_socket(&control));
}

static void take_requests(void)
{
    static uint8_t bytes[1 << 16];
    be32_t size;
    while (read(control, bytes, sizeof(bytes)) > 0)
        continue;
    ssize_t count = read(commands, bytes, sizeof(bytes));
    if (count <= 0)
        return;
    memcpy(&size, bytes + 2, sizeof(size));
    CHECK(count >= TPM_HEADER_BYTES && count == be32_get(size));
    CHECK(bytes[0] == 0x80 && (bytes[1] == 1 || bytes[1] == 2));
    reached |= 1 << SENT;
}

static void reply(const void *bytes, size_t length)
{
    send(tpm_socket(&tpm) == tpm.commands ? commands : control, bytes, length, MSG_NOSIGNAL);
    tpm_work(&tpm);
}

// A reply of the right form, with `extra` bytes of response or state.
static void answer(uint32_t extra)
{
    static uint8_t bytes[TPM_REPLY_HEAD_BYTES + REPLY_BYTES_MAX];
    uint32_t length = tpm.step == TPM_SIZING ? TPM_REPLY_HEAD_BYTES : 4;
    memset(bytes, 0, TPM_REPLY_HEAD_BYTES);
    if (tpm.step == TPM_EXECUTING) {
        length = TPM_HEADER_BYTES + extra;
        memcpy(bytes + 2, (be32_t[]){be32_make(length)}, sizeof(be32_t));
    } else if (tpm.step == TPM_GETTING_PERMANENT || tpm.step == TPM_GETTING_VOLATILE) {
        length = TPM_REPLY_HEAD_BYTES + extra;
        memcpy(bytes + 12, (be32_t[]){be32_make(extra)}, sizeof(be32_t));
    }
    reply(bytes, length);
}

static void start_command(uint16_t size)
{
    const uint8_t header[] = {0x80, 1, 0, 0, (uint8_t)(size >> 8), (uint8_t)size};
    tpm_crb_write(&tpm.crb, TPM_CRB_BUFFER, header, sizeof(header));
    tpm_crb_write(&tpm.crb, START, (const uint8_t[]){1}, 1);
}

static void settle(void)
{
    for (unsigned i = 0; tpm.step != TPM_IDLE; i++) {
        CHECK(i < 10);
        take_requests();
        answer(20);
    }
}

// A refused state is followed by the end of the process; here the TPM must even survive it.
static void migrate(const struct step *damage)
{
    static uint8_t bytes[TPM_CRB_BYTES + 2 * (1 << 16)];
    struct device_state saved = {.bytes = bytes, .capacity = sizeof(bytes) / 2};
    tpm_state(&tpm, &saved);
    CHECK(!saved.is_cut);
    memcpy(bytes + damage->place % saved.length, damage->bytes, damage->size % 9);
    reconnect();
    settle();
    struct device_state loaded = {.bytes = bytes, .capacity = saved.length, .loads = true};
    tpm_state(&tpm, &loaded);
    reached |= 1 << (loaded.is_cut ? REFUSED : LOADED);
    if (loaded.is_cut)
        tpm.permanent.length = tpm.transient.length = 0;
    tpm_restore(&tpm);
}

static void take_step(const struct step *step)
{
    uint8_t bytes[8];
    unsigned size = 1 + step->size % 8;
    uint32_t offset = step->place % (TPM_CRB_BYTES - size + 1);
    switch (step->action % ACTIONS) {
    case WRITE:
        tpm_crb_write(&tpm.crb, offset, step->bytes, size);
        break;
    case READ:
        tpm_crb_read(&tpm.crb, offset, bytes, size);
        break;
    case COMMAND:
        start_command(step->place);
        break;
    case ANSWER:
        answer(step->place % REPLY_BYTES_MAX);
        break;
    case NOISE:
        reply(step->bytes, size);
        break;
    case RECONNECT:
        reconnect();
        break;
    case GIVE_UP:
        tpm_connect(&tpm, -1, -1);
        break;
    default:
        migrate(step);
    }
}

static void check_that_it_works_again(void)
{
    reconnect();
    settle();
    start_command(TPM_HEADER_BYTES);
    CHECK(tpm.step == TPM_EXECUTING);
    settle();
    CHECK(tpm_crb_command(&tpm.crb) == 0);
}

static uint64_t run(const uint8_t *bytes, size_t length)
{
    struct fuzz_script script = {bytes, length};
    reached = 0;
    memset(&nvram, 0, offsetof(struct nvram, copies));
    memset(&tpm, 0, offsetof(struct tpm, permanent.bytes));
    tpm.transient.length = 0;
    CHECK(tpm_init(&tpm, &nvram, &(struct tpm_wires){on_changed, on_disconnected, NULL}));
    reconnect();
    settle();
    for (unsigned i = 0; i < STEPS_MAX && script.left > 0; i++) {
        struct step step;
        fuzz_take(&script, &step, sizeof(step));
        take_step(&step);
        take_requests();
    }
    uint64_t by_script = reached;
    check_that_it_works_again();
    tpm_deinit(&tpm);
    return by_script;
}

static size_t seed(unsigned number, uint8_t *bytes)
{
    static const struct step scripts[][6] = {
        {{COMMAND, 0, TPM_CRB_BUFFER_BYTES, {0}},
         {ANSWER, 0, TPM_CRB_BUFFER_BYTES - TPM_HEADER_BYTES, {0}},
         {ANSWER, 0, 100, {0}},
         {ANSWER, 0, 200, {0}},
         {READ, 7, TPM_CRB_BYTES - 8, {0}},
         {MIGRATE, 0, 0, {0}}},
        {{WRITE, 3, 8, {1}},
         {NOISE, 3, 0, {0}},
         {COMMAND, 0, 12, {0}},
         {RECONNECT, 0, 0, {0}},
         {MIGRATE, 1, 4, {0x7f}},
         {GIVE_UP, 0, 0, {0}}},
    };
    if (number >= sizeof(scripts) / sizeof(scripts[0]))
        return 0;
    memcpy(bytes, scripts[number], sizeof(scripts[0]));
    return sizeof(scripts[0]);
}

const struct fuzz_target fuzz_target = {.name = "tpm", .run = run, .seed = seed, .marks = marks};

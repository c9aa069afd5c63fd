// SPDX-License-Identifier: Apache-2.0
// The TPM between a guest's driver and a scripted swtpm.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/endian.h"
#include "hypervisor/engine/native/devices/nvram/tpm.h"

enum { LOC_STATE = 0, LOC_CTRL = 8, LOC_STS = 0xc, INTF_ID = 0x30, REQ = 0x40, STS = 0x44 };
enum { CANCEL = 0x48, START = 0x4c, CMD_SIZE = 0x58, CMD_ADDR = 0x5c, RSP_SIZE = 0x64 };
enum { INIT = 2, GET_BLOB = 12, SET_BLOB = 13, STOP = 14, SET_BUFFER_SIZE = 17 };
enum { BUFFER_BYTES = TPM_CRB_BUFFER_BYTES, PIECE_BYTES = 1000 };

static struct tpm tpm;
static struct nvram nvram;
static int commands, control; // swtpm's ends
static unsigned change_count, loss_count;

static void on_changed(void *context)
{
    (void)context;
    change_count++;
}

static void on_disconnected(void *context)
{
    (void)context;
    loss_count++;
}

// --- the guest -----------------------------------------------------------------------------------

static uint32_t get(uint32_t offset)
{
    uint32_t value;
    tpm_crb_read(&tpm.crb, offset, (uint8_t *)&value, sizeof(value));
    return value;
}

static void put(uint32_t offset, uint32_t value)
{
    tpm_crb_write(&tpm.crb, offset, (const uint8_t *)&value, sizeof(value));
}

static void start(uint16_t tag, uint32_t size)
{
    put(TPM_CRB_BUFFER, __builtin_bswap16(tag));
    put(TPM_CRB_BUFFER + 2, __builtin_bswap32(size));
    put(START, 1);
}

static uint32_t response_code(void)
{
    assert_int_equal(get(START), 0);
    return __builtin_bswap32(get(TPM_CRB_BUFFER + 6));
}

// --- swtpm ---------------------------------------------------------------------------------------

static uint8_t request[BUFFER_BYTES + 1];

static void expect_request(int socket, ssize_t length)
{
    assert_int_equal(read(socket, request, sizeof(request)), length);
}

static void expect_control(uint8_t code, ssize_t length)
{
    expect_request(control, length);
    assert_memory_equal(request, ((uint8_t[]){0, 0, 0, code}), 4);
}

// In pieces, as a stream may deliver it.
static void reply(int socket, const uint8_t *bytes, size_t length)
{
    for (size_t done = 0, count; done < length; done += count) {
        count = done < 20 ? 3 : PIECE_BYTES;
        count = count < length - done ? count : length - done;
        assert_int_equal(write(socket, bytes + done, count), count);
        tpm_work(&tpm);
    }
}

static void succeed(size_t length)
{
    reply(control, (const uint8_t[TPM_REPLY_HEAD_BYTES]){0}, length);
}

static void respond(uint32_t length)
{
    uint8_t response[BUFFER_BYTES + 1] = {0x80, 1, [BUFFER_BYTES - 1] = 0x77};
    memcpy(response + 2, (be32_t[]){be32_make(length)}, sizeof(be32_t));
    reply(commands, response, length);
}

static void give_blob(char letter, uint32_t length)
{
    static uint8_t bytes[TPM_REPLY_HEAD_BYTES + TPM_BLOB_BYTES_MAX + 1];
    const be32_t head[] = {be32_make(0), be32_make(0), be32_make(length), be32_make(length)};
    expect_control(GET_BLOB, 16);
    memcpy(bytes, head, sizeof(head));
    memset(bytes + sizeof(head), letter, length);
    reply(control, bytes, sizeof(head) + length);
}

// `letters`: the blobs of one byte that it must be given.
static void expect_start(const char *letters)
{
    expect_control(STOP, 4);
    succeed(4);
    expect_control(SET_BUFFER_SIZE, 8);
    succeed(16);
    for (; *letters != '\0'; letters++) {
        expect_control(SET_BLOB, 17);
        assert_int_equal(request[16], *letters);
        succeed(4);
    }
    expect_control(INIT, 8);
    succeed(4);
}

static int make_socket(int *theirs)
{
    int pair[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    if (*theirs != 0)
        close(*theirs);
    *theirs = pair[1];
    return pair[0];
}

static void connect_swtpm(const char *letters)
{
    int ours = make_socket(&commands);
    tpm_connect(&tpm, ours, make_socket(&control));
    expect_start(letters);
}

static void execute(char permanent, char transient)
{
    start(0x8001, TPM_HEADER_BYTES);
    expect_request(commands, TPM_HEADER_BYTES);
    respond(TPM_HEADER_BYTES);
    give_blob(permanent, 1);
    give_blob(transient, 1);
    assert_int_equal(response_code(), 0);
}

static int set_up(void **state)
{
    (void)state;
    memset(&tpm, 0, sizeof(tpm));
    memset(&nvram, 0, sizeof(nvram));
    change_count = loss_count = 0;
    assert_true(tpm_init(&tpm, &nvram, &(struct tpm_wires){on_changed, on_disconnected, NULL}));
    connect_swtpm("");
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    tpm_deinit(&tpm);
    return 0;
}

// --- tests ---------------------------------------------------------------------------------------

static void the_registers_follow_the_profile(void **state)
{
    (void)state;
    assert_int_equal(get(INTF_ID) & 0x640ff, 0x24011); // only CRB, and it is active
    assert_int_equal(get(CMD_ADDR), TPM_CRB_ADDRESS + TPM_CRB_BUFFER);
    assert_int_equal(get(CMD_ADDR + 4), 0);
    assert_int_equal(TPM_CRB_BUFFER + get(CMD_SIZE), TPM_CRB_BYTES);
    assert_int_equal(get(RSP_SIZE), get(CMD_SIZE));
    for (uint32_t is_active = 0; is_active <= 1; is_active++) {
        put(LOC_CTRL, 2 - is_active); // relinquish, or request access
        put(REQ, 2 - is_active);      // go idle, or become ready
        assert_int_equal(get(LOC_STATE), 0x81 | is_active << 1);
        assert_int_equal(get(LOC_STS), is_active);
        assert_int_equal(get(REQ), 0);
        assert_int_equal(get(STS), is_active ? 0 : 2);
    }
    put(CMD_SIZE, UINT32_MAX);
    assert_int_equal(get(CMD_SIZE), BUFFER_BYTES);
}

static void invalid_headers_do_not_reach_swtpm(void **state)
{
    static const uint32_t sizes[] = {0, TPM_HEADER_BYTES - 1, BUFFER_BYTES + 1, UINT32_MAX};
    (void)state;
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        start(0x8002, sizes[i]);
        assert_int_equal(response_code(), 0x142);
    }
    start(0x00c1, TPM_HEADER_BYTES); // TPM 1.2
    assert_int_equal(response_code(), 0x1e);
    expect_request(commands, -1);
}

static void the_largest_command_response_and_state_pass(void **state)
{
    uint32_t length;
    (void)state;
    put(TPM_CRB_BYTES - 4, 0x66000000);
    start(0x8002, BUFFER_BYTES);
    expect_request(commands, BUFFER_BYTES);
    assert_int_equal(request[BUFFER_BYTES - 1], 0x66);
    respond(BUFFER_BYTES);
    give_blob('p', TPM_BLOB_BYTES_MAX);
    assert_int_equal(get(START), 1); // the guest must not see more than the checkpoint has
    give_blob('v', TPM_BLOB_BYTES_MAX);
    assert_int_equal(response_code(), 0);
    assert_int_equal(get(TPM_CRB_BYTES - 4), 0x77000000);
    assert_int_equal(nvram_bytes(&nvram, &length)[TPM_BLOB_BYTES_MAX - 1], 'p');
    assert_int_equal(length, TPM_BLOB_BYTES_MAX);
}

static void only_a_change_of_the_permanent_state_is_saved(void **state)
{
    (void)state;
    execute('p', 'v');
    nvram.is_reported = false;
    execute('p', 'w');
    assert_int_equal(change_count, 1);
    execute('q', 'w');
    assert_int_equal(change_count, 2);
}

static void a_running_command_cannot_be_changed(void **state)
{
    (void)state;
    start(0x8001, 12);
    expect_request(commands, 12);
    start(0x8001, 20);
    put(START, 0);
    put(CANCEL, 1);
    expect_request(commands, -1);
    assert_int_equal(tpm_crb_command(&tpm.crb), 12);
}

static void a_new_swtpm_repeats_the_command_from_the_checkpoint(void **state)
{
    (void)state;
    execute('p', 'v');
    start(0x8001, 12);
    expect_request(commands, 12);
    respond(TPM_HEADER_BYTES);
    give_blob('q', 1);
    shutdown(control, SHUT_WR);
    tpm_work(&tpm);
    assert_int_equal(loss_count, 1);
    connect_swtpm("pv");
    expect_request(commands, 12);
    tpm_connect(&tpm, -1, -1);
    assert_int_equal(response_code(), TPM_RC_FAILURE);
}

static void replies_that_are_too_large_disconnect(void **state)
{
    (void)state;
    start(0x8001, 12);
    respond(BUFFER_BYTES + 1);
    assert_int_equal(loss_count, 1);
    connect_swtpm("");
    respond(TPM_HEADER_BYTES);
    expect_control(GET_BLOB, 16);
    reply(control, (const uint8_t *)(be32_t[]){[3] = be32_make(TPM_BLOB_BYTES_MAX + 1)}, 16);
    assert_int_equal(loss_count, 2);
    assert_int_equal(change_count, 0);
}

static void a_migration_needs_no_answer_from_swtpm(void **state)
{
    uint8_t bytes[TPM_CRB_BYTES];
    struct device_state saved = {.bytes = bytes, .capacity = sizeof(bytes)};
    execute('p', 'v');
    start(0x8001, 12);
    tpm_state(&tpm, &saved);
    tear_down(state);
    set_up(state);
    struct device_state loaded = {.bytes = bytes, .capacity = saved.length, .loads = true};
    tpm_state(&tpm, &loaded);
    assert_false(saved.is_cut || loaded.is_cut);
    assert_int_equal(change_count, 1); // the source had not saved it
    expect_request(control, -1);
    tpm_restore(&tpm);
    expect_start("pv");
    expect_request(commands, 12);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_registers_follow_the_profile),
        TEST(invalid_headers_do_not_reach_swtpm),
        TEST(the_largest_command_response_and_state_pass),
        TEST(only_a_change_of_the_permanent_state_is_saved),
        TEST(a_running_command_cannot_be_changed),
        TEST(a_new_swtpm_repeats_the_command_from_the_checkpoint),
        TEST(replies_that_are_too_large_disconnect),
        TEST(a_migration_needs_no_answer_from_swtpm),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

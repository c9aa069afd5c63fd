// SPDX-License-Identifier: Apache-2.0
// The pages of a checkpoint: the standby's memory follows the guest's, with few bytes on the link.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/text.h"
#include "hypervisor/engine/native/moving/page_changes.h"
#include "hypervisor/engine/native/moving/sent_pages.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES, PAGES = 128, LINE = 64, FLAGS = 4, HEAD = 16 };

static struct pair {
    uint8_t guest[PAGES][PAGE], standby[PAGES][PAGE];
    bool is_dirty[PAGES];
    struct sent_pages sent;
    struct change_sender sender;
    struct section_stream link;
    struct text why;
    char why_bytes[200];
} pair;

static bool read_standby(const void *context, uint64_t page, size_t count, void *bytes)
{
    (void)context;
    memcpy(bytes, pair.standby[page], count * PAGE);
    return true;
}

static bool write_standby(void *context, uint64_t page, const void *bytes)
{
    (void)context;
    memcpy(pair.standby[page], bytes, PAGE);
    return true;
}

static const struct page_store standby = {PAGES, write_standby, NULL};

static void begin(bool compresses)
{
    memset(&pair, 0, sizeof(pair));
    memset(pair.guest, 'o', sizeof(pair.guest));
    memset(pair.standby, 'o', sizeof(pair.standby));
    text_init(&pair.why, pair.why_bytes, sizeof(pair.why_bytes));
    section_stream_open(&pair.link, memfd_create("link", 0), "", &pair.why);
    sent_pages_init(&pair.sent, PAGES, PAGES);
    change_sender_init(&pair.sender, &pair.link, compresses);
}

static int end(void **state)
{
    (void)state;
    change_sender_deinit(&pair.sender);
    sent_pages_deinit(&pair.sent);
    section_stream_close(&pair.link);
    return 0;
}

static void guest_writes(size_t page, size_t at, size_t length, int value)
{
    memset(pair.guest[page] + at, value, length);
    pair.is_dirty[page] = true;
}

// Returns the bytes that it took.
static uint64_t pass_epoch(void)
{
    uint64_t before = pair.sender.sent_bytes;
    lseek(pair.link.file, 0, SEEK_SET);
    for (size_t page = 0; page < PAGES; page++) {
        if (!pair.is_dirty[page])
            continue;
        assert_true(change_sender_add(&pair.sender, page, pair.guest[page],
                                      sent_pages_find(&pair.sent, page)));
        sent_pages_keep(&pair.sent, page, pair.guest[page]);
        pair.is_dirty[page] = false;
    }
    assert_true(change_sender_flush(&pair.sender) && section_say(&pair.link, "epoch"));
    lseek(pair.link.file, 0, SEEK_SET);
    while (section_get(&pair.link) && section_is(&pair.link, "changes"))
        assert_true(page_changes_unpack(&pair.link, read_standby, &standby));
    assert_string_equal(pair.why.bytes, "");
    assert_int_equal(memcmp(pair.standby, pair.guest, sizeof(pair.guest)), 0);
    return pair.sender.sent_bytes - before;
}

static void only_changed_lines_are_sent(void **state)
{
    (void)state;
    begin(false);
    guest_writes(3, 0, 1, 'a');
    assert_int_equal(pass_epoch(), FLAGS + HEAD + PAGE);
    guest_writes(3, LINE - 1, 2, 'b');
    guest_writes(3, PAGE - 1, 1, 'b');
    assert_int_equal(pass_epoch(), FLAGS + HEAD + 3 * LINE);
    guest_writes(3, 0, 1, 'a');
    assert_int_equal(pass_epoch(), 0);
    guest_writes(4, 0, PAGE, 0);
    assert_int_equal(pass_epoch(), FLAGS + HEAD);
}

static void a_busy_page_outlasts_those_that_are_written_once(void **state)
{
    (void)state;
    begin(false);
    guest_writes(0, 0, 1, 0);
    pass_epoch();
    for (size_t page = 1; page < PAGES; page++) {
        guest_writes(0, 0, 1, (int)page);
        guest_writes(page, 0, 1, 1);
        assert_int_equal(pass_epoch(), FLAGS + HEAD + LINE + HEAD + PAGE);
    }
    assert_null(sent_pages_find(&pair.sent, 1));
}

static void a_sweep_beyond_the_copies_still_finds_many(void **state)
{
    enum { SWEPT = PAGES / 8 * 3 / 2, EPOCHS = 100 };
    (void)state;
    begin(false);
    for (int epoch = 0; epoch < EPOCHS; epoch++) {
        for (size_t page = 0; page < SWEPT; page++)
            guest_writes(page, 0, 1, epoch);
        pass_epoch();
    }
    assert_in_range(pair.sender.sent_bytes, 0, EPOCHS * SWEPT * PAGE * 3 / 4);
}

static void a_twin_is_equal_in_every_byte(void **state)
{
    uint64_t page = 0;
    (void)state;
    begin(false);
    guest_writes(7, 0, PAGE, 't');
    pass_epoch();
    assert_true(sent_pages_find_equal(&pair.sent, pair.guest[7], &page) && page == 7);
    for (size_t at = 0; at < PAGE; at++) {
        pair.guest[7][at] ^= 1;
        assert_false(sent_pages_find_equal(&pair.sent, pair.guest[7], &page));
        pair.guest[7][at] ^= 1;
    }
}

static void follow_random_writes(bool compresses)
{
    unsigned seed = 1;
    begin(compresses);
    for (unsigned epoch = 0; epoch < 300; epoch++) {
        size_t reach = epoch % 3 == 0 ? PAGES : PAGES / 8;
        for (int left = rand_r(&seed) % 200; left > 0; left--) {
            size_t page = (size_t)rand_r(&seed) % reach, at = (size_t)rand_r(&seed) % PAGE;
            size_t length = (size_t)rand_r(&seed) % (PAGE - at + 1);
            guest_writes(page, at, length, rand_r(&seed) % 3);
        }
        pass_epoch();
    }
}

static void the_standby_follows_random_writes(void **state)
{
    follow_random_writes(false);
    uint64_t plain_bytes = pair.sender.sent_bytes;
    end(state);
    follow_random_writes(true);
    assert_true(pair.sender.sent_bytes < plain_bytes / 10);
}

// A record with one line, cut to that length.
static bool is_accepted(uint8_t flags, uint64_t page, size_t length)
{
    const le64_t head[] = {le64_make(2 * page), le64_make(1)};
    memset(pair.link.bytes, 0, FLAGS + HEAD + LINE + 1);
    memcpy(pair.link.bytes + FLAGS, head, sizeof(head));
    pair.link.bytes[0] = flags;
    pair.link.length = length;
    return page_changes_unpack(&pair.link, read_standby, &standby);
}

static void a_wrong_section_is_refused(void **state)
{
    const size_t whole = FLAGS + HEAD + LINE;
    (void)state;
    begin(false);
    for (size_t length = 0; length <= whole + 1; length++)
        assert_int_equal(is_accepted(0, PAGES - 1, length), length == FLAGS || length == whole);
    assert_false(is_accepted(0, PAGES, whole));
    assert_false(is_accepted(1, 0, whole));
    assert_false(is_accepted(2, 0, whole));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(only_changed_lines_are_sent, end),
        cmocka_unit_test_teardown(a_busy_page_outlasts_those_that_are_written_once, end),
        cmocka_unit_test_teardown(a_sweep_beyond_the_copies_still_finds_many, end),
        cmocka_unit_test_teardown(a_twin_is_equal_in_every_byte, end),
        cmocka_unit_test_teardown(the_standby_follows_random_writes, end),
        cmocka_unit_test_teardown(a_wrong_section_is_refused, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

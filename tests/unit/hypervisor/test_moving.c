// SPDX-License-Identifier: Apache-2.0
// What a move, and the division of memory, need no KVM for.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/text.h"
#include "hypervisor/engine/native/cpu/processor_model.h"
#include "hypervisor/engine/native/machine/machine_state.h"
#include "hypervisor/engine/native/moving/remote_ram.h"
#include "hypervisor/link/moving/manifest.h"
#include "hypervisor/link/moving/state_file.h"
#include "hypervisor/manage/memory/shares.h"

static const uint64_t mib = 1 << 20;

// --- states --------------------------------------------------------------------------------------

// The payload after "pages 64", as `lunvm save --compress` wrote it with sections of version 1.
#define GOLDEN         "tests/moving/state-1"
// The same of version 2, and of a linked clone.
#define GOLDEN_INDEXED "tests/moving/state-2"

struct loaded {
    struct manifest manifest;
    struct processor_model model;
    struct remote_ram ram;
};

static struct remote_ram new_ram(uint64_t length)
{
    struct remote_ram ram = remote_ram_of_file(memfd_create("memory", 0), length);
    assert_int_equal(ftruncate(ram.file, (off_t)length), 0);
    assert_true(remote_ram_map(&ram, GUEST_PAGES_SMALL));
    return ram;
}

// As far as that goes without a machine.
static bool load(int file, struct loaded *loaded, struct text *why)
{
    struct section_stream from;
    struct state_places places;
    loaded->ram = new_ram(64 * mib);
    section_stream_open(&from, file, "state", why);
    bool is_good = state_file_get_head(&from, &loaded->manifest, &places) &&
                   machine_pass_model(&loaded->model, &from, true);
    while (is_good && !section_is(&from, "end"))
        is_good = pages_receive(&from, &loaded->ram);
    section_stream_close(&from);
    manifest_deinit(&loaded->manifest);
    return is_good;
}

static void test_first_version_is_read(void **state)
{
    static struct loaded loaded;
    TEXT(why, 300);
    (void)state;
    assert_true(load(open(GOLDEN, O_RDONLY), &loaded, &why));
    assert_int_equal(loaded.manifest.generations[0], 1);
    assert_int_equal(loaded.manifest.slots.disks[0], MACHINE_DISK_SLOT);
    const uint8_t *counters = loaded.ram.bytes + 16 * mib;
    for (size_t page = 0; page <= 64; page++)
        assert_int_equal(counters[page * GUEST_RAM_PAGE_BYTES] != 0, page < 64);
    remote_ram_close(&loaded.ram);
}

static void test_second_version_says_where_its_parts_are(void **state)
{
    static struct manifest manifest;
    const uint64_t page = 16 * mib / GUEST_RAM_PAGE_BYTES;
    struct section_stream from;
    struct state_places places;
    struct state_index index = {.count = 0};
    struct remote_ram ram = new_ram(64 * mib);
    TEXT(why, 300);
    (void)state;
    section_stream_open(&from, open(GOLDEN_INDEXED, O_RDONLY), "state", &why);
    assert_true(state_file_get_head(&from, &manifest, &places) && manifest.is_linked &&
                section_expect(&from, "model"));
    assert_true(state_file_seek(&from, places.state) && section_expect(&from, "state"));
    assert_true(state_index_get(&index, &places, ram.length / GUEST_RAM_PAGE_BYTES, &from));
    for (const struct state_run *run = index.runs; run < index.runs + index.count; run++) {
        if (page - le64_get(run->first_page) < le64_get(run->page_count))
            assert_true(state_file_seek(&from, run->section) && pages_receive(&from, &ram));
    }
    assert_int_not_equal(ram.bytes[16 * mib], 0);
    assert_false(state_index_get(&index, &places, page, &from));
    free(index.runs);
    remote_ram_close(&ram);
    manifest_deinit(&manifest);
    section_stream_close(&from);
}

static void expect_refusal(const uint8_t *bytes, size_t length, const char *words)
{
    static struct loaded loaded;
    TEXT(why, 300);
    int file = memfd_create("state", 0);
    assert_int_equal(pwrite(file, bytes, length, 0), length);
    assert_false(load(file, &loaded, &why));
    remote_ram_close(&loaded.ram);
    if (strstr(why.bytes, words) == NULL)
        fail_msg("not '%s' in '%s'", words, why.bytes);
}

static void test_every_section_is_refused_by_its_name(void **state)
{
    static uint8_t bytes[1 << 17];
    struct section_head_wire head;
    int file = open(GOLDEN, O_RDONLY);
    size_t length = (size_t)read(file, bytes, sizeof(bytes));
    (void)state;
    close(file);
    assert_in_range(length, 1, sizeof(bytes) - 1);
    for (size_t at = 0, end; at < length; at = end) {
        memcpy(&head, bytes + at, sizeof(head));
        end = at + sizeof(head) + le32_get(head.length);
        const char *words = le32_get(head.length) > 0 ? head.name : "after section";
        expect_refusal(bytes, end - 1, words);
        bytes[end - 1] ^= 1;
        expect_refusal(bytes, length, words);
        bytes[end - 1] ^= 1;

        struct section_head_wire later = head;
        later.version = le32_make(SECTION_VERSION + 1);
        later.head_checksum =
            le32_make(crc32c(0, &later, offsetof(struct section_head_wire, head_checksum)));
        memcpy(bytes + at, &later, sizeof(later));
        expect_refusal(bytes, length, head.name);
        memcpy(bytes + at, &head, sizeof(head));
    }
}

static bool take_page(void *context, uint64_t page, const void *bytes)
{
    (void)context, (void)bytes;
    assert_in_range(page, 0, 511);
    return true;
}

static void test_pages_stay_inside(void **state)
{
    static uint64_t section[2 + GUEST_RAM_PAGE_BYTES / 8];
    static const struct {
        uint64_t count_and_flags, entry;
        size_t length;
        bool is_good;
    } cases[] = {
        {1, 2 * 511 + 1, sizeof(section), true},
        {1, 2 * 512 + 1, sizeof(section), false},
        {1, UINT64_MAX - 1, 16, false},
        {1, 1, sizeof(section) - 1, false},
        {1, 0, sizeof(section), false},
        {UINT32_MAX, 0, sizeof(section), false},
        {1 | UINT64_C(1) << 32, 1, sizeof(section), false}, // no zstd
        {0, 0, 4, false},
    };
    const struct page_store store = {512, take_page, NULL};
    TEXT(why, 300);
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct section_stream from = {
            .name = "", .why = &why, .bytes = (void *)section, .length = cases[i].length};
        section[0] = cases[i].count_and_flags;
        section[1] = cases[i].entry;
        assert_int_equal(pages_unpack(&from, &store), cases[i].is_good);
    }
}

// --- memory --------------------------------------------------------------------------------------

static void test_memory_is_divided(void **state)
{
    static const uint64_t pool_and_given[][5] = {{9000, 1000, 1000, 1000, 1000},
                                                 {3400, 800, 1000, 800, 800},
                                                 {1682, 200, 400, 600, 482},
                                                 {100, 32, 32, 600, 482}};
    struct memory_claim claims[] = {
        {.limit_bytes = 1000 * mib, .shares = 1000},
        {.limit_bytes = 1000 * mib, .shares = 2000},
        {.limit_bytes = 1000 * mib, .shares = 1000, .reserved_bytes = 600 * mib},
        {.limit_bytes = 1000 * mib, .shares = 1000, .needed_bytes = 400 * mib},
    };
    (void)state;
    for (size_t row = 0; row < 4; row++) {
        memory_divide(claims, 4, pool_and_given[row][0] * mib);
        for (size_t i = 0; i < 4; i++)
            assert_int_equal(claims[i].given_bytes, pool_and_given[row][1 + i] * mib);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_first_version_is_read),
        cmocka_unit_test(test_second_version_says_where_its_parts_are),
        cmocka_unit_test(test_every_section_is_refused_by_its_name),
        cmocka_unit_test(test_pages_stay_inside),
        cmocka_unit_test(test_memory_is_divided),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

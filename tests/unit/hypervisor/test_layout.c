// SPDX-License-Identifier: Apache-2.0
// The reader and writer between the store's JSON and structs.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/store/layout.h"

struct pet {
    struct json_object *stored;
    char name[8];
    uint64_t legs;
};

struct house {
    struct json_object *stored;
    char street[8];
    char *note;
    bool is_warm;
    struct layout_optional floor;
    struct paths keys;
    struct layout_list pets, guests;
};

static const struct layout pet_layout =
    LAYOUT(struct pet, LAYOUT_MEMBER(struct pet, name, LAYOUT_TEXT, .is_required = true),
           LAYOUT_MEMBER(struct pet, legs, LAYOUT_NUMBER, .fallback = 4));

static const struct layout house_layout =
    LAYOUT(struct house, LAYOUT_MEMBER(struct house, street, LAYOUT_TEXT),
           LAYOUT_MEMBER(struct house, note, LAYOUT_STRING),
           LAYOUT_NAMED("warm", struct house, is_warm, LAYOUT_FLAG, .fallback = 1),
           LAYOUT_MEMBER(struct house, floor, LAYOUT_OPTIONAL),
           LAYOUT_MEMBER(struct house, keys, LAYOUT_TEXTS),
           LAYOUT_MEMBER(struct house, pets, LAYOUT_LIST, .item = &pet_layout),
           LAYOUT_MEMBER(struct house, guests, LAYOUT_MAP, .item = &pet_layout));

static bool read_house(const char *json, struct house *house, struct text *why)
{
    CLEANUP_JSON struct json_object *value = json_tokener_parse(json);
    assert_non_null(value);
    return layout_read(&house_layout, value, house, why);
}

// Releases it.
static void assert_written(struct house *house, const char *json)
{
    CLEANUP_JSON struct json_object *value = layout_write(&house_layout, house);
    assert_string_equal(json_object_to_json_string_ext(value, JSON_C_TO_STRING_PLAIN), json);
    layout_release(&house_layout, house);
}

static void what_is_unchanged_is_written_as_it_was(void **state)
{
    static const char *const samples[] = {
        "{}",
        "{\"street\":\"\",\"floor\":null,\"keys\":null,\"later\":[1]}",
        "{\"floor\":0,\"warm\":false,\"note\":\"\",\"pets\":[{\"name\":\"rex\",\"age\":3}]}",
    };
    (void)state;
    for (size_t i = 0; i < sizeof(samples) / sizeof(samples[0]); i++) {
        struct house house = {.stored = NULL};
        TEXT(why, 100);
        assert_true(read_house(samples[i], &house, &why));
        assert_written(&house, samples[i]);
    }
}

static void unknown_members_stay_with_their_item(void **state)
{
    struct house house = {.stored = NULL};
    TEXT(why, 100);
    (void)state;
    assert_true(read_house("{\"pets\":[{\"name\":\"a\",\"x\":1},{\"name\":\"b\",\"x\":2}],"
                           "\"guests\":{\"c\":{\"legs\":2,\"x\":3}}}",
                           &house, &why));
    assert_true(house.is_warm);
    assert_int_equal(((struct pet *)house.pets.items)->legs, 4);
    layout_list_remove(&house.pets, &pet_layout, 0);
    text_copy(((struct pet *)house.guests.items)->name, 8, "d");
    house.is_warm = false;
    assert_written(&house, "{\"pets\":[{\"name\":\"b\",\"x\":2}],"
                           "\"guests\":{\"d\":{\"legs\":2,\"x\":3}},\"warm\":false}");
}

static void a_new_struct_has_every_member(void **state)
{
    struct house house = {.floor = {true, 0}};
    (void)state;
    paths_add(&house.keys, "k");
    assert_written(&house, "{\"street\":null,\"note\":null,\"warm\":false,\"floor\":0,"
                           "\"keys\":[\"k\"],\"pets\":[],\"guests\":{}}");
}

static void a_wrong_member_is_named(void **state)
{
    static const char *const samples[][2] = {
        {"[]", "an entry is not an object"},
        {"{\"street\":\"12345678\"}", "\"street\" is too long"},
        {"{\"note\":\"a\\u0000b\"}", "\"note\" is not a text"},
        {"{\"warm\":1}", "\"warm\" is neither true nor false"},
        {"{\"floor\":-1}", "\"floor\" is not a whole number of 0 or more"},
        {"{\"keys\":[\"a\",null]}", "\"keys\" is not an array of texts"},
        {"{\"pets\":{}}", "\"pets\" is not an array"},
        {"{\"note\":\"a\",\"pets\":[{\"name\":\"a\"},{}]}", "\"name\" is missing"},
        {"{\"guests\":{\"12345678\":{}}}", "\"name\" is too long"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(samples) / sizeof(samples[0]); i++) {
        struct house house = {.stored = NULL};
        TEXT(why, 100);
        assert_false(read_house(samples[i][0], &house, &why));
        assert_string_equal(why.bytes, samples[i][1]);
        assert_null(house.stored);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_unchanged_is_written_as_it_was),
        cmocka_unit_test(unknown_members_stay_with_their_item),
        cmocka_unit_test(a_new_struct_has_every_member),
        cmocka_unit_test(a_wrong_member_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

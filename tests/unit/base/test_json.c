// SPDX-License-Identifier: Apache-2.0
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>
#include <errno.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/json.h"

static void members_are_built_in_order(void **state)
{
    CLEANUP_JSON struct json_object *object = json_object_new_object();
    (void)state;
    json_add_text(object, "text", "a");
    json_add_text(object, "null", NULL);
    json_add_number(object, "number", UINT64_MAX);
    json_add_signed(object, "signed", -1);
    json_add_flag(json_add_object(object, "object"), "flag", true);
    struct json_object *array = json_add_array(object, "array");
    json_append_text(array, "b");
    json_add_number(json_append_object(array), "c", 0);
    assert_string_equal(json_object_to_json_string_ext(object, JSON_C_TO_STRING_PLAIN),
                        "{\"text\":\"a\",\"null\":null,\"number\":18446744073709551615,"
                        "\"signed\":-1,\"object\":{\"flag\":true},\"array\":[\"b\",{\"c\":0}]}");
    assert_true(json_number(object, "number") == UINT64_MAX);
    assert_true(json_signed(object, "signed") == -1);
    assert_int_equal(json_count(object, "array"), 2);
    assert_string_equal(json_object_get_string(json_element(object, "array", 0)), "b");
    assert_null(json_element(object, "array", 2));
}

static void what_is_missing_reads_as_empty(void **state)
{
    static const char *const objects[] = {"null", "[1]", "7", "{}", "{\"a\": null}"};
    (void)state;
    for (size_t i = 0; i < sizeof(objects) / sizeof(objects[0]); i++) {
        CLEANUP_JSON struct json_object *object = json_tokener_parse(objects[i]);
        assert_string_equal(json_text(object, "a"), "");
        assert_string_equal(json_text_or(object, "a", "-"), "-");
        assert_null(json_string(object, "a"));
        assert_int_equal(json_number(object, "a"), 0);
        assert_int_equal(json_signed(object, "a"), 0);
        assert_false(json_flag(object, "a"));
        assert_int_equal(json_count(object, "a"), 0);
        assert_null(json_element(object, "a", 0));
    }
}

static void another_type_is_no_string_and_no_array(void **state)
{
    CLEANUP_JSON struct json_object *object =
        json_tokener_parse("{\"number\": 7, \"zero\": \"a\\u0000b\", \"text\": \"a\"}");
    (void)state;
    assert_string_equal(json_text(object, "number"), "7");
    assert_null(json_string(object, "number"));
    assert_null(json_string(object, "zero"));
    assert_string_equal(json_string(object, "text"), "a");
    assert_int_equal(json_count(object, "text"), 0);
    assert_null(json_element(object, "text", 0));
}

static struct json_parsed parse(const char *text, int flags)
{
    struct json_parsed parsed = json_parse(text, strlen(text), 3, flags);
    assert_int_equal(parsed.value != NULL, parsed.error == json_tokener_success);
    json_object_put(parsed.value);
    return parsed;
}

static void parsing_is_strict_and_says_where_it_stopped(void **state)
{
    (void)state;
    assert_int_equal(parse("[[1]]", 0).error, json_tokener_success);
    assert_int_equal(parse("[[[1]]]", 0).error, json_tokener_error_depth);
    assert_int_equal(parse("{\"a\":", 0).error, json_tokener_continue);
    assert_int_not_equal(parse("[1,]", 0).error, json_tokener_success);
    assert_int_not_equal(parse("{}{}", 0).error, json_tokener_success);
    assert_int_equal(parse("{}{}", JSON_TOKENER_ALLOW_TRAILING_CHARS).end, 2);
    assert_int_equal(parse("{\n\"a\": 1,\nb\n}", 0).line, 3);
}

static void every_byte_of_a_name_survives(void **state)
{
    (void)state;
    for (int byte = 1; byte <= UINT8_MAX; byte++) {
        const char name[] = {'a', (char)byte, 'z', '\0'};
        size_t length;
        CLEANUP_JSON struct json_object *record = json_object_new_object();
        json_add_text(record, name, name);
        const char *text = json_record_encode(record, JSON_C_TO_STRING_PRETTY, &length);
        assert_non_null(text);
        CLEANUP_JSON struct json_object *decoded = json_record_decode(text, length);
        assert_string_equal(json_text(decoded, name), name);
    }
}

static void every_version_of_the_library_reads_the_same(void **state)
{
    static const char text[] =
        "{\"a\": \"b\xc3\xbcro \xe2\x80\x93 \\\"\t\", \"b\": \"\\ud83d\\ude00\\ud83d\",\n"
        "\"c\": 99999999999999999999999, \"d\": -99999999999999999999999,\n"
        "\"e\": 18446744073709551614, \"f\": 10000000000000000000000.5}";
    (void)state;
    CLEANUP_JSON struct json_object *record = json_record_decode(text, strlen(text));
    assert_string_equal(json_text(record, "a"), "b\xc3\xbcro \xe2\x80\x93 \"\t");
    assert_string_equal(json_text(record, "b"), "\xf0\x9f\x98\x80\xef\xbf\xbd");
    assert_int_equal(json_number(record, "c"), UINT64_MAX);
    assert_int_equal(json_signed(record, "d"), INT64_MIN);
    assert_int_equal(json_number(record, "e"), UINT64_MAX - 1);
    assert_true(json_object_get_double(json_object_object_get(record, "f")) > 9e21);
    assert_int_not_equal(parse("[\"\xc3\xbc\",]", 0).error, json_tokener_success);
    assert_int_not_equal(parse("[\"\xc3\xbc\", \xc3\xbc]", 0).error, json_tokener_success);
    assert_int_equal(parse("[\"\xc3\xbc", 0).error, json_tokener_continue);
    assert_int_equal(parse("[\"\xc3\xbc\"]/", JSON_TOKENER_ALLOW_TRAILING_CHARS).end, 6);
}

static void a_record_that_would_not_parse_is_not_encoded(void **state)
{
    (void)state;
    CLEANUP_JSON struct json_object *record = json_object_new_object();
    struct json_object *inner = record;
    for (int depth = 0; depth < JSON_TOKENER_DEFAULT_DEPTH; depth++)
        inner = json_add_object(inner, "a");
    assert_null(json_record_encode(record, 0, NULL));
    assert_int_equal(errno, EBADMSG);
}

static int read_record(const char *text, size_t bytes_max)
{
    CLEANUP_JSON struct json_object *record = NULL;
    int file = memfd_create("record", MFD_CLOEXEC);
    assert_int_equal(pwrite(file, text, strlen(text), 0), strlen(text));
    int result = json_record_read(file, bytes_max, &record);
    close(file);
    assert_int_equal(record != NULL, result == 0);
    return result;
}

static void a_damaged_record_is_an_error(void **state)
{
    struct json_object *record;
    (void)state;
    assert_int_equal(read_record("{\"a\": 1,}", 9), 0);
    assert_int_equal(read_record("{\"a\": 1,}", 8), -EBADMSG);
    assert_int_equal(read_record("", 9), -EBADMSG);
    assert_int_equal(read_record("{\"a\"", 9), -EBADMSG);
    assert_int_equal(read_record("[]", 9), -EBADMSG);
    assert_int_equal(read_record("{\"a\": 1}\"b\": 2}", 99), -EBADMSG);
    assert_int_equal(read_record("{\"a\": {\"b\": 1} /* cut", 99), -EBADMSG);
    assert_int_equal(read_record("{\"a\": 1} // whole", 99), 0);
    assert_int_equal(read_record("{\"a\": 1} /* whole */\r\n\n", 99), 0);
    assert_int_equal(json_record_read(-EIO, 9, &record), -EIO);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(members_are_built_in_order),
        cmocka_unit_test(what_is_missing_reads_as_empty),
        cmocka_unit_test(another_type_is_no_string_and_no_array),
        cmocka_unit_test(parsing_is_strict_and_says_where_it_stopped),
        cmocka_unit_test(every_byte_of_a_name_survives),
        cmocka_unit_test(every_version_of_the_library_reads_the_same),
        cmocka_unit_test(a_record_that_would_not_parse_is_not_encoded),
        cmocka_unit_test(a_damaged_record_is_an_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

// SPDX-License-Identifier: Apache-2.0
// The table of a VM's settings: values as people type them, vm.json and its version.
#include <json-c/json.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/text.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_settings.h"

enum { WHY_BYTES = 400 };

static struct hardware parse(const char *option, const char *value)
{
    struct hardware hardware = {0};
    TEXT(why, WHY_BYTES);
    assert_true(vm_setting_parse(vm_setting_of_option(option), &hardware, value, &why));
    return hardware;
}

static void expect_refusal(const char *option, const char *value, const char *advice)
{
    struct hardware hardware = {0};
    TEXT(why, WHY_BYTES);
    assert_false(vm_setting_parse(vm_setting_of_option(option), &hardware, value, &why));
    assert_string_equal(why.bytes, advice);
    assert_int_equal(hardware.level + hardware.has_tpm + hardware.clock, 0);
}

static bool read_member(struct hardware *hardware, const char *member, const char *json)
{
    TEXT(why, WHY_BYTES);
    struct json_object *value = json_tokener_parse(json);
    bool is_read = vm_setting_read(vm_setting_of_member(member), hardware, value, &why);
    json_object_put(value);
    return is_read;
}

static int version_of(struct hardware hardware)
{
    static struct vm vm;
    vm.machine = (struct machine_options){.hardware = hardware, .boot = {.command_line = ""}};
    struct json_object *description = vm_describe(&vm);
    int version = json_object_get_int(json_object_object_get(description, "version"));
    json_object_put(description);
    return version;
}

static void spellings_are_accepted(void **state)
{
    (void)state;
    assert_int_equal(parse("tpm", " ON\r\n").has_tpm, 1);
    assert_int_equal(parse("tpm", "Yes").has_tpm, 1);
    assert_int_equal(parse("tpm", "false").has_tpm, 0);
    assert_int_equal(parse("uefi", "true").uefi, HARDWARE_UEFI_ON);
    assert_int_equal(parse("clock", "Local").clock, HARDWARE_CLOCK_LOCAL);
    assert_int_equal(parse("hardware", " 2 ").level, 2);
    assert_int_equal(parse("physical-sector", "512 B").has_small_sectors, 1);
    assert_int_equal(parse("physical-sector", "4k").has_small_sectors, 0);
}

static void a_refusal_says_what_is_expected(void **state)
{
    (void)state;
    expect_refusal("tpm", "", "use off or on");
    expect_refusal("clock", "on", "use utc or local");
    expect_refusal("physical-sector", "1024", "use 4096 or 512");
    expect_refusal("hardware", "0", "use a number from 1 to 3");
    expect_refusal("hardware", "4294967298", "use a number from 1 to 3");
}

static void other_json_types_are_refused(void **state)
{
    static const char *const values[] = {"null", "[true]", "{}", "1.0", "\"on\\u0000x\""};
    struct hardware hardware = {0};
    (void)state;
    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++)
        assert_false(read_member(&hardware, "tpm", values[i]));
    assert_int_equal(hardware.has_tpm, 0);
}

static void expect_round_trip(const struct vm_setting *setting, const char *value)
{
    struct hardware written = {0}, read = {0};
    struct json_object *description = json_object_new_object();
    TEXT(why, WHY_BYTES);
    TEXT(shown, VM_SETTING_TEXT_BYTES);
    assert_true(vm_setting_parse(setting, &written, value, &why));
    vm_settings_describe(&written, description);
    bool is_qemu = written.engine == HARDWARE_ENGINE_QEMU; // which pins its machine type too
    assert_int_equal(json_object_object_length(description), is_qemu ? 2 : 1);
    assert_true(vm_setting_read(setting, &read,
                                json_object_object_get(description, setting->member), &why));
    vm_setting_format(setting, &read, &shown);
    assert_string_equal(shown.bytes, value);
    bool is_limit = strstr(setting->member, "_limit") != NULL;
    assert_int_equal(version_of(read), is_limit ? 4 : is_qemu || read.level == 3 ? 3 : 2);
    json_object_put(description);
}

static void every_setting_survives_the_description(void **state)
{
    (void)state;
    for (const struct vm_setting *setting = vm_settings; setting->member != NULL; setting++) {
        TEXT(largest, 16);
        text_add(&largest, "%u", setting->max);
        assert_ptr_equal(vm_setting_of_member(setting->member), setting);
        if (setting->kind == VM_SETTING_NUMBER)
            expect_round_trip(setting, largest.bytes);
        else if (setting->kind == VM_SETTING_SWITCH)
            expect_round_trip(setting, "on");
        else if (setting->kind == VM_SETTING_CHOICE)
            expect_round_trip(setting, setting->choices[1]);
    }
}

static void level_1_is_written_as_version_1(void **state)
{
    (void)state;
    assert_int_equal(version_of((struct hardware){0}), 1);
    assert_int_equal(version_of((struct hardware){.level = 1}), 1);
    assert_int_equal(version_of((struct hardware){.level = 2}), 2);
}

static void level_1_has_no_later_hardware(void **state)
{
    TEXT(why, WHY_BYTES);
    (void)state;
    assert_true(vm_settings_check_level(&(struct hardware){.level = 2, .has_tpm = 1}, &why));
    assert_false(vm_settings_check_level(&(struct hardware){.has_tpm = 1}, &why));
    assert_string_equal(why.bytes, "tpm on needs hardware level 2; add --hardware 2");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(spellings_are_accepted),
        cmocka_unit_test(a_refusal_says_what_is_expected),
        cmocka_unit_test(other_json_types_are_refused),
        cmocka_unit_test(every_setting_survives_the_description),
        cmocka_unit_test(level_1_is_written_as_version_1),
        cmocka_unit_test(level_1_has_no_later_hardware),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

// SPDX-License-Identifier: Apache-2.0
// The syntax of --net, and the same settings in JSON.
#include <json-c/json.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/text.h"
#include "hypervisor/vm/hardware/hardware.h"
#include "hypervisor/vm/vm_nics.h"

static void expect_description(const struct card_options *card, const char *wanted)
{
    struct json_object *json = vm_nic_describe(card);
    assert_string_equal(json_object_to_json_string_ext(json, JSON_C_TO_STRING_PLAIN), wanted);
    json_object_put(json);
}

static void options_and_json_agree(void **state)
{
    static const char *const cases[][2] = {
        {"tap0,2:0:0:0:0:1", "{\"tap\":\"tap0\",\"mac\":\"02:00:00:00:00:01\"}"},
        {"a=b,mac=020000000001,queues=1", "{\"tap\":\"a=b\",\"mac\":\"02:00:00:00:00:01\"}"},
        {"user,model=E1000",
         "{\"tap\":\"user\",\"mac\":\"00:00:00:00:00:00\",\"model\":\"e1000\"}"},
        {"VLAN = 4094, Bridge=br0 ,mtu=9000,queues=8,link=DOWN,model=virtio",
         "{\"bridge\":\"br0\",\"vlan\":4094,\"mac\":\"00:00:00:00:00:00\",\"mtu\":9000,\"queues\":"
         "8,\"link\":\"down\"}"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct card_options card;
        struct json_object *json = json_tokener_parse(cases[i][1]);
        char option[100];
        TEXT(why, 400);
        text_copy(option, sizeof(option), cases[i][0]);
        assert_true(vm_nic_parse(&card, option, &why));
        expect_description(&card, cases[i][1]);
        assert_true(vm_nic_read(&card, json, true, &why));
        expect_description(&card, cases[i][1]);
        json_object_put(json);
    }
}

static void errors_name_their_cause(void **state)
{
    static const char *const cases[][2] = {
        {"bridge=", "invalid bridge ''"},
        {"bridge=sixteen-bytes-xx", "1 to 15 bytes"},
        {"bridge=br0,vlan=0", "invalid vlan '0'"},
        {"bridge=br0,vlan=4095", "invalid vlan '4095'"},
        {"bridge=br0,vlna=20", "unknown NIC setting 'vlna=20'"},
        {"brigde=br0,vlan=20", "vlan=20 needs bridge=NAME"},
        {"bridge=br0,vlan=1,vlan=2", "vlan is given twice"},
        {"tap0,bridge=br0", "cannot have both"},
        {"model=e1000", "needs bridge=NAME"},
        {"user,model=rtl8139", "use virtio or e1000"},
        {"user,model=e1000,queues=2", "an e1000 has one queue"},
        {"user,queues=9", "invalid queues '9'"},
        {"user,mtu=67", "invalid mtu '67'"},
        {"user,mac=00:00:00:00:00:00", "all zeros"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct card_options card;
        char option[100];
        TEXT(why, 400);
        text_copy(option, sizeof(option), cases[i][0]);
        if (vm_nic_parse(&card, option, &why) || strstr(why.bytes, cases[i][1]) == NULL)
            fail_msg("%s: %s", cases[i][0], why.bytes);
    }
}

static void level_1_has_only_bridges(void **state)
{
    struct card_options card = {.bridge = "br0", .vlan = 20};
    TEXT(why, 400);
    (void)state;
    assert_true(vm_nic_check_level(&card, &(struct hardware){.level = 1}, &why));
    card.model = CARD_E1000;
    assert_true(vm_nic_check_level(&card, &(struct hardware){.level = 2}, &why));
    assert_false(vm_nic_check_level(&card, &(struct hardware){.level = 1}, &why));
    assert_non_null(strstr(why.bytes, "model=e1000 needs hardware level 2"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(options_and_json_agree),
        cmocka_unit_test(errors_name_their_cause),
        cmocka_unit_test(level_1_has_only_bridges),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

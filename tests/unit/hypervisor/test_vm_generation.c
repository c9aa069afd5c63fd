// SPDX-License-Identifier: Apache-2.0
// A generation ID whose record is damaged is renewed, and the caller is told.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "hypervisor/vm/files/vm_generation.h"

static void a_damaged_record_is_reported_once(void **state)
{
    static struct vm vm;
    char directory[] = "/var/tmp/lunfs-unit-XXXXXX", path[VM_PATH_BYTES];
    uint8_t before[HARDWARE_GENERATION_BYTES];
    const uint8_t *id = vm.machine.hardware.generation;
    TEXT(why, PATH_MAX);
    (void)state;
    assert_non_null(mkdtemp(directory));
    assert_true(vm_find(&vm, directory, &why));
    assert_true(vm_generation_settle(&vm, &why));
    memcpy(before, id, sizeof(before));
    vm_path(&vm, VM_GENERATION, path);
    assert_int_equal(truncate(path, 1), 0);

    assert_false(vm_generation_settle(&vm, &why));
    assert_non_null(strstr(why.bytes, "the file is damaged"));
    assert_memory_not_equal(before, id, sizeof(before));
    memcpy(before, id, sizeof(before));
    assert_true(vm_generation_settle(&vm, &why));
    assert_memory_equal(before, id, sizeof(before));

    assert_int_equal(unlink(path), 0);
    assert_int_equal(rmdir(directory), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_damaged_record_is_reported_once)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

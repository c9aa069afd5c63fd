// SPDX-License-Identifier: Apache-2.0
// What vCPUs get from a KVM that answers as Linux 6.1 does on Sapphire Rapids. ioctl(2) is a mock.
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>

#include <cmocka.h>

#include "base/text.h"
#include "hypervisor/engine/native/boot/boot.h"
#include "hypervisor/engine/native/cpu/cpu_fit.h"
#include "hypervisor/engine/native/machine/vcpus.h"

enum { VCPUS = 2, MISC_ENABLE = 0x1a0, MISC_ENABLE_AT_RESET = 0x1800 };
enum { AVX512_STATES = 0xe7, TILE_CONFIG = 1 << 17, TILE_DATA = 1 << 18 };
enum { FSRM = 1 << 4, AMX_INSTRUCTIONS = 1 << 22 | 1 << 24 | 1 << 25 };

static const struct processor_model offered = {
    .leaf_count = 4,
    .leaves = {{.function = 7, .edx = FSRM | AMX_INSTRUCTIONS},
               {.function = 0xd, .eax = AVX512_STATES | TILE_CONFIG},
               {.function = 0xd, .index = 17, .eax = 64, .ebx = 2752},
               {.function = 0x1d, .eax = 1}}};

static struct {
    uint64_t misc_enable;
    struct kvm_cpuid_entry2 leaves[4];
} made[VCPUS];
static unsigned made_count;
static struct vcpus vcpus;

static int transfer_msr(bool sets, struct kvm_msr_entry *entry)
{
    if (made_count == 0) // the host's feature MSRs, of which it has none
        return 0;
    uint64_t *value = &made[made_count - 1].misc_enable;
    if (entry->index == MISC_ENABLE && sets)
        *value = entry->data;
    else if (entry->index == MISC_ENABLE)
        entry->data = *value;
    return 1;
}

static int answer(unsigned long request, void *argument)
{
    struct kvm_cpuid2 *cpuid = argument;
    switch (request) {
    case KVM_GET_SUPPORTED_CPUID:
        cpuid->nent = offered.leaf_count;
        memcpy(cpuid->entries, offered.leaves, sizeof(made[0].leaves));
        return 0;
    case KVM_SET_CPUID2:
        memcpy(made[made_count - 1].leaves, cpuid->entries, sizeof(made[0].leaves));
        return 0;
    case KVM_CREATE_VCPU:
        made[made_count++].misc_enable = MISC_ENABLE_AT_RESET;
        return memfd_create("vcpu", MFD_CLOEXEC);
    case KVM_GET_VCPU_MMAP_SIZE:
        return 4096;
    case KVM_GET_MSR_INDEX_LIST:
        ((struct kvm_msr_list *)argument)->nmsrs = 0;
        return 0;
    case KVM_GET_MSRS:
    case KVM_SET_MSRS:
        return transfer_msr(request == KVM_SET_MSRS, ((struct kvm_msrs *)argument)->entries);
    default:
        return 0;
    }
}

int mock_ioctl(int file, unsigned long request, void *argument) __asm__("__wrap_ioctl");
int mock_ioctl(int file, unsigned long request, void *argument)
{
    (void)file;
    return answer(request, argument);
}

static int set_up(void **state)
{
    const struct boot_entry entry = {.mode = BOOT_AS_RESET};
    TEXT(why, 200);
    static const struct hardware level_1;
    (void)state;
    vcpus_init(&vcpus, &level_1);
    return vcpus_make(&vcpus, VCPUS, &(struct vcpu){.file = -1}, -1, -1, &entry, &why) ? 0 : -1;
}

static int tear_down(void **state)
{
    (void)state;
    for (unsigned i = 0; i < vcpus.count; i++)
        vcpu_deinit(&vcpus.each[i]);
    return 0;
}

static void test_every_vcpu_has_fast_strings(void **state)
{
    (void)state;
    for (unsigned i = 0; i < VCPUS; i++)
        assert_int_equal(made[i].misc_enable, MISC_ENABLE_AT_RESET | 1);
}

static void test_no_part_of_amx_is_offered(void **state)
{
    (void)state;
    for (unsigned i = 0; i < VCPUS; i++) {
        assert_int_equal(made[i].leaves[0].edx, FSRM);
        assert_int_equal(made[i].leaves[1].eax, AVX512_STATES);
        assert_int_equal(made[i].leaves[2].eax | made[i].leaves[2].ebx, 0);
        assert_int_equal(made[i].leaves[3].eax, 0);
    }
}

static void test_a_saved_model_fits_unless_it_can_use_amx(void **state)
{
    static struct processor_model saved;
    TEXT(why, 200);
    (void)state;
    saved = offered;
    assert_true(cpu_fits(&saved, &vcpus.model, &why));
    saved.leaves[1].eax |= TILE_DATA;
    assert_false(cpu_fits(&saved, &vcpus.model, &why));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_vcpu_has_fast_strings),
        cmocka_unit_test(test_no_part_of_amx_is_offered),
        cmocka_unit_test(test_a_saved_model_fits_unless_it_can_use_amx),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}

// SPDX-License-Identifier: Apache-2.0
// What vCPUs get on Intel and AMD hosts of several generations, and which host can continue them.
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/text.h"
#include "hypervisor/engine/native/boot/boot.h"
#include "hypervisor/engine/native/cpu/cpu_failure.h"
#include "hypervisor/engine/native/cpu/model_features.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "tests/unit/hypervisor/mock_kvm.h"

#define V2                                                                                         \
    "fpu cx8 cmov mmx fxsr sse sse2 syscall lm cx16 lahf_lm popcnt pni sse4_1 sse4_2 ssse3 aes "   \
    "kvmclock arch_capabilities "
#define V3 V2 "avx avx2 bmi1 bmi2 f16c fma abm movbe xsave xsave_x87 xsave_sse xsave_avx adx "
#define V4                                                                                         \
    V3 "avx512f avx512bw avx512cd avx512dq avx512vl xsave_opmask xsave_zmm_hi256 xsave_hi16_zmm "
#define USUAL_MSRS                                                                                 \
    {0x2ff, 0}, {0x10a, 0}, {0x3a, 0},                                                             \
    {                                                                                              \
        0x48, 0                                                                                    \
    }

static const struct mock_host broadwell = {"GenuineIntel", V3 "vmx pdcm md_clear gds_no its_no", 46,
                                           2, .msrs = {USUAL_MSRS}};
// With Linux 6.1, which lists MSR 0x390.
static const struct mock_host cascade_lake = {
    "GenuineIntel",
    V4 "vmx pdcm md_clear rdcl_no ibrs_all hle rtm mpx xsave_bndregs xsave_bndcsr",
    46,
    2,
    true,
    {USUAL_MSRS, {0x390, 0}, {0xd90, 0}, {0x48b, UINT64_C(0x7) << 32}}};
static const struct mock_host sapphire_rapids = {
    "GenuineIntel", V4 "vmx pdcm sha_ni la57 rdcl_no ibrs_all mds_no gds_no rrsba", 52, 2,
    .msrs = {USUAL_MSRS, {0x48b, UINT64_C(0x5) << 32}}};
static const struct mock_host epyc = {"AuthenticAMD", V3 "svm npt perfctr_core gds_no", 48,
                                      .msrs = {USUAL_MSRS}};

static struct vcpus vcpus;
static struct hardware hardware;
static char why_bytes[2048];
static struct text why;

static int stop(void **state)
{
    (void)state;
    for (; vcpus.count > 0; vcpus.count--)
        vcpu_deinit(&vcpus.each[vcpus.count - 1]);
    return 0;
}

// `settings` have level 2 unless they name one.
static bool boot(const struct mock_host *host, unsigned count, struct hardware settings)
{
    const struct boot_entry entry = {.mode = BOOT_AS_RESET};
    stop(NULL);
    mock_kvm_reset(host);
    text_init(&why, why_bytes, sizeof(why_bytes));
    hardware = settings;
    hardware.level = settings.level > 0 ? settings.level : 2;
    vcpus_init(&vcpus, &hardware);
    return vcpus_make(&vcpus, count, &(struct vcpu){.file = -1}, -1, -1, &entry, &why);
}

// The checks of a live migration of one vCPU, with the model as the stream has it.
static bool migrates_to(const struct mock_host *host)
{
    static uint8_t bytes[16 << 10];
    struct mock_vcpu source = mock_kvm.vcpus[0];
    struct processor_model model = {0};
    processor_model_state(&vcpus.model, &(struct device_state){bytes, .capacity = sizeof(bytes)});
    processor_model_state(&model, &(struct device_state){bytes, sizeof(bytes), .loads = true});
    if (!boot(host, 1, hardware) || !vcpus_remodel(&vcpus, &model, -1, -1, &why))
        return false;
    memcpy(mock_kvm.vcpus[0].msrs, source.msrs, sizeof(source.msrs));
    return vcpus_check_msrs(&vcpus, &vcpus.limits, &why);
}

static void assert_refused(bool result, const char *words)
{
    assert_false(result);
    if (strstr(why.bytes, words) == NULL)
        fail_msg("'%s' lacks '%s'", why.bytes, words);
}

static uint32_t word(unsigned vcpu, uint32_t function, uint32_t index, char letter)
{
    return processor_model_word(&mock_kvm.vcpus[vcpu].cpuid, function, index, letter);
}

static uint64_t *msr(uint32_t index)
{
    return &mock_msr_find(mock_kvm.vcpus[0].msrs, index)->value;
}

static void assert_features(const char *present, const char *absent)
{
    mock_kvm.vcpus[0].cpuid.capabilities = *msr(MSR_ARCH_CAPABILITIES);
    struct cpu_features seen = cpu_features_of(&mock_kvm.vcpus[0].cpuid);
    assert_true(cpu_features_have(&seen, present));
    assert_false(cpu_features_have_any(&seen, absent));
}

// --- topology ------------------------------------------------------------------------------------

static void test_intel_topology(void **state)
{
    (void)state;
    assert_true(boot(&sapphire_rapids, 12, (struct hardware){.sockets = 2, .threads = 2}));
    assert_int_equal(mock_kvm.vcpus[9].apic_id, 11); // socket 1, core 1, thread 1
    assert_int_equal(word(9, 1, 0, 'b') >> 16, 11 << 8 | 8);
    for (uint32_t leaf = LEAF_TOPOLOGY; leaf <= LEAF_TOPOLOGY_V2;
         leaf += LEAF_TOPOLOGY_V2 - LEAF_TOPOLOGY) {
        assert_int_equal(word(9, leaf, 0, 'a'), 1);
        assert_int_equal(word(9, leaf, 0, 'b'), 2);
        assert_int_equal(word(9, leaf, 1, 'a'), 3);
        assert_int_equal(word(9, leaf, 1, 'b'), 6);
        assert_int_equal(word(9, leaf, 1, 'c'), 0x201);
        assert_int_equal(word(9, leaf, 2, 'd'), 11);
    }
    assert_int_equal(word(9, LEAF_CACHES, 1, 'a') >> 14, 3 << 12 | 1);
    assert_int_equal(word(9, LEAF_CACHES, 2, 'a') >> 14, 3 << 12 | 7);
    assert_features("ht", "topoext cmp_legacy");
}

static void test_amd_topology(void **state)
{
    (void)state;
    assert_true(boot(&epyc, 12, (struct hardware){.sockets = 2, .threads = 2}));
    assert_int_equal(word(9, 1, 0, 'b') >> 16, 11 << 8 | 6);
    assert_int_equal(word(9, LEAF_ADDRESSES, 0, 'c'), 3 << 12 | 5);
    assert_int_equal(word(9, LEAF_EXTENDED, 0, 'a'), 0x8000001e);
    assert_int_equal(word(9, 0x8000001e, 0, 'a'), 11);
    assert_int_equal(word(9, 0x8000001e, 0, 'b'), 1 << 8 | 1);
    assert_int_equal(word(9, 0x8000001e, 0, 'c'), 1);
    assert_int_equal(word(9, LEAF_AMD_CACHES, 2, 'a') >> 14 & 0xfff, 5);
    assert_features("ht topoext cmp_legacy", "");
}

static void test_the_default_is_one_socket(void **state)
{
    (void)state;
    assert_true(boot(&broadwell, MACHINE_VCPUS_MAX, (struct hardware){0}));
    assert_int_equal(word(63, 1, 0, 'b') >> 16, 63 << 8 | 64);
    assert_int_equal(word(63, LEAF_CACHES, 2, 'a') >> 14, 63 << 12 | 63);
    assert_true(boot(&broadwell, 1, (struct hardware){0}));
    assert_features("", "ht");
}

// --- settings ------------------------------------------------------------------------------------

static void test_level_1_gets_all_that_kvm_offers(void **state)
{
    (void)state;
    assert_true(boot(&cascade_lake, 3, (struct hardware){.level = 1}));
    assert_features("vmx pdcm mpx rtm", "ht");
    assert_int_equal(word(2, 1, 0, 'b'), 2 << 24);
    assert_int_equal(*msr(0x3a), 0);
    assert_false(mock_kvm.is_pmu_disabled);
}

static void test_nesting_and_the_pmu_are_off_unless_asked_for(void **state)
{
    (void)state;
    assert_true(boot(&epyc, 1, (struct hardware){0}));
    assert_features("adx", "svm npt perfctr_core arch_capabilities");
    assert_true(boot(&broadwell, 1, (struct hardware){0}));
    assert_features("adx arch_capabilities", "vmx pdcm");
    assert_int_equal(word(0, LEAF_PMU, 0, 'a') | vcpus.model.nested_bytes, 0);
    assert_true(mock_kvm.is_pmu_disabled);

    assert_true(boot(&broadwell, 1,
                     (struct hardware){.has_nested = 1, .has_pmu = 1, .cpu = HARDWARE_CPU_V2}));
    assert_features("vmx pdcm", "adx");
    assert_int_equal(word(0, LEAF_PMU, 0, 'a'), 2);
    assert_int_equal(*msr(0x3a), 5);
    assert_true(mock_kvm.has_exception_payload && !mock_kvm.is_pmu_disabled);
}

static void test_a_setting_that_the_host_lacks_is_refused(void **state)
{
    const struct mock_host plain = {"GenuineIntel", V3, 39, .msrs = {USUAL_MSRS}};
    (void)state;
    assert_refused(boot(&plain, 1, (struct hardware){.has_nested = 1}), "--nested off");
    assert_refused(boot(&plain, 1, (struct hardware){.has_pmu = 1}), "--pmu off");
    assert_refused(boot(&plain, 1, (struct hardware){.has_hyperv = 1}), "--hyperv off");
    assert_refused(boot(&plain, 1, (struct hardware){.cpu = HARDWARE_CPU_V4}), "v4: avx512f");
}

static void test_hyperv_is_in_front_of_kvm(void **state)
{
    (void)state;
    assert_true(boot(&cascade_lake, 1, (struct hardware){.has_hyperv = 1, .cpu = HARDWARE_CPU_V3}));
    assert_int_equal(word(0, LEAF_HYPERVISOR + 1, 0, 'a'), 0x31237648);
    assert_int_equal(word(0, LEAF_HYPERV_FEATURES, 0, 'a'), 0xa7f);
    assert_int_equal(word(0, LEAF_KVM_BEHIND_HYPERV, 0, 'a'), LEAF_KVM_BEHIND_HYPERV + 1);
    assert_features("kvmclock hv_stimer", "");
    assert_true(mock_kvm.vcpus[0].has_synic);
    assert_int_equal(vcpus.model.msrs[vcpus.model.msr_count - 1], 0x400000b6); // STIMER3_CONFIG
}

// --- other hosts ---------------------------------------------------------------------------------

static void test_level_2_migrates_to_newer_processors(void **state)
{
    (void)state;
    assert_true(boot(&broadwell, 1, (struct hardware){0}));
    assert_true(migrates_to(&cascade_lake));
    assert_true(boot(&cascade_lake, 1, (struct hardware){0}));
    assert_true(migrates_to(&sapphire_rapids));
    assert_features("avx512f", "sha_ni");
    assert_true(boot(&cascade_lake, 1, (struct hardware){.level = 1}));
    assert_refused(migrates_to(&sapphire_rapids), "hle rtm mpx");
}

// What KVM announces of the speculation controls on Zen 2 and 3.
#define ZEN_3 V3 "amd_ibrs amd_ibpb amd_stibp amd_ssbd intel_stibp spec_ctrl_ssbd "
static const struct mock_host zen_3_linux_6_1 = {"AuthenticAMD", ZEN_3 "spec_ctrl", 48,
                                                 .msrs = {USUAL_MSRS}};
static const struct mock_host zen_3_linux_7_3 = {"AuthenticAMD", ZEN_3, 48, .msrs = {USUAL_MSRS}};

static void test_a_newer_kernel_takes_the_vms_of_an_older_one(void **state)
{
    struct hardware stored = {.cpu = HARDWARE_CPU_V2};
    (void)state;
    assert_true(boot(&zen_3_linux_6_1, 1, (struct hardware){0}));
    assert_features("amd_ibrs amd_ibpb amd_stibp amd_ssbd", "spec_ctrl intel_stibp spec_ctrl_ssbd");

    assert_true(boot(&zen_3_linux_6_1, 1, (struct hardware){.level = 1}));
    assert_features("spec_ctrl", "");
    assert_true(migrates_to(&zen_3_linux_7_3));
    assert_refused(migrates_to(&epyc), "amd_ibrs");

    assert_true(cpu_features_parse(&stored.cpu_features,
                                   "x86-64-v2 AuthenticAMD 48 " V2 "spec_ctrl amd_ibrs amd_ibpb",
                                   true, &why));
    assert_true(boot(&zen_3_linux_7_3, 1, stored));
    assert_features("amd_ibrs amd_ibpb", "spec_ctrl");
}

static void test_what_a_host_lacks_is_named(void **state)
{
    struct mock_host narrow = broadwell, old_pmu = broadwell, no_spec_ctrl = broadwell;
    narrow.address_bits = 39;
    old_pmu.pmu_version = 1;
    mock_msr_find(no_spec_ctrl.msrs, 0x48)->index = 0;
    const struct {
        const struct mock_host *from, *to;
        struct hardware settings;
        const char *words;
    } cases[] = {
        {&broadwell, &epyc, .words = "vendor is AuthenticAMD"},
        {&sapphire_rapids, &cascade_lake, .words = "sha_ni la57"},
        {&broadwell, &narrow, .words = "39 physical address bits"},
        {&broadwell, &no_spec_ctrl, .words = "MSR 0x48 (SPEC_CTRL)"},
        {&broadwell, &cascade_lake, {.level = 1}, "has seen: gds_no its_no"},
        {&broadwell, &old_pmu, {.has_pmu = 1}, "version of this host's PMU is 1"},
        {&cascade_lake, &sapphire_rapids, {.has_nested = 1}, "(VMX_PROCBASED_CTLS2)"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_true(boot(cases[i].from, 1, cases[i].settings));
        assert_refused(migrates_to(cases[i].to), cases[i].words);
    }
}

static void test_a_missing_msr_matters_only_with_a_value(void **state)
{
    (void)state;
    assert_true(boot(&cascade_lake, 1, (struct hardware){0}));
    *msr(0xd90) = 1; // of MPX, which the guest does not see
    assert_true(migrates_to(&sapphire_rapids));
    assert_true(boot(&cascade_lake, 1, (struct hardware){0}));
    *msr(0x390) = 1;
    assert_refused(migrates_to(&sapphire_rapids), "MSR 0x390");
}

static void test_a_different_xsave_layout_is_refused(void **state)
{
    (void)state;
    assert_true(boot(&broadwell, 1, (struct hardware){0}));
    processor_model_leaf(&vcpus.model, LEAF_XSAVE, 2)->ebx = 640;
    assert_refused(migrates_to(&broadwell), "XSAVE component 2");
}

// --- baselines -----------------------------------------------------------------------------------

static struct cpu_features record_of(const struct mock_host *host)
{
    assert_true(boot(host, 1, (struct hardware){0}));
    struct cpu_features offered = cpu_features_offered(&vcpus.host);
    return cpu_features_portable(&offered);
}

// As it is chosen on Sapphire Rapids, in a cluster of all four hosts.
static struct hardware baseline_of(enum hardware_cpu baseline)
{
    static struct cpu_nodes nodes = {.count = 4};
    const struct mock_host *hosts[] = {&sapphire_rapids, &cascade_lake, &broadwell, &epyc};
    struct hardware settings = {.cpu = baseline};
    for (unsigned i = 0; i < nodes.count; i++)
        nodes.each[i].features = record_of(hosts[i]);
    assert_true(cpu_baseline_resolve(baseline, &nodes.each[0].features, &nodes,
                                     &settings.cpu_features, &why));
    return settings;
}

static void test_a_baseline_is_the_same_on_every_node(void **state)
{
    const struct mock_host *hosts[] = {&sapphire_rapids, &broadwell, &cascade_lake};
    const struct hardware common = baseline_of(HARDWARE_CPU_COMMON);
    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        assert_true(boot(hosts[i], 1, common));
        assert_features(V3 "md_clear rrsba", "avx512f sha_ni la57 rdcl_no mds_no gds_no");
        assert_int_equal(word(0, LEAF_ADDRESSES, 0, 'a'), 48 << 8 | 46);
        assert_int_equal(word(0, LEAF_XSAVE, 0, 'c'), 832);
        for (unsigned j = 0; j < 3; j++)
            assert_true(migrates_to(hosts[j]));
    }
    assert_refused(boot(&epyc, 1, common), "is for GenuineIntel");
}

static void test_a_level_counts_only_the_nodes_that_reach_it(void **state)
{
    (void)state;
    assert_true(boot(&sapphire_rapids, 1, baseline_of(HARDWARE_CPU_V2)));
    assert_features("sse4_2 aes kvmclock", "avx xsave adx rdcl_no");
    assert_true(boot(&sapphire_rapids, 1, baseline_of(HARDWARE_CPU_V4)));
    assert_features("avx512f rdcl_no", "adx sha_ni");
    assert_true(migrates_to(&cascade_lake));
    assert_refused(migrates_to(&broadwell), "x86-64-v4: avx512f");
}

static void test_every_name_is_unique_and_is_read_back(void **state)
{
    struct cpu_features all = {HARDWARE_CPU_COMMON, 46, .vendor = "GenuineIntel"}, parsed;
    TEXT(line, 4096);
    (void)state;
    memset(all.words, 0xff, sizeof(all.words));
    all = cpu_features_portable(&all);
    cpu_features_format(&all, &line);
    assert_false(line.truncated);
    assert_true(cpu_features_parse(&parsed, line.bytes, true, &why));
    assert_memory_equal(parsed.words, all.words, sizeof(all.words));
}

static void test_invalid_lists_are_refused(void **state)
{
    static const char *const lists[] = {"",
                                        "common",
                                        "default GenuineIntel 46",
                                        "host Intel 46",
                                        "host GenuineIntel 4x",
                                        "host GenuineIntel 65",
                                        "host GenuineIntel 46 -",
                                        "host GenuineIntel 46 sse9"};
    struct cpu_features parsed;
    TEXT(ignored, 1);
    (void)state;
    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++)
        assert_false(cpu_features_parse(&parsed, lists[i], true, &ignored));
    assert_true(cpu_features_parse(&parsed, "host GenuineIntel 46 sse9 sse\n", false, &ignored));
    assert_true(cpu_features_have(&parsed, "sse"));
}

// --- failures ------------------------------------------------------------------------------------

static void test_an_internal_error_shows_the_instruction(void **state)
{
    const struct kvm_run run = {
        .exit_reason = KVM_EXIT_INTERNAL_ERROR,
        .emulation_failure = {.suberror = KVM_INTERNAL_ERROR_EMULATION,
                              .ndata = 3,
                              .flags = KVM_INTERNAL_ERROR_EMULATION_FLAG_INSTRUCTION_BYTES,
                              .insn_size = 2,
                              .insn_bytes = {0x0f, 0x0b}}};
    TEXT(text, 4096);
    (void)state;
    cpu_failure_describe(-1, &run, 0, &text);
    assert_non_null(
        strstr(text.bytes, "suberror 1 (an instruction could not be emulated), code 0f 0b"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_intel_topology),
        cmocka_unit_test(test_amd_topology),
        cmocka_unit_test(test_the_default_is_one_socket),
        cmocka_unit_test(test_level_1_gets_all_that_kvm_offers),
        cmocka_unit_test(test_nesting_and_the_pmu_are_off_unless_asked_for),
        cmocka_unit_test(test_a_setting_that_the_host_lacks_is_refused),
        cmocka_unit_test(test_hyperv_is_in_front_of_kvm),
        cmocka_unit_test(test_level_2_migrates_to_newer_processors),
        cmocka_unit_test(test_a_newer_kernel_takes_the_vms_of_an_older_one),
        cmocka_unit_test(test_what_a_host_lacks_is_named),
        cmocka_unit_test(test_a_missing_msr_matters_only_with_a_value),
        cmocka_unit_test(test_a_different_xsave_layout_is_refused),
        cmocka_unit_test(test_a_baseline_is_the_same_on_every_node),
        cmocka_unit_test(test_a_level_counts_only_the_nodes_that_reach_it),
        cmocka_unit_test(test_every_name_is_unique_and_is_read_back),
        cmocka_unit_test(test_invalid_lists_are_refused),
        cmocka_unit_test(test_an_internal_error_shows_the_instruction),
    };
    return cmocka_run_group_tests(tests, NULL, stop);
}

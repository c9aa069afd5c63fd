// SPDX-License-Identifier: Apache-2.0
// The CPU of a guest on QEMU: what is chosen, what a destination refuses, and what the installed
// QEMU, or that of LUNVM_QEMU_USR, makes of the option.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/engine/qemu/cpu/guest_cpu.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/cpu_features.h"
#include "hypervisor/vm/hardware/cpu_words.h"

// It has every bit, except those in `lacking`.
static struct host_cpu host_of(const char *vendor, const char *lacking)
{
    struct host_cpu host = {.all = {.features = {HARDWARE_CPU_HOST, 46},
                                    .signature = 0xa00f11,
                                    .name = "Some(R) CPU @ 2.0GHz",
                                    .pmu = 1,
                                    .tsc_khz = 2000000}};
    text_copy(host.all.features.vendor, sizeof(host.all.features.vendor), vendor);
    memset(host.all.features.words, 0xff, sizeof(host.all.features.words));
    cpu_features_remove(&host.all.features, lacking);
    host.portable = cpu_features_portable(&host.all.features);
    return host;
}

// As a destination reads it.
static struct guest_cpu boot(const struct host_cpu *host, const struct hardware *hardware)
{
    CLEANUP_JSON struct json_object *facts = json_object_new_object();
    struct guest_cpu chosen, loaded;
    TEXT(why, 500);
    assert_true(guest_cpu_choose(&chosen, host, hardware, &why));
    guest_cpu_save(&chosen, facts);
    assert_true(guest_cpu_load(&loaded, facts, &why));
    assert_memory_equal(loaded.features.words, chosen.features.words,
                        sizeof(chosen.features.words));
    return loaded;
}

static void expect_refusal(const struct guest_cpu *cpu, struct host_cpu host, const char *words)
{
    TEXT(why, 500);
    assert_false(guest_cpu_fits(cpu, &host, &why));
    assert_int_equal(why.code, CODE_CPU);
    assert_non_null(strstr(why.bytes, words));
}

static void a_destination_needs_what_the_guest_has_seen(void **state)
{
    struct host_cpu host = host_of("GenuineIntel", "svm");
    const struct guest_cpu cpu = boot(&host, &(struct hardware){.has_pmu = true});
    const struct host_cpu plain = host_of("GenuineIntel", "svm vmx npt invtsc rtm gds_no");
    TEXT(why, 500);
    (void)state;
    assert_true(guest_cpu_fits(&cpu, &plain, &why));
    expect_refusal(&cpu, host_of("GenuineIntel", "avx2 mds_no"), "has seen: avx2 mds_no");
    expect_refusal(&cpu, host_of("AuthenticAMD", ""), "vendor");
    host.all.pmu = 2;
    expect_refusal(&cpu, host, "PMU");
    host.all.features.address_bits = 39;
    expect_refusal(&cpu, host, "39 physical address bits");
}

static void the_tsc_is_scaled_or_refused(void **state)
{
    struct host_cpu host = host_of("GenuineIntel", "svm");
    struct guest_cpu cpu = boot(&host, &(struct hardware){0});
    TEXT(option, GUEST_CPU_OPTION_BYTES);
    TEXT(why, 500);
    (void)state;
    guest_cpu_format(&cpu, &(struct hardware){0}, &option);
    assert_non_null(strstr(option.bytes, ",tsc-frequency=2000000000,"));
    host.tsc_tolerance_ppm = 250;
    host.all.tsc_khz = 2000400;
    assert_true(guest_cpu_fits(&cpu, &host, &why));
    host.all.tsc_khz = 1999000;
    expect_refusal(&cpu, host, "TSC runs at 1999000 kHz");
    host.all.tsc_khz = 3000000;
    expect_refusal(&cpu, host, "the guest's 2000000 kHz");
    assert_true(guest_cpu_fits(&(struct guest_cpu){.features = cpu.features}, &host, &why));
    host.tsc_tolerance_ppm = UINT32_MAX;
    assert_true(guest_cpu_fits(&cpu, &host, &why));
}

static void a_baseline_hides_features(void **state)
{
    struct host_cpu host = host_of("AuthenticAMD", "vmx md_clear");
    const struct host_cpu old = host_of("AuthenticAMD", "vmx md_clear avx512f sha_ni");
    cpu_features_add(&host.portable, "md_clear"); // as for every processor that is immune
    struct hardware hardware = {.cpu_features = host.portable};
    struct guest_cpu cpu;
    TEXT(why, 500);
    (void)state;
    cpu_features_reduce(&hardware.cpu_features, HARDWARE_CPU_V3);
    hardware.cpu_features.address_bits = 43;
    cpu = boot(&host, &hardware);
    assert_true(cpu_features_have(&cpu.features, "avx2 aes kvmclock"));
    assert_false(cpu_features_have_any(&cpu.features, "md_clear svm npt perfctr_core"));
    assert_int_equal(cpu.features.address_bits, 43);
    assert_true(guest_cpu_fits(&cpu, &old, &why));
    host = host_of("AuthenticAMD", "avx2");
    assert_false(guest_cpu_choose(&cpu, &host, &hardware, &why));
    assert_int_equal(why.code, CODE_CPU);
}

static void facts_do_not_become_properties(void **state)
{
    CLEANUP_JSON struct json_object *facts = json_tokener_parse(
        "{\"cpu\": {\"features\": \"host Genuine,ntel 40 fpu\", \"name\": \"a,pmu=on\"}}");
    struct guest_cpu cpu;
    TEXT(option, GUEST_CPU_OPTION_BYTES);
    TEXT(why, 500);
    (void)state;
    assert_true(guest_cpu_load(&cpu, facts, &why));
    guest_cpu_format(&cpu, &(struct hardware){0}, &option);
    assert_non_null(strstr(option.bytes, ",vendor=Genuine ntel,model-id=a pmu on,"));
    json_add_text(json_object_object_get(facts, "cpu"), "features", "host GenuineIntel 40 rtm");
    assert_false(guest_cpu_load(&cpu, facts, &why));
    assert_false(guest_cpu_load(&cpu, NULL, &why));
}

// --- QEMU's view ---------------------------------------------------------------------------------

static void add_words(struct cpu_features *features, struct json_object *words)
{
    for (size_t i = 0; i < json_length(words); i++) {
        struct json_object *word = json_at(words, i);
        for (unsigned j = 0; j < CPU_FEATURE_WORDS; j++) {
            if (cpu_words[j].function == json_number(word, "cpuid-input-eax") &&
                cpu_words[j].index == json_number(word, "cpuid-input-ecx") &&
                cpu_words[j].letter == (json_text(word, "cpuid-register")[1] | 0x20))
                features->words[j] |= (uint32_t)json_number(word, "features");
        }
    }
}

#define GET(property)                                                                              \
    "{\"execute\":\"qom-get\",\"arguments\":{\"path\":\"/machine/unattached/device[0]\","          \
    "\"property\":\"" property "\"}}"

// The CPUID bits that the option asks for: those that QEMU can emulate, and those that it cannot.
static struct cpu_features ask_qemu(const char *option)
{
    struct cpu_features asked = {0};
    CLEANUP_FREE char *line = NULL;
    size_t capacity = 0;
    setenv("CPU", option, 1);
    // NOLINTNEXTLINE(cert-env33-c): a fixed command
    FILE *qemu =
        popen("echo '{\"execute\":\"qmp_capabilities\"}" GET("feature-words")
                  GET("filtered-features") "{\"execute\":\"quit\"}' | "
                                           "\"${LUNVM_QEMU_USR:-/usr}/bin/qemu-system-x86_64\" "
                                           "-nodefaults -display none -S -m 16 -qmp stdio "
                                           "-cpu \"$CPU,enforce=off,check=off\"",
              "r");
    while (getline(&line, &capacity, qemu) > 0) {
        CLEANUP_JSON struct json_object *answer = json_tokener_parse(line);
        add_words(&asked, json_object_object_get(answer, "return"));
    }
    // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it does not see CLEANUP_FREE
    pclose(qemu);
    return asked;
}

// QEMU lists no MSRs, and nothing of KVM without it. It derives the XSAVE components and AMD's
// copies of leaf 1.
static void list_comparable(struct cpu_features features, struct text *names)
{
    cpu_features_remove(&features, "ht topoext cmp_legacy");
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++) {
        const struct cpu_word *word = &cpu_words[i];
        if (word->function == CPU_WORD_CAPABILITIES || word->function == LEAF_HYPERVISOR + 1 ||
            (word->function == LEAF_XSAVE && (word->index != 1 || word->letter != 'a')))
            features.words[i] = 0;
        if (word->function == LEAF_EXTENDED_FEATURES && word->letter == 'd')
            features.words[i] &= ~0x0183f3ffu;
    }
    cpu_features_list(&features, names);
}

static void expect_same_bits(struct host_cpu host)
{
    const struct hardware hardware = {.threads = 2, .has_nested = 1, .has_pmu = 1};
    const struct guest_cpu cpu = boot(&host, &hardware);
    TEXT(option, GUEST_CPU_OPTION_BYTES);
    TEXT(ours, 4096);
    TEXT(qemus, 4096);
    guest_cpu_format(&cpu, &hardware, &option);
    assert_false(option.truncated);
    list_comparable(cpu.features, &ours);
    list_comparable(ask_qemu(option.bytes), &qemus);
    assert_string_equal(qemus.bytes, ours.bytes);
}

// The model for VMX has features of its own, such as these, which must not come through.
static void qemu_knows_each_name_as_the_same_bit(void **state)
{
    (void)state;
    expect_same_bits(host_of("AuthenticAMD", "vmx"));
    expect_same_bits(host_of("GenuineIntel", "aes arat"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_destination_needs_what_the_guest_has_seen),
        cmocka_unit_test(the_tsc_is_scaled_or_refused),
        cmocka_unit_test(a_baseline_hides_features),
        cmocka_unit_test(facts_do_not_become_properties),
        cmocka_unit_test(qemu_knows_each_name_as_the_same_bit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

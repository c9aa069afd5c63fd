// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/cpu/guest_cpu.h"

#include <ctype.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/engine/qemu/cpu/feature_names.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/cpu_features.h"
#include "hypervisor/vm/hardware/cpu_words.h"
#include "hypervisor/vm/vm_settings.h"

// Those of the compact engine.
#define HYPERV                                                                                     \
    ",hv-relaxed=on,hv-vapic=on,hv-spinlocks=0x1fff,hv-vpindex=on,hv-runtime=on,hv-time=on"        \
    ",hv-synic=on,hv-stimer=on,hv-stimer-direct=on,hv-frequencies=on,hv-tlbflush=on,hv-ipi=on"

// --- choosing ------------------------------------------------------------------------------------

static bool has_extras(const struct host_cpu *host, const struct hardware *hardware,
                       struct text *why)
{
    if (hardware->has_nested && !cpu_features_have_any(&host->all.features, "vmx svm"))
        text_fail(why, CODE_CPU,
                  "this host's KVM offers no nested virtualization (vmx or svm); load "
                  "kvm_intel or kvm_amd with nested=1, or use --nested off");
    else if (hardware->has_pmu && host->all.pmu == 0)
        text_fail(why, CODE_CPU,
                  "this host's KVM offers no PMU; load kvm with enable_pmu=1, or use --pmu off");
    else
        return true;
    return false;
}

static void remove_nested(struct cpu_features *features)
{
    cpu_features_remove(features, cpu_features_nested);
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++) {
        if (cpu_words[i].function == LEAF_SVM)
            features->words[i] = 0;
    }
}

// A baseline may have md_clear for a host that is immune and lacks it. QEMU would refuse that.
static void impose(struct cpu_features *features, const struct cpu_features *baseline)
{
    const struct cpu_features real = *features;
    cpu_features_impose(features, baseline);
    cpu_features_intersect(features, &real);
    features->address_bits = baseline->address_bits;
}

bool guest_cpu_choose(struct guest_cpu *cpu, const struct host_cpu *host,
                      const struct hardware *hardware, struct text *why)
{
    const struct cpu_features *baseline = &hardware->cpu_features;
    bool has_baseline = baseline->baseline > HARDWARE_CPU_HOST;
    if ((has_baseline && !cpu_features_meet(&host->portable, baseline, why)) ||
        !has_extras(host, hardware, why))
        return false;
    *cpu = host->all;
    if (has_baseline)
        impose(&cpu->features, baseline);
    cpu_features_withhold(&cpu->features);
    cpu_features_drop_aliases(&cpu->features);
    feature_names_keep_known(&cpu->features);
    if (!hardware->has_nested)
        remove_nested(&cpu->features);
    if (!hardware->has_pmu) {
        cpu_features_remove(&cpu->features, cpu_features_pmu);
        cpu->pmu = 0;
    }
    return true;
}

// QEMU itself would only warn, and the guest's timers would run at the wrong speed.
static bool can_run_tsc(const struct guest_cpu *cpu, const struct host_cpu *host)
{
    uint64_t guests = cpu->tsc_khz, hosts = host->all.tsc_khz;
    uint64_t difference = guests > hosts ? guests - hosts : hosts - guests;
    return guests == 0 || hosts == 0 || difference * 1000000 <= hosts * host->tsc_tolerance_ppm;
}

bool guest_cpu_fits(const struct guest_cpu *cpu, const struct host_cpu *host, struct text *why)
{
    const struct cpu_features *wanted = &cpu->features, *offered = &host->all.features;
    TEXT(missing, PROCESSOR_NAMES_BYTES);
    if (strcmp(wanted->vendor, offered->vendor) != 0)
        text_fail(why, CODE_CPU, "this host's CPU vendor is %s, but the guest's is %s",
                  offered->vendor, wanted->vendor);
    else if (!cpu_features_cover(offered, wanted, &missing))
        text_fail(why, CODE_CPU, "this host lacks CPUID features that the guest has seen:%s%s",
                  missing.bytes, missing.truncated ? "..." : "");
    else if (wanted->address_bits > offered->address_bits)
        text_fail(why, CODE_CPU, "this host has %u physical address bits, but the guest needs %u",
                  offered->address_bits, wanted->address_bits);
    else if (cpu->pmu != 0 && cpu->pmu != host->all.pmu)
        text_fail(why, CODE_CPU, "this host's PMU differs from the one that the guest has seen");
    else if (!can_run_tsc(cpu, host))
        text_fail(why, CODE_CPU,
                  "this host's TSC runs at %u kHz and cannot be scaled to the guest's %u kHz",
                  host->all.tsc_khz, cpu->tsc_khz);
    else
        return true;
    return false;
}

// --- facts ---------------------------------------------------------------------------------------

// By name, because another release may have other words.
void guest_cpu_save(const struct guest_cpu *cpu, struct json_object *facts)
{
    struct json_object *object = json_add_object(facts, "cpu");
    TEXT(features, VM_SETTING_TEXT_BYTES);
    cpu_features_format(&cpu->features, &features);
    json_add_text(object, "features", features.bytes);
    json_add_number(object, "signature", cpu->signature);
    json_add_text(object, "name", cpu->name);
    json_add_number(object, "pmu", cpu->pmu);
    json_add_number(object, "tsc_khz", cpu->tsc_khz);
}

bool guest_cpu_load(struct guest_cpu *cpu, struct json_object *facts, struct text *why)
{
    struct json_object *object = json_object_object_get(facts, "cpu");
    TEXT(expected, 200);
    *cpu = (struct guest_cpu){.signature = (uint32_t)json_number(object, "signature"),
                              .pmu = json_number(object, "pmu"),
                              .tsc_khz = (uint32_t)json_number(object, "tsc_khz")};
    text_copy(cpu->name, sizeof(cpu->name), json_text(object, "name"));
    if (!cpu_features_parse(&cpu->features, json_text(object, "features"), true, &expected)) {
        text_fail(why, CODE_STREAM, "the state does not describe the guest's CPU: it must %s",
                  expected.bytes);
        return false;
    }
    cpu_features_drop_aliases(&cpu->features); // QEMU would insist on them
    struct cpu_features known = cpu->features;
    TEXT(unknown, PROCESSOR_NAMES_BYTES);
    feature_names_keep_known(&known);
    if (cpu_features_cover(&known, &cpu->features, &unknown))
        return true;
    text_fail(why, CODE_CPU, "this version of lunvm cannot give a guest on QEMU:%s", unknown.bytes);
    return false;
}

// --- the option ----------------------------------------------------------------------------------

// "base" has nothing of its own. But VMX has some 80 controls besides its CPUID bit, and those of
// Westmere are the same in all versions of QEMU and on all later processors.
const char *guest_cpu_model(const struct guest_cpu *cpu)
{
    return cpu_features_have(&cpu->features, "vmx") ? "Westmere-v1" : "base";
}

// Without these a nested guest would lose the instructions.
static void format_vmx_controls(const struct cpu_features *features, struct text *option)
{
    static const char *const controls[][2] = {{"invpcid", "vmx-invpcid-exit"},
                                              {"rdrand", "vmx-rdrand-exit"},
                                              {"rdseed", "vmx-rdseed-exit"},
                                              {"rdtscp", "vmx-rdtscp-exit"},
                                              {"xsaves", "vmx-xsaves"}};
    for (size_t i = 0; i < sizeof(controls) / sizeof(controls[0]); i++)
        text_add(option, ",%s=%s", controls[i][1],
                 cpu_features_have(features, controls[i][0]) ? "on" : "off");
}

// It may come from a user's state file, and a comma would begin another property.
static void format_words(const char *property, const char *value, struct text *option)
{
    text_add(option, ",%s=", property);
    for (const char *at = value; *at != '\0'; at++)
        text_add(option, "%c",
                 isalnum((unsigned char)*at) || strchr("().@+-", *at) != NULL ? *at : ' ');
}

static void format_identity(const struct guest_cpu *cpu, struct text *option)
{
    uint32_t bits = cpu->signature;
    format_words("vendor", cpu->features.vendor, option);
    format_words("model-id", cpu->name, option);
    text_add(option, ",family=%u,model=%u,stepping=%u", (bits >> 8 & 0xf) + (bits >> 20 & 0xff),
             (bits >> 4 & 0xf) | (bits >> 12 & 0xf0), bits & 0xf);
}

// QEMU offers only the leaves that a feature needs, so those of the topology and the address sizes
// are asked for.
void guest_cpu_format(const struct guest_cpu *cpu, const struct hardware *hardware,
                      struct text *option)
{
    const struct cpu_features *features = &cpu->features;
    bool has_vmx = cpu_features_have(features, "vmx");
    bool has_amd_threads = cpu_features_are_of_amd(features) && hardware->threads > 1;
    text_add(option, "%s,enforce=on", guest_cpu_model(cpu));
    format_identity(cpu, option);
    text_add(option, ",host-phys-bits=off,phys-bits=%u,min-level=0xd,min-xlevel=%s,pmu=%s",
             features->address_bits, has_amd_threads ? "0x8000001e,topoext=on" : "0x80000008",
             hardware->has_pmu ? "on" : "off");
    // It holds for vCPUs that are added later too. With a frequency, QEMU would add a CPUID leaf.
    if (cpu->tsc_khz != 0)
        text_add(option, ",tsc-frequency=%u000,vmware-cpuid-freq=off", cpu->tsc_khz);
    feature_names_format(features, has_vmx, option);
    if (has_vmx)
        format_vmx_controls(features, option);
    if (hardware->has_hyperv)
        text_add(option, HYPERV);
}

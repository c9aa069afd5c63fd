// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/hypervisor/mock_kvm.h"

#include <string.h>
#include <sys/mman.h>

#include "hypervisor/engine/native/cpu/model_features.h"
#include "hypervisor/vm/hardware/cpu_words.h"

struct mock_kvm mock_kvm;
static struct processor_model offered;

static struct kvm_cpuid_entry2 *leaf_at(uint32_t function, uint32_t index)
{
    if (processor_model_leaf(&offered, function, index) == NULL)
        processor_model_add(&offered,
                            &(struct kvm_cpuid_entry2){.function = function, .index = index});
    return processor_model_leaf(&offered, function, index);
}

// L1, L2 and L3, shared as on a large host.
static void add_caches(uint32_t function)
{
    for (uint32_t i = 0; i < 3; i++)
        leaf_at(function, i)->eax = 31u << 26 | 127 << 14 | (i + 1) << 5 | 3;
}

static void add_xsave_components(void)
{
    static const uint32_t components[][3] = {{2, 256, 576}, {3, 64, 960},   {4, 64, 1024},
                                             {5, 64, 1088}, {6, 512, 1152}, {7, 1024, 1664}};
    for (size_t i = 0; i < sizeof(components) / sizeof(components[0]); i++) {
        if ((leaf_at(LEAF_XSAVE, 0)->eax >> components[i][0] & 1) == 0)
            continue;
        leaf_at(LEAF_XSAVE, components[i][0])->eax = components[i][1];
        leaf_at(LEAF_XSAVE, components[i][0])->ebx = components[i][2];
    }
}

void mock_kvm_reset(const struct mock_host *host)
{
    struct cpu_features features = {0};
    bool is_intel = strcmp(host->vendor, "GenuineIntel") == 0;
    mock_kvm = (struct mock_kvm){.host = *host};
    offered = (struct processor_model){0};
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++) {
        uint32_t function = cpu_words[i].function;
        if (function != CPU_WORD_CAPABILITIES && function != LEAF_HYPERV_FEATURES &&
            function != LEAF_HYPERV_HINTS)
            leaf_at(function, cpu_words[i].index);
    }
    cpu_features_add(&features, host->features);
    cpu_features_store(&features, &offered);
    struct kvm_cpuid_entry2 *vendor = leaf_at(LEAF_VENDOR, 0);
    vendor->eax = is_intel ? LEAF_TOPOLOGY_V2 : LEAF_XSAVE;
    memcpy(&vendor->ebx, host->vendor, 4);
    memcpy(&vendor->edx, host->vendor + 4, 4);
    memcpy(&vendor->ecx, host->vendor + 8, 4);
    leaf_at(LEAF_HYPERVISOR, 0)->eax = LEAF_HYPERVISOR + 1;
    leaf_at(LEAF_HYPERVISOR, 0)->ebx = 0x4b4d564b; // "KVMK"
    leaf_at(LEAF_EXTENDED, 0)->eax = LEAF_AMD_CACHES;
    leaf_at(LEAF_ADDRESSES, 0)->eax = 48 << 8 | host->address_bits;
    leaf_at(LEAF_PMU, 0)->eax = host->pmu_version;
    add_caches(is_intel ? LEAF_CACHES : LEAF_AMD_CACHES);
    add_xsave_components();
}

struct mock_msr *mock_msr_find(struct mock_msr *msrs, uint32_t index)
{
    for (unsigned i = 0; i < MOCK_MSRS_MAX; i++) {
        if (msrs[i].index == index && index != 0)
            return &msrs[i];
    }
    return NULL;
}

// NULL for /dev/kvm and for the VM.
static struct mock_vcpu *vcpu_of(int file)
{
    for (unsigned i = 0; i < mock_kvm.vcpu_count; i++) {
        if (mock_kvm.vcpus[i].file == file)
            return &mock_kvm.vcpus[i];
    }
    return NULL;
}

static int create_vcpu(unsigned apic_id)
{
    struct mock_vcpu *vcpu = &mock_kvm.vcpus[mock_kvm.vcpu_count++];
    vcpu->apic_id = apic_id;
    vcpu->file = memfd_create("vcpu", MFD_CLOEXEC);
    memcpy(vcpu->msrs, mock_kvm.host.msrs, sizeof(vcpu->msrs));
    struct mock_msr *capabilities = mock_msr_find(vcpu->msrs, MSR_ARCH_CAPABILITIES);
    if (capabilities != NULL)
        capabilities->value = offered.capabilities;
    return vcpu->file;
}

static int transfer_msr(struct mock_vcpu *vcpu, bool sets, struct kvm_msr_entry *entry)
{
    struct mock_msr *msr =
        mock_msr_find(vcpu != NULL ? vcpu->msrs : mock_kvm.host.msrs, entry->index);
    if (msr == NULL)
        return 0;
    if (sets)
        msr->value = entry->data;
    entry->data =
        vcpu == NULL && entry->index == MSR_ARCH_CAPABILITIES ? offered.capabilities : msr->value;
    return 1;
}

static int list_msrs(struct kvm_msr_list *list)
{
    for (list->nmsrs = 0; mock_kvm.host.msrs[list->nmsrs].index != 0; list->nmsrs++)
        list->indices[list->nmsrs] = mock_kvm.host.msrs[list->nmsrs].index;
    return 0;
}

static int offer_hyperv(struct kvm_cpuid2 *cpuid)
{
    cpuid->nent = 2;
    cpuid->entries[0] = (struct kvm_cpuid_entry2){LEAF_HYPERV_FEATURES, .eax = ~0u, .edx = ~0u};
    cpuid->entries[1] = (struct kvm_cpuid_entry2){LEAF_HYPERV_HINTS, .eax = ~0u};
    return mock_kvm.host.has_hyperv ? 0 : -1;
}

static int enable(struct mock_vcpu *vcpu, const struct kvm_enable_cap *capability)
{
    mock_kvm.is_pmu_disabled |= capability->cap == KVM_CAP_PMU_CAPABILITY;
    mock_kvm.has_exception_payload |= capability->cap == KVM_CAP_EXCEPTION_PAYLOAD;
    if (vcpu != NULL)
        vcpu->has_synic |= capability->cap == KVM_CAP_HYPERV_SYNIC2;
    return 0;
}

int mock_ioctl(int file, unsigned long request, void *argument) __asm__("__wrap_ioctl");
int mock_ioctl(int file, unsigned long request, void *argument)
{
    struct mock_vcpu *vcpu = vcpu_of(file);
    struct kvm_cpuid2 *cpuid = argument;
    switch (request) {
    case KVM_GET_SUPPORTED_CPUID:
        cpuid->nent = offered.leaf_count;
        memcpy(cpuid->entries, offered.leaves, cpuid->nent * sizeof(cpuid->entries[0]));
        return 0;
    case KVM_SET_CPUID2:
        vcpu->cpuid.leaf_count = cpuid->nent;
        memcpy(vcpu->cpuid.leaves, cpuid->entries, cpuid->nent * sizeof(cpuid->entries[0]));
        return 0;
    case KVM_GET_SUPPORTED_HV_CPUID:
        return offer_hyperv(cpuid);
    case KVM_CREATE_VCPU:
        return create_vcpu((unsigned)(uintptr_t)argument);
    case KVM_CHECK_EXTENSION:
    case KVM_GET_VCPU_MMAP_SIZE:
        return 4096;
    case KVM_ENABLE_CAP:
        return enable(vcpu, argument);
    case KVM_GET_MSR_INDEX_LIST:
        return list_msrs(argument);
    case KVM_GET_MSRS:
    case KVM_SET_MSRS:
        return transfer_msr(vcpu, request == KVM_SET_MSRS, ((struct kvm_msrs *)argument)->entries);
    case KVM_GET_REGS:
    case KVM_GET_SREGS:
        return -1;
    default:
        return 0;
    }
}

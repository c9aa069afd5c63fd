// SPDX-License-Identifier: Apache-2.0
// Preloaded into lunvm, this makes the host's KVM answer as another kernel or processor would.
// The environment says how:
//
//   KVM_EXTRA_MSR="INDEX VALUE"       one more MSR, which the list has and which reads so
//   KVM_NO_MSR=INDEX                  an MSR that is neither listed nor readable
//   KVM_NO_FEATURE="LEAF SUBLEAF REGISTER BIT"    registers count from eax as 0
//   KVM_NO_CAPABILITY=NUMBER
//   KVM_NO_ARCH_BITS=MASK             bits that the host's IA32_ARCH_CAPABILITIES lacks
//   KVM_TSC_PERCENT=NUMBER            the TSC frequency that KVM reports, of the real one
//   KVM_FAILS_ENTRY=REASON            no vCPU enters the guest
#include <linux/kvm.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { NUMBERS_MAX = 4, MSR_ARCH_CAPABILITIES = 0x10a };

static int system_file = -1;

static bool get_numbers(const char *name, uint64_t numbers[NUMBERS_MAX])
{
    char *text = getenv(name);
    for (unsigned i = 0; i < NUMBERS_MAX && text != NULL; i++)
        numbers[i] = strtoull(text, &text, 0);
    return text != NULL;
}

static void change_list(struct kvm_msr_list *list)
{
    uint64_t numbers[NUMBERS_MAX];
    for (uint32_t i = 0; i < list->nmsrs && get_numbers("KVM_NO_MSR", numbers); i++) {
        if (list->indices[i] == numbers[0])
            list->indices[i] = list->indices[--list->nmsrs];
    }
    if (get_numbers("KVM_EXTRA_MSR", numbers))
        list->indices[list->nmsrs++] = (uint32_t)numbers[0];
}

static void change_leaves(struct kvm_cpuid2 *leaves)
{
    uint64_t numbers[NUMBERS_MAX];
    for (uint32_t i = 0; i < leaves->nent && get_numbers("KVM_NO_FEATURE", numbers); i++) {
        struct kvm_cpuid_entry2 *leaf = &leaves->entries[i];
        uint32_t *registers[] = {&leaf->eax, &leaf->ebx, &leaf->ecx, &leaf->edx};
        if (leaf->function == numbers[0] && leaf->index == numbers[1])
            *registers[numbers[2]] &= ~(1u << numbers[3]);
    }
}

static bool get_msr(int file, struct kvm_msr_entry *entry)
{
    uint64_t numbers[NUMBERS_MAX];
    struct {
        struct kvm_msrs head;
        struct kvm_msr_entry entry;
    } one = {{.nmsrs = 1}, *entry};
    bool is_read = syscall(SYS_ioctl, file, KVM_GET_MSRS, &one) == 1;
    entry->data = one.entry.data;
    if (get_numbers("KVM_EXTRA_MSR", numbers) && entry->index == numbers[0]) {
        entry->data = numbers[1];
        return true;
    }
    if (get_numbers("KVM_NO_ARCH_BITS", numbers) && entry->index == MSR_ARCH_CAPABILITIES &&
        file == system_file)
        entry->data &= ~numbers[0];
    return is_read && !(get_numbers("KVM_NO_MSR", numbers) && entry->index == numbers[0]);
}

// KVM stops at the first that it refuses.
static int get_msrs(int file, struct kvm_msrs *msrs)
{
    uint32_t count = 0;
    while (count < msrs->nmsrs && get_msr(file, &msrs->entries[count]))
        count++;
    return (int)count;
}

static int fail_entry(int vcpu, uint64_t reason)
{
    struct kvm_run *run = mmap(NULL, sizeof(*run), PROT_READ | PROT_WRITE, MAP_SHARED, vcpu, 0);
    if (run == MAP_FAILED)
        return -1;
    run->exit_reason = KVM_EXIT_FAIL_ENTRY;
    run->fail_entry.hardware_entry_failure_reason = reason;
    return munmap(run, sizeof(*run));
}

static int answer(int file, uint32_t request, void *argument)
{
    uint64_t numbers[NUMBERS_MAX];
    if (request == KVM_RUN && get_numbers("KVM_FAILS_ENTRY", numbers))
        return fail_entry(file, numbers[0]);
    if (request == KVM_CHECK_EXTENSION && get_numbers("KVM_NO_CAPABILITY", numbers) &&
        (uint32_t)(uintptr_t)argument == numbers[0])
        return 0;
    if (request == KVM_GET_MSRS)
        return get_msrs(file, argument);
    int result = (int)syscall(SYS_ioctl, file, request, argument);
    if (result < 0)
        return result;
    if (request == KVM_GET_SUPPORTED_CPUID) {
        system_file = file;
        change_leaves(argument);
    }
    if (request == KVM_GET_MSR_INDEX_LIST)
        change_list(argument);
    if (request == KVM_GET_TSC_KHZ && get_numbers("KVM_TSC_PERCENT", numbers))
        return (int)((uint64_t)result * numbers[0] / 100);
    return result;
}

int ioctl(int file, unsigned long request, ...);
int ioctl(int file, unsigned long request, ...)
{
    va_list arguments;
    va_start(arguments, request);
    void *argument = va_arg(arguments, void *);
    va_end(arguments);
    return answer(file, (uint32_t)request, argument);
}

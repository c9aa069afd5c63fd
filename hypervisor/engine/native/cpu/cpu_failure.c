// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/cpu/cpu_failure.h"

#include <linux/kvm.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/text.h"

// Intel SDM volume 3, 27.8 and 31.4; AMD APM volume 2, appendix C.
static const char *explain_entry(uint64_t reason)
{
    switch ((uint32_t)reason) {
    case 7:
        return "invalid VMX control fields";
    case 8:
        return "invalid host state";
    case 0x80000021:
    case UINT32_MAX:
        return "invalid guest state";
    case 0x80000022:
        return "an MSR could not be loaded";
    case 0x80000029:
        return "machine check";
    default:
        return "unknown";
    }
}

static const char *explain_suberror(uint32_t suberror)
{
    switch (suberror) {
    case KVM_INTERNAL_ERROR_EMULATION:
        return "an instruction could not be emulated";
    case KVM_INTERNAL_ERROR_SIMUL_EX:
        return "simultaneous exceptions";
    case KVM_INTERNAL_ERROR_DELIVERY_EV:
        return "an exit during the delivery of an event";
    case KVM_INTERNAL_ERROR_UNEXPECTED_EXIT_REASON:
        return "an unexpected exit reason";
    default:
        return "unknown";
    }
}

static void describe_internal_error(const struct kvm_run *run, struct text *why)
{
    enum { DATA_MAX = 8, INSTRUCTION_WORDS = 3 };
    uint32_t suberror = run->internal.suberror, first = 0;
    text_add(why, "internal error, suberror %u (%s)", suberror, explain_suberror(suberror));
    if (suberror == KVM_INTERNAL_ERROR_EMULATION && run->internal.ndata >= INSTRUCTION_WORDS &&
        (run->emulation_failure.flags & KVM_INTERNAL_ERROR_EMULATION_FLAG_INSTRUCTION_BYTES) != 0) {
        const uint8_t *bytes = run->emulation_failure.insn_bytes;
        size_t capacity = sizeof(run->emulation_failure.insn_bytes);
        text_add(why, ", code");
        for (size_t i = 0; i < run->emulation_failure.insn_size && i < capacity; i++)
            text_add(why, " %02x", bytes[i]);
        first = INSTRUCTION_WORDS;
    }
    for (uint32_t i = first; i < run->internal.ndata && i < DATA_MAX; i++)
        text_add(why, "%s %#llx", i == first ? ", data" : "", run->internal.data[i]);
}

static void describe_reason(const struct kvm_run *run, int error, struct text *why)
{
    if (error != 0)
        text_add(why, "KVM_RUN failed: %s", strerror(error));
    else if (run->exit_reason == KVM_EXIT_FAIL_ENTRY)
        text_add(why, "VM entry failed on host CPU %u, hardware reason %#llx (%s)",
                 run->fail_entry.cpu, run->fail_entry.hardware_entry_failure_reason,
                 explain_entry(run->fail_entry.hardware_entry_failure_reason));
    else if (run->exit_reason == KVM_EXIT_INTERNAL_ERROR)
        describe_internal_error(run, why);
    else if (run->exit_reason == KVM_EXIT_UNKNOWN)
        text_add(why, "unknown exit, hardware reason %#llx", run->hw.hardware_exit_reason);
    else
        text_add(why, "unexpected exit reason %u", run->exit_reason);
}

static void describe_registers(const struct kvm_regs *r, struct text *why)
{
    text_add(why, "\nrip=%#llx rflags=%#llx rsp=%#llx rbp=%#llx", r->rip, r->rflags, r->rsp,
             r->rbp);
    text_add(why, "\nrax=%#llx rbx=%#llx rcx=%#llx rdx=%#llx rsi=%#llx rdi=%#llx", r->rax, r->rbx,
             r->rcx, r->rdx, r->rsi, r->rdi);
    text_add(why, "\nr8=%#llx r9=%#llx r10=%#llx r11=%#llx r12=%#llx r13=%#llx r14=%#llx r15=%#llx",
             r->r8, r->r9, r->r10, r->r11, r->r12, r->r13, r->r14, r->r15);
}

static void describe_segment(const char *name, const struct kvm_segment *s, struct text *why)
{
    text_add(why, "\n%s=%#x base=%#llx limit=%#x type=%#x s=%u dpl=%u p=%u l=%u db=%u g=%u%s", name,
             s->selector, s->base, s->limit, s->type, s->s, s->dpl, s->present, s->l, s->db, s->g,
             s->unusable ? " unusable" : "");
}

static void describe_system(const struct kvm_sregs *s, struct text *why)
{
    static const char names[][4] = {"cs", "ss", "ds", "es", "fs", "gs", "tr", "ldt"};
    const struct kvm_segment *segments[] = {&s->cs, &s->ss, &s->ds, &s->es,
                                            &s->fs, &s->gs, &s->tr, &s->ldt};
    text_add(why,
             "\ncr0=%#llx cr2=%#llx cr3=%#llx cr4=%#llx efer=%#llx gdt=%#llx/%#x idt=%#llx/%#x",
             s->cr0, s->cr2, s->cr3, s->cr4, s->efer, s->gdt.base, s->gdt.limit, s->idt.base,
             s->idt.limit);
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        describe_segment(names[i], segments[i], why);
}

void cpu_failure_describe(int vcpu, const struct kvm_run *run, int error, struct text *why)
{
    struct kvm_regs registers;
    struct kvm_sregs system;
    describe_reason(run, error, why);
    if (ioctl(vcpu, KVM_GET_REGS, &registers) == 0)
        describe_registers(&registers, why);
    if (ioctl(vcpu, KVM_GET_SREGS, &system) == 0)
        describe_system(&system, why);
}

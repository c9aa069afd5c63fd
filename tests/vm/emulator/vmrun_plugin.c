// SPDX-License-Identifier: Apache-2.0
// A plugin for QEMU 7 that keeps it from delivering an interrupt to a nested guest twice.
//
// helper_vmrun leaves the vector that it has injected in `exception_index`. If the emulator's loop
// is then asked to exit before it has served any request, it delivers that vector again, even with
// interrupts disabled. Serving a request clears the field. So each VMRUN asks for a poll of the
// APIC, which has no other effect.
#include <stddef.h>
#include <stdint.h>
#include <string.h>

// Debian has no header for any of these. The last two are not part of the plugin interface.
struct block;
struct instruction;
void qemu_plugin_register_vcpu_tb_trans_cb(uint64_t id, void (*call)(uint64_t, struct block *));
void qemu_plugin_register_vcpu_insn_exec_cb(struct instruction *instruction,
                                            void (*call)(unsigned, void *), int flags, void *data);
size_t qemu_plugin_tb_n_insns(const struct block *block);
struct instruction *qemu_plugin_tb_get_insn(const struct block *block, size_t index);
size_t qemu_plugin_insn_size(const struct instruction *instruction);
const void *qemu_plugin_insn_data(const struct instruction *instruction);
int qemu_plugin_install(uint64_t id, const void *info, int count, char **arguments);
uint32_t *qemu_get_cpu(int index);
void cpu_reset_interrupt(uint32_t *cpu, int mask);

enum { CPU_INTERRUPT_POLL = 0x10, CPU_WORDS_MAX = 16384 };

int qemu_plugin_version = 1;
static size_t requests_index; // of `interrupt_request` among the words of a CPUState

// With -icount, cpu_interrupt would abort here.
static void on_vmrun(unsigned cpu, void *data)
{
    (void)data;
    __atomic_fetch_or(qemu_get_cpu((int)cpu) + requests_index, CPU_INTERRUPT_POLL,
                      __ATOMIC_SEQ_CST);
}

// VMRUN ends its block.
static void on_translated(uint64_t id, struct block *block)
{
    static const uint8_t vmrun[] = {0x0f, 0x01, 0xd8};
    struct instruction *last = qemu_plugin_tb_get_insn(block, qemu_plugin_tb_n_insns(block) - 1);
    (void)id;
    if (last != NULL && qemu_plugin_insn_size(last) == sizeof(vmrun) &&
        memcmp(qemu_plugin_insn_data(last), vmrun, sizeof(vmrun)) == 0)
        qemu_plugin_register_vcpu_insn_exec_cb(last, on_vmrun, 0, NULL);
}

// The place of the field depends on the build. It is the only word that cpu_reset_interrupt
// changes.
int qemu_plugin_install(uint64_t id, const void *info, int count, char **arguments)
{
    static uint32_t cpu[CPU_WORDS_MAX];
    (void)info, (void)count, (void)arguments;
    memset(cpu, 0xff, sizeof(cpu));
    cpu_reset_interrupt(cpu, CPU_INTERRUPT_POLL);
    while (requests_index < CPU_WORDS_MAX && cpu[requests_index] == UINT32_MAX)
        requests_index++;
    qemu_plugin_register_vcpu_tb_trans_cb(id, on_translated);
    return requests_index < CPU_WORDS_MAX ? 0 : -1;
}

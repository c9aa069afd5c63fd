// SPDX-License-Identifier: Apache-2.0
// kvm-cpuid            prints what this host's KVM offers: IA32_ARCH_CAPABILITIES, then a line for
//                      each leaf with its function, index, flags and four registers
// kvm-cpuid OLD NEW    fails unless a VM from a host with the first answer fits on the second
#include <err.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/engine/native/cpu/model_features.h"
#include "hypervisor/engine/native/cpu/processor_model.h"
#include "hypervisor/vm/hardware/cpu_features.h"

enum { HEXADECIMAL = 16, LINE_BYTES = 128, WHY_BYTES = 1024 };

static struct processor_model model;

static void print_answer(void)
{
    CLEANUP_CLOSE int system = open("/dev/kvm", O_RDWR | O_CLOEXEC);
    CLEANUP_CLOSE int machine = system >= 0 ? ioctl(system, KVM_CREATE_VM, 0) : -1;
    if (machine < 0 || processor_model_begin(&model, system, machine) != 0)
        err(EXIT_FAILURE, "/dev/kvm");
    printf("%016" PRIx64 "\n", model.capabilities);
    for (const struct kvm_cpuid_entry2 *leaf = model.leaves; leaf < model.leaves + model.leaf_count;
         leaf++)
        printf("%08x %02x %x %08x %08x %08x %08x\n", leaf->function, leaf->index, leaf->flags,
               leaf->eax, leaf->ebx, leaf->ecx, leaf->edx);
}

static struct cpu_features read_answer(const char *path)
{
    char line[LINE_BYTES];
    FILE *file = fopen(path, "re");
    if (file == NULL || fgets(line, sizeof(line), file) == NULL)
        err(EXIT_FAILURE, "%s", path);
    model = (struct processor_model){.capabilities = strtoull(line, NULL, HEXADECIMAL)};
    while (fgets(line, sizeof(line), file) != NULL) {
        struct kvm_cpuid_entry2 leaf = {0};
        uint32_t *const words[] = {&leaf.function, &leaf.index, &leaf.flags, &leaf.eax,
                                   &leaf.ebx,      &leaf.ecx,   &leaf.edx};
        char *rest = line;
        for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
            *words[i] = (uint32_t)strtoul(rest, &rest, HEXADECIMAL);
        processor_model_add(&model, &leaf);
    }
    (void)fclose(file);
    struct cpu_features offered = cpu_features_offered(&model);
    if (!cpu_features_have(&offered, "lm sse2"))
        errx(EXIT_FAILURE, "%s is not the answer of an x86-64 host", path);
    return offered;
}

// Both a stored baseline, and a running VM that has all that the older host gives it.
static void compare(const char *old_path, const char *new_path)
{
    struct cpu_features seen = read_answer(old_path), offered = read_answer(new_path);
    struct cpu_features baseline = cpu_features_portable(&seen);
    TEXT(why, WHY_BYTES);
    baseline.baseline = HARDWARE_CPU_COMMON;
    cpu_features_withhold(&seen);
    if (!cpu_features_meet(&offered, &baseline, &why) || !cpu_features_cover(&offered, &seen, &why))
        errx(EXIT_FAILURE, "from %s to %s: %s", old_path, new_path, why.bytes);
}

int main(int count, char **arguments)
{
    if (count == 3)
        compare(arguments[1], arguments[2]);
    else
        print_answer();
    return EXIT_SUCCESS;
}

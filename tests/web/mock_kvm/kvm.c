// SPDX-License-Identifier: Apache-2.0
// Stands in for /dev/kvm in build/tests/mock-kvm/lunvm, through the linker's --wrap. All of lunvm
// is real in that program, with its supervisor, devices, migration and saved states, so tests
// with released builds can run the compact engine on a host without KVM. guest.h says what the
// guest does. vCPU state is not kept.
#include <cpuid.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "tests/web/mock_kvm/errands.h"
#include "tests/web/mock_kvm/guest.h"
#include "tests/web/mock_kvm/memory.h"

enum { FILES_MAX = 4096, TSC_KHZ = 2000000 };

// What the kernel would keep for the process.
static struct {
    struct kvm_run *runs[FILES_MAX]; // by descriptor
    int first_vcpu;
    struct guest guest;
} kernel;

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names
int __real_open64(const char *path, int flags, ...);
int __real_ioctl(int file, unsigned long request, ...);
int __wrap_open64(const char *path, int flags, ...);
int __wrap_ioctl(int file, unsigned long request, ...);
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

static int create_vcpu(uintptr_t id)
{
    int file = memfd_create("vcpu", MFD_CLOEXEC);
    if (file < 0 || file >= FILES_MAX || ftruncate(file, MEMORY_VCPU_BYTES) != 0)
        return -1;
    kernel.runs[file] = mmap(NULL, MEMORY_VCPU_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (id == 0) {
        kernel.first_vcpu = file;
        memory_set_vcpu(kernel.runs[file]);
    }
    return kernel.runs[file] != MAP_FAILED ? file : -1;
}

static int run_vcpu(int file)
{
    struct kvm_run *run = kernel.runs[file];
    while (!__atomic_load_n(&run->immediate_exit, __ATOMIC_SEQ_CST)) {
        bool is_first = file == kernel.first_vcpu;
        if (is_first && !kernel.guest.has_booted && kernel.guest.boot_step == 0)
            memory_fill();
        if (is_first && (guest_step(&kernel.guest, run) || memory_write(run) || errands_step(run)))
            return 0;
        if (!__atomic_load_n(&run->immediate_exit, __ATOMIC_SEQ_CST))
            poll(NULL, 0, GUEST_IDLE_MS);
    }
    errno = EINTR;
    return -1;
}

static void list_cpu_features(struct kvm_cpuid2 *list)
{
    static const uint32_t functions[] = {0, 1, 7, 0xd, 0x80000000, 0x80000001, 0x80000008};
    list->nent = sizeof(functions) / sizeof(functions[0]);
    for (uint32_t i = 0; i < list->nent; i++) {
        struct kvm_cpuid_entry2 *leaf = &list->entries[i];
        *leaf = (struct kvm_cpuid_entry2){.function = functions[i]};
        __cpuid_count(functions[i], 0, leaf->eax, leaf->ebx, leaf->ecx, leaf->edx);
    }
}

static int answer(int file, unsigned long request, void *argument)
{
    switch (request) {
    case KVM_GET_API_VERSION:
        return KVM_API_VERSION;
    case KVM_CHECK_EXTENSION: // these two are answered with sizes
        return (uintptr_t)argument != KVM_CAP_XSAVE2 && (uintptr_t)argument != KVM_CAP_NESTED_STATE;
    case KVM_GET_VCPU_MMAP_SIZE:
        return GUEST_RUN_BYTES;
    case KVM_GET_TSC_KHZ:
        return TSC_KHZ;
    case KVM_CREATE_VM:
        return memfd_create("vm", MFD_CLOEXEC);
    case KVM_CREATE_VCPU:
        return create_vcpu((uint32_t)(uintptr_t)argument);
    case KVM_RUN:
        return run_vcpu(file);
    case KVM_GET_MSRS:
    case KVM_SET_MSRS:
        return (int)((const struct kvm_msrs *)argument)->nmsrs;
    case KVM_GET_MSR_INDEX_LIST:
        ((struct kvm_msr_list *)argument)->nmsrs = 0;
        return 0;
    case KVM_GET_SUPPORTED_CPUID:
        list_cpu_features(argument);
        return 0;
    case KVM_SET_VCPU_EVENTS: // only a migration or a restore sets them
        kernel.guest.has_booted = true;
        return 0;
    default:
        if (!memory_answer(request, argument) && _IOC_DIR(request) == _IOC_READ &&
            request != KVM_SET_IRQCHIP)
            memset(argument, 0, _IOC_SIZE(request));
        return 0;
    }
}

int __wrap_ioctl(int file, unsigned long request, ...)
{
    va_list arguments;
    va_start(arguments, request);
    void *argument = va_arg(arguments, void *);
    va_end(arguments);
    return _IOC_TYPE(request) == KVMIO ? answer(file, request, argument)
                                       : __real_ioctl(file, request, argument);
}

int __wrap_open64(const char *path, int flags, ...)
{
    va_list arguments;
    va_start(arguments, flags);
    bool has_mode = (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE;
    mode_t mode = has_mode ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    return strcmp(path, "/dev/kvm") == 0 ? memfd_create("kvm", MFD_CLOEXEC)
                                         : __real_open64(path, flags, mode);
}

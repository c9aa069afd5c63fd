// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/machine/vcpus.h"

#include <errno.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/text.h"

void vcpus_init(struct vcpus *vcpus)
{
    vcpus->count = vcpus->resting = 0;
    vcpus->is_paused = vcpus->is_over = false;
    pthread_mutex_init(&vcpus->lock, NULL);
    pthread_cond_init(&vcpus->changed, NULL);
}

static bool fail(const char *what, struct text *why)
{
    text_add(why, "%s: %s", what, strerror(errno));
    return false;
}

bool vcpus_make(struct vcpus *vcpus, unsigned count, const struct vcpu *one, int system,
                int machine, const struct boot_entry *entry, struct text *why)
{
    static const char unknown[] = "cannot query the CPU features of KVM";
    if (processor_model_begin(&vcpus->model, system, machine) != 0)
        return fail(unknown, why);
    for (; vcpus->count < count; vcpus->count++) {
        struct vcpu *vcpu = &vcpus->each[vcpus->count];
        *vcpu = *one;
        vcpu->index = vcpus->count;
        vcpu->all = vcpus;
        if (!vcpu_init(vcpu, system, machine, entry, why))
            return false;
    }
    return processor_model_complete(&vcpus->model, system, machine, vcpus->each[0].file) == 0 ||
           fail(unknown, why);
}

bool vcpus_remodel(struct vcpus *vcpus, const struct processor_model *model, struct text *why)
{
    if (!processor_model_fits(model, &vcpus->model, why))
        return false;
    for (unsigned i = 0; i < vcpus->count; i++) {
        int file = vcpus->each[i].file;
        if (processor_model_give(model, file, i) != 0)
            return fail("KVM rejected the guest's CPUID", why);
        if (model->tsc_khz != vcpus->model.tsc_khz &&
            ioctl(file, KVM_SET_TSC_KHZ, (unsigned long)model->tsc_khz) != 0) {
            text_add(why,
                     "this host's TSC runs at %u kHz and cannot be scaled to the guest's %u kHz "
                     "(kvm.tsc_tolerance_ppm sets the allowed difference)",
                     vcpus->model.tsc_khz, model->tsc_khz);
            return false;
        }
    }
    vcpus->model = *model;
    return true;
}

void vcpus_deinit(struct vcpus *vcpus)
{
    for (unsigned i = 0; i < vcpus->count; i++)
        vcpu_deinit(&vcpus->each[i]);
    pthread_cond_destroy(&vcpus->changed);
    pthread_mutex_destroy(&vcpus->lock);
}

// The first `count` have a thread. Under the lock.
static void call_out(struct vcpus *vcpus, unsigned first)
{
    for (unsigned i = first; i < vcpus->count; i++)
        vcpu_call_out(&vcpus->each[i]);
}

static void end_from(struct vcpus *vcpus, unsigned first)
{
    pthread_mutex_lock(&vcpus->lock);
    vcpus->is_over = true;
    call_out(vcpus, first);
    pthread_cond_broadcast(&vcpus->changed);
    pthread_mutex_unlock(&vcpus->lock);
}

void vcpus_stop(struct vcpus *vcpus)
{
    end_from(vcpus, 0);
}

static void join_from(struct vcpus *vcpus, unsigned first)
{
    for (unsigned i = first; i < vcpus->count; i++)
        pthread_join(vcpus->each[i].thread, NULL);
}

void vcpus_join(struct vcpus *vcpus)
{
    join_from(vcpus, 0);
}

// The first processor comes last: it alone can end the machine before the others are woken.
bool vcpus_start(struct vcpus *vcpus)
{
    for (unsigned i = vcpus->count; i-- > 0;) {
        if (vcpu_start(&vcpus->each[i]))
            continue;
        int error = errno;
        end_from(vcpus, i + 1);
        join_from(vcpus, i + 1);
        errno = error;
        return false;
    }
    return true;
}

void vcpus_pause(struct vcpus *vcpus)
{
    pthread_mutex_lock(&vcpus->lock);
    vcpus->is_paused = true;
    call_out(vcpus, 0);
    while (vcpus->resting < vcpus->count && !vcpus->is_over)
        pthread_cond_wait(&vcpus->changed, &vcpus->lock);
    pthread_mutex_unlock(&vcpus->lock);
}

void vcpus_resume(struct vcpus *vcpus)
{
    pthread_mutex_lock(&vcpus->lock);
    vcpus->is_paused = false;
    pthread_cond_broadcast(&vcpus->changed);
    pthread_mutex_unlock(&vcpus->lock);
}

bool vcpus_rest(struct vcpus *vcpus, struct vcpu *vcpu)
{
    pthread_mutex_lock(&vcpus->lock);
    vcpus->resting++;
    pthread_cond_broadcast(&vcpus->changed);
    while (vcpus->is_paused && !vcpus->is_over)
        pthread_cond_wait(&vcpus->changed, &vcpus->lock);
    vcpus->resting--;
    bool goes_on = !vcpus->is_over;
    if (goes_on)
        vcpu->run->immediate_exit = 0;
    pthread_mutex_unlock(&vcpus->lock);
    // So that the guest's watchdogs do not take the pause for a hang; of no interest to a guest
    // without kvm-clock.
    if (goes_on)
        ioctl(vcpu->file, KVM_KVMCLOCK_CTRL, 0);
    return goes_on;
}

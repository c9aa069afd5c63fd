// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/control/driver.h"

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/log/vm_log.h"

void driver_report(const struct driver *driver, enum report what, unsigned index, uint64_t number)
{
    message_send(driver->channel, &(struct message){(uint8_t)what, (uint8_t)index, number});
}

void driver_report_plug(const struct driver *driver, const struct assembly *assembly, unsigned slot)
{
    enum report refusal = assembly->why->code == CODE_LIMIT ? REPORT_NO_ADDRESSES : REPORT_REFUSED;
    driver_report(driver, assembly->has_failed ? refusal : REPORT_PLUGGED, slot, 0);
}

void driver_defer(const struct driver *driver, unsigned order, unsigned index)
{
    message_send(driver->deferred[1], &(struct message){(uint8_t)order, (uint8_t)index, 0});
}

// The supervisor tells of QEMU's end itself.
bool driver_command(struct driver *driver, const char *command, struct json_object *arguments)
{
    TEXT(why, 400);
    bool is_done = monitor_do(&driver->monitor, command, arguments, &why);
    if (!is_done && why.code != CODE_VM_OFF)
        vm_log_failure(&why);
    return is_done;
}

static void report_disks_and_unlock(struct driver *driver)
{
    bool is_lost = driver->lacking_disks != 0;
    if (!driver->expects_loss && is_lost != driver->is_loss_reported) {
        driver_report(driver, is_lost ? REPORT_DISK_GONE : REPORT_DISKS_BACK, 0, 0);
        driver->is_loss_reported = is_lost;
    }
    pthread_mutex_unlock(&driver->lock);
}

void driver_note_disk(struct driver *driver, unsigned number, bool is_lacking)
{
    pthread_mutex_lock(&driver->lock);
    driver->lacking_disks &= ~(UINT64_C(1) << number);
    driver->lacking_disks |= (uint64_t)is_lacking << number;
    report_disks_and_unlock(driver);
}

// No loss is reported here: a drive that lacks its export says so again after each attempt.
void driver_expect_loss(struct driver *driver, bool expects_loss)
{
    pthread_mutex_lock(&driver->lock);
    driver->expects_loss = expects_loss;
    if (driver->lacking_disks == 0)
        report_disks_and_unlock(driver);
    else
        pthread_mutex_unlock(&driver->lock);
}

void driver_start_thread(void *(*run)(void *context), void *context)
{
    pthread_t thread;
    CHECK(pthread_create(&thread, NULL, run, context) == 0);
    pthread_detach(thread);
}

// SPDX-License-Identifier: Apache-2.0
// Many exports are stopped and restored in few round trips to the LUN (rule 72).
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/export/export_jobs.h"
#include "fs/export/export_private.h"
#include "fs/export/export_state.h"
#include "fs/volume/volume.h"

enum { COUNT = 1000, ROUND_TRIPS = (COUNT + EXPORT_JOBS_MAX - 1) / EXPORT_JOBS_MAX };

static struct volume volume;
static struct exports exports;
static struct export all[COUNT];
static struct wait_queue lun;
static unsigned done[COUNT];
static bool has_returned;

bool export_has_server(const struct export *export)
{
    return export->server != NULL;
}

void export_state_visit(const uint8_t run_id[16],
                        void (*found)(void *context, const struct export_options *options,
                                      const struct disk_claim *claim),
                        void *context)
{
    (void)run_id;
    for (uint64_t i = 0; i < COUNT; i++)
        found(context, &(struct export_options){.inode = i}, &(struct disk_claim){.generation = i});
}

static void stop(struct export *export)
{
    wait_queue_wait(volume.scheduler, &lun);
    done[export - all]++;
    LIST_REMOVE(export, link);
}

static void restore(struct exports *of, const struct export_options *options,
                    const struct disk_claim *claim)
{
    wait_queue_wait(of->volume->scheduler, &lun);
    done[options->inode] += claim->generation == options->inode;
}

static void stop_all(void *argument)
{
    for (unsigned i = 0; i < COUNT; i++) {
        all[i].server = (struct vhost_server *)&all[i]; // only compared with NULL
        LIST_INSERT_HEAD(&exports.all, &all[i], link);
    }
    export_jobs_stop_all(argument, stop);
    has_returned = true;
}

static void restore_all(void *argument)
{
    export_jobs_restore_all(argument, restore);
    has_returned = true;
}

static void expect_few_round_trips(void (*body)(void *))
{
    unsigned round_trips = 0;
    volume.scheduler = scheduler_new();
    exports.volume = &volume;
    wait_queue_init(&exports.ended);
    wait_queue_init(&lun);
    has_returned = false;
    coroutine_start(volume.scheduler, "all", body, &exports);
    for (scheduler_run(volume.scheduler); !has_returned && round_trips < COUNT; round_trips++) {
        wait_queue_wake_all(volume.scheduler, &lun);
        scheduler_run(volume.scheduler);
    }
    assert_int_equal(round_trips, ROUND_TRIPS);
    for (unsigned i = 0; i < COUNT; i++) {
        assert_int_equal(done[i], 1);
        done[i] = 0;
    }
    scheduler_free(volume.scheduler);
}

static void test_exports_stop_together(void **state)
{
    (void)state;
    expect_few_round_trips(stop_all);
}

static void test_exports_are_restored_together(void **state)
{
    (void)state;
    expect_few_round_trips(restore_all);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_exports_stop_together),
        cmocka_unit_test(test_exports_are_restored_together),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

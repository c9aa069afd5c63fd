// SPDX-License-Identifier: Apache-2.0
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "fs/check/check.h"
#include "fsck/check_run.h"
#include "fsck/repair/losses.h"
#include "tests/sim/node/ring2_fsck.h"

struct fsck_run {
    struct check check;
    const struct ring2_fsck_opener *opener;
    int exit_code;
};

static void run_body(void *argument)
{
    struct fsck_run *run = argument;
    bool is_open = run->opener == NULL || run->opener->open(run->opener->context, &run->check) == 0;
    run->exit_code = is_open ? check_run(&run->check) : FSCK_EXIT_OPERATIONAL;
}

static int run_with(const struct fsck_options *options, const struct ring2_fsck_opener *opener,
                    struct world *world, struct sim_disk *disk, char *output, size_t output_bytes)
{
    struct world_node node;
    struct log log;
    struct fsck_run *run = calloc(1, sizeof(*run));
    char *text = NULL;
    size_t length = 0;
    CHECK(run != NULL);
    world_node_init(&node, world);
    log_init_null(&log);
    run->opener = opener;
    run->check.options = options;
    run->check.device = sim_disk_attach(disk, "fsck");
    run->check.environment = &node.environment;
    run->check.log = &log;
    run->check.out = open_memstream(&text, &length);
    ring2_run(world, run_body, run);
    fclose(run->check.out);
    block_device_close(run->check.device);
    world_node_stop(&node);
    strncpy(output, text, output_bytes - 1);
    output[output_bytes - 1] = '\0';
    int exit_code = run->exit_code;
    free(text);
    free(run);
    return exit_code;
}

int ring2_fsck_run(struct world *world, struct sim_disk *disk, char *output, size_t output_bytes)
{
    static const struct fsck_options options = {
        .path = "disk", .no_changes = true, .is_forced = true};
    return run_with(&options, NULL, world, disk, output, output_bytes);
}

int ring2_fsck_repair(struct world *world, struct sim_disk *disk, char *output, size_t output_bytes)
{
    return ring2_fsck_open_and_repair(NULL, world, disk, output, output_bytes);
}

int ring2_fsck_open_and_repair(const struct ring2_fsck_opener *opener, struct world *world,
                               struct sim_disk *disk, char *output, size_t output_bytes)
{
    static const struct fsck_options options = {.path = "disk", .is_yes = true, .is_forced = true};
    return run_with(&options, opener, world, disk, output, output_bytes);
}

static int ask_for_losses(void *losses, struct check *check)
{
    check->losses = losses;
    return 0;
}

int ring2_fsck_count_losses(struct world *world, struct sim_disk *disk, struct ring2_losses *losses,
                            char *output, size_t output_bytes)
{
    struct losses list = {};
    int status = ring2_fsck_open_and_repair(&(struct ring2_fsck_opener){ask_for_losses, &list},
                                            world, disk, output, output_bytes);
    *losses = (struct ring2_losses){.count = (unsigned)list.count};
    for (size_t i = 0; i < list.count; i++)
        losses->has_journal |= list.all[i].kind == LOSS_JOURNAL;
    losses_deinit(&list);
    return status;
}

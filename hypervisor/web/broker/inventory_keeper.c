// SPDX-License-Identifier: Apache-2.0
// The process that follows `lunvm watch`, and writes the inventory.
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/line_feed.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/tool/program/subcommands.h"
#include "hypervisor/web/broker/inventory.h"

enum { RETRY_MS = 5000 }; // after the file could not be written

struct keeper {
    struct vm_inventory inventory;
    bool is_outdated; // the file
};

// Where the VM is, or belongs. True if it is there.
static bool locate(const struct vm_inventory *inventory, const char *directory, size_t *index)
{
    size_t end = inventory->header.count;
    for (*index = 0; *index < end;) {
        size_t middle = *index + (end - *index) / 2;
        int order = inventory_compare_directories(
            directory, inventory_text(inventory->records[middle], INVENTORY_DIRECTORY));
        if (order == 0) {
            *index = middle;
            return true;
        }
        if (order < 0)
            end = middle;
        else
            *index = middle + 1;
    }
    return false;
}

static void put(struct vm_inventory *inventory, struct json_object *row)
{
    struct inventory_record *record = inventory_record_new(row);
    size_t index, count = inventory->header.count;
    if (locate(inventory, json_text(row, "directory"), &index)) {
        free(inventory->records[index]);
    } else {
        inventory->records = (struct inventory_record **)memory_resize((void *)inventory->records,
                                                                       count + 1, sizeof(void *));
        memmove((void *)(inventory->records + index + 1), (void *)(inventory->records + index),
                (count - index) * sizeof(void *));
        inventory->header.count++;
    }
    inventory->records[index] = record;
}

static void drop(struct vm_inventory *inventory, const char *directory)
{
    size_t index;
    if (!locate(inventory, directory, &index))
        return;
    free(inventory->records[index]);
    memmove((void *)(inventory->records + index), (void *)(inventory->records + index + 1),
            (--inventory->header.count - index) * sizeof(void *));
}

static void take_usage(struct vm_inventory *inventory, struct json_object *percents)
{
    json_object_object_foreach(percents, directory, percent)
    {
        size_t index;
        if (locate(inventory, directory, &index) &&
            *inventory_text(inventory->records[index], INVENTORY_HOST) != '\0')
            inventory->records[index]->numbers[INVENTORY_CPU_PERCENT] =
                json_object_get_int64(percent);
    }
}

static void take_line(void *context, const char *text, size_t length)
{
    struct keeper *keeper = context;
    struct vm_inventory *inventory = &keeper->inventory;
    CLEANUP_JSON struct json_object *line =
        json_parse(text, length, JSON_TOKENER_DEFAULT_DEPTH, 0).value;
    struct json_object *percents = json_object_object_get(line, "cpu_percent");
    for (unsigned i = 0; i < json_count(line, "removed"); i++)
        drop(inventory, json_object_get_string(json_element(line, "removed", i)));
    for (unsigned i = 0; i < json_count(line, "changed"); i++)
        put(inventory, json_element(line, "changed", i));
    if (percents != NULL)
        take_usage(inventory, percents);
    inventory->header.is_complete = json_flag(line, "complete");
    text_copy(inventory->header.problem, INVENTORY_PROBLEM_BYTES, json_text(line, "problem"));
    keeper->is_outdated = true;
}

// A list that cannot be kept up to date is worse than none.
static void publish(struct keeper *keeper)
{
    struct inventory_header *header = &keeper->inventory.header;
    header->version = MAX(header->version + 1, state_time_ms());
    keeper->is_outdated = !inventory_store(&keeper->inventory);
    if (!keeper->is_outdated)
        return;
    fprintf(stderr, "cannot write " INVENTORY_FILE ": %s\n", strerror(errno));
    unlink(INVENTORY_FILE);
}

static void clear(struct vm_inventory *inventory)
{
    while (inventory->header.count > 0)
        free(inventory->records[--inventory->header.count]);
    inventory->header.is_complete = false;
}

static void follow(struct keeper *keeper)
{
    const struct child_options options = {
        .directory = STATE_EMPTY, .death_signal = SIGKILL, .closes_files = true};
    struct line_feed feed;
    if (line_feed_start(&feed, NULL, &options) == 0 && feed.child.pid == 0)
        exit(tool_main(0, NULL, &(struct cli_request){.name = "lunvm watch"}));
    while (feed.descriptor >= 0) {
        if (poll(&(struct pollfd){feed.descriptor, POLLIN, 0}, 1, RETRY_MS) > 0)
            line_feed_read(&feed, take_line, keeper);
        if (keeper->is_outdated)
            publish(keeper);
    }
}

void inventory_keep(void)
{
    struct keeper keeper = {.inventory.header.format = INVENTORY_FORMAT};
    struct vm_inventory *inventory = &keeper.inventory;
    state_lock(STATE_INVENTORY ".lock"); // a second service of this host reads the first one's
    for (;;) {
        clear(inventory);
        publish(&keeper);
        follow(&keeper);
        text_copy(inventory->header.problem, INVENTORY_PROBLEM_BYTES,
                  "`lunvm watch` has ended; see the log of lunvm-web");
        publish(&keeper);
        poll(NULL, 0, INVENTORY_RESTART_MS);
    }
}

// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/top/top_sample.h"

#include <json-c/json.h>
#include <string.h>
#include <time.h>

#include "base/cli/json.h"
#include "base/text.h"
#include "fs/tool/top/answers.h"
#include "fs/tool/top/holders.h"

// A search for names reads directories, which takes cluster locks. Watching must not add much load.
enum {
    SEARCH_MS = 1000,
    SEARCH_PAUSE_MS = 5000, // before one for a new inode
    NAMES_LIFE_MS = 60000,  // files are renamed
    WAIT_MS_MIN = 500,      // a shorter wait is over before its file's name is read
};

static uint64_t clock_ms(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

uint64_t top_now_ms(void)
{
    return clock_ms(CLOCK_MONOTONIC);
}

static void add_waits(struct json_object *rows, struct json_object *node)
{
    struct json_object *waits = answer_member(answer_member(node, "answer"), "waits");
    struct json_object *waiters = answer_member(waits, "waiters");
    for (size_t i = 0; i < answer_length(waiters); i++) {
        struct json_object *wait = answer_at(waiters, i);
        // The daemon lists every request in flight.
        if (answer_member(wait, "type") == NULL && answer_number(wait, "waited_ms") < WAIT_MS_MIN)
            continue;
        struct json_object *row = json_object_new_object();
        bool is_for_inode = strcmp(answer_text(wait, "type"), "inode") == 0;
        cli_json_add_text(row, "how", "wait");
        cli_json_add_text(row, "node", answer_text(node, "node"));
        cli_json_add_number(row, "node_id", answer_number(node, "node_id"));
        cli_json_add_number(row, "inode", answer_number(wait, is_for_inode ? "id" : "inode"));
        json_object_object_add(row, "file", json_object_get(answer_member(wait, "export")));
        json_object_object_add(row, "wait", json_object_get(wait));
        json_object_array_add(rows, row);
    }
}

static bool needs_name(struct json_object *row)
{
    struct json_object *wait = answer_member(row, "wait");
    return answer_member(row, "file") == NULL && answer_number(row, "inode") != 0 &&
           (wait == NULL || answer_number(wait, "waited_ms") >= WAIT_MS_MIN);
}

static void search_names(struct top_sampler *sampler, struct json_object *rows)
{
    struct json_object *wanted = json_object_new_array(), *inodes = json_object_new_object();
    uint64_t pause_ms = NAMES_LIFE_MS;
    for (size_t i = 0; i < answer_length(rows); i++) {
        struct json_object *row = answer_at(rows, i);
        if (!needs_name(row))
            continue;
        json_object_array_add(wanted, json_object_get(row));
        cli_json_add_flag(inodes, answer_text(row, "inode"), true);
        if (answer_member(sampler->searched, answer_text(row, "inode")) == NULL)
            pause_ms = SEARCH_PAUSE_MS;
    }
    if (answer_length(wanted) > 0 &&
        (sampler->searched == NULL || top_now_ms() >= sampler->searched_ms + pause_ms)) {
        file_names_search(&sampler->names, sampler->target.name, wanted, SEARCH_MS);
        json_object_put(sampler->searched);
        sampler->searched = json_object_get(inodes);
        sampler->searched_ms = top_now_ms();
    }
    json_object_put(inodes);
    json_object_put(wanted);
}

static void add_holders(struct top_sampler *sampler, struct json_object *sample)
{
    struct json_object *nodes = answer_member(sample, "nodes");
    struct json_object *self = answer_find(nodes, "self", true);
    struct json_object *all = holders_list(sample, sampler->target.name);
    struct json_object *rows = json_object_new_array();
    for (size_t i = 0; i < answer_length(all); i++) {
        if (strcmp(answer_text(answer_at(all, i), "how"), "open") != 0)
            json_object_array_add(rows, json_object_get(answer_at(all, i)));
    }
    json_object_put(all);
    for (size_t i = 0; i < answer_length(nodes); i++)
        add_waits(rows, answer_at(nodes, i));
    if (answer_number(answer_member(answer_member(self, "answer"), "stats"), "suspended") == 0)
        search_names(sampler, rows);
    holders_name(rows, &sampler->names);
    json_object_object_add(sample, "holders", rows);
}

struct json_object *top_sample_take(struct top_sampler *sampler)
{
    TEXT(why, 512);
    uint64_t time_ms = clock_ms(CLOCK_REALTIME);
    struct json_object *sample = answers_ask(sampler->target.socket, "activity", &why);
    if (sample != NULL) {
        add_holders(sampler, sample);
    } else {
        sample = json_object_new_object();
        cli_json_add_text(sample, "error", why.bytes);
    }
    cli_json_add_number(sample, "time_ms", time_ms);
    return sample;
}

void top_sampler_deinit(struct top_sampler *sampler)
{
    file_names_deinit(&sampler->names);
    json_object_put(sampler->searched);
}

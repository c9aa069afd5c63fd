// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/top/top_sample.h"

#include <string.h>

#include "base/host/clock.h"
#include "base/json.h"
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

static void add_waits(struct json_object *rows, struct json_object *node)
{
    struct json_object *waits =
        json_object_object_get(json_object_object_get(node, "answer"), "waits");
    struct json_object *waiters = json_object_object_get(waits, "waiters");
    for (size_t i = 0; i < json_length(waiters); i++) {
        struct json_object *wait = json_at(waiters, i);
        // The daemon lists every request in flight.
        if (json_object_object_get(wait, "type") == NULL &&
            json_number(wait, "waited_ms") < WAIT_MS_MIN)
            continue;
        struct json_object *row = json_append_object(rows);
        bool is_for_inode = strcmp(json_text(wait, "type"), "inode") == 0;
        json_add_text(row, "how", "wait");
        json_add_text(row, "node", json_text(node, "node"));
        json_add_number(row, "node_id", json_number(node, "node_id"));
        json_add_number(row, "inode", json_number(wait, is_for_inode ? "id" : "inode"));
        json_object_object_add(row, "file",
                               json_object_get(json_object_object_get(wait, "export")));
        json_object_object_add(row, "wait", json_object_get(wait));
    }
}

static bool needs_name(struct json_object *row)
{
    struct json_object *wait = json_object_object_get(row, "wait");
    return json_object_object_get(row, "file") == NULL && json_number(row, "inode") != 0 &&
           (wait == NULL || json_number(wait, "waited_ms") >= WAIT_MS_MIN);
}

static void search_names(struct top_sampler *sampler, struct json_object *rows)
{
    struct json_object *wanted = json_object_new_array(), *inodes = json_object_new_object();
    uint64_t pause_ms = NAMES_LIFE_MS;
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        if (!needs_name(row))
            continue;
        json_object_array_add(wanted, json_object_get(row));
        json_add_flag(inodes, json_text(row, "inode"), true);
        if (json_object_object_get(sampler->searched, json_text(row, "inode")) == NULL)
            pause_ms = SEARCH_PAUSE_MS;
    }
    if (json_length(wanted) > 0 &&
        (sampler->searched == NULL ||
         clock_now_ms(CLOCK_MONOTONIC) >= sampler->searched_ms + pause_ms)) {
        file_names_search(&sampler->names, sampler->target.name, wanted, SEARCH_MS);
        json_object_put(sampler->searched);
        sampler->searched = json_object_get(inodes);
        sampler->searched_ms = clock_now_ms(CLOCK_MONOTONIC);
    }
    json_object_put(inodes);
    json_object_put(wanted);
}

static void add_holders(struct top_sampler *sampler, struct json_object *sample)
{
    struct json_object *nodes = json_object_object_get(sample, "nodes");
    struct json_object *self = answer_find(nodes, "self", true);
    struct json_object *all = holders_list(sample, sampler->target.name);
    struct json_object *rows = json_object_new_array();
    for (size_t i = 0; i < json_length(all); i++) {
        if (strcmp(json_text(json_at(all, i), "how"), "open") != 0)
            json_object_array_add(rows, json_object_get(json_at(all, i)));
    }
    json_object_put(all);
    for (size_t i = 0; i < json_length(nodes); i++)
        add_waits(rows, json_at(nodes, i));
    if (json_number(json_object_object_get(json_object_object_get(self, "answer"), "stats"),
                    "suspended") == 0)
        search_names(sampler, rows);
    holders_name(rows, &sampler->names);
    json_object_object_add(sample, "holders", rows);
}

struct json_object *top_sample_take(struct top_sampler *sampler)
{
    TEXT(why, 512);
    uint64_t time_ms = clock_now_ms(CLOCK_REALTIME);
    struct json_object *sample = answers_ask(sampler->target.socket, "activity", &why);
    if (sample != NULL) {
        add_holders(sampler, sample);
    } else {
        sample = json_object_new_object();
        json_add_text(sample, "error", why.bytes);
    }
    json_add_number(sample, "time_ms", time_ms);
    return sample;
}

void top_sampler_deinit(struct top_sampler *sampler)
{
    file_names_deinit(&sampler->names);
    json_object_put(sampler->searched);
}

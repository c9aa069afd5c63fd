// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/link_steps.h"

#include <string.h>
#include <sys/param.h>

#include "base/check.h"

static bool has_link(const struct node_list *list, unsigned link)
{
    return list->nodes[0].addresses[link][0] != '\0';
}

static bool is_same_link(const struct node_list *one, unsigned link, const struct node_list *other,
                         unsigned other_link)
{
    for (unsigned i = 0; i < one->count; i++) {
        if (strcmp(one->nodes[i].addresses[link], other->nodes[i].addresses[other_link]) != 0)
            return false;
    }
    return true;
}

static void copy_link(struct node_list *list, unsigned link, const struct node_list *source,
                      unsigned source_link)
{
    for (unsigned i = 0; i < list->count; i++) {
        struct node_entry *node = &list->nodes[i];
        memcpy(node->addresses[link], source->nodes[i].addresses[source_link], INET6_ADDRSTRLEN);
        node->link_count = MAX(node->link_count, link + 1);
    }
}

static void drop_link(struct node_list *list, unsigned link)
{
    for (struct node_entry *node = list->nodes; node < list->nodes + list->count; node++) {
        memset(node->addresses[link], 0, INET6_ADDRSTRLEN);
        while (node->link_count > 0 && node->addresses[node->link_count - 1][0] == '\0')
            node->link_count--;
    }
}

static void drop_spare(struct node_list *list)
{
    drop_link(list, list->spare.number);
    list->spare = (struct spare_link){.is_used = false};
}

static int step_with_spare(struct node_list *list, const struct node_list *goal)
{
    unsigned spare = list->spare.number, link = list->spare.replaced;
    if (!has_link(list, link)) {
        copy_link(list, link, list, spare);
        return LINK_NONE;
    }
    if (!is_same_link(list, link, goal, link) && is_same_link(list, spare, goal, link)) {
        drop_link(list, link);
        return (int)spare;
    }
    drop_spare(list);
    return (int)link;
}

bool link_steps_next(struct node_list *list, const struct node_list *goal, int *needed)
{
    unsigned count = list->nodes[0].link_count, goal_count = goal->nodes[0].link_count, link = 0;
    CHECK(list->count == goal->count && !goal->spare.is_used);
    *needed = LINK_NONE;
    if (list->spare.is_used) {
        *needed = step_with_spare(list, goal);
        return true;
    }
    while (link < NODE_LINKS_MAX && is_same_link(list, link, goal, link))
        link++;
    if (link == NODE_LINKS_MAX)
        return false;
    if (!has_link(list, link)) {
        copy_link(list, link, goal, link);
    } else if (link >= goal_count) {
        drop_link(list, count - 1);
        *needed = 0;
    } else {
        CHECK(count < NODE_LINKS_MAX);
        list->spare = (struct spare_link){.is_used = true, .number = count, .replaced = link};
        copy_link(list, count, goal, link);
    }
    return true;
}

void link_steps_settle(struct node_list *list)
{
    if (!list->spare.is_used)
        return;
    if (!has_link(list, list->spare.replaced))
        copy_link(list, list->spare.replaced, list, list->spare.number);
    drop_spare(list);
}

// SPDX-License-Identifier: Apache-2.0
#include "base/runtime/post_list.h"

#include <stddef.h>

void post_list_add(struct post_list *list, struct environment_post *post)
{
    // A second link would make the list a cycle, and the taker would never get to its end.
    if (atomic_exchange(&post->is_queued, true))
        return;
    struct environment_post *newest = atomic_load_explicit(&list->added, memory_order_relaxed);
    do {
        post->next = newest;
    } while (!atomic_compare_exchange_weak(&list->added, &newest, post));
}

void post_list_gather(struct post_list *list)
{
    struct environment_post *post = atomic_exchange(&list->added, NULL), *oldest = NULL;
    while (post != NULL) {
        struct environment_post *next = post->next;
        post->next = oldest;
        oldest = post;
        post = next;
    }
    struct environment_post **end = &list->taken;
    while (*end != NULL)
        end = &(*end)->next;
    *end = oldest;
}

struct environment_post *post_list_take(struct post_list *list)
{
    struct environment_post *post = list->taken;
    if (post != NULL) {
        list->taken = post->next;
        atomic_store(&post->is_queued, false);
    }
    return post;
}

void post_list_remove(struct post_list *list, const struct environment_post *post)
{
    post_list_gather(list);
    struct environment_post **link = &list->taken;
    while (*link != NULL && *link != post)
        link = &(*link)->next;
    struct environment_post *found = *link;
    if (found != NULL) {
        *link = found->next;
        atomic_store(&found->is_queued, false);
    }
}

bool post_list_is_empty(const struct post_list *list)
{
    return list->taken == NULL && atomic_load(&list->added) == NULL;
}

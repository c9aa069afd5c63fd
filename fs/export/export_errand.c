// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_errand.h"

#include <stddef.h>

#include "base/runtime/coroutine.h"
#include "fs/volume/volume.h"

struct errand {
    struct export_errand common; // first
    struct environment_post post;
    struct volume *volume;
    struct coroutine *waiter;
};

static void on_done(struct environment_post *post)
{
    const struct errand *errand = (struct errand *)((char *)post - offsetof(struct errand, post));
    coroutine_wake(errand->volume->scheduler, errand->waiter);
}

static void post_done(struct export_errand *common)
{
    struct errand *errand = (struct errand *)common;
    environment_event_post(errand->volume->environment, &errand->post);
}

static int run_errand(const struct export_data *data, const struct data_piece *pieces, size_t count)
{
    struct errand errand = {.common = {.pieces = pieces, .piece_count = count, .done = post_done},
                            .post.function = on_done,
                            .volume = data->volume,
                            .waiter = coroutine_current(data->volume->scheduler)};
    export_request_send_on_errand(data->request, &errand.common);
    coroutine_wait(data->volume->scheduler);
    return errand.common.result;
}

static int load(struct data_source *source)
{
    const struct export_data *data = (struct export_data *)source;
    int result = data->request->is_unfilled ? run_errand(data, NULL, 0) : 0;
    data->request->is_unfilled = result != 0;
    return result;
}

static bool send_pieces(struct data_source *source, const struct data_piece *pieces, size_t count)
{
    const struct export_data *data = (struct export_data *)source;
    return data->request->is_unfilled && run_errand(data, pieces, count) == 0;
}

struct data_source *export_data_init(struct export_data *data, struct export_request *request,
                                     struct volume *volume)
{
    *data = (struct export_data){{load, send_pieces}, request, volume};
    return request->is_unfilled ? &data->source : NULL;
}

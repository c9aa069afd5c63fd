// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/rpc/server.h"

#include <grpc/byte_buffer_reader.h>
#include <grpc/grpc.h>
#include <grpc/grpc_security.h>
#include <grpc/support/alloc.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"

// Calls can pile up behind a LUN that hangs.
enum { CALLS_MAX = 512, REQUEST_BYTES_MAX = 256 << 10, WHY_BYTES = 2048 };

struct server {
    grpc_server *grpc;
    grpc_completion_queue *arrivals;
    rpc_handler *handle;
    const void *context;
    atomic_uint call_count;
};

struct call {
    struct server *server;
    grpc_call *grpc;
    grpc_completion_queue *queue;
    grpc_call_details details;
    grpc_metadata_array metadata;
};

static bool wait_for(grpc_completion_queue *queue)
{
    return grpc_completion_queue_next(queue, gpr_inf_future(GPR_CLOCK_REALTIME), NULL).success != 0;
}

static bool perform(const struct call *call, const grpc_op *steps, size_t count)
{
    return grpc_call_start_batch(call->grpc, steps, count, NULL, NULL) == GRPC_CALL_OK &&
           wait_for(call->queue);
}

static bool receive(const struct call *call, grpc_slice *request)
{
    grpc_byte_buffer *buffer = NULL;
    grpc_byte_buffer_reader reader;
    const grpc_op step = {.op = GRPC_OP_RECV_MESSAGE, .data.recv_message = {&buffer}};
    bool has_come =
        perform(call, &step, 1) && buffer != NULL && grpc_byte_buffer_reader_init(&reader, buffer);
    if (has_come) {
        *request = grpc_byte_buffer_reader_readall(&reader);
        grpc_byte_buffer_reader_destroy(&reader);
    }
    grpc_byte_buffer_destroy(buffer);
    return has_come;
}

// A client that has gone repeats its call, so a reply may get lost.
static void finish(struct call *call, int code, const char *message, struct rpc_bytes reply)
{
    int was_cancelled;
    grpc_slice details = grpc_slice_from_copied_string(message);
    grpc_slice content = grpc_slice_from_copied_buffer(reply.bytes, reply.length);
    grpc_byte_buffer *buffer = grpc_raw_byte_buffer_create(&content, 1);
    const grpc_op steps[] = {
        {.op = GRPC_OP_SEND_INITIAL_METADATA},
        {.op = GRPC_OP_RECV_CLOSE_ON_SERVER, .data.recv_close_on_server = {&was_cancelled}},
        {.op = GRPC_OP_SEND_STATUS_FROM_SERVER,
         .data.send_status_from_server = {.status = code, .status_details = &details}},
        {.op = GRPC_OP_SEND_MESSAGE, .data.send_message = {buffer}}};
    perform(call, steps, code == GRPC_STATUS_OK ? 4 : 3);
    grpc_byte_buffer_destroy(buffer);
    grpc_slice_unref(content);
    grpc_slice_unref(details);
    grpc_call_details_destroy(&call->details);
    grpc_metadata_array_destroy(&call->metadata);
    grpc_call_unref(call->grpc);
    grpc_completion_queue_destroy(call->queue);
    call->server->call_count--;
    free(call);
}

static void *serve(void *argument)
{
    struct call *call = argument;
    struct rpc_bytes reply = {NULL, 0};
    grpc_slice request;
    TEXT(why, WHY_BYTES);
    if (!receive(call, &request)) {
        finish(call, GRPC_STATUS_INVALID_ARGUMENT, "the call has no request", reply);
        return NULL;
    }
    char *method = grpc_slice_to_c_string(call->details.method);
    const struct rpc_bytes bytes = {GRPC_SLICE_START_PTR(request), GRPC_SLICE_LENGTH(request)};
    bool is_done = call->server->handle(call->server->context, method, bytes, &reply, &why);
    CHECK(is_done == (why.code == GRPC_STATUS_OK));
    finish(call, why.code, why.bytes, reply);
    gpr_free(method);
    grpc_slice_unref(request);
    free(reply.bytes);
    return NULL;
}

static bool start_thread(void *(*run)(void *), void *argument)
{
    pthread_t thread;
    return pthread_create(&thread, NULL, run, argument) == 0 && pthread_detach(thread) == 0;
}

static void *accept_calls(void *argument)
{
    struct server *server = argument;
    for (;;) {
        struct call *call = memory_new(sizeof(*call));
        call->server = server;
        call->queue = grpc_completion_queue_create_for_next(NULL);
        grpc_call_details_init(&call->details);
        grpc_metadata_array_init(&call->metadata);
        CHECK(grpc_server_request_call(server->grpc, &call->grpc, &call->details, &call->metadata,
                                       call->queue, server->arrivals, NULL) == GRPC_CALL_OK);
        CHECK(wait_for(server->arrivals));
        if (++server->call_count > CALLS_MAX || !start_thread(serve, call))
            finish(call, GRPC_STATUS_UNAVAILABLE, "too many calls are under way",
                   (struct rpc_bytes){NULL, 0});
    }
    return NULL;
}

static bool listen_at(grpc_server *server, const char *socket, struct text *why)
{
    TEXT(address, PATH_MAX);
    text_add(&address, "unix:%s", socket);
    grpc_server_credentials *credentials = grpc_insecure_server_credentials_create();
    bool is_bound = grpc_server_add_http2_port(server, address.bytes, credentials) != 0;
    grpc_server_credentials_release(credentials);
    if (!is_bound)
        text_add(why, "cannot listen at %s", socket);
    return is_bound;
}

bool rpc_server_start(const char *const *sockets, rpc_handler *handle, const void *context,
                      struct text *why)
{
    char key[] = GRPC_ARG_MAX_RECEIVE_MESSAGE_LENGTH;
    grpc_arg limit = {.type = GRPC_ARG_INTEGER, .key = key, .value.integer = REQUEST_BYTES_MAX};
    grpc_init();
    grpc_server *grpc = grpc_server_create(&(grpc_channel_args){1, &limit}, NULL);
    grpc_completion_queue *arrivals = grpc_completion_queue_create_for_next(NULL);
    grpc_server_register_completion_queue(grpc, arrivals, NULL);
    for (; *sockets != NULL; sockets++) {
        if (!listen_at(grpc, *sockets, why))
            return false;
    }
    grpc_server_start(grpc);
    struct server *server = memory_new(sizeof(*server));
    *server = (struct server){grpc, arrivals, handle, context, 0};
    CHECK(start_thread(accept_calls, server));
    return true;
}

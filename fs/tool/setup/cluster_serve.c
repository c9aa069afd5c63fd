// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/cluster_serve.h"

#include <errno.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/tool/setup/corosync_host.h"
#include "fs/tool/setup/group_channel.h"
#include "fs/tool/setup/host_requests.h"
#include "fs/tool/setup/key_envelope.h"
#include "fs/tool/setup/setup.h"
#include "fs/tool/setup/setup_files.h"
#include "fs/tool/setup/setup_programs.h"

#define LOCK_NAME "cluster-serve"

enum { COROSYNC_WAIT_MS = 120000, REQUEST_MS_MAX = 600000, ANSWER_FILE = 3 };

struct service {
    struct group_channel channel;
    EVP_PKEY *receiver;
    uint64_t store; // the request of this host's command for which answers are missing
    size_t missing_count;
};

static int answer_in_child(const struct service *service, struct json_object *request)
{
    struct json_object *answer = json_object_new_object();
    const struct host_request call = {request, answer, service->channel.own_id, service->receiver};
    if (!host_request_run(&call))
        return TOOL_EXIT_FAILURE;
    return json_object_to_fd(ANSWER_FILE, answer, JSON_C_TO_STRING_PLAIN) == 0 ? TOOL_EXIT_OK
                                                                               : TOOL_EXIT_FAILURE;
}

// A child does the work: it may hang on a volume, and its messages are the answer's error.
static void serve(struct service *service, struct json_object *request, uint64_t number)
{
    const struct child_options options = {.errors = CHILD_CAPTURED, .files = {CHILD_CAPTURED}};
    CLEANUP_CHILD struct child child = {0};
    TEXT(why, 4096);
    int result = child_fork(&child, &options);
    if (result == 0 && child.pid == 0)
        _exit(answer_in_child(service, request));
    bool is_done = result == 0 && child_finish(&child, REQUEST_MS_MAX) && child.status == 0;
    CLEANUP_JSON struct json_object *answer = is_done ? child_read_json(child.report) : NULL;
    if (answer == NULL) {
        if (result != 0 || !child_add_errors(&child, "lunfs: ", &why))
            text_add(&why, "%s", result != 0 ? strerror(-result) : "it was killed, or has hung");
        setup_warn("%s has failed: %s", json_text(request, "what"), why.bytes);
        answer = json_object_new_object();
        json_add_text(answer, "error", why.bytes);
    }
    json_add_number(answer, "answer", number);
    // If corosync has ended, the command sees that this host is gone.
    group_channel_send(&service->channel, answer, COROSYNC_WAIT_MS);
}

static bool is_addressed(const struct service *service, struct json_object *request)
{
    for (unsigned i = 0; i < json_count(request, "hosts"); i++) {
        if (json_object_get_uint64(json_element(request, "hosts", i)) == service->channel.own_id)
            return true;
    }
    return false;
}

static void count_answer(struct service *service, struct json_object *answer)
{
    if (service->missing_count == 0 || json_number(answer, "answer") != service->store)
        return;
    if (json_string(answer, "error") != NULL) {
        service->missing_count = 0;
    } else if (--service->missing_count == 0) {
        CLEANUP_JSON struct json_object *request = json_object_new_object();
        json_add_text(request, "what", "reload");
        serve(service, request, service->store + 1);
    }
}

static void take(struct service *service, struct json_object *message)
{
    const char *what = json_string(message, "what");
    if (what == NULL) {
        count_answer(service, message);
        return;
    }
    if (strcmp(what, "store") == 0) {
        bool is_ours = json_number(message, "from") == service->channel.own_id;
        service->store = json_number(message, "request");
        service->missing_count = is_ours ? json_count(message, "hosts") : 0;
    }
    if (is_addressed(service, message))
        serve(service, message, json_number(message, "request"));
}

// A file that cannot be read may be ours.
static bool is_not_ours(void)
{
    CLEANUP_FREE struct corosync_conf *conf = memory_new(sizeof(*conf));
    struct setup_file file;
    bool is_read = setup_file_read(COROSYNC_CONF_PATH, &file);
    CLEANUP_FREE char *bytes = file.bytes;
    corosync_conf_parse(bytes, conf);
    return is_read && conf->origin != COROSYNC_OURS;
}

int cluster_serve_run(const struct cli_call *)
{
    struct service service = {.receiver = NULL};
    if (geteuid() != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "permission denied: only root can run the service");
    CLEANUP_CLOSE int lock = setup_lock_take(LOCK_NAME);
    if (lock == -EAGAIN)
        return tool_fail(TOOL_EXIT_OK, "the service is running already");
    if (lock < 0)
        return TOOL_EXIT_FAILURE;
    service.receiver = key_envelope_make_receiver();
    if (service.receiver == NULL)
        return tool_fail(TOOL_EXIT_FAILURE, "cannot get random numbers");
    for (; !is_not_ours(); sleep(1)) {
        struct json_object *message;
        if (!group_channel_open(&service.channel, CLUSTER_SERVE_GROUP, COROSYNC_WAIT_MS))
            continue;
        while (group_channel_receive(&service.channel, UINT64_MAX, &message)) {
            take(&service, message);
            json_object_put(message);
        }
        group_channel_close(&service.channel);
    }
    EVP_PKEY_free(service.receiver);
    return TOOL_EXIT_OK;
}

bool cluster_serve_start(void)
{
    if (setup_has_systemd())
        return setup_program_run(
            CHILD_ARGUMENTS("systemctl", "enable", "--now", CLUSTER_SERVE_UNIT));
    return setup_program_start(CHILD_ARGUMENTS("lunfs", "cluster", "serve"), 0) != SETUP_FAILED;
}

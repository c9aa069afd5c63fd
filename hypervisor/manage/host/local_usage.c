// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/host/local_usage.h"

#include <errno.h>
#include <glob.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/descriptors.h"
#include "base/host/local_socket.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/manage/host/local_tolerance.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/vm/status/run_folder.h"
#include "hypervisor/vm/vm.h"

#define LAST_ID "last"

enum { ANSWERS_BYTES_MAX = 16384 };

static const char requests[] = "{\"execute\":\"qmp_capabilities\"}\n"
                               "{\"execute\":\"query-status\"}\n"
                               "{\"execute\":\"query-ft\"}\n"
                               "{\"execute\":\"query-resources\",\"id\":\"" LAST_ID "\"}\n";

// Does not block, even if a supervisor hangs and its backlog is full. A socket or -errno.
static int send_requests(const char *path)
{
    int peer = local_socket_connect_at_once(path);
    if (peer < 0 || send(peer, requests, strlen(requests), MSG_NOSIGNAL) > 0)
        return peer;
    int error = errno;
    close(peer);
    return -error;
}

// Of the complete lines.
static bool has_last_answer(const char *answers)
{
    for (const char *end = strchr(answers, '\n'); end != NULL; end = strchr(answers, '\n')) {
        CLEANUP_JSON struct json_object *message = json_tokener_parse(answers); // the first value
        if (strcmp(json_text(message, "id"), LAST_ID) == 0)
            return true;
        answers = end + 1;
    }
    return false;
}

// After the deadline it still takes what has arrived.
static void receive(int peer, uint64_t deadline_ms, char answers[ANSWERS_BYTES_MAX])
{
    size_t length = 0;
    answers[0] = '\0';
    while (!has_last_answer(answers)) {
        uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
        poll(&(struct pollfd){.fd = peer, .events = POLLIN}, 1,
             now_ms < deadline_ms ? (int)(deadline_ms - now_ms) : 0);
        ssize_t got = recv(peer, answers + length, ANSWERS_BYTES_MAX - 1 - length, MSG_DONTWAIT);
        if (got <= 0)
            return;
        length += (size_t)got;
        answers[length] = '\0';
    }
}

static void merge_answers(struct json_object *row, char *answers)
{
    for (char *rest = answers; rest != NULL;) {
        struct json_object *message = json_tokener_parse(strsep(&rest, "\n"));
        struct json_object *result = json_object_object_get(message, "return");
        if (json_object_is_type(result, json_type_object)) {
            json_object_object_foreach(result, name, value)
                json_object_object_add(row, name, json_object_get(value));
        }
        json_object_put(message);
    }
}

// A VM that is just starting has no link yet. Its folder's name is then the best there is.
static void add_directory(struct json_object *row, const char *socket_path)
{
    char directory[PATH_MAX];
    TEXT(link, PATH_MAX);
    int folder_length = (int)(strrchr(socket_path, '/') - socket_path);
    text_add(&link, "%.*s", folder_length, socket_path);
    json_add_text(row, "folder", link.bytes);
    json_add_flag(row, "fault_tolerant", local_tolerance_is_marked(link.bytes));
    text_add(&link, "/" VM_RUN_LINK);
    ssize_t length = readlink(link.bytes, directory, sizeof(directory) - 1);
    if (length > 0)
        directory[length] = '\0';
    else
        snprintf(directory, sizeof(directory), "%.*s", folder_length, socket_path);
    json_add_text(row, "directory", directory);
}

static bool is_of_standby(const char *socket_path)
{
    TEXT(folder, PATH_MAX);
    text_add(&folder, "%.*s", (int)(strrchr(socket_path, '/') - socket_path), socket_path);
    return local_vm_is_standby(folder.bytes);
}

// local_vms_list would take each folder's lock for a moment, which can fail a VM that is starting.
struct json_object *local_usage_collect(unsigned timeout_ms)
{
    struct json_object *rows = json_object_new_array();
    char answers[ANSWERS_BYTES_MAX];
    glob_t sockets = {.gl_pathc = 0};
    descriptors_reserve(1);
    run_folders_glob("/control", &sockets);
    CLEANUP_FREE int *peers = memory_resize(NULL, sockets.gl_pathc + 1, sizeof(*peers));
    for (size_t i = 0; i < sockets.gl_pathc; i++)
        peers[i] =
            is_of_standby(sockets.gl_pathv[i]) ? -ENOENT : send_requests(sockets.gl_pathv[i]);
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + timeout_ms;
    for (size_t i = 0; i < sockets.gl_pathc; i++) {
        if (peers[i] == -ECONNREFUSED || peers[i] == -ENOENT)
            continue; // it has ended, or is a standby
        struct json_object *row = json_append_object(rows);
        if (peers[i] >= 0) {
            receive(peers[i], deadline_ms, answers);
            merge_answers(row, answers);
            close(peers[i]);
        }
        add_directory(row, sockets.gl_pathv[i]);
    }
    globfree(&sockets);
    return rows;
}

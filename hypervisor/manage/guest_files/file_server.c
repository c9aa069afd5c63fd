// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/guest_files/file_server.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/host/descriptors.h"
#include "base/host/local_socket.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/guest_files/guest_tree.h"

enum { WHY_BYTES = 2 * SERIES_WHY_BYTES, MS_PER_S = 1000 };

// --- replies -------------------------------------------------------------------------------------

static bool send_listing(struct guest_tree *tree, const char *path, struct section_stream *client)
{
    size_t length;
    CLEANUP_JSON struct json_object *entries = guest_tree_list(tree, path, client->why);
    const char *text = json_object_to_json_string_length(entries, 0, &length);
    bool is_sent = entries != NULL;
    for (size_t done = 0; is_sent && done < length; done += SECTION_BYTES_MAX)
        is_sent = section_put(client, "data", text + done, MIN(length - done, SECTION_BYTES_MAX));
    return is_sent;
}

struct relay {
    int pipe;
    struct section_stream *client;
};

// libguestfs writes only to files. If the client has gone, the closed pipe cancels the transfer.
static void *run_relay(void *context)
{
    const struct relay *relay = context;
    uint8_t *bytes = relay->client->bytes;
    ssize_t count;
    while ((count = TEMP_FAILURE_RETRY(read(relay->pipe, bytes, SECTION_BYTES_MAX))) > 0 &&
           section_put(relay->client, "data", bytes, (size_t)count))
        continue;
    close(relay->pipe);
    return NULL;
}

static bool send_contents(struct guest_tree *tree, const char *path, bool as_tar,
                          struct section_stream *client)
{
    int ends[2];
    pthread_t thread;
    TEXT(why, WHY_BYTES); // the client's belongs to the thread
    if (pipe2(ends, O_CLOEXEC) != 0)
        return section_stream_refuse(client, CODE_HOST_RESOURCES, "cannot make a pipe: %s",
                                     strerror(errno));
    struct relay relay = {ends[0], client};
    int error = pthread_create(&thread, NULL, run_relay, &relay);
    bool is_done = error == 0 && guest_tree_extract(tree, path, as_tar, ends[1], &why);
    close(ends[1]);
    if (error != 0) {
        close(ends[0]);
        return section_stream_refuse(client, CODE_HOST_RESOURCES, "cannot start a thread: %s",
                                     strerror(error));
    }
    pthread_join(thread, NULL);
    return is_done ? client->why->length == 0
                   : section_stream_refuse(client, why.code, "%s", why.bytes);
}

// A kernel gives no file with an unreadable block, but it skips such a block of a directory. So an
// archive fails after any failed read, which may also have been mere read-ahead.
static bool perform(struct guest_tree *tree, struct section_stream *client)
{
    const struct served_disks *disks = tree->appliance->disks;
    unsigned failures = disks->failures;
    TEXT(path, 5 * PATH_MAX); // if it is cut, it is still too long without its escapes
    text_add(&path, "%s", (const char *)client->bytes);
    if (section_is(client, "list"))
        return send_listing(tree, path.bytes, client);
    if (section_is(client, "file"))
        return send_contents(tree, path.bytes, false, client);
    if (section_is(client, "tar"))
        return send_contents(tree, path.bytes, true, client) &&
               (disks->failures == failures ||
                section_stream_refuse(client, CODE_STREAM, "the archive may lack files"));
    return section_is(client, "close") || section_require(client, "open");
}

static void conclude(const struct appliance *appliance, struct section_stream *client, bool is_done)
{
    struct text *why = client->why;
    if (appliance->disks != NULL && appliance->disks->failures > 0 && !section_is(client, "close"))
        text_add(why, "%s part of the backup cannot be read: %s",
                 is_done ? "files may be missing, because" : ";", appliance->disks->problem);
    if (is_done)
        section_put(client, "end", why->bytes, why->length);
    else
        section_put_error(client);
}

// --- connections ---------------------------------------------------------------------------------

// A client that stalls must not keep the appliance for good. Returns -1 after the idle time.
static int accept_root(unsigned idle_s)
{
    const struct timeval limit = {.tv_sec = idle_s};
    uint64_t end_s = clock_now_s(CLOCK_MONOTONIC) + idle_s;
    for (uint64_t now_s; (now_s = clock_now_s(CLOCK_MONOTONIC)) < end_s;) {
        poll(&(struct pollfd){FILE_SERVER_LISTENER, POLLIN, 0}, 1, (int)(end_s - now_s) * MS_PER_S);
        int client = accept4(FILE_SERVER_LISTENER, NULL, NULL, SOCK_CLOEXEC);
        if (client >= 0 && local_socket_is_root(client) &&
            setsockopt(client, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)) == 0 &&
            setsockopt(client, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) == 0)
            return client;
        cleanup_close_descriptor(&client);
    }
    return -1;
}

// Returns whether to go on. The last connection stays open, so its client can wait for our end.
static bool answer(struct guest_tree *tree, int connection, bool is_last)
{
    struct section_stream client;
    TEXT(why, WHY_BYTES);
    section_stream_open(&client, connection, "", &why);
    bool is_done = section_get(&client) && perform(tree, &client);
    conclude(tree->appliance, &client, is_done);
    if (is_last || section_is(&client, "close") || !appliance_answers(tree->appliance))
        return false;
    section_stream_close(&client);
    return true;
}

// --- the two processes ---------------------------------------------------------------------------

// Root stays behind as the parent of the disk server. A byte tells it to outlive its own parent.
_Noreturn static void watch_over(pid_t child, int news)
{
    char byte;
    descriptors_keep_only(&news, 1);
    if (TEMP_FAILURE_RETRY(read(news, &byte, 1)) == 1)
        prctl(PR_SET_PDEATHSIG, 0);
    shutdown(news, SHUT_WR);
    child_reap(child);
    _exit(EXIT_SUCCESS);
}

// Returns only in a child, whose end is also that of all that it starts: its socket to the parent,
// or -1.
static int split(struct text *why)
{
    int ends[2];
    pid_t child = -1;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0 ||
        unshare(CLONE_NEWPID) != 0 || (child = fork()) < 0) {
        text_fail(why, CODE_HOST_RESOURCES, "cannot start a process: %s", strerror(errno));
        return -1;
    }
    if (child > 0)
        watch_over(child, ends[0]);
    close(ends[0]);
    return ends[1];
}

// The command may end as soon as it has its answer, so this waits for the parent.
static void stay(int parent)
{
    char byte = 0;
    if (write(parent, &byte, 1) == 1)
        (void)!TEMP_FAILURE_RETRY(read(parent, &byte, 1));
}

void file_server_run(const char *place, const char *backup, unsigned idle_s)
{
    struct appliance appliance = {.handle = NULL};
    struct guest_tree tree;
    struct section_stream first;
    TEXT(why, WHY_BYTES);
    (void)signal(SIGPIPE, SIG_IGN);
    close_range(FILE_SERVER_FIRST, FILE_SERVER_LISTENER, CLOSE_RANGE_CLOEXEC);
    int parent = appliance_prepare(&appliance, place, backup, &why) ? split(&why) : -1;
    if (parent >= 0 && appliance_start(&appliance, &why) &&
        guest_tree_open(&tree, &appliance, &why)) {
        if (idle_s > 0)
            stay(parent);
        for (int next = FILE_SERVER_FIRST; next >= 0 && answer(&tree, next, idle_s == 0);)
            next = accept_root(idle_s);
    } else {
        section_stream_open(&first, FILE_SERVER_FIRST, "", &why);
        section_get(&first); // or the client might fail to send its request, and miss the cause
        conclude(&appliance, &first, false);
    }
    if (idle_s > 0)
        close(FILE_SERVER_LISTENER);
    appliance_stop(&appliance);
    _exit(EXIT_SUCCESS);
}

// SPDX-License-Identifier: Apache-2.0
// A download of what a command prints. Its length is not known, and the command may fail half-way,
// so the body is framed (channel.h): the client then sees a broken transfer, and not a short file.
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/web/api/channel.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/broker/arguments.h"
#include "hypervisor/web/broker/child.h"
#include "hypervisor/web/handlers/handlers.h"

enum { CHUNK_BYTES = 256 * 1024, END_MS = WEB_QUERY_S * 1000 };

// As read(2), but -1 once the front has given up.
static ssize_t read_output(const struct request *request, int output, char *chunk)
{
    struct pollfd both[] = {{output, POLLIN, 0}, {request->channel, POLLRDHUP, 0}};
    if (TEMP_FAILURE_RETRY(poll(both, 2, -1)) < 0 || both[1].revents != 0)
        return -1;
    return read(output, chunk, CHUNK_BYTES);
}

static bool send_head(struct request *request)
{
    struct json_object *head = json_object_new_object();
    const char *last = basename(fields_value(request->values, "path"));
    TEXT(name, NAME_MAX + 1);
    text_add(&name, "%.250s%s", *last != '\0' ? last : "files",
             json_object_object_get_ex(request->values, "tar", NULL) ? ".tar" : "");
    json_add_text(head, "filename", name.bytes);
    json_add_flag(head, "framed", true);
    return request_reply_head(request, 200, "application/octet-stream", -1, head);
}

static bool has_succeeded(struct child *child)
{
    return child_finish(child, END_MS) && child->status == 0;
}

// The head waits for the first byte, so that most failures get a status and a sentence.
static void relay(struct request *request, struct child *child, int output)
{
    CLEANUP_FREE char *chunk = memory_new(CHUNK_BYTES);
    TEXT(why, PATH_MAX);
    ssize_t count = read_output(request, output, chunk);
    if (count == 0 && !has_succeeded(child)) {
        web_child_add_failure(child, &why);
        request_refuse_why(request, 409, &why);
        return;
    }
    if (count < 0 || !send_head(request))
        return;
    while (count > 0 && channel_write_frame(request->channel, chunk, (uint32_t)count))
        count = read_output(request, output, chunk);
    if (count == 0 && has_succeeded(child))
        channel_write_frame(request->channel, "", 0);
}

void handle_extract(struct request *request)
{
    ARGUMENTS(arguments);
    CLEANUP_CHILD struct child child = {0};
    int ends[2] = {-1, -1};
    TEXT(why, PATH_MAX);
    if (!arguments_build(request, NULL, &arguments))
        return;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        text_add(&why, "cannot begin the download: %s", strerror(errno));
    else
        web_child_start(&child, request, &arguments.call, ends[1], -1, &why);
    cleanup_close_descriptor(&ends[1]);
    if (why.length == 0)
        relay(request, &child, ends[0]);
    else
        request_refuse_why(request, 500, &why);
    cleanup_close_descriptor(&ends[0]);
    child_wait(&child, END_MS); // it records its event also if the client has left
}

// SPDX-License-Identifier: Apache-2.0
#include "base/host/line_feed.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/memory.h"

enum { READ_BYTES = 64 * 1024 };

int line_feed_start(struct line_feed *feed, const char *const *arguments,
                    const struct child_options *options)
{
    struct child_options own = *options;
    int ends[2];
    *feed = (struct line_feed){.descriptor = -1};
    if (pipe2(ends, O_CLOEXEC) != 0)
        return -errno;
    feed->descriptor = ends[0];
    own.input = CHILD_NOTHING;
    own.output = ends[1];
    int result = arguments != NULL ? child_start(&feed->child, arguments, &own)
                                   : child_fork(&feed->child, &own);
    if (result == 0 && feed->child.pid == 0)
        return 0;
    close(ends[1]);
    if (result != 0)
        line_feed_stop(feed);
    return result;
}

bool line_feed_read(struct line_feed *feed,
                    void (*take)(void *context, const char *line, size_t length), void *context)
{
    feed->bytes = memory_resize(feed->bytes, feed->length + READ_BYTES, 1);
    char *line = feed->bytes, *unseen = line + feed->length;
    ssize_t count = TEMP_FAILURE_RETRY(read(feed->descriptor, unseen, READ_BYTES));
    if (count <= 0) {
        line_feed_stop(feed);
        return false;
    }
    const char *end = unseen + count;
    for (char *newline; (newline = memchr(unseen, '\n', (size_t)(end - unseen))) != NULL;) {
        take(context, line, (size_t)(newline - line));
        line = unseen = newline + 1;
    }
    feed->length = (size_t)(end - line);
    memmove(feed->bytes, line, feed->length);
    return true;
}

void line_feed_stop(struct line_feed *feed)
{
    cleanup_close_descriptor(&feed->descriptor);
    child_release(&feed->child);
    free(feed->bytes);
    *feed = (struct line_feed){.descriptor = -1};
}

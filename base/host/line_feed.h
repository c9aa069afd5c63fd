// SPDX-License-Identifier: Apache-2.0
// A program that runs for a long time and prints lines, for a caller that polls.
#pragma once

#include "base/host/child.h"

struct line_feed {
    struct child child;
    int descriptor; // to poll for reading; -1: it does not run, which the caller sets at first
    char *bytes;    // of a line that is not complete
    size_t length;
};

// As child_start, but the standard input and output of `options` are not used. Without
// `arguments` it is as child_fork.
int line_feed_start(struct line_feed *feed, const char *const *arguments,
                    const struct child_options *options);
// Reads once, and passes each complete line on, without its newline. At the end of the output it
// stops the feed and returns false.
bool line_feed_read(struct line_feed *feed,
                    void (*take)(void *context, const char *line, size_t length), void *context);
void line_feed_stop(struct line_feed *feed);

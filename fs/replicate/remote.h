// SPDX-License-Identifier: Apache-2.0
// The connection to the other site. The remote command is constant: paths travel in the stream, and
// never reach a shell.
#pragma once

#include "base/jobs/ssh.h"
#include "fs/replicate/programs.h"
#include "fs/replicate/replicated.h"
#include "fs/replicate/wire.h"

enum { REMOTE_HOSTS_MAX = 64, REMOTE_NAME_BYTES = 256 };

struct remote_address {
    char user[REMOTE_NAME_BYTES]; // may be empty
    char hosts[REMOTE_HOSTS_MAX][REMOTE_NAME_BYTES];
    unsigned host_count;
    const char *directory; // points into the text
};

// [USER@]HOST[,HOST...]:/DIRECTORY, with IPv6 addresses in brackets.
bool remote_address_parse(const char *text, struct remote_address *address, struct text *why);

struct remote {
    struct wire wire;
    struct remote_address address;
    struct ssh_session session;
    struct json_object *answer; // the latest
};

// Greets the job's hosts in turn until one accepts, first the one that did last time. Releases
// `hello`. False with the reasons in `source->why`; there is nothing to close then.
bool remote_open(struct remote *remote, const struct replicated *source, const char *request,
                 struct json_object *hello);
// The answer to "status", which is the caller's, or NULL within about 25 s.
struct json_object *remote_ask_briefly(const struct replicated *source, struct text *why);
// As remote_open, with a receiver on this host, to send to `directory`.
bool remote_open_local(struct remote *remote, const struct replicated *source,
                       const char *directory);
// Replaces `answer` with the next one.
bool remote_read_answer(struct remote *remote);
// After a failure, adds what ssh has printed to the reason.
void remote_close(struct remote *remote, bool has_failed);

// SPDX-License-Identifier: Apache-2.0
// The conversation between the unprivileged front and the privileged broker.
//
// For each request the front sends one end of a new socket pair over the control socket, and the
// broker forks a worker for it. A message is a 32-bit length and a JSON object.
//
//   front                                                  worker
//   {method, path, query, address, token | session, csrf} ─►  checks the credential
//                                                         ◄─  {role}, or a reply
//   checks the role, reads the body
//   {body} or {upload_bytes}                              ─►  checks the role again
//                                                         ◄─  for an upload: {}, or a reply
//   the upload                                            ─►
//                                                         ◄─  a reply
//
// A reply is {status, type, length, location, filename, session, retry_s, framed} and its body.
// Without a length the body lasts until the end of the stream. After status 101 bytes go both ways.
// A framed body is pieces, each after its 32-bit length, and is complete only with an empty one.
// The worker trusts nothing that the front says except `address`, which only counts login attempts
// and appears in events.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct json_object;

// The front's end of a new channel, or -1.
int channel_open(int control);
// The worker's end. -1 with errno; EPIPE if the front has ended.
int channel_accept(int control);
// Later reads and writes fail after so long without progress; 0: never.
void channel_set_timeout(int channel, unsigned seconds);

bool channel_send(int channel, struct json_object *message);
// The caller's. NULL if the stream ends, times out or has no valid message.
struct json_object *channel_receive(int channel);
bool channel_write(int channel, const void *bytes, size_t length);
bool channel_read(int channel, void *bytes, size_t length);

bool channel_write_frame(int channel, const void *bytes, uint32_t length);
// As read(2) for a framed body; -1 if it is cut off. `*left` begins as 0, and is kept between
// calls.
ssize_t channel_read_framed(int channel, uint32_t *left, void *bytes, size_t capacity);

// SPDX-License-Identifier: Apache-2.0
// What `lunfs cluster serve` does on its host, by the request's member "what":
//
//   survey      answers with "nodes" (its file's section), "settings", "is_loaded" (corosync runs
//               with these nodes), and "digest" and "receiver" of key_envelope.h
//   check       fails if corosync here would refuse "nodes". With "is_next", in a reload now
//   store       writes "nodes", and the key if "keys" has an envelope under this node's ID
//   reload      has corosync reload on all hosts
//   reach       fails unless "link" is connected to all "hosts"
//   may-leave   fails if a file is open on a volume
//   leave       stops Pacemaker, and unmounts the volumes for good
//   retire      stops corosync for good; there is no answer unless it fails
#pragma once

#include <openssl/types.h>
#include <stdbool.h>
#include <stdint.h>

struct json_object;

struct host_request {
    struct json_object *request, *answer;
    uint32_t own_id;
    EVP_PKEY *receiver;
};

// False after a message.
bool host_request_run(const struct host_request *call);

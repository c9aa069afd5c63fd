// SPDX-License-Identifier: Apache-2.0
// Who may use the read-only control socket, and for which requests.
#pragma once

#include <stdbool.h>

struct control_request;

enum reader_access {
    READER_DENIED,
    READER_ALLOWED,
    READER_ALLOWED_MAY_WAIT, // its handler can wait for another node or for the LUN
};

// Whether the peer of this connection was root or a member of CONTROL_GROUP, as its primary or a
// supplementary group, when it connected. Reads /etc/group each time, so the group may be created
// after the mount. Other name services are not asked: the worker's sandbox cannot load them.
bool control_readers_is_member(int descriptor);

// Looks the request up in the allow-list. May add arguments that restrict its handler.
enum reader_access control_readers_admit(struct control_request *request);

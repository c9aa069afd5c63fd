// SPDX-License-Identifier: Apache-2.0
// The limits of lunvm-web, as docs/admin/api.md states them.
#pragma once

enum {
    WEB_HEADER_BYTES = 32 * 1024, // the memory of a connection, which has to hold its headers
    WEB_PATH_BYTES = 8 * 1024,
    WEB_BODY_BYTES = 128 * 1024,
    WEB_BODY_DEPTH = 4,
    WEB_QUERY_PARAMETERS = 16,
    WEB_TEXT_BYTES = 4096, // of one value, except the content of a file
    WEB_LIST_ITEMS = 32,

    WEB_CONNECTIONS = 256,
    WEB_CONNECTIONS_PER_ADDRESS = 64,
    WEB_WORKERS = 320, // some may hang on a volume after their connection has closed
    WEB_IDLE_S = 20,

    WEB_QUERY_S = 30, // for the command behind a GET
    WEB_WAIT_S = 60,  // the most for ?wait=
    WEB_REPLY_S = WEB_WAIT_S + 15,
    WEB_OUTPUT_BYTES = 64 * 1024 * 1024,

    WEB_TASKS_RUNNING = 64,
    WEB_TASKS_KEPT = 200,
    WEB_LISTED_FILES = 5000,
    WEB_PAGE_VMS = 1000,
    WEB_CHANGED_VMS = 100, // in one event of the stream

    WEB_SESSION_S = 12 * 3600,
    WEB_SESSIONS_PER_USER = 64,
    WEB_TOKENS_PER_USER = 100,
    WEB_PERMISSIONS_PER_USER = 64,
    WEB_PERMISSIONS_OF_GROUPS = 448, // of all together, since an account may be in all
    WEB_PERMISSIONS_PER_CALLER = WEB_PERMISSIONS_PER_USER + WEB_PERMISSIONS_OF_GROUPS,

    WEB_LOGIN_PERIOD_S = 300,
    WEB_LOGINS_PER_USER_AND_ADDRESS = 5,
    WEB_LOGINS_PER_ADDRESS = 20,
    WEB_LOGINS_IN_ALL = 1000,
    WEB_LOGINS_AT_ONCE = 4, // a password hash takes tens of megabytes
};

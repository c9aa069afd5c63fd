// SPDX-License-Identifier: Apache-2.0
// Checks a password and a one-time code within the limits of login_limit.h: at a login, and before
// users change their own credentials.
#pragma once

#include <stdbool.h>

#include "hypervisor/web/broker/request.h"

struct people;

// Checks the request's "password", and its "code" if the user has a second factor. Sets the
// caller's user, ID and stamp. On false it has refused the request; wrong credentials get `status`.
bool login_check(struct request *request, const char *typed, const struct people *people,
                 int status);

// SPDX-License-Identifier: Apache-2.0
// Which error codes of lunvm mean that a user's input was refused.
#pragma once

#include "fs/protocol/command_event.h"

// A code that is not known to be about input is a fault, so a new one causes an alert.
enum command_cause command_cause_of(int code);

// SPDX-License-Identifier: Apache-2.0
// What each subcommand of lunvm records in the event history.
#pragma once

#include "fs/protocol/command_event.h"

extern const struct command_event_row lunvm_command_rows[];

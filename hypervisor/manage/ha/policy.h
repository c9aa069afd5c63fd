// SPDX-License-Identifier: Apache-2.0
// The policies of a protected VM. Each is a parameter of the agent ocf:lunfs:vm and an option of
// `lunvm ha set`, with the same values.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct text;

enum policy_name {
    POLICY_ON_ISOLATION,
    POLICY_LUN_LOSS_TIMEOUT,
    POLICY_ON_WATCHDOG,
    POLICY_ON_PANIC,
    POLICY_MAX_RESTARTS,
    POLICY_RESTART_PERIOD,
    POLICY_READY_DELAY,
    POLICY_STOP_TIMEOUT,
    POLICIES
};

enum { POLICY_ISOLATION_RUN, POLICY_ISOLATION_SHUTDOWN, POLICY_ISOLATION_POWER_OFF };
// Of the watchdog and of a panic. IN_PLACE is "reset" and "ignore".
enum { POLICY_GUEST_RESTART, POLICY_GUEST_IN_PLACE, POLICY_GUEST_STOP };
#define POLICY_NEVER UINT64_MAX

const char *policy_parameter(enum policy_name name); // "on_isolation"
const char *policy_option(enum policy_name name);    // "on-isolation"
const char *policy_action(enum policy_name name);    // of the agent, which applies it
const char *policy_default(enum policy_name name);

// A choice, a number, or milliseconds. NULL or "" is the default. False with a sentence in `why`.
bool policy_parse(enum policy_name name, const char *text, uint64_t *value, struct text *why);
// The plain spelling of a parsed value.
void policy_format(enum policy_name name, uint64_t value, struct text *text);
// `plain` gets that spelling of `text`, or `text` itself if it is invalid.
bool policy_is_default(enum policy_name name, const char *text, struct text *plain);

// By enum model_rule_kind: as a member of JSON, and as an option.
enum { HA_RULE_KINDS = 4 };
extern const char *const ha_rule_names[HA_RULE_KINDS], *const ha_rule_options[HA_RULE_KINDS];
// A restart priority by its name, and as Pacemaker's number. Each takes either, and returns any
// other text as it is. NULL is the default.
const char *priority_name(const char *text);
const char *priority_number(const char *text);

// The index of `text` among `words`, which end with NULL, ignoring blanks and letter case; or -1.
int policy_find_word(const char *text, const char *const *words);

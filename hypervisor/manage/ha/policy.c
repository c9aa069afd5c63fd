// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/ha/policy.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "base/cli/value.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/placement/model.h"
#include "hypervisor/vm/status/run_record.h"

enum { SECOND = 1000, MINUTE = 60 * SECOND, DAY = 24 * 60 * MINUTE, CHOICES = 3 };

// The upper limits of ready_delay and stop_timeout fit into the time-outs of start and stop.
static const struct policy {
    const char *parameter, *option, *fallback;
    const char *choices[CHOICES + 1];
    uint64_t min, max;
    bool is_count, may_be_never;
} policies[POLICIES] = {
    {"on_isolation", "on-isolation", "run", .choices = {"run", "shutdown", "power-off"}},
    {"lun_loss_timeout", "lun-loss-timeout", "60s", .min = 20 * SECOND, .max = DAY,
     .may_be_never = true},
    {"on_watchdog", "on-watchdog", "restart", .choices = {"restart", "reset", "stop"}},
    {"on_panic", "on-panic", "restart", .choices = {"restart", "ignore", "stop"}},
    {"max_restarts", "max-restarts", "3", .max = RUN_CRASHES_MAX - 1, .is_count = true},
    {"restart_period", "restart-period", "1h", .min = SECOND, .max = UINT64_C(365) * DAY},
    {"ready_delay", "ready-delay", "0s", .max = 5 * MINUTE},
    {"stop_timeout", "stop-timeout", "2min", .max = 10 * MINUTE},
};

const char *policy_parameter(enum policy_name name)
{
    return policies[name].parameter;
}

const char *policy_option(enum policy_name name)
{
    return policies[name].option;
}

const char *policy_action(enum policy_name name)
{
    return name == POLICY_READY_DELAY ? "start" : name == POLICY_STOP_TIMEOUT ? "stop" : "monitor";
}

const char *policy_default(enum policy_name name)
{
    return policies[name].fallback;
}

int policy_find_word(const char *text, const char *const *words)
{
    static const char blanks[] = " \t\r\n";
    text += strspn(text, blanks);
    size_t length = strcspn(text, blanks);
    for (int i = 0; words[i] != NULL && text[length + strspn(text + length, blanks)] == '\0'; i++) {
        if (strlen(words[i]) == length && strncasecmp(words[i], text, length) == 0)
            return i;
    }
    return -1;
}

bool policy_parse(enum policy_name name, const char *text, uint64_t *value, struct text *why)
{
    const struct policy *policy = &policies[name];
    const struct value_rule rule = {.name = policy->option,
                                    .example = policy->fallback,
                                    .min = policy->min,
                                    .max = policy->max};
    if (text == NULL || *text == '\0')
        text = policy->fallback;
    if (policy->may_be_never &&
        policy_find_word(text, (const char *[]){"never", "none", NULL}) >= 0) {
        *value = POLICY_NEVER;
        return true;
    }
    if (policy->choices[0] == NULL)
        return policy->is_count ? value_parse_number(text, &rule, value, why)
                                : value_parse_duration(text, &rule, value, why);
    int choice = policy_find_word(text, policy->choices);
    if (choice < 0)
        text_fail(why, CODE_SETTING, "invalid %s '%.60s': give %s, %s or %s", policy->option, text,
                  policy->choices[0], policy->choices[1], policy->choices[2]);
    else
        *value = (uint64_t)choice;
    return choice >= 0;
}

void policy_format(enum policy_name name, uint64_t value, struct text *text)
{
    const struct policy *policy = &policies[name];
    if (value == POLICY_NEVER)
        text_add(text, "never");
    else if (policy->choices[0] != NULL)
        text_add(text, "%s", policy->choices[value]);
    else if (policy->is_count || value % SECOND != 0)
        text_add(text, "%" PRIu64 "%s", value, policy->is_count ? "" : "ms");
    else
        text_add(text, "%" PRIu64 "s", value / SECOND);
}

bool policy_is_default(enum policy_name name, const char *text, struct text *plain)
{
    uint64_t value, fallback;
    TEXT(ignored, 1); // the agent reports an invalid value
    if (!policy_parse(name, text, &value, &ignored)) {
        text_add(plain, "%s", text);
        return false;
    }
    policy_format(name, value, plain);
    return policy_parse(name, NULL, &fallback, &ignored) && value == fallback;
}

const char *const ha_rule_names[HA_RULE_KINDS] = {[MODEL_AFTER] = "after",
                                                  [MODEL_WITH] = "with",
                                                  [MODEL_APART] = "apart",
                                                  [MODEL_PREFER_APART] = "prefer_apart"};
const char *const ha_rule_options[HA_RULE_KINDS] = {[MODEL_AFTER] = "after",
                                                    [MODEL_WITH] = "with",
                                                    [MODEL_APART] = "apart",
                                                    [MODEL_PREFER_APART] = "prefer-apart"};

static const char *const priority_names[] = {"lowest",  "low",    "normal", "high",
                                             "highest", "medium", NULL};
static const char *const priority_numbers[] = {"-200", "-100", "0", "100", "200", "0", NULL};

const char *priority_number(const char *text)
{
    int index = text != NULL ? policy_find_word(text, priority_names) : -1;
    return index >= 0 ? priority_numbers[index] : text;
}

const char *priority_name(const char *text)
{
    int index = policy_find_word(text != NULL ? priority_number(text) : "0", priority_numbers);
    return index >= 0 ? priority_names[index] : text;
}

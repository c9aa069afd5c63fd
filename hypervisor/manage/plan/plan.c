// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/plan.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/power/stop.h"
#include "hypervisor/vm/vm_nics.h"

#define WORD_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
#define KEYS(...)       ((const char *const[]){__VA_ARGS__, NULL})

enum { NAME_BYTES_MAX = 64, DELAY_MS_MAX = 3600 * 1000 };

const char *const plan_side_names[PLAN_SIDES] = {"protected", "recovery"};

// --- JSON values ---------------------------------------------------------------------------------

__attribute__((format(printf, 2, 3))) static bool refuse(struct text *why, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    text_set_code(why, CODE_PLAN_INVALID);
    text_add_arguments(why, format, arguments);
    va_end(arguments);
    return false;
}

// A misspelt member would otherwise be noticed during a disaster.
static bool check_object(struct json_object *object, const char *what, const char *const *keys,
                         struct text *why)
{
    if (!json_object_is_type(object, json_type_object))
        return refuse(why, "%s is missing or is not a JSON object", what);
    json_object_object_foreach(object, name, value)
    {
        size_t i = 0;
        (void)value;
        while (keys[i] != NULL && strcmp(keys[i], name) != 0)
            i++;
        if (keys[i] != NULL)
            continue;
        text_fail(why, CODE_PLAN_INVALID, "%s has the unknown member '%.60s'; use", what, name);
        for (i = 0; keys[i] != NULL; i++)
            text_add(why, "%s %s", i > 0 ? "," : "", keys[i]);
        return false;
    }
    return true;
}

// A string or a whole number; NULL for anything else.
static const char *text_of(struct json_object *value)
{
    const char *text = json_object_get_string(value);
    bool is_string = json_object_is_type(value, json_type_string) &&
                     strlen(text) == (size_t)json_object_get_string_len(value);
    return is_string || json_object_is_type(value, json_type_int) ? text : NULL;
}

static bool read_optional(struct json_object *object, const char *key, const char **text,
                          struct text *why)
{
    struct json_object *value = json_object_object_get(object, key);
    *text = text_of(value);
    return value == NULL || *text != NULL || refuse(why, "%s must be a string", key);
}

// A missing list is empty.
static bool read_list(struct json_object *object, const char *key, size_t count_max,
                      struct json_object **list, size_t *count, struct text *why)
{
    *list = json_object_object_get(object, key);
    *count = 0;
    if (*list != NULL && !json_object_is_type(*list, json_type_array))
        return refuse(why, "%s must be a list in [ ]", key);
    *count = *list != NULL ? json_object_array_length(*list) : 0;
    return *count <= count_max || refuse(why, "%s has more than %zu entries", key, count_max);
}

static bool is_word(const char *text, const char *characters)
{
    return text != NULL && text[0] != '\0' && text[0] != '-' &&
           text[strspn(text, characters)] == '\0';
}

// --- sites and settings --------------------------------------------------------------------------

static bool read_site(struct plan *plan, enum plan_side side, struct text *why)
{
    const char *name = plan_side_names[side];
    struct plan_address *site = &plan->sites[side];
    struct json_object *object = json_object_object_get(plan->json, name), *hosts;
    if (!check_object(object, name, KEYS("hosts", "volume", "user", "ssh_config"), why) ||
        !read_list(object, "hosts", PLAN_HOSTS_MAX, &hosts, &site->host_count, why) ||
        !read_optional(object, "volume", &site->volume, why) ||
        !read_optional(object, "user", &site->user, why) ||
        !read_optional(object, "ssh_config", &site->ssh_config, why))
        return false;
    if (site->host_count == 0)
        return refuse(why, "%s needs hosts, the names by which ssh reaches that site", name);
    for (size_t i = 0; i < site->host_count; i++) {
        site->hosts[i] = text_of(json_object_array_get_idx(hosts, i));
        if (!is_word(site->hosts[i], WORD_CHARACTERS))
            return refuse(why, "%s: invalid host %.80s: use a name or an IPv4 address", name,
                          json_object_to_json_string(json_object_array_get_idx(hosts, i)));
    }
    if (site->user != NULL && !is_word(site->user, WORD_CHARACTERS))
        return refuse(why, "%s: invalid user '%.60s'", name, site->user);
    if (site->ssh_config != NULL && site->ssh_config[0] != '/')
        return refuse(why, "%s: ssh_config must be an absolute path", name);
    if (site->volume == NULL || site->volume[0] != '/' || strlen(site->volume) >= PLAN_PATH_BYTES)
        return refuse(why, "%s needs volume, the mount point at that site, such as \"/vm\"", name);
    return true;
}

static bool read_setting(struct json_object *object, const char *key,
                         bool (*parse)(const char *, const struct value_rule *, uint64_t *,
                                       struct text *),
                         const char **text, uint64_t *value, struct text *why)
{
    return read_optional(object, key, text, why) &&
           (*text == NULL || parse(*text, &(struct value_rule){.name = key}, value, why));
}

// --- groups --------------------------------------------------------------------------------------

// Hidden names belong to lunfs and lunvm, and ".." would leave the volume.
static bool is_plain_path(const char *path)
{
    return path[0] != '\0' && path[0] != '/' && path[0] != '.' && strstr(path, "/.") == NULL &&
           strstr(path, "//") == NULL;
}

static bool add_member(struct plan *plan, const char *name, bool is_vm, struct text *why)
{
    if (plan->member_count == PLAN_MEMBERS_MAX)
        return refuse(why, "a plan has at most %d VMs and directories", PLAN_MEMBERS_MAX);
    if (name == NULL)
        return refuse(why, "vms and directories must be lists of strings");
    struct plan_member *member = &plan->members[plan->member_count];
    struct text path;
    *member = (struct plan_member){.name = name, .is_vm = is_vm};
    text_init(&path, member->path, sizeof(member->path));
    const char *below = strncmp(name, "./", 2) == 0 ? name + 2 : name;
    text_add(&path, "%s%s", is_vm && strchr(name, '/') == NULL ? "vms/" : "", below);
    if (path.truncated || !is_plain_path(below))
        return refuse(why,
                      "invalid %s '%.100s': use a path of less than %d bytes that is relative to "
                      "the volume and has no hidden part",
                      is_vm ? "VM" : "directory", name, PLAN_PATH_BYTES);
    if (path.bytes[path.length - 1] == '/')
        path.bytes[path.length - 1] = '\0';
    for (const struct plan_member *other = plan->members; other < member; other++) {
        if (path_is_within(member->path, other->path) || path_is_within(other->path, member->path))
            return refuse(why, "'%s' and '%s' are the same directory, or one contains the other",
                          other->name, name);
    }
    plan->member_count++;
    return true;
}

static bool add_members(struct plan *plan, struct json_object *group, bool are_vms,
                        struct text *why)
{
    struct json_object *list;
    size_t count;
    bool is_valid =
        read_list(group, are_vms ? "vms" : "directories", PLAN_MEMBERS_MAX, &list, &count, why);
    for (size_t i = 0; is_valid && i < count; i++)
        is_valid = add_member(plan, text_of(json_object_array_get_idx(list, i)), are_vms, why);
    return is_valid;
}

static bool read_group(struct plan *plan, struct json_object *object, struct plan_group *group,
                       struct text *why)
{
    static const struct value_rule delay_rule = {.name = "delay", .max = DELAY_MS_MAX};
    const char *delay;
    group->first = plan->member_count;
    if (!check_object(object, "a group", KEYS("name", "vms", "directories", "delay", "start"),
                      why) ||
        !read_optional(object, "name", &group->name, why) ||
        !read_optional(object, "delay", &delay, why) ||
        (delay != NULL && !value_parse_duration(delay, &delay_rule, &group->delay_ms, why)) ||
        !add_members(plan, object, false, why) || !add_members(plan, object, true, why))
        return false;
    group->end = plan->member_count;
    struct json_object *start = json_object_object_get(object, "start");
    if (start != NULL && !json_object_is_type(start, json_type_boolean))
        return refuse(why, "start must be true or false");
    group->starts = start == NULL || json_object_get_boolean(start);
    if (group->name == NULL)
        return refuse(why, "a group needs a name");
    return group->end > group->first ||
           refuse(why, "group '%.60s' has neither vms nor directories", group->name);
}

static bool read_groups(struct plan *plan, struct text *why)
{
    struct json_object *list;
    bool is_valid =
        read_list(plan->json, "groups", PLAN_MEMBERS_MAX, &list, &plan->group_count, why) &&
        (plan->group_count > 0 || refuse(why, "a plan needs at least one entry in groups"));
    for (size_t i = 0; is_valid && i < plan->group_count; i++)
        is_valid = read_group(plan, json_object_array_get_idx(list, i), &plan->groups[i], why);
    return is_valid;
}

// --- networks ------------------------------------------------------------------------------------

bool plan_connect_nic(struct card_options *card, char network[PLAN_NETWORK_BYTES], struct text *why)
{
    struct card_options parsed;
    if (!vm_nic_parse(&parsed, network, why))
        return false;
    if (!memory_is_zero(parsed.mac, sizeof(parsed.mac)) || parsed.model != CARD_VIRTIO ||
        parsed.mtu != 0 || parsed.queues != 0 || parsed.is_link_down || parsed.slot != 0)
        return refuse(why, "a network of a plan has only bridge and vlan, or a tap device");
    card->tap = parsed.tap;
    card->vlan = parsed.vlan;
    text_copy(card->bridge, sizeof(card->bridge), parsed.bridge);
    return true;
}

static bool read_network(struct json_object *pair, const char *key,
                         char network[PLAN_NETWORK_BYTES], struct text *why)
{
    const char *text = text_of(json_object_object_get(pair, key));
    struct card_options card = {.tap = NULL};
    char copy[PLAN_NETWORK_BYTES];
    struct text spelling;
    if (text == NULL || text[0] == '\0' || strlen(text) >= sizeof(copy))
        return refuse(why, "each entry of networks needs %s, such as \"bridge=br0,vlan=20\"", key);
    text_copy(copy, sizeof(copy), text);
    if (!plan_connect_nic(&card, copy, why))
        return false;
    text_init(&spelling, network, PLAN_NETWORK_BYTES);
    card_add_network(&spelling, &card);
    return true;
}

static bool read_pair(struct plan *plan, struct json_object *object, struct plan_network *pair,
                      struct text *why)
{
    if (!check_object(object, "an entry of networks", KEYS("protected", "recovery", "test"), why) ||
        !read_network(object, "protected", pair->at[PLAN_PROTECTED], why) ||
        !read_network(object, "recovery", pair->at[PLAN_RECOVERY], why) ||
        (json_object_object_get(object, "test") != NULL &&
         !read_network(object, "test", pair->test, why)))
        return false;
    return plan_find_network(plan, PLAN_PROTECTED, pair->at[PLAN_PROTECTED]) == pair ||
           refuse(why, "the network %s is mapped twice", pair->at[PLAN_PROTECTED]);
}

static bool read_networks(struct plan *plan, struct text *why)
{
    struct json_object *list;
    bool is_valid =
        read_list(plan->json, "networks", PLAN_NETWORKS_MAX, &list, &plan->network_count, why);
    for (size_t i = 0; is_valid && i < plan->network_count; i++)
        is_valid = read_pair(plan, json_object_array_get_idx(list, i), &plan->networks[i], why);
    for (size_t i = 0; is_valid && i < plan->network_count; i++) {
        const char *test = plan->networks[i].test;
        if (plan_find_network(plan, PLAN_PROTECTED, test) != NULL ||
            plan_find_network(plan, PLAN_RECOVERY, test) != NULL)
            return refuse(why, "the test network %s is also a production network", test);
    }
    return is_valid;
}

const struct plan_network *plan_find_network(const struct plan *plan, enum plan_side side,
                                             const char *network)
{
    for (size_t i = 0; i < plan->network_count; i++) {
        if (strcmp(plan->networks[i].at[side], network) == 0)
            return &plan->networks[i];
    }
    return NULL;
}

// --- the whole plan ------------------------------------------------------------------------------

static bool parse_json(struct plan *plan, const char *text, struct text *why)
{
    static const char byte_order_mark[] = "\xef\xbb\xbf";
    if (strncmp(text, byte_order_mark, strlen(byte_order_mark)) == 0)
        text += strlen(byte_order_mark);
    struct json_parsed parsed = json_parse(text, strlen(text) + 1, JSON_TOKENER_DEFAULT_DEPTH, 0);
    plan->json = parsed.value;
    return parsed.error == json_tokener_success ||
           refuse(why, "line %u: %s", parsed.line, json_tokener_error_desc(parsed.error));
}

struct plan *plan_parse(const char *text, struct text *why)
{
    struct plan *plan = memory_new(sizeof(*plan));
    const char *timeout;
    uint64_t checked; // lunfs gets these settings as text
    plan->shutdown_timeout_ms = STOP_TIMEOUT_MS;
    if (parse_json(plan, text, why) &&
        check_object(plan->json, "the plan",
                     KEYS("protected", "recovery", "groups", "networks", "interval", "keep",
                          "bandwidth", "shutdown_timeout"),
                     why) &&
        read_site(plan, PLAN_PROTECTED, why) && read_site(plan, PLAN_RECOVERY, why) &&
        read_setting(plan->json, "interval", value_parse_duration, &plan->interval, &checked,
                     why) &&
        read_setting(plan->json, "keep", value_parse_number, &plan->keep, &checked, why) &&
        read_setting(plan->json, "bandwidth", value_parse_rate, &plan->bandwidth, &checked, why) &&
        read_setting(plan->json, "shutdown_timeout", value_parse_duration, &timeout,
                     &plan->shutdown_timeout_ms, why) &&
        read_groups(plan, why) && read_networks(plan, why))
        return plan;
    plan_free(plan);
    return NULL;
}

struct plan *plan_read(int file, struct text *why)
{
    CLEANUP_FREE char *text = memory_new(PLAN_FILE_BYTES_MAX + 2);
    size_t length = 0;
    ssize_t count = 1;
    while (count > 0 && length <= PLAN_FILE_BYTES_MAX) {
        count = read(file, text + length, PLAN_FILE_BYTES_MAX + 1 - length);
        length += count > 0 ? (size_t)count : 0;
    }
    if (count < 0)
        text_fail(why, code_of_errno(errno), "%s", strerror(errno));
    else if (length > PLAN_FILE_BYTES_MAX)
        text_fail(why, CODE_PLAN_INVALID, "a plan has at most %d KiB", PLAN_FILE_BYTES_MAX >> 10);
    else if (strlen(text) != length)
        text_fail(why, CODE_PLAN_INVALID, "the file is not UTF-8 text");
    else
        return plan_parse(text, why);
    return NULL;
}

void plan_free(struct plan *plan)
{
    for (size_t i = 0; plan != NULL && i < plan->member_count; i++) {
        free(plan->members[i].directory);
        free(plan->members[i].conflict);
        free(plan->members[i].peer);
    }
    if (plan != NULL)
        json_object_put(plan->json);
    free(plan);
}

bool plan_check_name(const char *name, struct text *why)
{
    return (is_word(name, WORD_CHARACTERS) && name[0] != '.' && strlen(name) <= NAME_BYTES_MAX) ||
           refuse(why, "invalid plan name '%.80s': use up to %d letters, digits, '.', '_' and '-'",
                  name, NAME_BYTES_MAX);
}

bool plan_has_member(const struct plan *plan, const char *path)
{
    for (size_t i = 0; i < plan->member_count; i++) {
        if (path_is_within(path, plan->members[i].path))
            return true;
    }
    return false;
}

struct plan_member *plan_find_member(struct plan *plan, const char *path)
{
    for (size_t i = 0; i < plan->member_count; i++) {
        if (strcmp(plan->members[i].path, path) == 0)
            return &plan->members[i];
    }
    return NULL;
}

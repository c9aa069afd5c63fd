// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/power/host_steps.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/host/clock.h"
#include "base/host/draft.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/link/members.h"
#include "hypervisor/link/network.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/cluster/starter.h"
#include "hypervisor/manage/host/host_shutdown.h"
#include "hypervisor/manage/host/local_tolerance.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/manage/memory/overcommit.h"
#include "hypervisor/operations/power/host_guests.h"
#include "hypervisor/operations/subcommand.h"
#include "hypervisor/vm/log/vm_log.h"

#define HOST_STATE "/var/lib/lunvm-web"
#define REVOKED    "revoked-token-" // then its ID

enum { LEAVE_MS = 120000, LOOK_EVERY_US = 100000, STEP_MS = 90000000, WHY_BYTES = 2 * PATH_MAX };

static bool do_nothing(const char *argument, struct text *why)
{
    (void)argument;
    (void)why;
    return true;
}

static bool close_host(const char *argument, struct text *why)
{
    (void)argument;
    bool is_closed = host_shutdown_begin();
    if (!is_closed)
        text_fail(why, CODE_HOST_STEP, "cannot record the shutdown in " VM_RUN);
    return is_closed;
}

// The log of the shutdown is the reason for a failure. The child outlives the host that has asked.
static bool clear_host(struct vm *none, void *timeout, const struct remarks *remarks,
                       struct text *why)
{
    const struct value_rule rule = {.name = "--timeout", .example = HOST_SHUTDOWN_DEFAULT_TIME};
    bool is_default = strcmp(timeout, HOST_SHUTDOWN_DEFAULT_TIME) == 0;
    uint64_t timeout_ms;
    (void)none, (void)remarks;
    if (!value_parse_duration(timeout, &rule, &timeout_ms, why))
        return false;
    CLEANUP_CHILD struct child child;
    int result = child_fork(&child, &(struct child_options){.errors = CHILD_CAPTURED});
    if (result != 0)
        return failure(why, CODE_HOST_RESOURCES, "cannot start a process: %s", strerror(-result));
    if (child.pid == 0) {
        vm_log_begin();
        _exit(!host_guests_stop(timeout_ms, is_default ? HOST_SHUTDOWN_MS_MAX - timeout_ms : 0));
    }
    child_wait(&child, CHILD_NO_LIMIT);
    if (child.status != 0 && !relay_child_errors(&child, &(struct code_set){.count = 0}, why))
        text_fail(why, CODE_PROGRAM_FAILED, "the shutdown of its VMs was killed");
    return child.status == 0;
}

static bool shut_down(const char *timeout, struct text *why)
{
    return subcommand_run(
        &(struct subcommand){"host shutdown", .work = clear_host, .context = (void *)timeout}, why);
}

static enum mount_state state_of(const char *volume)
{
    struct mount_health health;
    mount_health_read(volume, &health);
    return health.state;
}

// The daemon leaves the cluster after umount has returned.
static bool unmount_volume(const char *volume, struct text *why)
{
    if (state_of(volume) != MOUNT_ABSENT &&
        !command_run((const char *[]){"umount", "--", volume, NULL}, NULL, NULL, why))
        return false;
    for (uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + LEAVE_MS;
         clock_now_ms(CLOCK_MONOTONIC) < deadline_ms; usleep(LOOK_EVERY_US)) {
        if (state_of(volume) == MOUNT_ABSENT)
            return true;
    }
    text_fail(why, CODE_HOST_STEP, "the daemon of %s has not ended", volume);
    return false;
}

// Through systemd, or the daemon would end with this service.
static bool mount_volume(const char *volume, struct text *why)
{
    const char *const known[] = {"findmnt",      "--fstab", "--types=lunfs",
                                 "--mountpoint", volume,    NULL};
    const char *const by_systemd[] = {"systemctl", "start", "--", volume, NULL};
    const char *const directly[] = {"mount", "--target", volume, NULL};
    TEXT(ignored, 1); // findmnt fails if there is no entry, which is reported below
    if (state_of(volume) != MOUNT_ABSENT)
        return true;
    if (volume[0] != '/' || !command_run(known, NULL, NULL, &ignored)) {
        text_fail(why, CODE_NO_VOLUME, "/etc/fstab has no lunfs volume at %s", volume);
        return false;
    }
    return command_run(access("/run/systemd/system", F_OK) == 0 ? by_systemd : directly, NULL, NULL,
                       why);
}

static bool mark_tolerance(const char *name, bool is_enabled, struct text *why)
{
    TEXT(folder, PATH_MAX);
    text_add(&folder, VM_RUN "/%s", basename(name));
    bool is_done = local_tolerance_mark(folder.bytes, is_enabled);
    if (!is_done)
        text_fail(why, CODE_HOST_STEP, "%s: %s", folder.bytes, strerror(errno));
    return is_done;
}

static bool enable_tolerance(const char *name, struct text *why)
{
    return mark_tolerance(name, true, why);
}

static bool disable_tolerance(const char *name, struct text *why)
{
    return mark_tolerance(name, false, why);
}

static bool quit_standby(const char *name, struct text *why)
{
    TEXT(folder, PATH_MAX);
    text_add(&folder, VM_RUN "/%s", basename(name));
    return !local_vm_is_standby(folder.bytes) || local_vm_power_off(folder.bytes, why);
}

// Whether it listens in the end is for the caller to find out.
static bool fail_at(const char *path, struct text *why)
{
    return failure(why, code_of_errno(errno), "%s: %s", path, strerror(errno));
}

// The mark outlasts a reboot, because another host's copy may.
bool host_step_mark_revoked(const char *id, struct text *why)
{
    TEXT(name, NAME_MAX);
    text_add(&name, REVOKED "%s", basename(id));
    if (mkdir(HOST_STATE, S_IRWXU) != 0 && errno != EEXIST)
        return fail_at(HOST_STATE, why);
    CLEANUP_CLOSE int folder = open(HOST_STATE, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return (folder >= 0 && draft_replace(folder, name.bytes,
                                         &(struct draft_content){"", 0, .mode = S_IRUSR}) == 0) ||
           fail_at(HOST_STATE, why);
}

static bool check_not_revoked(const char *id, struct text *why)
{
    TEXT(path, PATH_MAX);
    text_add(&path, HOST_STATE "/" REVOKED "%s", basename(id));
    if (access(path.bytes, F_OK) == 0)
        return failure(why, CODE_PERMISSION, "the token is revoked");
    return errno == ENOENT || fail_at(path.bytes, why);
}

static bool use_overcommit(const char *, struct text *why)
{
    return overcommit_refresh(&(uint64_t){0}, why);
}

static bool use_network(const char *argument, struct text *why)
{
    enum { LISTEN_MS = 10000 };
    static struct nodes nodes;
    char address[INET6_ADDRSTRLEN];
    TEXT(ignored, 1); // it only waits; the caller finds out the result
    (void)argument;
    if (!network_refresh(why) || !nodes_read(&nodes, why))
        return false;
    const struct network network = network_recall();
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + LISTEN_MS;
    while (network_find_own(&network, address, &ignored) &&
           !network_probe(&network, nodes.each[nodes.own].name, address, &ignored) &&
           clock_now_ms(CLOCK_MONOTONIC) < deadline_ms)
        usleep(LOOK_EVERY_US);
    return true;
}

static const struct step {
    const char *name;
    bool (*run)(const char *argument, struct text *why);
} steps[] = {
    {"ready", do_nothing},       {"close", close_host},          {"shutdown", shut_down},
    {"unmount", unmount_volume}, {"mount", mount_volume},        {"resume", starter_start_host},
    {"ft-on", enable_tolerance}, {"ft-off", disable_tolerance},  {"ft-quit", quit_standby},
    {"network", use_network},    {"overcommit", use_overcommit}, {"revoke", host_step_mark_revoked},
    {"vouch", check_not_revoked}};

// NULL if there is no such step.
static struct json_object *take_step(const char *name, const char *argument)
{
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        if (strcmp(steps[i].name, name) != 0)
            continue;
        struct json_object *result = json_object_new_object();
        TEXT(why, WHY_BYTES);
        if (!steps[i].run(argument, &why))
            host_request_add_error(result, &why);
        return result;
    }
    return NULL;
}

struct json_object *host_step_answer(struct json_object *request)
{
    return take_step(json_text(request, "what"), json_text(request, "argument"));
}

// --- all hosts -----------------------------------------------------------------------------------

struct order {
    const char *host; // NULL: this one
    const char *step, *argument;
};

static struct json_object *give(const void *context)
{
    const struct order *order = context;
    if (order->host == NULL)
        return take_step(order->step, order->argument);
    struct json_object *result = json_object_new_object();
    TEXT(why, WHY_BYTES);
    if (!host_request_step(order->host, order->step, order->argument, &why))
        host_request_add_error(result, &why);
    return result;
}

void host_step_quit_standby(struct json_object *answer, const char *folder)
{
    enum { QUIT_MS = 5000 };
    const char *name = basename(folder), *inode = strrchr(name, '-');
    TEXT(usual, NAME_MAX + 1); // no standby runs aside (vm_run_name)
    text_add(&usual, "%.*s", inode != NULL ? (int)(inode - name + strcspn(inode, ".")) : NAME_MAX,
             name);
    const struct order order = {json_text_or(answer, "standby", NULL), "ft-quit", usual.bytes};
    if (order.host != NULL)
        json_object_put(background_run(give, &order, QUIT_MS));
}

bool host_step_run_everywhere(const char *step, const char *argument, struct text *why)
{
    static struct nodes nodes;
    struct background jobs[NODES_MAX] = {0};
    struct members members;
    const char *separator = "";
    if (!nodes_read(&nodes, why))
        return false;
    members_read(&members);
    // With two_node, the host that was fenced keeps its quorum.
    bool has_majority = 2 * (unsigned)__builtin_popcountll(members.online) > nodes.count;
    if ((!members.is_quorate && strcmp(step, "ready") == 0) ||
        (!has_majority && strcmp(step, "vouch") == 0)) {
        text_fail(why, CODE_NO_CLUSTER,
                  "this host has no quorum, and cannot reach the others; see `lunfs nodes`");
        return false;
    }
    for (unsigned i = 0; i < nodes.count; i++) {
        const struct order order = {i != nodes.own ? nodes.each[i].name : NULL, step, argument};
        if ((members.online >> i & 1) != 0)
            background_begin(&jobs[i], give, &order);
    }
    for (unsigned i = 0; i < nodes.count; i++) {
        if ((members.online >> i & 1) == 0)
            continue;
        struct json_object *result =
            background_end(&jobs[i], clock_now_ms(CLOCK_MONOTONIC) + STEP_MS);
        const char *error = json_text_or(result, "error", NULL);
        if (result == NULL || error != NULL) {
            text_fail(why, result != NULL ? host_request_code_of(result) : CODE_HOST_SILENT,
                      "%s%s: %s", separator, nodes.each[i].name,
                      error != NULL ? error : "no answer");
            separator = "; ";
        }
        json_object_put(result);
    }
    return *separator == '\0';
}

// SPDX-License-Identifier: Apache-2.0
// A node's policy for memory: it asks its machines what they need, and sets their balloons
// (hypervisor/manage/memory/shares.h). It keeps nothing from one look to the next.
#include <glob.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/manage/memory/pool.h"
#include "hypervisor/manage/memory/shares.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/status/run_folder.h"

enum { LOOK_EVERY_S = 2 };

// A keeper that receives its machine does not answer.
static bool call(const char *path, const char *command, struct json_object *arguments,
                 struct json_object **result)
{
    const struct timeval patience = {.tv_sec = LOOK_EVERY_S};
    TEXT(ignored, 100); // the caller is told of the failure
    int socket = local_socket_connect(path);
    if (socket < 0)
        return false;
    setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    return control_call(socket, command, arguments, result, &ignored);
}

// Returns what it has. One without a balloon's driver, or that was given more by hand, keeps that,
// and so does a standby.
static uint64_t ask(const char *path, struct memory_claim *claim)
{
    struct json_object *answer = NULL;
    TEXT(folder, PATH_MAX);
    text_add(&folder, "%.*s", (int)(strrchr(path, '/') - path), path);
    if (local_vm_is_standby(folder.bytes)) {
        uint64_t all = memory_pool_standby_bytes(folder.bytes);
        *claim = (struct memory_claim){.reserved_bytes = all, .limit_bytes = all, .shares = 1};
        return all;
    }
    call(path, "query-balloon", NULL, &answer);
    struct json_object *statistics = json_object_object_get(answer, "statistics");
    uint64_t has = json_number(answer, "actual"),
             available = json_number(statistics, "available-memory");
    bool is_fixed =
        json_number(statistics, "total-memory") == 0 || has > json_number(answer, "memory_bytes");
    *claim = (struct memory_claim){
        .reserved_bytes = is_fixed ? has : json_number(answer, "reserved_bytes"),
        .limit_bytes = is_fixed ? has : json_number(answer, "limit_bytes"),
        .needed_bytes = available < has ? has - available : has,
        .shares = is_fixed ? 1 : json_number(answer, "shares"),
    };
    json_object_put(answer);
    return has;
}

// What a guest has told is as old as the last look, and it has lent more since: so it is asked for
// a quarter of the way at a time, and gets back all at once.
static void set_balloon(const char *path, uint64_t has, uint64_t given)
{
    enum { NEAR_BYTES = 16 << 20 };
    struct json_object *arguments = json_object_new_object();
    uint64_t value = has > given + NEAR_BYTES ? has - (has - given) / 4 : given;
    json_add_number(arguments, "value", value);
    call(path, "balloon", arguments, NULL);
    json_object_put(arguments);
}

// Returns how much is missing.
static uint64_t look(void)
{
    glob_t found;
    run_folders_glob("/control", &found);
    CLEANUP_FREE struct memory_claim *claims = memory_new((found.gl_pathc + 1) * sizeof(*claims));
    CLEANUP_FREE uint64_t *has = memory_new((found.gl_pathc + 1) * sizeof(*has));
    for (size_t i = 0; i < found.gl_pathc; i++)
        has[i] = ask(found.gl_pathv[i], &claims[i]);
    uint64_t pool = memory_pool_bytes(), all = memory_divide(claims, found.gl_pathc, pool);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        if (claims[i].given_bytes != has[i])
            set_balloon(found.gl_pathv[i], has[i], claims[i].given_bytes);
    }
    globfree(&found);
    return all > pool ? all - pool : 0;
}

static int run_balance(const struct cli_call *call)
{
    struct tool_options options;
    TEXT(why, 300);
    int status = tool_parse(call, &options);
    if (status >= 0)
        return status;
    if (!memory_pool_set(options.pool_bytes, &why))
        return tool_fail_why(CODE_HOST_STEP, &why);
    vm_log_begin();
    vm_log("the memory pool for VMs on this node is %" PRIu64 " MiB", memory_pool_bytes() >> 20);
    for (bool was_short = false;; sleep(LOOK_EVERY_S)) {
        uint64_t missing = look();
        if (missing > 0 && !was_short)
            tool_fail(CODE_NO_MEMORY,
                      "the VMs need %" PRIu64
                      " MiB more than this node's pool, so the host may swap; migrate or stop a VM",
                      missing >> 20);
        was_short = missing > 0;
    }
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option balance_options[] = {
    {.name = "pool",
     .value = "SIZE",
     .id = TOOL_OPTION_POOL,
     .help = "Memory for all VMs together (default: 90% of the host's)"},
    {0},
};

const struct cli_command tool_balance_command = {
    .name = "balance",
    .summary = "Divide the memory of this node among its VMs",
    .notes = "Runs until it is stopped.",
    .examples = "systemctl enable --now lunvm-balance\n",
    .options = {balance_options},
    .run = run_balance,
};

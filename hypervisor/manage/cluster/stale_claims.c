// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/stale_claims.h"

#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/members.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/status/run_record.h"

enum { ANSWER_MS = 3000 };

struct question {
    const char *host, *directory;
};

static struct json_object *ask(const void *context)
{
    const struct question *question = context;
    host_request_release(question->host, question->directory);
    return NULL;
}

void stale_claims_ask_last_host(const struct vm *vm)
{
    static struct nodes nodes;
    struct run_record record;
    struct members members;
    TEXT(ignored, 1); // without corosync, there is no other host to ask
    run_record_read(vm, &record);
    if (record.end != RUN_OPEN || !nodes_read(&nodes, &ignored))
        return;
    unsigned host = nodes_find_host(&nodes, record.node);
    members_read(&members);
    if (host != NODES_MAX && host != nodes.own && (members.online >> host & 1) != 0)
        background_run(ask, &(struct question){nodes.each[host].name, vm->directory}, ANSWER_MS);
}

static bool has_instance(const struct vm *vm)
{
    CLEANUP_PATHS struct paths folders = {.count = 0};
    local_standbys_list(&folders); // first, so that one that takes over is not missed
    local_vms_list(&folders);
    for (size_t i = 0; i < folders.count; i++) {
        if (local_vm_is_named(folders.each[i], vm->directory))
            return true;
    }
    return false;
}

// False also if the daemon does not say.
static bool is_unserved(const char *disk)
{
    struct stat status;
    struct json_object *answer =
        program_ask((const char *[]){"lunfs", "export", "list", "--json", disk, NULL});
    struct json_object *rows = json_object_object_get(answer, "exports");
    bool is_free = rows != NULL && stat(disk, &status) == 0;
    for (size_t i = 0; is_free && i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        is_free = json_number(row, "inode") != status.st_ino;
    }
    json_object_put(answer);
    return is_free;
}

void stale_claims_release(const char *directory)
{
    static struct vm vm;
    TEXT(ignored, 1); // the host that asks loads it too
    if (directory == NULL || directory[0] != '/' || !vm_load(&vm, directory, &ignored))
        return;
    for (unsigned i = 0; i < vm.disk_count && !vm_is_saved(&vm) && !has_instance(&vm); i++) {
        TEXT(why, 2 * PATH_MAX);
        if (is_unserved(vm.disks[i]) &&
            !command_run((const char *[]){"lunfs", "export", "delete", vm.disks[i], NULL}, NULL,
                         NULL, &why))
            vm_log("cannot release %s for another host: %s", vm.disks[i], why.bytes);
    }
    vm_unload(&vm);
}

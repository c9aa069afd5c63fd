// SPDX-License-Identifier: Apache-2.0
// Opens the datastore, makes sure that no host uses it, and prints the checksums at the end.
#include "hypervisor/tool/import/import_vmfs.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/storage/vmfs/copy.h"
#include "hypervisor/storage/vmfs/device.h"
#include "hypervisor/tool/tool.h"

enum { WATCH_STEP_MS = 250 };

// --- the command line ----------------------------------------------------------------------------

static bool is_among(const char *word, const char *const *words)
{
    while (*words != NULL && strcmp(*words, word) != 0)
        words++;
    return *words != NULL;
}

bool import_vmfs_makes_no_vm(const struct cli_call *call)
{
    return cli_has(call, "vmfs") &&
           (call->operand_count < 2 || cli_has(call, "files") || cli_has(call, "extract"));
}

static bool is_warm(const struct cli_call *call)
{
    return cli_has(call, "warm") || cli_has(call, "finish");
}

static int check_call(const struct cli_call *call)
{
    static const char *const algorithms[] = {"sha256", "sha1", "md5", "none", NULL};
    const char *algorithm = cli_value(call, "checksum");
    if (call->operand_count > 2)
        return tool_refuse("unexpected '%s': give the device and one VM", call->operands[2]);
    if (cli_has(call, "extract") && call->operand_count < 2)
        return tool_refuse("name the file or directory to extract after the device; / is all");
    if (algorithm != NULL && !is_among(algorithm, algorithms))
        return tool_refuse("invalid --checksum '%s' (sha256, sha1, md5 or none)", algorithm);
    return TOOL_EXIT_OK;
}

// --- checksums -----------------------------------------------------------------------------------

bool datastore_copy(struct datastore *datastore, const char *path, int descriptor)
{
    char checksum[VMFS_CHECKSUM_TEXT_BYTES];
    if (!vmfs_copy(&datastore->vmfs, path, descriptor, datastore->algorithm, checksum))
        return false;
    if (datastore->algorithm == NULL)
        return true;
    struct json_object *entry = json_object_new_object();
    json_add_text(entry, "path", path);
    json_add_text(entry, "algorithm", datastore->algorithm);
    json_add_text(entry, "checksum", checksum);
    json_object_array_add(datastore->checksums, entry);
    return true;
}

// The lines are those that the command prints on ESXi, so that diff(1) can compare them.
static void show_checksums(const struct datastore *datastore)
{
    size_t count = json_object_array_length(datastore->checksums);
    if (count == 0 || tool_outcome_add("checksums", json_object_get(datastore->checksums)))
        return;
    escape_printf("Compare with `%ssum FILE` in /vmfs/volumes/%s on ESXi:\n", datastore->algorithm,
                  datastore->vmfs.uuid);
    for (size_t i = 0; i < count; i++) {
        struct json_object *entry = json_object_array_get_idx(datastore->checksums, i);
        escape_printf("%s  %s\n", json_text_or(entry, "checksum", NULL),
                      json_text_or(entry, "path", NULL));
    }
}

// --- the datastore -------------------------------------------------------------------------------

int datastore_fail(const struct datastore *datastore)
{
    return tool_fail(CODE_SOURCE, "%s: %s", datastore->device, datastore->vmfs.error);
}

// The LUN cannot tell a crashed host from one that has lost its paths and will be back, so that
// takes the administrator's word. A host that is simply running is caught in spite of it.
static bool check_heartbeats(struct vmfs *vmfs, bool are_hosts_fenced)
{
    unsigned watch_ms = vmfs->lease_ms + vmfs->lease_ms / 4;
    TEXT(hosts, 512);
    if (vmfs_heartbeats_describe(vmfs, &hosts) == 0)
        return true;
    if (!are_hosts_fenced)
        return vmfs_fail(vmfs,
                         "the datastore has a live heartbeat of %s. Unmount it on every ESXi host. "
                         "If a host has crashed, power it off or take the LUN away from it, and "
                         "give --hosts-fenced",
                         hosts.bytes);
    escape_fprintf(stderr, "Watching the heartbeat of %s for %u s.\n", hosts.bytes,
                   (watch_ms + 999) / 1000);
    for (unsigned waited_ms = 0; waited_ms < watch_ms; waited_ms += WATCH_STEP_MS) {
        poll(NULL, 0, WATCH_STEP_MS);
        if (!vmfs_heartbeats_verify_unchanged(vmfs))
            return false;
    }
    tool_say_warning(
        "Warning: %s did not unmount the datastore. Its journal is not replayed, so its last "
        "changes may be missing.",
        hosts.bytes);
    return true;
}

static void describe(const struct vmfs *vmfs)
{
    struct json_object *object = json_object_new_object();
    TEXT(size, 32);
    json_add_text(object, "label", vmfs->label);
    json_add_text(object, "uuid", vmfs->uuid);
    json_add_number(object, "version", vmfs->version);
    json_add_number(object, "bytes", vmfs->bytes);
    text_add_size(&size, vmfs->bytes);
    if (!tool_outcome_add("datastore", object))
        escape_printf("Datastore %s: VMFS %u, %s, UUID %s\n", vmfs->label, vmfs->version,
                      size.bytes, vmfs->uuid);
}

static int run(struct datastore *datastore, const struct cli_call *call)
{
    const char *path = call->operand_count > 1 ? call->operands[1] : "";
    if (cli_has(call, "files"))
        return datastore_list_files(datastore, path);
    if (cli_has(call, "extract"))
        return datastore_extract(datastore, path, cli_value(call, "extract"));
    return call->operand_count > 1 ? datastore_import_vm(datastore, call)
                                   : datastore_list_vms(datastore);
}

static int use_partition(const struct vmfs_partition *partition, const struct cli_call *call)
{
    const char *algorithm = cli_has(call, "checksum") ? cli_value(call, "checksum") : "sha256";
    struct datastore datastore = {.device = call->operands[0],
                                  .are_hosts_fenced = cli_has(call, "hosts-fenced"),
                                  .may_be_mounted = is_warm(call),
                                  .algorithm = strcmp(algorithm, "none") == 0 ? NULL : algorithm,
                                  .checksums = json_object_new_array()};
    struct vmfs *vmfs = &datastore.vmfs;
    int status;
    // A warm import reads a datastore that is in use, and goes by the locks of single files.
    if (vmfs_open(vmfs, partition) &&
        (is_warm(call) || check_heartbeats(vmfs, datastore.are_hosts_fenced)) && vmfs_load(vmfs)) {
        describe(vmfs);
        status = run(&datastore, call);
        if (status == TOOL_EXIT_OK || cli_has(call, "extract"))
            show_checksums(&datastore);
    } else {
        status = datastore_fail(&datastore);
    }
    vmfs_close(vmfs);
    json_object_put(datastore.checksums);
    return status;
}

int import_vmfs(const struct cli_call *call)
{
    struct vmfs_device device;
    TEXT(why, 256);
    if (cli_has(call, "json"))
        tool_outcome_keep();
    int status = check_call(call);
    if (status != TOOL_EXIT_OK)
        return status;
    status = vmfs_device_open(&device, call->operands[0], &why)
                 ? use_partition(&device.partition, call)
                 : tool_fail(code_or(&why, CODE_IMPORT), "%s: %s", call->operands[0], why.bytes);
    vmfs_device_close(&device);
    return status;
}

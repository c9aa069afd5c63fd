// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/methods.h"

#include <errno.h>
#include <unistd.h>

#include "base/cli/version.h"
#include "base/memory.h"
#include "fs/csi/controller.h"
#include "fs/csi/node/node.h"
#include "fs/csi/store/volume.h"

static bool register_driver(const struct csi_call *call)
{
    Registration *registration = call->reply;
    registration->type = csi_text("CSIPlugin");
    registration->name = csi_text(CSI_DRIVER_NAME);
    registration->endpoint = csi_text("%s", call->driver->socket);
    registration->n_supported_versions = 1;
    registration->supported_versions = csi_list_of(csi_text("1.0.0"));
    return true;
}

// kubelet tries again only with a new socket, which run_node makes. It refuses, for example, while
// the API server is away, or after a boot with other volumes than before.
static bool hear_verdict(const struct csi_call *call)
{
    const Verdict *verdict = call->request;
    const char *socket = call->driver->registration;
    if (verdict->plugin_registered) {
        csi_log("registered with kubelet");
        return true;
    }
    csi_log("kubelet has refused the driver, which will try again: %s", verdict->error);
    return socket == NULL || unlink(socket) == 0 || errno == ENOENT ||
           csi_fail_errno(call->why, "cannot remove %s", socket);
}

static bool identify(const struct csi_call *call)
{
    Identity *identity = call->reply;
    identity->name = csi_text(CSI_DRIVER_NAME);
    identity->vendor_version = csi_text(LUNFS_VERSION);
    return true;
}

static bool probe(const struct csi_call *call)
{
    struct csi_volume *volumes;
    bool is_ready = false;
    for (size_t i = csi_volume_list(&volumes); i > 0 && !is_ready; i--)
        is_ready = csi_volume_open(&volumes[i - 1], call->why);
    ((Readiness *)call->reply)->ready = csi_number(is_ready);
    return true;
}

// The provisioner needs at least one label, also while a host has no volume.
static bool describe_node(const struct csi_call *call)
{
    NodeInfo *node = call->reply;
    struct csi_volume *volumes;
    size_t count = csi_volume_list(&volumes);
    Pair **labels = memory_resize(NULL, count + 1, sizeof(Pair *));
    for (size_t i = 0; i < count; i++)
        labels[i] = csi_volume_label(&volumes[i]);
    labels[count] = csi_new(&pair__descriptor);
    labels[count]->key = csi_text(CSI_DRIVER_NAME "/member");
    labels[count]->value = csi_text("true");
    node->node_id = csi_text("%s", call->driver->node_name);
    node->accessible_topology = csi_new(&topology__descriptor);
    node->accessible_topology->n_segments = count + 1;
    node->accessible_topology->segments = labels;
    return true;
}

// --- capabilities --------------------------------------------------------------------------------

static Feature *add_feature(Features *features)
{
    features->capabilities =
        memory_resize(features->capabilities, features->n_capabilities + 1, sizeof(Feature *));
    return features->capabilities[features->n_capabilities++] = csi_new(&feature__descriptor);
}

static bool add_services(const struct csi_call *call, const int *types)
{
    for (; *types != 0; types++)
        add_feature(call->reply)->service = csi_number(*types);
    return true;
}

static bool list_of_driver(const struct csi_call *call)
{
    enum { CONTROLLER = 1, TOPOLOGY = 2, GROWS_ONLINE = 1 };
    add_feature(call->reply)->volume_expansion = csi_number(GROWS_ONLINE);
    return add_services(call, (const int[]){CONTROLLER, TOPOLOGY, 0});
}

static bool list_of_controller(const struct csi_call *call)
{
    enum { CREATE = 1, LIST = 3, CAPACITY, SNAPSHOT, LIST_SNAPSHOTS, CLONE, GROW = 9, HEALTH = 11 };
    return add_services(call, (const int[]){CREATE, LIST, CAPACITY, SNAPSHOT, LIST_SNAPSHOTS, CLONE,
                                            GROW, HEALTH, 0});
}

static bool list_of_node(const struct csi_call *call)
{
    enum { STAGE = 1, STATISTICS, GROW, HEALTH };
    return add_services(call, (const int[]){STAGE, STATISTICS, GROW, HEALTH, 0});
}

// --- the table -----------------------------------------------------------------------------------

#define TYPES(request, reply) &request##__descriptor, &reply##__descriptor
#define OF_KUBELET            "/pluginregistration.Registration/"
#define OF_DRIVER             "/csi.v1.Identity/"
#define OF_CONTROLLER         "/csi.v1.Controller/"
#define OF_NODE               "/csi.v1.Node/"

const struct csi_method csi_methods[] = {
    {OF_KUBELET "GetInfo", TYPES(nothing, registration), register_driver},
    {OF_KUBELET "NotifyRegistrationStatus", TYPES(verdict, nothing), hear_verdict},
    {OF_DRIVER "GetPluginInfo", TYPES(nothing, identity), identify},
    {OF_DRIVER "GetPluginCapabilities", TYPES(nothing, features), list_of_driver},
    {CSI_PROBE, TYPES(nothing, readiness), probe},
    {OF_CONTROLLER "ControllerGetCapabilities", TYPES(nothing, features), list_of_controller},
    {OF_CONTROLLER "CreateVolume", TYPES(create_request, volume_entry), csi_controller_create},
    {OF_CONTROLLER "DeleteVolume", TYPES(volume_id, nothing), csi_controller_delete},
    {OF_CONTROLLER "ControllerExpandVolume", TYPES(grow_request, growth), csi_controller_grow},
    {OF_CONTROLLER "ValidateVolumeCapabilities", TYPES(validate_request, validation),
     csi_controller_validate},
    {OF_CONTROLLER "GetCapacity", TYPES(capacity_request, capacity), csi_controller_capacity},
    {OF_CONTROLLER "ListVolumes", TYPES(list_request, volume_list), csi_controller_list},
    {OF_CONTROLLER "CreateSnapshot", TYPES(snapshot_request, snapshot_entry),
     csi_controller_create_snapshot},
    {OF_CONTROLLER "DeleteSnapshot", TYPES(snapshot_id, nothing), csi_controller_delete_snapshot},
    {OF_CONTROLLER "ListSnapshots", TYPES(list_request, snapshot_list),
     csi_controller_list_snapshots},
    {OF_NODE "NodeGetCapabilities", TYPES(nothing, features), list_of_node},
    {CSI_NODE_INFO, TYPES(nothing, node_info), describe_node},
    {OF_NODE "NodeStageVolume", TYPES(stage_request, nothing), csi_node_stage},
    {OF_NODE "NodeUnstageVolume", TYPES(unstage_request, nothing), csi_node_unstage},
    {OF_NODE "NodePublishVolume", TYPES(publish_request, nothing), csi_node_publish},
    {OF_NODE "NodeUnpublishVolume", TYPES(unpublish_request, nothing), csi_node_unpublish},
    {OF_NODE "NodeExpandVolume", TYPES(node_grow_request, growth), csi_node_grow},
    {OF_NODE "NodeGetVolumeStats", TYPES(stats_request, stats), csi_node_stats},
    {CSI_FREE_STUCK, TYPES(nothing, nothing), csi_node_free_stuck},
    {.name = NULL},
};

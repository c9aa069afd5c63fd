// SPDX-License-Identifier: Apache-2.0
// Walks down from the device that was opened: from a partition to its disk, from a loop device to
// what backs it, from any other layer to its slaves. The times of the paths of a multipath map add
// up, because they are tried one after the other. Of the parts of other layers the slowest counts.
#include "base/block/device_stack.h"

#include <glob.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statfs.h>

#include "base/block/device_layers.h"
#include "base/block/device_mapper.h"
#include "base/block/disk_timeouts.h"
#include "base/block/sysfs.h"
#include "base/text.h"

enum {
    FILE_IO_S = 1, // a regular file: its own disk's retries are short
    DEPTH_MAX = 16,
};

static dev_t examine_file(const char *path, uint32_t *file_system)
{
    struct stat status;
    struct statfs found;
    *file_system = 0;
    if (stat(path, &status) == 0 && S_ISBLK(status.st_mode))
        return status.st_rdev;
    if (statfs(path, &found) == 0)
        *file_system = (uint32_t)found.f_type;
    return 0;
}

static const struct stack_source kernel = {"/sys", device_mapper_read_types,
                                           device_multipath_queues, examine_file};

// --- one device ----------------------------------------------------------------------------------

struct node {
    char directory[PATH_MAX]; // without links
    const char *name;
    struct device_layer layer;
    glob_t below; // the directories of the devices directly below it, if sysfs links to them
};

static void node_close(struct node *node)
{
    globfree(&node->below);
}
#define NODE(name) __attribute__((cleanup(node_close))) struct node name = {}

static bool node_open(struct node *node, const struct stack_source *source, const char *directory,
                      int depth)
{
    char pattern[PATH_MAX];
    if (depth > DEPTH_MAX || realpath(directory, node->directory) == NULL)
        return false;
    node->name = strrchr(node->directory, '/') + 1;
    node->layer = device_layer_identify(source, node->directory);
    sysfs_join(pattern, node->directory, node->layer.role == LAYER_PARTITION ? ".." : "slaves/*");
    glob(pattern, 0, NULL, &node->below);
    return true;
}

static bool is_lun(const struct node *node)
{
    enum layer_role role = node->layer.role;
    return role == LAYER_MULTIPATH || role == LAYER_DISK || role == LAYER_LOOP;
}

// --- the LUNs ------------------------------------------------------------------------------------

struct found_lun {
    dev_t number;
    char name[32];
    bool is_multipath;
};

static struct found_lun find_lun(const struct stack_source *source, const char *directory,
                                 int depth)
{
    struct found_lun lun = {};
    NODE(node);
    if (!node_open(&node, source, directory, depth))
        return lun;
    if (node.layer.role == LAYER_ENCRYPTS && node.below.gl_pathc == 1)
        return find_lun(source, node.below.gl_pathv[0], depth + 1);
    if (is_lun(&node)) {
        lun.number = sysfs_read_device(node.directory);
        lun.is_multipath = node.layer.role == LAYER_MULTIPATH;
        text_copy(lun.name, sizeof(lun.name), node.name);
    }
    return lun;
}

dev_t device_stack_find_lun(dev_t device, bool *is_multipath)
{
    char directory[PATH_MAX];
    sysfs_block_directory(directory, kernel.sys, device);
    struct found_lun lun = find_lun(&kernel, directory, 0);
    *is_multipath = lun.is_multipath;
    return lun.number;
}

static void visit_luns(const char *directory, int depth, device_stack_visitor *visit, void *context)
{
    NODE(node);
    if (!node_open(&node, &kernel, directory, depth))
        return;
    if (is_lun(&node)) {
        visit(context, node.name);
        return;
    }
    for (size_t i = 0; i < node.below.gl_pathc; i++)
        visit_luns(node.below.gl_pathv[i], depth + 1, visit, context);
}

void device_stack_visit_luns(dev_t device, device_stack_visitor *visit, void *context)
{
    char directory[PATH_MAX];
    sysfs_block_directory(directory, kernel.sys, device);
    visit_luns(directory, 0, visit, context);
}

// --- the whole description -----------------------------------------------------------------------

struct walk {
    const struct stack_source *source;
    struct device_stack *stack;
    struct text layers;
    struct timeout_tally tally;
};

// These return how many seconds an I/O may take from that layer down.
static long walk_device(struct walk *walk, const char *directory, int depth, bool gets_flushes);

static void blame(struct walk *walk, enum stack_sharing sharing, const char *layer)
{
    if (sharing <= walk->stack->sharing)
        return;
    walk->stack->sharing = sharing;
    text_copy(walk->stack->culprit, sizeof(walk->stack->culprit), layer);
}

// A client of a file server retries a write until the server answers.
static bool is_remote(uint32_t file_system)
{
    return file_system == NFS_SUPER_MAGIC || file_system == CIFS_SUPER_MAGIC ||
           file_system == SMB2_SUPER_MAGIC || file_system == CEPH_SUPER_MAGIC;
}

static long walk_file(struct walk *walk, uint32_t file_system)
{
    text_add(&walk->layers, "a file%s", is_remote(file_system) ? " on a network file system" : "");
    if (is_remote(file_system))
        timeout_tally_add(&walk->tally, "network file system", TIMEOUT_FOR_EVER);
    return timeout_tally_add_command(&walk->tally, "file", FILE_IO_S);
}

// Without direct I/O a loop device reads through this host's page cache. That matters only if other
// hosts can reach what backs it.
static long walk_loop(struct walk *walk, const struct node *node, int depth, bool gets_flushes)
{
    char path[PATH_MAX];
    uint32_t file_system;
    sysfs_read(node->directory, "loop/backing_file", path, sizeof(path));
    dev_t device = walk->source->examine_file(path, &file_system);
    if ((device != 0 || is_remote(file_system)) &&
        sysfs_read_number(node->directory, "loop/dio", 0) != 1) {
        TEXT(layer, sizeof(walk->stack->culprit));
        text_add(&layer, "loop device %s without direct I/O", node->name);
        blame(walk, STACK_UNSHARED, layer.bytes);
    }
    text_add(&walk->layers, " on ");
    if (device == 0)
        return walk_file(walk, file_system);
    sysfs_block_directory(path, walk->source->sys, device);
    return walk_device(walk, path, depth + 1, gets_flushes);
}

static long walk_below(struct walk *walk, const struct node *node, int depth, bool gets_flushes)
{
    struct text *limits = walk->tally.limits;
    size_t count = node->below.gl_pathc;
    long total = 0;
    for (size_t i = 0; i < count; i++) {
        TEXT(part, sizeof(walk->stack->limits));
        text_add(&walk->layers, "%s", i > 0 ? ", " : count > 1 ? " on (" : " on ");
        walk->tally.limits = &part;
        long seconds = walk_device(walk, node->below.gl_pathv[i], depth + 1, gets_flushes);
        walk->tally.limits = limits;
        if (strstr(limits->bytes, part.bytes) == NULL) // paths are usually alike
            text_add(limits, "%s%s", limits->length > 0 ? ", " : "", part.bytes);
        total = node->layer.role == LAYER_MULTIPATH ? total + seconds : MAX(total, seconds);
    }
    text_add(&walk->layers, "%s", count > 1 ? ")" : "");
    if (node->layer.role == LAYER_MULTIPATH)
        text_add(limits, ", paths: %zu", count);
    return total;
}

// What queueing adds when all paths are lost (device_mapper.h).
static long multipath_queue_seconds(struct walk *walk, const struct node *node)
{
    char parameters[PATH_MAX];
    walk->stack->timeouts.is_multipath = true;
    if (!walk->source->queues(sysfs_read_device(node->directory)))
        return 0;
    sysfs_join(parameters, walk->source->sys, "module/dm_multipath/parameters");
    long timeout = sysfs_read_number(parameters, "queue_if_no_path_timeout_secs", 0);
    return timeout_tally_add(&walk->tally, "multipath queue",
                             timeout > 0 ? timeout : TIMEOUT_FOR_EVER);
}

// The kernel completes a flush at once on a queue that is set to "write through". A partition has
// no queue of its own. Returns whether the device sends flushes on.
static bool note_cache(struct walk *walk, const struct node *node, bool gets_flushes)
{
    char mode[32];
    if (!sysfs_read(node->directory, "queue/write_cache", mode, sizeof(mode)))
        return gets_flushes;
    if (strcmp(mode, "write through") == 0)
        return false;
    enum stack_flushes flushes = gets_flushes ? STACK_FLUSHES_PASS : STACK_FLUSHES_DROPPED;
    walk->stack->flushes = MAX(walk->stack->flushes, flushes);
    return gets_flushes;
}

static void note_layer(struct walk *walk, const struct node *node)
{
    char map[128];
    TEXT(layer, sizeof(walk->stack->culprit));
    bool is_map = sysfs_read(node->directory, "dm/name", map, sizeof(map));
    text_add(&layer, "%s %s", node->layer.name, is_map ? map : node->name);
    text_add(&walk->layers, "%s", layer.bytes);
    blame(walk, node->layer.sharing, layer.bytes);
    walk->stack->is_encrypted |= node->layer.role == LAYER_ENCRYPTS;
    if (node->layer.holds_io)
        timeout_tally_add(&walk->tally, node->layer.name, TIMEOUT_FOR_EVER);
}

static long walk_device(struct walk *walk, const char *directory, int depth, bool gets_flushes)
{
    static const char missing[] = "a device that sysfs does not describe";
    NODE(node);
    if (!node_open(&node, walk->source, directory, depth)) {
        text_add(&walk->layers, "%s", missing);
        blame(walk, STACK_UNKNOWN, missing);
        return timeout_tally_add_unknown(&walk->tally);
    }
    note_layer(walk, &node);
    gets_flushes = note_cache(walk, &node, gets_flushes);
    if (node.layer.role == LAYER_LOOP)
        return walk_loop(walk, &node, depth, gets_flushes);
    long queue = node.layer.role == LAYER_MULTIPATH ? multipath_queue_seconds(walk, &node) : 0;
    return queue + (node.below.gl_pathc > 0 ? walk_below(walk, &node, depth, gets_flushes)
                                            : timeout_tally_add_disk(&walk->tally, node.directory));
}

static uint64_t read_size(const char *directory, const char *name)
{
    long bytes = sysfs_read_number(directory, name, 0);
    return bytes > 0 ? (uint64_t)bytes : 0;
}

static long walk_top(struct walk *walk, dev_t device)
{
    char directory[PATH_MAX], queue[PATH_MAX];
    struct device_stack *stack = walk->stack;
    sysfs_block_directory(directory, walk->source->sys, device);
    struct found_lun lun = find_lun(walk->source, directory, 0);
    stack->lun = lun.number;
    text_copy(stack->lun_name, sizeof(stack->lun_name), lun.name);
    sysfs_join(queue, directory, sysfs_has(directory, "partition") ? "../queue" : "queue");
    stack->passes_discards = sysfs_read_number(queue, "discard_max_bytes", 0) > 0;
    stack->discard_page_bytes = read_size(queue, "discard_granularity");
    stack->discard_page_offset = read_size(directory, "discard_alignment");
    return walk_device(walk, directory, 0, true);
}

struct device_stack device_stack_read_in(const struct stack_source *source, dev_t device,
                                         uint32_t file_system)
{
    struct device_stack stack = {};
    struct text limits;
    struct walk walk = {source, &stack, .tally = {source->sys, &limits, .is_bounded = true}};
    text_init(&limits, stack.limits, sizeof(stack.limits));
    text_init(&walk.layers, stack.layers, sizeof(stack.layers));
    if (device == 0) {
        stack.passes_discards = true;
        stack.flushes = STACK_FLUSHES_PASS;
    }
    long seconds = device != 0 ? walk_top(&walk, device) : walk_file(&walk, file_system);
    struct device_timeouts *timeouts = &stack.timeouts;
    timeouts->io_max_ms = (uint64_t)MAX(seconds, 1) * 1000;
    timeouts->command_ms = (uint64_t)MAX(walk.tally.command_s, 1) * 1000;
    timeouts->try_ms = timeouts->command_ms + (uint64_t)walk.tally.transport_s * 1000;
    timeouts->is_bounded = walk.tally.is_bounded && seconds < TIMEOUT_FOR_EVER_S;
    return stack;
}

struct device_stack device_stack_read_number(dev_t device)
{
    return device_stack_read_in(&kernel, device, 0);
}

struct device_stack device_stack_read(int descriptor)
{
    struct stat status;
    struct statfs found;
    if (fstat(descriptor, &status) == 0 && S_ISBLK(status.st_mode))
        return device_stack_read_number(status.st_rdev);
    return device_stack_read_in(&kernel, 0,
                                fstatfs(descriptor, &found) == 0 ? (uint32_t)found.f_type : 0);
}

bool device_stack_is_unshared(const struct device_stack *stack, struct text *why)
{
    if (stack->sharing == STACK_UNSHARED)
        text_add(why,
                 "%s keeps state on one host, so hosts that share it can corrupt the volume: move "
                 "it to a shared LUN, or mount it on one host with -o local",
                 stack->culprit);
    return stack->sharing == STACK_UNSHARED;
}

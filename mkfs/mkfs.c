// SPDX-License-Identifier: Apache-2.0
// mkfs.lunfs: looks at the device, plans, asks nobody, writes.
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/block/block_device_file.h"
#include "base/cleanup.h"
#include "base/cli/cli.h"
#include "base/cli/json.h"
#include "base/error.h"
#include "base/escape.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/runtime/environment_tool.h"
#include "base/text.h"
#include "fs/format/format_find.h"
#include "fs/format/format_text.h"
#include "mkfs/geometry.h"
#include "mkfs/luns.h"
#include "mkfs/options.h"
#include "mkfs/write_layout.h"

// --- messages --------------------------------------------------------------------------------

// `why` begins with the LUN that it speaks of.
static int refuse(const struct text *why)
{
    escape_fprintf(stderr, "mkfs.lunfs: %s\n", why->bytes);
    return MKFS_EXIT_REFUSED;
}

static int fail_writing(const struct mkfs_options *options, const char *what, int error)
{
    fprintf(stderr, "mkfs.lunfs: %s: %s: %s; %s no usable volume now\n", options->paths[0], what,
            error_text(error), options->path_count > 1 ? "the devices hold" : "the device holds");
    return MKFS_EXIT_FAILED;
}

static void print_text(const struct geometry *g, const struct mkfs_options *options)
{
    TEXT(text, 1024);
    geometry_to_text(g, &text);
    printf("%s%s", text.bytes, options->is_dry_run ? "nothing was written (-n)\n" : "");
}

static void print_json(const struct geometry *g, const struct mkfs_options *options,
                       uint64_t written_bytes)
{
    struct json_object *object = json_object_new_object();
    TEXT(uuid, 64);
    text_add_uuid(&uuid, g->uuid);
    struct json_object *devices = json_object_new_array();
    for (uint32_t i = 0; i < options->path_count; i++)
        json_append_text(devices, options->paths[i]);
    json_add_text(object, "device", options->paths[0]);
    json_object_object_add(object, "devices", devices);
    json_add_text(object, "uuid", uuid.bytes);
    json_add_text(object, "label", g->label);
    json_add_number(object, "block_bytes", BLOCK_BYTES);
    json_add_number(object, "block_count", g->block_count);
    json_add_number(object, "slot_count", g->slot_count);
    json_add_number(object, "journal_bytes", (uint64_t)g->journal_block_count * BLOCK_BYTES);
    json_add_number(object, "group_count", g->ag_count);
    json_add_number(object, "group_bytes", (uint64_t)BLOCK_BYTES << g->ag_block_shift);
    json_add_number(object, "group_base_block", g->ag_base_block);
    json_add_number(object, "root_inode", g->root_inode);
    json_add_number(object, "written_bytes", written_bytes);
    json_add_flag(object, "dry_run", options->is_dry_run);
    cli_json_print(object);
    json_object_put(object);
}

static void print_plan(const struct geometry *g, const struct mkfs_options *options,
                       uint64_t written_bytes)
{
    if (options->is_json)
        print_json(g, options, written_bytes);
    else if (!options->is_quiet)
        print_text(g, options);
}

// --- the work --------------------------------------------------------------------------------

static int plan(const struct mkfs_options *options, struct mkfs_luns *luns,
                struct mkfs_layout *layout, struct text *why)
{
    struct mkfs_request request = {
        .device_bytes = layout->device->size_bytes,
        .slot_count = options->slot_count,
        .journal_bytes = options->journal_bytes,
    };
    text_add(why, "%s: ", options->paths[0]);
    int result = mkfs_geometry_plan(&request, &layout->geometry, why);
    if (result != 0)
        return result;
    memcpy(layout->geometry.label, options->label, sizeof(layout->geometry.label));
    memcpy(layout->geometry.uuid, options->uuid, sizeof(layout->geometry.uuid));
    mkfs_layout_identify(layout);
    layout->geometry.feature_compat |= FEATURE_COMPAT_SPREAD_COPIES;
    if (options->allows_shared_maps)
        layout->geometry.feature_compat |= FEATURE_COMPAT_SHARED_MAPS_ALLOWED;
    why->length = 0;
    return mkfs_luns_name(luns, layout->environment, &layout->geometry, why);
}

// Two mkfs.lunfs on two hosts at once: at most one of them finds its own volume at the end.
static int read_back(const struct mkfs_options *options, const struct mkfs_layout *layout)
{
    struct format_superblock_finding finding;
    int result = format_superblock_find(layout->device, NULL, &finding);
    if (result < 0)
        return fail_writing(options, "cannot read back the new superblock", result);
    for (unsigned i = 0; i < FORMAT_SUPERBLOCK_COUNT; i++) {
        if (finding.places[i].verified != 0 ||
            memcmp(finding.places[i].geometry.format_id, layout->geometry.format_id, 16) != 0)
            return fail_writing(
                options, "another program or host wrote to the device during formatting", -EBUSY);
    }
    return MKFS_EXIT_DONE;
}

static int write_volume(const struct mkfs_options *options, struct mkfs_luns *luns,
                        struct mkfs_layout *layout)
{
    int result = mkfs_luns_begin(luns, &layout->geometry);
    if (result < 0)
        return fail_writing(options, "cannot erase the previous contents", result);
    result = mkfs_layout_write(layout);
    if (result < 0)
        return fail_writing(options, "cannot write the volume", result);
    return read_back(options, layout);
}

// Once it is being written, which takes well under a second, it is written to the end.
static int make_volume(const struct mkfs_options *options, struct mkfs_luns *luns,
                       struct mkfs_layout *layout, struct stop_request *stop)
{
    TEXT(why, 1024);
    if (plan(options, luns, layout, &why) != 0 || mkfs_luns_check(luns, options, stop, &why) != 0)
        return refuse(&why);
    int status = options->is_dry_run ? MKFS_EXIT_DONE : write_volume(options, luns, layout);
    if (status == MKFS_EXIT_DONE)
        print_plan(&layout->geometry, options, block_device_file_written_bytes(layout->device));
    return status;
}

int main(int argc, char **argv)
{
    struct mkfs_options options;
    int status = mkfs_options_parse(argc, argv, &options);
    if (status >= 0)
        return status;
    struct log log;
    struct stop_request stop;
    struct mkfs_luns luns;
    TEXT(why, 1024);
    stop_request_init(&stop);
    log_init_stderr(&log, LOG_LEVEL_WARNING);
    struct mkfs_layout layout = {.log = &log};
    if (mkfs_luns_open(&luns, &options, &layout.device, &why) != 0)
        return refuse(&why);
    layout.environment = environment_tool_new();
    status = make_volume(&options, &luns, &layout, &stop);
    environment_tool_free(layout.environment);
    mkfs_luns_close(&luns);
    block_device_close(layout.device);
    // The other exit codes say that there is no new volume, so only a dry run fails for this.
    bool is_lost = !cli_flush_output("mkfs.lunfs") && options.is_dry_run;
    return status == MKFS_EXIT_DONE && is_lost ? MKFS_EXIT_REFUSED : status;
}

// SPDX-License-Identifier: Apache-2.0
// Tells whether a device holds a lunfs volume: for udev, whose blkid does not know it, and scripts.
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/probe/volume_probe.h"

// As udev encodes what becomes part of a link's name (udev_device_new.. ID_FS_*_ENC): anything but
// these characters as \xNN.
static void add_encoded(struct text *text, const char *value)
{
    static const char safe[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
                               "#+-.:=@_";
    for (; *value != '\0'; value++) {
        if (strchr(safe, *value) != NULL)
            text_add(text, "%c", *value);
        else
            text_add(text, "\\x%02x", (unsigned char)*value);
    }
}

// The unencoded property keeps printable characters; a blank or control character becomes '_'.
static void add_plain(struct text *text, const char *value)
{
    for (; *value != '\0'; value++)
        text_add(text, "%c", (unsigned char)*value > ' ' && *value != 0x7f ? *value : '_');
}

static void print_udev(const struct geometry *geometry)
{
    TEXT(uuid, 40);
    TEXT(label, 5 * FORMAT_LABEL_BYTES);
    TEXT(encoded, 5 * FORMAT_LABEL_BYTES);
    text_add_uuid(&uuid, geometry->uuid);
    add_plain(&label, geometry->label);
    add_encoded(&encoded, geometry->label);
    printf("ID_FS_TYPE=lunfs\nID_FS_USAGE=filesystem\nID_FS_VERSION=%u\n"
           "ID_FS_UUID=%s\nID_FS_UUID_ENC=%s\n",
           FORMAT_VERSION, uuid.bytes, uuid.bytes);
    if (geometry->label[0] != '\0')
        printf("ID_FS_LABEL=%s\nID_FS_LABEL_ENC=%s\n", label.bytes, encoded.bytes);
}

static int report_volume(const struct cli_call *call, const char *device,
                         const struct geometry *geometry)
{
    TEXT(uuid, 40);
    text_add_uuid(&uuid, geometry->uuid);
    struct json_object *result = tool_result_text("device", device);
    json_add_text(result, "type", "lunfs");
    json_add_text(result, "uuid", uuid.bytes);
    json_add_text(result, "label", geometry->label);
    return tool_report(call, result, "%s: lunfs UUID=%s%s%s", device, uuid.bytes,
                       geometry->label[0] != '\0' ? " LABEL=" : "", geometry->label);
}

// Nothing to mount, and nothing that is free: as members of other volumes are shown.
static int report_lun(const struct cli_call *call, const char *device)
{
    if (cli_has(call, "udev")) {
        printf("ID_FS_TYPE=lunfs_member\nID_FS_USAGE=raid\nID_FS_VERSION=%u\n", FORMAT_VERSION);
        return TOOL_EXIT_OK;
    }
    struct json_object *result = tool_result_text("device", device);
    json_add_text(result, "type", "lunfs_member");
    return tool_report(call, result, "%s: an additional LUN of a lunfs volume", device);
}

static int run_probe(const struct cli_call *call)
{
    struct geometry geometry;
    const char *device = call->operands[0];
    if (cli_has(call, "udev") && cli_has(call, "json"))
        return cli_refuse(call, "--udev and --json cannot be used together");
    int result = volume_probe(device, &geometry);
    if (result == -ERROR_LUN_FURTHER)
        return report_lun(call, device);
    if (result != 0)
        return TOOL_EXIT_NOTHING;
    if (!cli_has(call, "udev"))
        return report_volume(call, device, &geometry);
    print_udev(&geometry);
    return TOOL_EXIT_OK;
}

static const struct cli_option probe_options[] = {
    {.name = "udev", .help = "Print the result as ID_FS_* properties for udev"},
    {0},
};

const struct cli_command tool_probe_command = {
    .name = "probe",
    .operands = "DEVICE",
    .summary = "Test whether a device holds a lunfs volume",
    .notes = "If it does not, nothing is printed and the exit status is 3.",
    .examples = "lunfs probe /dev/sdb\n",
    .options = {probe_options, cli_json_options},
    .run = run_probe,
};

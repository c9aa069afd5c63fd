// SPDX-License-Identifier: Apache-2.0
// Shows the image and its chain. A parent that is missing or has been changed is shown as a
// problem, not as a failure: this is the verb that people turn to then.
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/cli/json.h"
#include "base/escape.h"
#include "base/json.h"
#include "vhd/tool/tool.h"

static const char *const kinds[] = {"fixed", "dynamic", "differencing"};

// --- as text ---------------------------------------------------------------------------------

static void print_size(const char *name, uint64_t bytes)
{
    TEXT(size, 32);
    text_add_size(&size, bytes);
    printf("%-16s %s (%llu bytes)\n", name, size.bytes, (unsigned long long)bytes);
}

static void print_uuid(const char *name, const uint8_t uuid[16])
{
    TEXT(text, 40);
    text_add_uuid(&text, uuid);
    printf("%-16s %s\n", name, text.bytes);
}

static void print_blocks(const struct vhd_information *i)
{
    TEXT(block, 32);
    text_add_size(&block, i->block_bytes);
    printf("%-16s %llu of %llu stored, %s each\n", "blocks", (unsigned long long)i->blocks_stored,
           (unsigned long long)i->block_count, block.bytes);
    if (i->blocks_damaged > 0)
        printf("%-16s %llu (run lunvhd check)\n", "damaged blocks",
               (unsigned long long)i->blocks_damaged);
}

static void print_parent(const struct vhd_information *i)
{
    escape_printf("%-16s %s\n", "parent", i->parent_name != NULL ? i->parent_name : "(not named)");
    print_uuid(i->format == VHD_FORMAT_VHDX ? "parent write ID" : "parent UUID", i->parent_uuid);
}

static void print_image(const struct vhd_image *image)
{
    struct vhd_information i;
    vhd_image_information(image, &i);
    escape_printf("%-16s %s\n", "image", vhd_image_file(image)->name);
    printf("%-16s %s", "format", tool_format_text(i.format));
    printf(i.format == VHD_FORMAT_RAW ? "\n" : ", %s\n", kinds[i.kind]);
    print_size("disk", i.size_bytes);
    print_size("file", i.file_bytes);
    printf("%-16s %u bytes, physical %u\n", "sectors", i.sector_bytes, i.physical_sector_bytes);
    if (i.block_bytes > 0)
        print_blocks(&i);
    if (i.format != VHD_FORMAT_RAW) {
        print_uuid("UUID", i.uuid);
        escape_printf("%-16s %s\n", "creator", i.creator);
    }
    if (i.has_log)
        printf("%-16s %s\n", "log",
               "not closed cleanly; the changes in the log are applied when reading");
    if (i.kind == VHD_DIFFERENCING)
        print_parent(&i);
}

// --- as JSON ---------------------------------------------------------------------------------

static void add_uuid(struct json_object *object, const char *name, const uint8_t uuid[16])
{
    TEXT(text, 40);
    text_add_uuid(&text, uuid);
    json_add_text(object, name, text.bytes);
}

static struct json_object *image_to_json(const struct vhd_image *image)
{
    struct vhd_information i;
    struct json_object *object = json_object_new_object();
    vhd_image_information(image, &i);
    json_add_text(object, "image", vhd_image_file(image)->name);
    json_add_text(object, "format", tool_format_text(i.format));
    json_add_text(object, "kind", kinds[i.kind]);
    json_add_number(object, "size_bytes", i.size_bytes);
    json_add_number(object, "file_bytes", i.file_bytes);
    json_add_number(object, "sector_bytes", i.sector_bytes);
    json_add_number(object, "physical_sector_bytes", i.physical_sector_bytes);
    json_add_number(object, "block_bytes", i.block_bytes);
    json_add_number(object, "block_count", i.block_count);
    json_add_number(object, "blocks_stored", i.blocks_stored);
    json_add_number(object, "blocks_damaged", i.blocks_damaged);
    json_add_flag(object, "has_log", i.has_log);
    add_uuid(object, "uuid", i.uuid);
    json_add_text(object, "creator", i.creator);
    if (i.kind == VHD_DIFFERENCING) {
        json_add_text(object, "parent", i.parent_name != NULL ? i.parent_name : "");
        add_uuid(object, "parent_uuid", i.parent_uuid);
    }
    return object;
}

static void print_json(const struct vhd_image *image, const char *problem)
{
    struct json_object *object = image_to_json(image), *chain = json_object_new_array();
    for (const struct vhd_image *at = vhd_image_parent(image); at != NULL;
         at = vhd_image_parent(at))
        json_object_array_add(chain, image_to_json(at));
    json_object_object_add(object, "parents", chain);
    if (problem[0] != '\0')
        json_add_text(object, "parent_problem", problem);
    cli_json_print(object);
    json_object_put(object);
}

int tool_info(struct tool_options *options)
{
    const char *path = options->arguments[0];
    struct vhd_posix_opener opener;
    struct vhd_image *image;
    TEXT(why, 1024);
    enum vhd_format format =
        options->from != VHD_FORMAT_AUTO ? options->from : vhd_format_of_name(path);
    vhd_posix_opener_init(&opener, VHD_POSIX_NO_LOCK);
    int result = vhd_chain_open(&opener.opener, path, format, VHD_CHAIN_NO_PARENTS, &image, &why);
    if (result < 0)
        return tool_fail_file(path, result, &why);
    vhd_chain_open_parents(&opener.opener, image, 0, &why);
    if (options->is_json) {
        print_json(image, why.bytes);
    } else {
        for (const struct vhd_image *at = image; at != NULL; at = vhd_image_parent(at)) {
            if (at != image)
                puts("");
            print_image(at);
        }
        if (why.length > 0)
            escape_printf("%-16s %s\n", "problem", why.bytes);
    }
    vhd_image_close(image);
    return TOOL_EXIT_OK;
}

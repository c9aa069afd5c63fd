// SPDX-License-Identifier: Apache-2.0
// The verbs about an image and its parent: coalesce, rebase.
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "vhd/edit/rebase.h"
#include "vhd/tool/tool.h"

// --- coalesce --------------------------------------------------------------------------------

static int merge(struct tool_options *options, const char *path)
{
    struct vhd_image *image;
    struct tool_progress progress;
    TEXT(why, 1024);
    int exit_code =
        tool_open(options, path, VHD_CHAIN_WRITABLE | VHD_CHAIN_WRITABLE_PARENT, &image);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    if (vhd_image_parent(image) == NULL) {
        exit_code = tool_fail(TOOL_EXIT_FAILURE, "%s: the image has no parent", path);
        return tool_close(image, path, exit_code);
    }
    exit_code = tool_check_merge(options, path, vhd_image_parent(image));
    if (exit_code != TOOL_EXIT_OK)
        return tool_close(image, path, exit_code);
    tool_progress_init(&progress, options, "merging");
    int result = vhd_merge(image, &progress.progress, &why);
    tool_progress_end(&progress);
    if (result < 0)
        exit_code = tool_fail_file(path, result, &why);
    return tool_close(image, path, exit_code);
}

// The parent has its final time only once it is closed.
static int renew_link(struct tool_options *options, const char *path)
{
    struct vhd_image *image;
    int exit_code = tool_open(options, path, VHD_CHAIN_WRITABLE | VHD_CHAIN_SAME_UUID, &image);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    int result = vhd_link_renew(image, vhd_image_parent(image));
    if (result < 0)
        exit_code = tool_fail_file(path, result, NULL);
    return tool_close(image, path, exit_code);
}

int tool_coalesce(struct tool_options *options)
{
    const char *path = options->arguments[0];
    int exit_code = merge(options, path);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    if (!options->is_delete)
        return renew_link(options, path);
    return unlink(path) == 0 ? TOOL_EXIT_OK : tool_fail_file(path, -errno, NULL);
}

// --- rebase ----------------------------------------------------------------------------------

// The administrator says that it is the same disk; a VHD's UUID has to agree.
static int relink(struct vhd_image *image, struct vhd_image *parent, const struct vhd_link *link,
                  struct text *why)
{
    int result = vhd_chain_check_parent(image, parent, VHD_CHAIN_SAME_UUID, why);
    return result < 0 ? result : vhd_link_set(image, link);
}

static int rebase(struct tool_options *options, struct vhd_image *image, struct vhd_image *parent,
                  const struct vhd_link *link)
{
    struct tool_progress progress;
    tool_progress_init(&progress, options, "comparing");
    int result = vhd_rebase(image, parent, link, &progress.progress);
    tool_progress_end(&progress);
    return result;
}

// A VHD's UUID is checked anyway. Only its write ID tells that a VHDX has the same content.
static bool is_known_parent(struct vhd_image *image, struct vhd_image *parent)
{
    struct vhd_information is;
    TEXT(ignored, 1);
    vhd_image_information(image, &is);
    return is.format != VHD_FORMAT_VHDX || vhd_chain_check_parent(image, parent, 0, &ignored) == 0;
}

static int change_parent(struct tool_options *options, struct vhd_image *image,
                         struct vhd_image *parent)
{
    const char *path = options->arguments[0], *parent_path = options->arguments[1];
    struct tool_link link;
    TEXT(why, 1024);
    int exit_code = tool_link_init(&link, vhd_image_file(image), path, parent, parent_path);
    if (exit_code == TOOL_EXIT_OK && options->is_relink && !is_known_parent(image, parent))
        exit_code = tool_check_not_parent(options, path);
    if (exit_code == TOOL_EXIT_OK) {
        int result = options->is_relink ? relink(image, parent, &link.link, &why)
                                        : rebase(options, image, parent, &link.link);
        if (result < 0)
            exit_code = tool_fail_file(path, result, &why);
    }
    tool_link_deinit(&link);
    return exit_code;
}

int tool_rebase(struct tool_options *options)
{
    const char *path = options->arguments[0], *parent_path = options->arguments[1];
    CLEANUP_FREE char *absolute = realpath(parent_path, NULL);
    struct vhd_image *image, *parent;
    struct vhd_information is, wanted;
    CLEANUP_FREE char *itself = realpath(path, NULL);
    if (itself != NULL && absolute != NULL && strcmp(itself, absolute) == 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: an image cannot be its own parent", path);
    unsigned flags = VHD_CHAIN_WRITABLE | (options->is_relink ? VHD_CHAIN_NO_PARENTS : 0);
    int exit_code = tool_open(options, path, flags, &image);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    exit_code = tool_open(options, parent_path, 0, &parent);
    if (exit_code != TOOL_EXIT_OK)
        return tool_close(image, path, exit_code);
    vhd_image_information(image, &is);
    vhd_image_information(parent, &wanted);
    if (is.kind != VHD_DIFFERENCING || is.format != wanted.format) {
        exit_code = tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path,
                              is.kind != VHD_DIFFERENCING
                                  ? "the image has no parent"
                                  : "the new parent must have the same format as the image");
    } else if (is.sector_bytes != wanted.sector_bytes) {
        exit_code =
            tool_fail(TOOL_EXIT_FAILURE, "%s has %u-byte sectors, but %s has %u-byte sectors", path,
                      is.sector_bytes, parent_path, wanted.sector_bytes);
    } else {
        exit_code = change_parent(options, image, parent);
    }
    vhd_image_close(parent);
    return tool_close(image, path, exit_code);
}

// SPDX-License-Identifier: Apache-2.0
// The tool `lunvhd`: one verb a file, tool_VERB.c, found through the table in tool_options.c.
#pragma once

#include <stdbool.h>

#include "base/cli/cli.h"
#include "base/host/progress.h"
#include "base/host/stop_request.h"
#include "vhd/edit/copy.h"
#include "vhd/edit/create.h"
#include "vhd/host/file_posix.h"
#include "vhd/host/name.h"

enum tool_exit {
    TOOL_EXIT_OK = 0,
    TOOL_EXIT_FAILURE = 1, // said why on standard error
    TOOL_EXIT_USAGE = 2,
    TOOL_EXIT_DAMAGED = 4, // `check`: something is wrong, and still is
};

struct tool_options {
    const struct cli_call *call;
    bool is_json, is_fixed, is_repair, is_shrink, is_relink, is_delete, is_quiet, ignores_vms;
    enum vhd_format from, format; // of the existing and the new image; VHD_FORMAT_AUTO: not given
    uint64_t block_bytes, sector_bytes;
    char *const *arguments; // as many as the table says
};

extern const struct cli_program tool_program;

int tool_create(struct tool_options *options);
int tool_info(struct tool_options *options);
int tool_check(struct tool_options *options);
int tool_convert(struct tool_options *options);
int tool_resize(struct tool_options *options);
int tool_snapshot(struct tool_options *options);
int tool_coalesce(struct tool_options *options);
int tool_compact(struct tool_options *options);
int tool_rebase(struct tool_options *options);

// "lunvhd: ..." on standard error; returns `exit_code`.
int tool_fail(int exit_code, const char *format, ...) __attribute__((format(printf, 2, 3)));
// The same for a failed call on a file: `why`, or the error's own sentence if that is empty.
int tool_fail_file(const char *path, int error, const struct text *why);

// --- images ----------------------------------------------------------------------------------

const char *tool_format_text(enum vhd_format format);

// By --from, else by the name, else by what is in it: 0, or the exit code after a message.
// With VHD_CHAIN_WRITABLE, SIGINT, SIGTERM and SIGHUP wait for a progress report from here on.
int tool_open(struct tool_options *options, const char *path, unsigned flags,
              struct vhd_image **image);
// The same without a message: 0, or the library's error.
int tool_try_open(const struct tool_options *options, const char *path, unsigned flags,
                  struct vhd_image **image, struct text *why);
// Makes an image that has no name yet and opens it for writing; closing it discards it. From here
// on SIGINT, SIGTERM and SIGHUP wait for a progress report or tool_commit_image.
int tool_create_image(const char *path, const struct vhd_create_request *request,
                      struct vhd_image **image);
// Its two steps. tool_format_file takes the file over.
int tool_create_file(const char *path, struct vhd_file **file);
int tool_format_file(struct vhd_file *file, const char *path,
                     const struct vhd_create_request *request, struct vhd_image **image);
// Makes that image durable, gives it its name and closes it. Nothing is left if that fails.
int tool_commit_image(struct vhd_image *image, const char *path);
// Closes it; an error of what was still to be written is a failure of the verb.
int tool_close(struct vhd_image *image, const char *path, int exit_code);

// --- parents ---------------------------------------------------------------------------------

struct tool_link {
    struct vhd_link link;
    char *relative, *absolute; // the memory of its paths
};

// Finds paths that `child` can store and that lead a reader of it to `parent`. Changes no file.
// Returns 0, or the exit code after a message; tool_link_deinit follows in both cases.
int tool_link_init(struct tool_link *link, const struct vhd_file *child, const char *child_path,
                   const struct vhd_image *parent, const char *parent_path);
void tool_link_deinit(struct tool_link *link);

// --- the VMs that use an image ---------------------------------------------------------------

// Both return 0, or the exit code after a message.
int tool_check_not_parent(const struct tool_options *options, const char *path);
// Only the VMs that use the image at `path` use its parent; with --delete, none does.
int tool_check_merge(const struct tool_options *options, const char *path,
                     struct vhd_image *parent);

// --- progress --------------------------------------------------------------------------------

// A bar on the terminal, and Ctrl-C at places where it is safe.
struct tool_progress {
    struct vhd_progress progress; // first
    struct progress bar;
    struct stop_request stop;
};

void tool_progress_init(struct tool_progress *progress, const struct tool_options *options,
                        const char *what);
void tool_progress_end(struct tool_progress *progress);

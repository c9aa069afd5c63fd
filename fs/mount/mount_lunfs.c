// SPDX-License-Identifier: Apache-2.0
// mount.lunfs, as mount(8) calls it for `-t lunfs`, and umount.fuse.lunfs, as umount(8) calls it
// for what is mounted so: one program, told apart by its name.
//
//     mount.lunfs DEVICE|UUID=U|LABEL=L DIRECTORY [-sfnvrw] [-t TYPE] [-o OPTIONS]
//     umount.fuse.lunfs DIRECTORY [-flnrvs] [-t TYPE]
//
// The mount becomes lunfsd, which returns when the mount is live. The unmount returns when lunfsd
// has left the cluster, so that whoever comes next (fsck, a shutdown) finds a volume at rest.
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/cli.h"
#include "base/escape.h"
#include "base/host/child.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/mount/mount_source.h"
#include "fs/protocol/binds/bind_mounts.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/fuse_mount.h"
#include "fs/protocol/mount_options.h"
#include "fs/protocol/run_lock.h"
#include "fs/protocol/startup.h"

enum {
    LEAVE_PATIENCE_MS = 60000,
    BIND_PATIENCE_MS = 3000, // for a bind mount that goes at the same time
    REMOUNT_TRIES = 60,      // of about a second each (fs/protocol/control_protocol.h)
    OPTIONS_BYTES_MAX = 4096,
};

static int fail(int exit_code, const char *format, ...) __attribute__((format(printf, 2, 3)));

static int fail(int exit_code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    fputs("mount.lunfs: ", stderr);
    escape_vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    return exit_code;
}

static int refuse_namespace(const struct cli_call *call)
{
    return cli_refuse(
        call, "-N is not supported; use nsenter to run the command in that mount namespace");
}

// --- mount -----------------------------------------------------------------------------------

struct request {
    const char *what, *directory;
    struct text options; // comma-separated
    bool is_fake, is_verbose;
};

enum { OPTION_LIST = 1, OPTION_READ_ONLY, OPTION_READ_WRITE };

static void add_options(struct request *request, const char *options)
{
    text_add(&request->options, "%s%s", request->options.length > 0 ? "," : "", options);
}

// The order counts: a later option overrides an earlier one.
static int take_request(const struct cli_call *call, struct request *request)
{
    if (cli_has(call, "namespace"))
        return refuse_namespace(call);
    for (int i = 0; i < call->given_count; i++) {
        int id = call->given[i].option->id;
        if (id == OPTION_LIST)
            add_options(request, call->given[i].value);
        else if (id == OPTION_READ_ONLY || id == OPTION_READ_WRITE)
            add_options(request, id == OPTION_READ_ONLY ? "ro" : "rw");
    }
    if (request->options.truncated)
        return fail(MOUNT_EXIT_USAGE, "the options are longer than %d bytes", OPTIONS_BYTES_MAX);
    request->is_fake = cli_has(call, "fake");
    request->is_verbose = cli_has(call, "verbose");
    request->what = call->operands[0];
    request->directory = call->operands[1];
    return MOUNT_EXIT_OK;
}

// lunfsd stands beside this program, in the build folder as in the system's.
static bool daemon_path(char path[PATH_MAX])
{
    ssize_t length = readlink("/proc/self/exe", path, PATH_MAX - sizeof("lunfsd"));
    if (length <= 0)
        return false;
    path[length] = '\0';
    char *slash = strrchr(path, '/');
    if (slash == NULL)
        return false;
    text_copy(slash + 1, sizeof("lunfsd"), "lunfsd");
    return true;
}

static int become_daemon(const struct request *request, const char *device)
{
    char path[PATH_MAX];
    if (!daemon_path(path))
        return fail(MOUNT_EXIT_SYSTEM, "cannot locate lunfsd: /proc/self/exe: %s", strerror(errno));
    if (request->is_verbose)
        escape_fprintf(stderr, "mount.lunfs: %s -o %s %s %s\n", path, request->options.bytes,
                       device, request->directory);
    execl(path, "lunfsd", "-o", request->options.bytes, "--", device, request->directory,
          (char *)NULL);
    return fail(MOUNT_EXIT_SYSTEM, "cannot run %s: %s", path, strerror(errno));
}

// 0 with the kernel's flags, or the error with a sentence. The daemon may take longer over making
// all durable than one request waits.
static int ask_for_remount(const char *socket, const char *options, bool is_dry_run,
                           unsigned long *flags, struct text *why)
{
    struct json_object *arguments = json_object_new_object(), *answer = NULL;
    int error = -EBUSY;
    json_add_text(arguments, "options", options);
    json_add_flag(arguments, "dry_run", is_dry_run);
    for (int i = 0; i < REMOUNT_TRIES && error == -EBUSY; i++) {
        text_init(why, why->bytes, why->capacity);
        error = control_client_call(socket, "remount", arguments, &answer, why);
    }
    json_object_put(arguments);
    if (error != 0)
        return error;
    *flags = json_number(answer, "kernel_flags");
    json_object_put(answer);
    return 0;
}

// The kernel refuses `ro` while a file is open for writing, so it goes before the daemon.
static int remount(const struct request *request)
{
    char directory[PATH_MAX], socket[RUN_PATH_BYTES];
    uint8_t volume_id[16];
    unsigned long flags = 0;
    TEXT(why, 700);
    if (realpath(request->directory, directory) == NULL)
        return fail(MOUNT_EXIT_FAILURE, "%s: %s", request->directory, strerror(errno));
    if (geteuid() != 0)
        return fail(MOUNT_EXIT_USAGE, "permission denied: only root can remount %s", directory);
    if (!run_lock_find(directory, volume_id))
        return fail(MOUNT_EXIT_FAILURE, "cannot remount %s: no lunfs volume is mounted there",
                    directory);
    run_path(volume_id, CONTROL_SOCKET_SUFFIX, socket);
    int error = ask_for_remount(socket, request->options.bytes, true, &flags, &why);
    if (error == 0 && !request->is_fake) {
        if (mount(NULL, directory, NULL, MS_REMOUNT | flags, NULL) != 0)
            return fail(MOUNT_EXIT_FAILURE, "cannot remount %s: %s", directory,
                        errno == EBUSY
                            ? "a file is open for writing ('lunfs locks' lists open files)"
                            : strerror(errno));
        error = ask_for_remount(socket, request->options.bytes, false, &flags, &why);
    }
    if (error == 0)
        return MOUNT_EXIT_OK;
    return fail(error == -EINVAL ? MOUNT_EXIT_USAGE : MOUNT_EXIT_FAILURE, "%s: %s", directory,
                why.bytes);
}

static void warn_of_ignored_options(const char *options)
{
    TEXT(lines, 4 * OPTIONS_BYTES_MAX);
    mount_options_warnings(options, &lines);
    for (char *rest = lines.bytes, *line; (line = strsep(&rest, "\n")) != NULL && *line != '\0';)
        fail(0, "warning: %s", line);
}

static int run_mount(const struct cli_call *call)
{
    static char options[OPTIONS_BYTES_MAX];
    char device[PATH_MAX];
    struct mount_options parsed;
    struct request request = {0};
    TEXT(why, 512);
    text_init(&request.options, options, sizeof(options));
    int exit_code = take_request(call, &request);
    if (exit_code != MOUNT_EXIT_OK)
        return exit_code;
    warn_of_ignored_options(options);
    if (mount_options_is_remount(options))
        return remount(&request);
    mount_options_init(&parsed);
    if (!mount_options_parse(&parsed, options, &why) || !mount_options_verify(&parsed, &why))
        return fail(MOUNT_EXIT_USAGE, "%s", why.bytes);
    if (!mount_source_resolve(request.what, request.directory, device, &why))
        return fail(MOUNT_EXIT_FAILURE, "%s", why.bytes);
    if (!request.is_fake)
        return become_daemon(&request, device);
    if (access(device, F_OK) != 0)
        return fail(MOUNT_EXIT_FAILURE, "cannot find the device %s: %s", device, strerror(errno));
    return MOUNT_EXIT_OK;
}

// --- unmount ---------------------------------------------------------------------------------

static bool is_shutting_down(void)
{
    enum { ANSWER_MS = 10000, STATE_BYTES = 32 };
    CLEANUP_CHILD struct child child = {.pid = 0};
    const struct child_options options = {.output = CHILD_CAPTURED, .errors = CHILD_NOTHING};
    if (child_start(&child, CHILD_ARGUMENTS("systemctl", "is-system-running"), &options) != 0 ||
        !child_finish(&child, ANSWER_MS))
        return false;
    CLEANUP_FREE char *state = child_read(child.output, STATE_BYTES, NULL);
    return strcmp(state, "stopping\n") == 0;
}

// systemd stops a mount with nofail at the same time as the services that use it, and tries only
// once. Corosync would then stop under a mounted volume. 0 or an errno.
static int unmount_when_free(const char *directory, int flags)
{
    enum { REST_US = 200000, TRIES = 500 }; // systemd kills a service after 90 s
    int error = umount2(directory, flags) == 0 ? 0 : errno;
    for (int left = error == EBUSY && is_shutting_down() ? TRIES : 0; left > 0 && error == EBUSY;
         left--) {
        usleep(REST_US);
        error = umount2(directory, flags) == 0 ? 0 : errno;
    }
    return error;
}

static int unmount(const char *directory, int flags)
{
    uint8_t volume_id[16];
    struct statx root = {.stx_dev_minor = 0};
    TEXT(where, PATH_MAX);
    bool has_daemon = run_lock_find(directory, volume_id);
    // A mount that dates from before release 0.4.0, and was only restarted since, is not recorded.
    if (has_daemon && fuse_mount_is_lunfs(directory, NULL, 0) &&
        statx(AT_FDCWD, directory, AT_STATX_DONT_SYNC, 0, &root) == 0)
        mount_type_record_origin(root.stx_dev_minor, directory);
    int error = unmount_when_free(directory, flags | UMOUNT_NOFOLLOW);
    if (error != 0)
        return fail(
            MOUNT_EXIT_FAILURE, "cannot unmount %s: %s%s", directory, strerror(error),
            error == EBUSY
                ? " (stop the programs that 'fuser -vm' lists for it, and detach its loop devices)"
                : "");
    if (!has_daemon || (flags & MNT_DETACH) != 0)
        return MOUNT_EXIT_OK;
    // Looked for at once, before another mount can get the connection's number.
    if (bind_mount_find_of_connection(root.stx_dev_minor, &where) && !is_shutting_down() &&
        run_lock_wait(volume_id, BIND_PATIENCE_MS) != 0)
        return fail(MOUNT_EXIT_OK,
                    "%s is unmounted, but the volume stays in use through the bind mount %s",
                    directory, where.bytes);
    if (run_lock_wait(volume_id, LEAVE_PATIENCE_MS) != 0)
        return fail(MOUNT_EXIT_OK, "%s is unmounted; its lunfsd is still leaving the cluster",
                    directory);
    return MOUNT_EXIT_OK;
}

static int run_unmount(const struct cli_call *call)
{
    char directory[PATH_MAX];
    const char *named = call->operands[0];
    int flags = (cli_has(call, "force") ? MNT_FORCE : 0) | (cli_has(call, "lazy") ? MNT_DETACH : 0);
    if (cli_has(call, "namespace"))
        return refuse_namespace(call);
    // Not through the mount itself, which may be dead: only its parent is resolved.
    if (!fuse_mount_is_lunfs(named, NULL, 0) && realpath(named, directory) == NULL)
        return fail(MOUNT_EXIT_FAILURE, "%s: %s", named, strerror(errno));
    if (fuse_mount_is_lunfs(named, NULL, 0))
        snprintf(directory, sizeof(directory), "%s", named);
    return unmount(directory, flags);
}

// --- the command lines -----------------------------------------------------------------------

// What mount(8) and umount(8) may pass to any helper.
static const struct cli_option helper_options[] = {
    {.name = "no-mtab", .letters = "n", .help = "Ignored: /etc/mtab is never written"},
    {.name = "sloppy", .letters = "s", .help = "Ignored: unknown options are always refused"},
    {.name = "types", .letters = "t", .value = "TYPE", .help = "Ignored: the type is always lunfs"},
    {.name = "namespace",
     .letters = "N",
     .value = "NAMESPACE",
     .help = "Not supported",
     .is_hidden = true},
    {0},
};

static const struct cli_option mount_helper_options[] = {
    {.name = "options",
     .letters = "o",
     .value = "OPTIONS",
     .help = "Comma-separated mount options",
     .id = OPTION_LIST,
     .repeats = true},
    {.name = "read-only",
     .letters = "r",
     .help = "Mount read-only, as -o ro does",
     .id = OPTION_READ_ONLY},
    {.name = "rw",
     .letters = "w",
     .help = "Mount read-write, as -o rw does (default)",
     .id = OPTION_READ_WRITE},
    {.name = "fake",
     .letters = "f",
     .help = "Check the options and find the device, but do not mount"},
    {.name = "verbose", .letters = "v", .help = "Print the command line of lunfsd"},
    {0},
};

static const struct cli_option unmount_helper_options[] = {
    {.name = "force", .letters = "f", .help = "Abort the requests that are waiting, then unmount"},
    {.name = "lazy",
     .letters = "l",
     .help = "Detach the mount now; unmount it when its last file is closed"},
    {.name = "read-only", .letters = "r", .help = "Ignored"},
    {.name = "verbose", .letters = "v", .help = "Ignored"},
    {0},
};

static const struct cli_program mount_program = {
    .root =
        {
            .name = "mount.lunfs",
            .operands = "DEVICE DIRECTORY",
            .summary = "Mount a lunfs volume",
            .notes = "Usually called by mount -t lunfs. DEVICE may also be UUID=UUID or "
                     "LABEL=LABEL. mount.lunfs(8) lists the mount options; -o local mounts on a "
                     "single host, without corosync.\n"
                     "Exit status: 0 success, 1 usage error, 2 system error, 32 the mount failed.",
            .examples = "mount -t lunfs /dev/mapper/san1 /vm\n"
                        "mount -t lunfs LABEL=images /vm -o local,noatime\n"
                        "mount -o remount,ro /vm\n",
            .options = {mount_helper_options, helper_options},
            .run = run_mount,
        },
    .usage_exit_code = MOUNT_EXIT_USAGE,
};

static const struct cli_program unmount_program = {
    .root =
        {
            .name = "umount.lunfs",
            .operands = "DIRECTORY",
            .summary = "Unmount a lunfs volume, and wait until the node has left the cluster",
            .notes = "Usually called by umount.\n"
                     "Exit status: 0 success, 1 usage error, 32 the unmount failed.",
            .examples = "umount /vm\n",
            .options = {unmount_helper_options, helper_options},
            .run = run_unmount,
        },
    .usage_exit_code = MOUNT_EXIT_USAGE,
};

int main(int argc, char **argv)
{
    const char *slash = strrchr(argv[0], '/');
    const char *name = slash != NULL ? slash + 1 : argv[0];
    return cli_main(strncmp(name, "umount", 6) == 0 ? &unmount_program : &mount_program, argc,
                    argv);
}

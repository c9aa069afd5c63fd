// SPDX-License-Identifier: Apache-2.0
// The owner of an image can rewrite its header after qemu_source has read it. So qemu-img runs
// without sockets and, where the kernel has Landlock, without access to other files; and the result
// is discarded if a file has changed.
#include "hypervisor/storage/qemu_convert.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/landlock.h>
#include <seccomp.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/host/progress.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/program.h"

enum {
    CHECK_CORRUPT = 2, // exit statuses of qemu-img check
    CHECK_LEAKS = 3,
    CHECK_UNSUPPORTED = 63,
    READS = LANDLOCK_ACCESS_FS_READ_FILE,
    WRITES = LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_WRITE_FILE,
};

struct run {
    const struct qemu_source *source;
    int target;
    int output, errors;  // files in memory
    uint64_t head_bytes; // not 0: only this much is converted
    uint64_t data_bytes; // found by the checks, as is the next
    bool has_compressed;
};

// --- the child process ---------------------------------------------------------------------------

// A rule that cannot be added leaves the file forbidden.
static void allow(int rules, int descriptor, uint64_t access)
{
    struct landlock_path_beneath_attr rule = {.allowed_access = access, .parent_fd = descriptor};
    syscall(SYS_landlock_add_rule, rules, LANDLOCK_RULE_PATH_BENEATH, &rule, 0);
}

static void pass(int rules, int descriptor, uint64_t access)
{
    fcntl(descriptor, F_SETFD, 0);
    allow(rules, descriptor, access);
}

static void allow_program(int rules)
{
    const char *variable = getenv("PATH");
    CLEANUP_FREE char *directories = strdup(variable != NULL ? variable : "");
    for (char *rest = directories; rest != NULL;) {
        TEXT(path, PATH_MAX);
        text_add(&path, "%s/qemu-img", strsep(&rest, ":"));
        allow(rules, open(path.bytes, O_PATH | O_CLOEXEC), READS);
    }
}

static bool confine_files(const struct run *run)
{
    static const char *const system_files[] = {
        "/usr", "/bin", "/lib", "/lib64", "/opt", "/etc/ld.so.cache", "/dev/urandom"};
    const struct landlock_ruleset_attr handled = {.handled_access_fs = WRITES};
    const struct qemu_source *source = run->source;
    int rules = (int)syscall(SYS_landlock_create_ruleset, &handled, sizeof(handled), 0);
    for (size_t i = 0; i < sizeof(system_files) / sizeof(system_files[0]); i++)
        allow(rules, open(system_files[i], O_PATH | O_CLOEXEC), READS);
    for (unsigned i = 0; i < source->file_count; i++)
        pass(rules, vhd_posix_descriptor(source->files[i].file), READS);
    for (unsigned i = 0; i < source->layer_count; i++)
        pass(rules, source->layers[i].descriptor, READS);
    allow_program(rules);
    allow(rules, open("/dev/null", O_PATH | O_CLOEXEC), WRITES); // qemu-img probes OFD locks on it
    pass(rules, run->target, WRITES);
    return rules < 0 || syscall(SYS_landlock_restrict_self, rules, 0) == 0;
}

static bool confine_sockets(void)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
    return filter != NULL &&
           seccomp_rule_add(filter, SCMP_ACT_ERRNO(EACCES), SCMP_SYS(socket), 0) == 0 &&
           seccomp_load(filter) == 0;
}

static bool confine(const void *run)
{
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && confine_files(run) && confine_sockets();
}

// With -p, qemu-img prints "    (12.34/100%)\r" whenever it has advanced. The share that is done.
static double read_share(int output)
{
    enum { TAIL_BYTES = 24, PERCENT = 100 };
    char tail[TAIL_BYTES + 1] = "";
    struct stat found;
    if (fstat(output, &found) != 0 ||
        pread(output, tail, TAIL_BYTES,
              found.st_size > TAIL_BYTES ? found.st_size - TAIL_BYTES : 0) < 0)
        return 0;
    const char *last = strrchr(tail, '(');
    double percent = last != NULL ? strtod(last + 1, NULL) : 0;
    return percent > 0 && percent <= PERCENT ? percent / PERCENT : 0;
}

// Until the child has ended.
static void watch_conversion(const struct run *run, struct child *child)
{
    enum { LOOK_EVERY_MS = 50 };
    struct progress progress;
    struct stat target;
    progress_init(&progress);
    progress_begin(&progress, "converting the disk", "B");
    for (int wait_ms = 0; !child_wait(child, wait_ms) && fstat(run->target, &target) == 0;
         wait_ms = LOOK_EVERY_MS) {
        progress_update(&progress, clock_now_ns(CLOCK_MONOTONIC),
                        (uint64_t)(read_share(run->output) * (double)target.st_size),
                        (uint64_t)target.st_size);
    }
    progress_clear(&progress);
}

// `qemu-img VERB OPTION IMAGE [TARGET]` on a layer; with a target, on all layers. Its exit status.
static int run_on(const struct run *run, const char *verb, const char *option, unsigned layer,
                  const char *target)
{
    struct json_object *options = qemu_source_options(run->source, layer, target != NULL);
    CLEANUP_FREE char *image = NULL;
    if (run->head_bytes > 0) {
        struct json_object *whole = options;
        options = json_object_new_object();
        json_add_text(options, "driver", "raw");
        json_add_number(options, "size", run->head_bytes);
        json_object_object_add(options, "file", whole);
    }
    int length = asprintf(&image, "json:%s", json_object_to_json_string(options));
    json_object_put(options);
    if (length < 0 || ftruncate(run->output, 0) != 0 || ftruncate(run->errors, 0) != 0 ||
        lseek(run->output, 0, SEEK_SET) != 0 || lseek(run->errors, 0, SEEK_SET) != 0)
        return -1;
    const struct child_options how = {.output = run->output,
                                      .errors = run->errors,
                                      .death_signal = SIGKILL,
                                      .prepare = confine,
                                      .context = run};
    CLEANUP_CHILD struct child child;
    if (child_start(&child, CHILD_ARGUMENTS("qemu-img", verb, option, image, target), &how) != 0)
        dprintf(run->errors, "cannot run qemu-img (package qemu-utils): %s\n", strerror(errno));
    else if (target != NULL && run->head_bytes == 0)
        watch_conversion(run, &child);
    child_wait(&child, CHILD_NO_LIMIT);
    return child.status;
}

// The first line of its errors, without the options that it quotes there.
static int fail(const struct run *run)
{
    enum { BYTES = 64 << 10 };
    CLEANUP_FREE char *said = calloc(1, BYTES + 1);
    if (said == NULL || pread(run->errors, said, BYTES, 0) < 0)
        return -errno;
    said[strcspn(said, "\n")] = '\0';
    const char *quoted = strstr(said, "}': ");
    text_fail(run->source->why, CODE_IMAGE, "it cannot be converted: %s",
              quoted != NULL  ? quoted + strlen("}': ")
              : *said != '\0' ? said
                              : "qemu-img has failed");
    return -EIO;
}

// --- checks --------------------------------------------------------------------------------------

// One line of `qemu-img map`. Its range lies in one extent.
static bool is_in_file(struct run *run, const struct qemu_layer *layer, const char *line)
{
    struct json_object *range = strchr(line, '{') ? json_tokener_parse(strchr(line, '{')) : NULL;
    const struct qemu_extent *extent = layer->extents;
    while (extent + 1 < layer->extents + layer->extent_count &&
           extent->end_bytes <= json_number(range, "start"))
        extent++;
    bool is_stored = json_flag(range, "data") && json_object_object_get(range, "offset") != NULL;
    uint64_t end = json_number(range, "offset") + json_number(range, "length");
    run->data_bytes += json_flag(range, "data") ? json_number(range, "length") : 0;
    run->has_compressed = run->has_compressed || (json_flag(range, "data") && !is_stored);
    json_object_put(range);
    return !is_stored || end <= extent->file->size_bytes;
}

// QEMU reads zeroes behind the end of a file, and its check lets that pass for most formats.
static bool is_all_in_files(struct run *run, const struct qemu_layer *layer)
{
    CLEANUP_FREE char *line = NULL;
    size_t capacity = 0;
    FILE *map = lseek(run->output, 0, SEEK_SET) == 0 ? fdopen(dup(run->output), "r") : NULL;
    bool is_whole = map != NULL;
    while (is_whole && getline(&line, &capacity, map) > 0)
        is_whole = is_in_file(run, layer, line);
    // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it does not see CLEANUP_FREE
    if (map != NULL)
        fclose(map);
    return is_whole;
}

static int check_layer(struct qemu_source *source, struct run *run, unsigned index)
{
    const struct qemu_layer *layer = &source->layers[index];
    if (layer->content == VHD_CONTENT_RAW) {
        run->data_bytes += layer->file->size_bytes;
        return 0;
    }
    if (run_on(run, "map", "--output=json", index, NULL) != 0)
        return fail(run);
    if (!is_all_in_files(run, layer))
        return qemu_source_damaged(source, layer, "it refers to data beyond the end of its file");
    int status = run_on(run, "check", "-q", index, NULL);
    if (status == CHECK_CORRUPT)
        return qemu_source_damaged(source, layer, "qemu-img check finds errors");
    return status == 0 || status == CHECK_LEAKS || status == CHECK_UNSUPPORTED ? 0 : fail(run);
}

// --- the jobs ------------------------------------------------------------------------------------

static void end_run(const struct run *run)
{
    cleanup_close_descriptor(&run->output);
    cleanup_close_descriptor(&run->errors);
}
#define CLEANUP_RUN __attribute__((cleanup(end_run)))

static int begin_run(struct run *run, const struct qemu_source *source, int target)
{
    *run = (struct run){.source = source,
                        .target = target,
                        .output = memfd_create("output", MFD_CLOEXEC),
                        .errors = memfd_create("errors", MFD_CLOEXEC)};
    return target < 0 || run->output < 0 || run->errors < 0 ? -errno : 0;
}

static int convert_to_target(const struct run *run)
{
    TEXT(path, 32);
    text_add(&path, "/proc/self/fd/%d", run->target);
    return run_on(run, "convert", "-pOraw", 0, path.bytes) == 0 ? 0 : fail(run);
}

int qemu_convert_check(struct qemu_source *source, uint64_t bytes, bool reads_compressed,
                       uint64_t *data_bytes)
{
    CLEANUP_CLOSE int measure = memfd_create("size", MFD_CLOEXEC); // for the progress bar
    CLEANUP_RUN struct run run;
    TEXT(nowhere, 128);
    int result = begin_run(&run, source, measure);
    for (unsigned i = 0; result == 0 && i < source->layer_count; i++)
        result = check_layer(source, &run, i);
    *data_bytes = run.data_bytes < bytes ? run.data_bytes : bytes;
    if (result < 0 || !reads_compressed || !run.has_compressed)
        return result;
    text_add(&nowhere, "json:{\"driver\":\"raw\",\"file\":{\"driver\":\"null-co\",\"size\":%llu}}",
             (unsigned long long)bytes);
    if (ftruncate(measure, (off_t)bytes) != 0)
        return -errno;
    return run_on(&run, "convert", "-pn", 0, nowhere.bytes) == 0 ? 0 : fail(&run);
}

int qemu_convert_head(struct qemu_source *source, void *head, size_t length)
{
    CLEANUP_CLOSE int target = memfd_create("head", MFD_CLOEXEC);
    CLEANUP_RUN struct run run;
    int result = begin_run(&run, source, target);
    run.head_bytes = length;
    if (result < 0 || length == 0)
        return result;
    result = convert_to_target(&run);
    return result == 0 && pread(target, head, length, 0) < 0 ? -errno : result;
}

int qemu_convert(struct qemu_source *source, int target)
{
    CLEANUP_RUN struct run run;
    int result = begin_run(&run, source, target);
    for (unsigned i = 0; result == 0 && i < source->layer_count; i++)
        result = check_layer(source, &run, i);
    if (result == 0)
        result = convert_to_target(&run);
    if (result < 0)
        return result;
    const struct vhd_file *changed = qemu_source_find_changed(source);
    if (changed == NULL)
        return fsync(target) == 0 ? 0 : -errno;
    text_fail(source->why, CODE_FILE_IN_USE, "%s was changed during the import", changed->name);
    return -ESTALE;
}

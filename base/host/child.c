// SPDX-License-Identifier: Apache-2.0
// posix_spawn(3) can neither set a parent-death signal nor confine the child, so this forks. The
// caller may have threads, so the child allocates nothing before it becomes the program.
#include "base/host/child.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <json-c/json.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdalign.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/pidfd.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/memory.h"
#include "base/text.h"

enum {
    STREAMS = 3,
    FILES_MAX = STREAMS + CHILD_FILES_MAX,
    EXIT_NOT_RUN = 127,
    TERMINATE_MS = 2000,
    ERRORS_BYTES = 65536,
    LISTING_BYTES = 4096,
    DECIMAL = 10,
};

// --- in the child --------------------------------------------------------------------------------

// A copy that placing the child's descriptors does not overwrite, and that is never 0.
static int out_of_the_way(int file)
{
    return fcntl(file, F_DUPFD_CLOEXEC, FILES_MAX + 1);
}

static bool place(int file, int number)
{
    if (file == CHILD_INHERITED)
        return true;
    if (file == CHILD_AS_OUTPUT)
        return dup2(STDOUT_FILENO, number) >= 0;
    CLEANUP_CLOSE int copy = file;
    return dup2(copy, number) >= 0;
}

static int copy_of(int file)
{
    if (file != CHILD_NOTHING)
        return file > 0 ? out_of_the_way(file) : file;
    CLEANUP_CLOSE int nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
    return out_of_the_way(nothing);
}

// `kept` stays open in any case, and is beyond the others; or it is -1.
static bool take_files(const int given[FILES_MAX], bool closes_others, int kept)
{
    int copies[FILES_MAX], count = 0;
    for (; count < FILES_MAX && (count < STREAMS || given[count] > 0); count++) {
        if ((copies[count] = copy_of(given[count])) == -1)
            return false;
    }
    for (int i = 0; i < count; i++) {
        if (!place(copies[i], i))
            return false;
    }
    for (int i = count; closes_others && i < kept; i++)
        close(i);
    if (closes_others)
        closefrom(MAX(count, kept + 1));
    return true;
}

static void reset_signals(bool also_ignored)
{
    sigset_t none;
    struct sigaction action;
    for (int number = 1; number < NSIG; number++) {
        if (sigaction(number, NULL, &action) == 0 && action.sa_handler != SIG_DFL &&
            (also_ignored || action.sa_handler != SIG_IGN))
            (void)signal(number, SIG_DFL);
    }
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
}

void child_reset_signals(void)
{
    reset_signals(true);
}

static bool follow_parent(int number, pid_t parent)
{
    return number == 0 || (prctl(PR_SET_PDEATHSIG, number) == 0 && getppid() == parent);
}

// execve(2) would close them too, but under a lock that `ps` needs. Closing a file of a volume
// waits for its daemon, so `ps` would hang while that is away. `listing` is /proc/self/fd.
static void close_before_execution(int listing, int kept)
{
    alignas(struct dirent64) char entries[LISTING_BYTES];
    for (ssize_t length; (length = getdents64(listing, entries, sizeof(entries))) > 0;) {
        const struct dirent64 *entry;
        for (ssize_t at = 0; at < length; at += entry->d_reclen) {
            entry = (const struct dirent64 *)(entries + at);
            int file = entry->d_name[0] != '.' ? (int)strtol(entry->d_name, NULL, DECIMAL) : kept;
            if (file != kept && file != listing && fcntl(file, F_GETFD) == FD_CLOEXEC)
                close(file);
        }
    }
}

// execvpe(3) would pass a file that is no program to the shell, and an empty one would succeed.
// Returns only with errno.
static void become(const char *program, char *const *arguments, char *const *variables)
{
    const char *search = getenv("PATH");
    int error = ENOENT;
    if (strchr(program, '/') != NULL) {
        execve(program, arguments, variables);
        return;
    }
    for (const char *rest = search != NULL ? search : "/bin:/usr/bin";; rest++) {
        int length = (int)strcspn(rest, ":");
        TEXT(path, PATH_MAX);
        text_add(&path, "%.*s%s%s", length, rest, length > 0 ? "/" : "", program);
        execve(path.bytes, arguments, variables);
        if (errno == ENOEXEC)
            return;
        error = errno == ENOENT || errno == ENOTDIR ? error : errno;
        rest += length;
        if (*rest == '\0')
            break;
    }
    errno = error;
}

// Tells the parent why, unless `report` is -1.
_Noreturn static void give_up(int report)
{
    int error = errno;
    (void)!write(report, &error, sizeof(error));
    _exit(EXIT_NOT_RUN);
}

// --- starting ------------------------------------------------------------------------------------

// -1 with errno.
static int new_memory_file(const char *content)
{
    CLEANUP_CLOSE int file = memfd_create("child", MFD_CLOEXEC);
    size_t length = strlen(content);
    if (file < 0 || (length > 0 && pwrite(file, content, length, 0) != (ssize_t)length))
        return -1;
    return out_of_the_way(file);
}

static bool capture(int *stream, int *captured)
{
    return *stream != CHILD_CAPTURED || (*stream = *captured = new_memory_file("")) >= 0;
}

static int begin(struct child *child, const struct child_options *options, int report)
{
    int given[FILES_MAX] = {options->input, options->output, options->errors};
    pid_t parent = getpid();
    memcpy(given + STREAMS, options->files, sizeof(options->files));
    int input = options->input_text != NULL ? new_memory_file(options->input_text) : 0;
    given[STDIN_FILENO] = input > 0 ? input : options->input;
    bool is_ready = input >= 0 && capture(&given[STDOUT_FILENO], &child->output) &&
                    capture(&given[STDERR_FILENO], &child->errors) &&
                    capture(&given[STREAMS], &child->report);
    pid_t pid = is_ready ? fork() : -1;
    if (pid == 0) {
        if (!follow_parent(options->death_signal, parent) ||
            (options->has_session && setsid() < 0) ||
            !take_files(given, options->closes_files, report) ||
            (options->directory != NULL && chdir(options->directory) != 0))
            give_up(report);
        return 0;
    }
    int result = pid > 0 && (child->ended = pidfd_open(pid, 0)) >= 0 ? 0 : -errno;
    if (result == 0)
        child->pid = pid;
    else if (pid > 0 && kill(pid, SIGKILL) == 0)
        child_reap(pid);
    if (input > 0)
        close(input);
    return result;
}

int child_fork(struct child *child, const struct child_options *options)
{
    *child = (struct child){.status = -1, .has_session = options->has_session};
    (void)fflush(NULL);
    return begin(child, options, -1);
}

// The caller frees the array.
static const char **environment_of(const struct child_options *options)
{
    const char *const *from =
        options->environment != NULL ? options->environment : (const char *const *)environ;
    const char *added = options->variable;
    size_t count = 0, name_length = added != NULL ? strcspn(added, "=") + 1 : 0;
    while (from[count] != NULL)
        count++;
    const char **variables = memory_new((count + 2) * sizeof(*variables)), **next = variables;
    for (size_t i = 0; i < count; i++) {
        if (added == NULL || strncmp(from[i], added, name_length) != 0)
            *next++ = from[i];
    }
    *next = added;
    return variables;
}

// The pipe is closed without a word when the program has replaced the child.
int child_start(struct child *child, const char *const *arguments,
                const struct child_options *options)
{
    int ends[2], error = 0;
    *child = (struct child){.status = -1, .has_session = options->has_session};
    CLEANUP_FREE const char **variables = environment_of(options);
    if (pipe2(ends, O_CLOEXEC) != 0)
        return -errno;
    CLEANUP_CLOSE int reader = out_of_the_way(ends[0]);
    int report = out_of_the_way(ends[1]);
    close(ends[0]);
    close(ends[1]);
    int result = reader >= 0 && report >= 0 ? begin(child, options, report) : -EMFILE;
    if (result == 0 && child->pid == 0) {
        reset_signals(options->has_session);
        int listing = open("/proc/self/fd", O_RDONLY | O_CLOEXEC); // `prepare` may forbid that
        if (options->prepare != NULL && !options->prepare(options->context))
            give_up(report);
        close_before_execution(listing, report);
        become(options->program != NULL ? options->program : arguments[0], (char *const *)arguments,
               (char *const *)variables);
        give_up(report);
    }
    cleanup_close_descriptor(&report);
    if (result == 0 && TEMP_FAILURE_RETRY(read(reader, &error, sizeof(error))) > 0) {
        child_wait(child, CHILD_NO_LIMIT);
        result = -error;
    }
    errno = -result;
    return result;
}

// --- ending --------------------------------------------------------------------------------------

static int reap(pid_t pid, int *ending_signal)
{
    int waited;
    if (pid <= 0 || TEMP_FAILURE_RETRY(waitpid(pid, &waited, 0)) != pid)
        return -1;
    *ending_signal = WIFSIGNALED(waited) ? WTERMSIG(waited) : 0;
    return WIFEXITED(waited) ? WEXITSTATUS(waited) : -1;
}

int child_reap(pid_t pid)
{
    int ignored;
    return reap(pid, &ignored);
}

static bool ends_within(const struct child *child, int limit_ms)
{
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC), deadline_ms = now_ms + (uint64_t)limit_ms;
    do {
        if (poll(&(struct pollfd){child->ended, POLLIN, 0}, 1, (int)(deadline_ms - now_ms)) > 0)
            return true;
        now_ms = clock_now_ms(CLOCK_MONOTONIC);
    } while (now_ms < deadline_ms);
    return false;
}

bool child_wait(struct child *child, int limit_ms)
{
    if (child->pid == 0)
        return true;
    if (limit_ms >= 0 && !ends_within(child, limit_ms))
        return false;
    child->status = reap(child->pid, &child->signal);
    child->pid = 0;
    return true;
}

// Without a group it goes by the pidfd, because the caller may have reaped any child meanwhile.
void child_signal(const struct child *child, int number)
{
    if (child->pid != 0 && (!child->has_session || kill(-child->pid, number) != 0))
        pidfd_send_signal(child->ended, number, NULL, 0);
}

bool child_finish(struct child *child, int limit_ms)
{
    if (child_wait(child, limit_ms))
        return true;
    child_signal(child, SIGKILL);
    return false;
}

void child_detach(struct child *child)
{
    child->pid = 0;
}

void child_release(struct child *child)
{
    const int files[] = {child->ended, child->output, child->errors, child->report};
    child_signal(child, SIGTERM);
    child_finish(child, TERMINATE_MS);
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        if (files[i] > 0)
            close(files[i]);
    }
    *child = (struct child){.status = -1};
}

void child_abandon(struct child *child)
{
    child_signal(child, SIGKILL);
    child_wait(child, 0);
    child_detach(child);
    child_release(child);
}

// --- what it has printed -------------------------------------------------------------------------

char *child_read(int stream, size_t length_max, size_t *length)
{
    struct stat status;
    size_t size = stream > 0 && fstat(stream, &status) == 0 ? (size_t)status.st_size : 0;
    size = MIN(size, length_max);
    char *bytes = memory_new(size + 1);
    ssize_t count = size > 0 ? pread(stream, bytes, size, 0) : 0;
    if (length != NULL)
        *length = count > 0 ? (size_t)count : 0;
    return bytes;
}

struct json_object *child_read_json(int stream)
{
    return stream > 0 && lseek(stream, 0, SEEK_SET) == 0 ? json_object_from_fd(stream) : NULL;
}

bool child_add_errors(const struct child *child, const char *prefix, struct text *why)
{
    CLEANUP_FREE char *all = child_read(child->errors, ERRORS_BYTES, NULL);
    char *rest;
    bool has_any = false;
    for (char *line = strtok_r(all, "\r\n", &rest); line != NULL;
         line = strtok_r(NULL, "\r\n", &rest)) {
        size_t skipped = strncmp(line, prefix, strlen(prefix)) == 0 ? strlen(prefix) : 0;
        text_add(why, "%s%s", has_any ? "; " : "", line + skipped);
        has_any = true;
    }
    return has_any;
}

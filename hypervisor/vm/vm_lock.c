// SPDX-License-Identifier: Apache-2.0
// Who runs a machine: whoever holds the lock on its file `running`. The file system frees it when
// the node dies. It is taken for writing; the two ends of a move hold it for reading, so that there
// is no moment in which a third one gets it.
//
//   bytes below RUN_PART_START   locked by a command that changes the VM, or is about to start it
//   all bytes                    locked while the VM runs
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/clock.h"
#include "base/host/node_name.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_glance.h"
#include "hypervisor/vm/vm_labels.h"

enum { SETTLE_TRIES = 300, STANDBY_TRIES = 1500, SETTLE_REST_US = 10000 };

#define CHANGE_WAIT_NS UINT64_C(10000000000)
#define RUN_PART_START ((off_t)1 << 61)

static const struct flock change_part = {.l_type = F_WRLCK, .l_len = RUN_PART_START};
static const struct flock run_part = {.l_type = F_WRLCK, .l_start = RUN_PART_START};
static const struct flock shared_whole = {.l_type = F_RDLCK};

static int open_lock(const struct vm *vm, int flags)
{
    int file;
    while ((file = vm_open(vm, VM_LOCK, flags, 0644)) == -EINTR)
        continue;
    return file >= 0 ? file : -1;
}

// -1 with errno.
static int lock(const struct vm *vm, int command, struct flock part)
{
    int file = open_lock(vm, O_RDWR | O_CREAT);
    if (file < 0 || fcntl(file, command, &part) == 0)
        return file;
    int error = errno;
    close(file);
    errno = error;
    return -1;
}

enum { RUNNER_BYTES = HOST_NAME_MAX + VM_GROUP_BYTES + 2 };

// "NODE GROUP"
static void parse_runner(char *bytes, struct vm_runner *runner)
{
    char *space = strchr(bytes, ' ');
    if (space != NULL)
        *space = '\0';
    text_copy(runner->node, sizeof(runner->node), *bytes != '\0' ? bytes : "an unknown node");
    text_copy(runner->group, sizeof(runner->group), space != NULL ? space + 1 : "");
}

static void read_runner(int file, struct vm_runner *runner)
{
    char bytes[RUNNER_BYTES];
    ssize_t count = pread(file, bytes, sizeof(bytes) - 1, 0);
    bytes[count > 0 ? count : 0] = '\0';
    parse_runner(bytes, runner);
}

static bool write_runner(int file, const struct vm_runner *runner)
{
    TEXT(line, RUNNER_BYTES);
    text_add(&line, "%s %s", runner->node, runner->group);
    // With its 0: no reader finds it empty, or takes the rest of a longer one for a part of it.
    return pwrite(file, line.bytes, line.length + 1, 0) > (ssize_t)line.length &&
           ftruncate(file, (off_t)line.length) == 0;
}

bool vm_choose_runner(struct vm_runner *runner)
{
    uint64_t chosen = 0;
    *runner = (struct vm_runner){.is_running = true};
    node_name_own(runner->node);
    ssize_t count = getrandom(&chosen, sizeof(chosen), 0);
    snprintf(runner->group, sizeof(runner->group), "lunvm-%016" PRIx64, chosen);
    return count == sizeof(chosen);
}

static bool find_runner_at_glance(const struct vm *vm, struct vm_runner *runner)
{
    char bytes[RUNNER_BYTES];
    const struct peek_answer *lock = vm_glance_find(vm, PEEK_LOCK, VM_LOCK, "");
    const struct peek_answer *content = vm_glance_find(vm, PEEK_CONTENT, VM_LOCK, "");
    if (lock == NULL || content == NULL)
        return false;
    runner->is_running = lock->is_locked;
    vm_glance_copy(content, bytes, sizeof(bytes));
    if (runner->is_running)
        parse_runner(bytes, runner);
    return true;
}

void vm_find_runner(const struct vm *vm, struct vm_runner *runner)
{
    struct flock held = run_part;
    *runner = (struct vm_runner){.is_running = false};
    if (find_runner_at_glance(vm, runner))
        return;
    int file = open_lock(vm, O_RDONLY);
    if (file < 0 && errno == ENOENT)
        return; // it has never run
    if (file < 0 || TEMP_FAILURE_RETRY(fcntl(file, F_OFD_GETLK, &held)) != 0)
        runner->error = errno;
    runner->is_running = held.l_type != F_UNLCK;
    if (runner->is_running)
        read_runner(file, runner);
    if (file >= 0)
        close(file);
}

bool vm_find_last_holder(const struct vm *vm, struct vm_runner *holder)
{
    CLEANUP_CLOSE int file = open_lock(vm, O_RDONLY);
    if (file >= 0)
        read_runner(file, holder);
    return file >= 0 && *holder->group != '\0';
}

static bool is_run_part_locked(int file)
{
    struct flock held = run_part;
    return fcntl(file, F_OFD_GETLK, &held) == 0 && held.l_type != F_UNLCK;
}

static bool refuse(const struct vm *vm, int error, struct text *why)
{
    struct vm_runner holder;
    int file = open_lock(vm, O_RDONLY);
    if (file >= 0 && error == EAGAIN) {
        bool is_running = is_run_part_locked(file);
        read_runner(file, &holder);
        text_fail(
            why, is_running ? CODE_VM_RUNNING : CODE_BUSY,
            is_running
                ? "%s: the VM is running on %s"
                : "%s: another command is changing this VM, on %s; try again when it has finished",
            vm->directory, holder.node);
    } else if (error == ENOENT) {
        text_fail(why, CODE_BUSY, "%s: another command has deleted or renamed this VM",
                  vm->directory);
    } else {
        text_fail(why, code_of_errno(error), "%s: cannot lock the VM: " VM_LOCK ": %s",
                  vm->directory, path_beneath_error_text(-error));
    }
    if (file >= 0)
        close(file);
    return false;
}

// Locks the change part of `file`, or closes it: 0 or an errno, EBUSY while another command has it.
static int try_change_lock(int file)
{
    struct flock part = change_part;
    if (fcntl(file, F_OFD_SETLK, &part) == 0)
        return 0;
    int error = errno;
    if (error == EAGAIN && !is_run_part_locked(file))
        error = EBUSY;
    close(file);
    return error;
}

static bool keep_locked(struct vm *vm, int file, struct text *why)
{
    struct vm_runner runner;
    if (vm_choose_runner(&runner) && write_runner(file, &runner)) {
        vm->lock = file;
        return true;
    }
    text_fail(why, code_of_errno(errno), "%s/running: %s", vm->directory, strerror(errno));
    close(file);
    return false;
}

// Polls, because the other command may start or delete the VM instead of releasing the lock.
// Locks of flock(2) are apart from the others, and both go with the descriptor.
static bool lock_for_change(struct vm *vm, bool queues, struct text *why)
{
    uint64_t deadline_ns = clock_now_ns(CLOCK_MONOTONIC) + CHANGE_WAIT_NS;
    for (;;) {
        int file = open_lock(vm, O_RDWR | O_CREAT);
        if (file < 0)
            return refuse(vm, errno, why);
        if (queues)
            flock(file, LOCK_EX);
        int error = try_change_lock(file);
        if (error == 0)
            return keep_locked(vm, file, why);
        if (error != EBUSY || clock_now_ns(CLOCK_MONOTONIC) >= deadline_ns)
            return refuse(vm, error == EBUSY ? EAGAIN : error, why);
        usleep(SETTLE_REST_US);
    }
}

bool vm_lock(struct vm *vm, struct text *why)
{
    return lock_for_change(vm, false, why);
}

bool vm_take_in_turn(struct vm *vm, struct text *why)
{
    return lock_for_change(vm, true, why) && vm_reload(vm, why);
}

// The file names this node already, so no reader is told the previous holder.
bool vm_mark_running(const struct vm *vm, struct text *why)
{
    struct flock part = run_part;
    return fcntl(vm->lock, F_OFD_SETLK, &part) == 0 || refuse(vm, errno, why);
}

bool vm_take_even_template(struct vm *vm, struct text *why)
{
    return vm_lock(vm, why) && vm_reload(vm, why);
}

static bool has_lock_file(const struct vm *vm)
{
    CLEANUP_CLOSE int file = vm_open(vm, VM_LOCK, O_PATH, 0);
    return file != -ENOENT;
}

bool vm_take_to_delete(struct vm *vm, struct text *why)
{
    if (vm_take_even_template(vm, why))
        return true;
    if (why->code != CODE_VOLUME_FULL || has_lock_file(vm))
        return false;
    text_init(why, why->bytes, why->capacity);
    return vm_reload(vm, why);
}

bool vm_take(struct vm *vm, struct text *why)
{
    return vm_take_even_template(vm, why) && vm_check_no_template(vm, why);
}

// An inode number is used again after a deletion.
static bool has_id(const struct vm *vm, const char *id)
{
    struct persistent_id found;
    return *id == '\0' ||
           (persistent_id_read_path(vm->directory, &found) == 0 && strcmp(found.text, id) == 0);
}

bool vm_reload(struct vm *vm, struct text *why)
{
    char directory[PATH_MAX], id[PERSISTENT_ID_BYTES];
    uint64_t inode = vm->inode;
    int file = vm->lock;
    vm->lock = -1;
    text_copy(directory, sizeof(directory), vm->directory);
    text_copy(id, sizeof(id), vm->id);
    vm_unload(vm);
    bool is_loaded = vm_load(vm, directory, why);
    text_copy(vm->id, sizeof(vm->id), id);
    if (is_loaded && (vm->inode != inode || !has_id(vm, id))) {
        text_fail(why, CODE_BUSY, "%s: another command has replaced this VM; try again", directory);
        vm_unload(vm);
        is_loaded = false;
    }
    if (is_loaded)
        vm->lock = file;
    else
        close(file);
    return is_loaded;
}

// What the old descriptor held went with the daemon that is gone.
void vm_lock_again(struct vm *vm, const struct vm_runner *runner)
{
    int file = lock(vm, F_OFD_SETLK, shared_whole);
    if (file < 0)
        return; // it was never gone
    write_runner(file, runner);
    close(vm->lock);
    vm->lock = file;
}

// A shared lock would also be granted beside that of a later run on another host. The run part
// comes last, because until then the file may name a command that has failed.
int vm_lock_if(const struct vm *vm, const struct vm_runner *runner,
               bool (*is_rightful)(const void *context), const void *context)
{
    const struct flock shared_change_part = {.l_type = F_RDLCK, .l_len = RUN_PART_START};
    struct flock whole = shared_whole;
    int file = is_rightful(context) ? lock(vm, F_OFD_SETLK, shared_change_part) : -1;
    if (file < 0 || (is_rightful(context) && write_runner(file, runner) &&
                     fcntl(file, F_OFD_SETLK, &whole) == 0))
        return file;
    close(file);
    return -1;
}

bool vm_lock_share(const struct vm *vm, struct text *why)
{
    struct flock all = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
    return fcntl(vm->lock, F_OFD_SETLK, &all) == 0 || refuse(vm, errno, why);
}

bool vm_lock_beside(struct vm *vm, const char *group, struct text *why)
{
    struct vm_runner runner;
    vm_find_runner(vm, &runner);
    if (!runner.is_running || strcmp(runner.group, group) != 0) {
        text_fail(why, CODE_NO_VM,
                  "%s is a different VM on the destination; check that both hosts mount the same "
                  "volume there",
                  vm->directory);
        return false;
    }
    vm->lock = lock(vm, F_OFD_SETLK, shared_whole);
    return vm->lock >= 0 || refuse(vm, errno, why);
}

void vm_wait(const struct vm *vm)
{
    int file;
    do {
        file = lock(vm, F_OFD_SETLKW, change_part);
    } while (file < 0 && errno == EINTR);
    if (file >= 0)
        close(file);
}

// --- the run folder ------------------------------------------------------------------------------

void vm_run_name(const struct vm *vm, bool is_aside, char name[VM_RUN_NAME_BYTES])
{
    int length =
        snprintf(name, VM_RUN_NAME_BYTES, "%.*s-%" PRIu64, VM_RUN_NAME_LENGTH, vm->name, vm->inode);
    if (is_aside)
        snprintf(name + length, VM_RUN_NAME_BYTES - (size_t)length, ".%08" PRIx32,
                 crc32c(0, vm->directory, strlen(vm->directory)));
}

static void name_folder(const struct vm *vm, bool is_aside, char path[VM_RUN_PATH_BYTES])
{
    char name[VM_RUN_NAME_BYTES];
    vm_run_name(vm, is_aside, name);
    snprintf(path, VM_RUN_PATH_BYTES, VM_RUN "/%s", name);
}

bool vm_run_is_aside(const struct vm *vm)
{
    char path[VM_RUN_PATH_BYTES];
    name_folder(vm, true, path);
    return access(path, F_OK) == 0;
}

bool vm_run_step_aside(const struct vm *vm)
{
    char path[VM_RUN_PATH_BYTES];
    name_folder(vm, true, path);
    return mkdir(path, 0700) == 0;
}

void vm_run_path(const struct vm *vm, const char *name, char path[VM_RUN_PATH_BYTES])
{
    name_folder(vm, vm_run_is_aside(vm), path);
    size_t length = strlen(path);
    snprintf(path + length, VM_RUN_PATH_BYTES - length, "%s%s", *name != '\0' ? "/" : "", name);
}

bool vm_run_is_of_other(const struct vm *vm)
{
    char link[VM_RUN_PATH_BYTES], id[PERSISTENT_ID_BYTES] = "";
    struct persistent_id own;
    vm_run_path(vm, VM_RUN_ID, link);
    return readlink(link, id, sizeof(id) - 1) > 0 &&
           persistent_id_read_path(vm->directory, &own) == 0 && strcmp(own.text, id) != 0;
}

// A supervisor that was killed after a rename has left a link (hypervisor/vm/status/run_folder.h),
// and the reason for a folder aside may be gone.
static void remove_unused(const struct vm *vm, bool is_aside)
{
    char path[VM_RUN_PATH_BYTES];
    struct stat status;
    name_folder(vm, is_aside, path);
    if (lstat(path, &status) != 0 || !(is_aside || S_ISLNK(status.st_mode)))
        return;
    CLEANUP_CLOSE int folder = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    CLEANUP_CLOSE int run = open(VM_RUN, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (folder < 0 || flock(folder, LOCK_SH | LOCK_NB) == 0)
        path_beneath_remove_tree(run, basename(path), NULL);
}

static bool open_folder(struct vm *vm, struct text *why)
{
    char path[VM_RUN_PATH_BYTES];
    vm_run_path(vm, "", path);
    if ((mkdir(VM_RUN, 0700) == 0 || errno == EEXIST) &&
        (mkdir(path, 0700) == 0 || errno == EEXIST) &&
        (vm->here = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) >= 0)
        return true;
    text_fail(why, code_of_errno(errno), "%s: %s", path, strerror(errno));
    return false;
}

bool vm_settle_here(struct vm *vm, struct text *why)
{
    remove_unused(vm, true);
    remove_unused(vm, false);
    if (!open_folder(vm, why))
        return false;
    // A standby ends only when the disks have told it that its primary has gone on.
    int tries = faccessat(vm->here, VM_RUN_STANDBY, F_OK, 0) == 0 ? STANDBY_TRIES : SETTLE_TRIES;
    for (int i = 0; i < tries; i++) { // one that has just left may be ending still
        if (flock(vm->here, LOCK_EX | LOCK_NB) == 0) {
            unlinkat(vm->here, VM_RUN_STANDBY, 0); // of one that was killed
            if (vm_run_is_of_other(vm))
                unlinkat(vm->here, VM_RUN_ID, 0);
            return true;
        }
        if (vm_run_is_of_other(vm) && vm_run_step_aside(vm)) {
            close(vm->here);
            vm->here = -1;
            if (!open_folder(vm, why))
                return false;
        } else {
            usleep(SETTLE_REST_US);
        }
    }
    text_fail(why, CODE_VM_RUNNING,
              vm_run_is_of_other(vm)
                  ? "%s: two VMs that have had this path are running on this node; use another node"
                  : "%s: the VM is still running on this node, although its volume was unavailable",
              vm->directory);
    return false;
}

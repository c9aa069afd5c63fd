// SPDX-License-Identifier: Apache-2.0
// A machine that has a directory on the volume: any node can start it, one at a time.
//
//   DIRECTORY/vm.json    what it is, and which disks it owns; replaced as a whole (vm_record.h)
//             running    whoever runs or changes it holds a lock on this file, which goes with him,
//                        and has written there which node that is, and in which group it is reached
//             state      of a machine that is saved (docs/internals/live-migration.md)
//             kernel, initrd, disk0.raw ...
//
//   /run/lunvm/NAME-INODE/   of the node that runs it: sockets of its disks, its console and its
//                            control, its log
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/protocol/persistent_id.h"
#include "hypervisor/vm/hardware/machine_options.h"

struct json_object;
struct stat;
struct text;
struct vm_glance;
struct vm_runner;

enum {
    VM_VERSION =
        5, // of vm.json. A description alone has the lowest of 1 to 4 that has its members.
    VM_STRINGS_MAX = 40,
    VM_RUN_NAME_LENGTH = 40, // of the name in its folder below VM_RUN
    VM_RUN_NAME_BYTES = VM_RUN_NAME_LENGTH + 32,
    VM_RUN_PATH_BYTES = 100
}; // what a socket's address has room for

// What happens to a machine when nobody serves one of its disks; it comes back in any case.
enum vm_loss { VM_LOSS_PAUSE, VM_LOSS_RUN, VM_LOSS_STOP };
extern const char *const vm_loss_names[];
bool vm_loss_parse(const char *text, enum vm_loss *loss);

// The first thing that is tried when its host shuts down (hypervisor/manage/host/host_shutdown.h).
enum vm_host_shutdown {
    VM_HOST_SHUTDOWN_MIGRATE,
    VM_HOST_SHUTDOWN_SAVE,
    VM_HOST_SHUTDOWN_SHUTDOWN,
    VM_HOST_SHUTDOWN_POWER_OFF,
};
#define VM_HOST_SHUTDOWN_CHOICES "migrate, save, shutdown or power-off"
extern const char *const vm_host_shutdown_names[];
bool vm_host_shutdown_parse(const char *text, enum vm_host_shutdown *policy);

// When a node's machines have more memory than it has (hypervisor/manage/memory/shares.h). 0: not
// said.
struct vm_memory {
    uint64_t reserved_bytes, limit_bytes;
    uint64_t shares; // else one for each MiB
    // What the running guest has got besides machine.memory_bytes, which fixes its address map. The
    // next boot makes it part of that.
    uint64_t added_bytes;
};
enum { VM_SHARES_MAX = 1 << 20 };

// Who can have written the description (vm_access.h). Zeroed: a new one, of the caller.
struct vm_origin {
    bool is_user_writable; // the directory or vm.json
    uid_t directory_owner;
    uid_t owner; // of vm.json, as the next two; vm_save keeps all three
    gid_t group;
    mode_t mode;
};

struct vm {
    char directory[PATH_MAX]; // without links
    const char *name;         // its last part
    uint64_t inode;
    // Of the VM that the command has first loaded, or "". vm_reload refuses any other (rule 99).
    char id[PERSISTENT_ID_BYTES];
    struct vm_origin origin;
    struct machine_options machine; // but for the sockets of its disks
    const char *disks[MACHINE_DISKS_MAX];
    unsigned disk_count;
    enum vm_loss on_disk_loss;
    enum vm_host_shutdown on_host_shutdown;
    struct vm_memory memory;
    // What waits for the next boot (hypervisor/vm/files/vm_pending.h), or NULL. Descriptions share
    // it, so it is replaced and never changed.
    struct json_object *pending;
    char pending_problem[400]; // why the last boot did without it, or ""
    int lock;                  // -1: not held
    int here;       // a lock of this node's, which stays when the volume goes; -1: not held
    bool is_pinned; // by vm_load_briefly: `folder` is open
    int folder;
    const struct vm_runner *runner; // in a supervisor, its run; else NULL
    const struct vm_glance *glance; // NULL, except after vm_glance_load
    struct json_object *json;
    char *strings[VM_STRINGS_MAX]; // that `machine` and `disks` point to
    unsigned string_count;
};

// Only `directory`, `name` and `inode`, of any directory. False with one sentence in `why`, as all
// that follow; then there is nothing to unload.
bool vm_find(struct vm *vm, const char *directory, struct text *why);
bool vm_load(struct vm *vm, const char *directory, struct text *why);
// For a list. Each part of a path costs a request to the daemon, so the directory is found only
// once: until vm_unload, vm_open does not notice that it was renamed.
bool vm_load_briefly(struct vm *vm, const char *directory, struct text *why);
// For a caller that has read vm.json itself, and has the status of both. `directory` has no links.
bool vm_load_text(struct vm *vm, const char *directory, const struct stat *folder,
                  const struct stat *file, const char *bytes, size_t count);
void vm_unload(struct vm *vm); // and unlocks it
// Copies that last as long as the machine, or until they are forgotten; what is not one of them is
// not touched. A file that is named without a way stands in the machine's directory.
const char *vm_keep(struct vm *vm, const char *text);
const char *vm_keep_path(struct vm *vm, const char *name);
void vm_forget(struct vm *vm, const char *text);
// A descriptor for vm_read, or -1. A pipe is read to its end here, so that the caller need not wait
// for input while it holds a lock or has half made a VM.
int vm_open_input(const char *file, struct text *why);
// Reads a description from `input`, which messages call `file`, for a machine that is to stand in
// `directory`, which is there.
bool vm_read(struct vm *vm, int input, const char *file, const char *directory, struct text *why);
// Loads the description `name` of the VM's directory, such as a snapshot's, in place of vm.json.
bool vm_load_file(struct vm *vm, const char *directory, const char *name, struct text *why);
// Loads `description`, which it takes, as another description of `vm`. The result holds no lock.
bool vm_derive(struct vm *derived, const struct vm *vm, struct json_object *description,
               struct text *why);
// Gives `vm` the description of `derived`, which is unloaded. `vm` keeps its locks and its
// directory.
void vm_adopt(struct vm *vm, struct vm *derived);
// Each takes its last argument. `pending` may be NULL or empty; a NULL `value` is the default.
void vm_pending_replace(struct vm *vm, struct json_object *pending);
void vm_pending_set(struct vm *vm, const char *member, struct json_object *value);
void vm_pending_drop(struct vm *vm, const char *member);
// What vm.json says, without the records of the disks; the caller's.
struct json_object *vm_describe(const struct vm *vm);
// Writes vm.json into `directory`, the machine's or one that will become it: after a crash the old
// one is there or the new one. It also works on a full volume (base/space/full_volume.h).
// A supervisor is refused unless its run holds the lock (rule 115).
bool vm_save(const struct vm *vm, const char *directory, struct text *why);
// vm_save does this too. It is for a VM that an earlier release, a clone or a revert has written.
void vm_prepare_for_full_volume(const struct vm *vm);

static inline uint64_t vm_memory_bytes(const struct vm *vm)
{
    return vm->machine.memory_bytes + vm->memory.added_bytes;
}

// Neither is more than its memory, nor the reservation more than the limit. Huge pages are all
// reserved, and so is the memory of a VM with pass-through.
uint64_t vm_limit_bytes(const struct vm *vm);
uint64_t vm_reserved_bytes(const struct vm *vm);
// What a restart needs: the reservation, or without one its limit. With pending changes it is the
// larger of the two values, because the restart may have to do without them.
uint64_t vm_demand_bytes(const struct vm *vm);
// The same without pending changes, which is what a live migration needs.
uint64_t vm_present_demand_bytes(const struct vm *vm);

#define VM_RUN           "/run/lunvm"
#define VM_RUN_LINK      "directory" // in the run folder of a running VM, to its directory
#define VM_RUN_IDENTITY  "identity"  // the same, to the `first` of its ID
#define VM_RUN_ID        "id"        // the same, to the VM's ID
#define VM_RUN_STANDBY   "standby"   // a file there, while the supervisor is a standby
#define VM_RUN_STATUS    "status"    // a file there: hypervisor/vm/status/run_status.h
#define VM_FOLDER        "vms"       // in a volume's root: where a VM is made that is given no path
#define VM_DESCRIPTION   "vm.json"
#define VM_STATE         "state"
#define VM_SPOOL         ".memory" // of one that moves through the volume
#define VM_LOCK          "running"
#define VM_UNPACKING     ".backup-next" // a link, while a backup is being unpacked
#define VM_CLOCK         "clock.json"
#define VM_GENERATION    "generation.json"
#define VM_NOTES         "vm.notes"
#define VM_SNAPSHOT_TREE "snapshots.json"
#define VM_LABELS        "labels.json"
#define VM_TOLERANCE     "tolerance.json"

// Extended attributes of VM_LOCK (hypervisor/vm/status/run_record.h).
#define VM_RUN_ATTRIBUTE       "user.lunvm.run"
#define VM_PROTECTED_ATTRIBUTE "user.lunvm.protected"

#define VM_UEFI_CODE        "uefi-code"
#define VM_UEFI_SECURE_CODE "uefi-code-secure"
#define VM_UEFI_SMM_CODE    "uefi-code-smm"
#define VM_UEFI_VARIABLES   "uefi-vars"
#define VM_TPM_STATE        "tpm-state"

enum { VM_PATH_BYTES = PATH_MAX + 2 * NAME_MAX + 16 };

// A file of its directory, or of one of its snapshots.
void vm_path(const struct vm *vm, const char *name, char path[VM_PATH_BYTES]);
// The settings that name a file, up to NULL.
extern const char *const vm_file_members[];
// The file that a pending change of one of them names. False: there is none.
bool vm_pending_find_file(const struct vm *vm, const char *member, char path[VM_PATH_BYTES]);
// What follows its directory in a path; NULL: that does not stand there.
const char *vm_inside(const struct vm *vm, const char *path);
// path_beneath_open below its directory, which is how all of its files are opened: a descriptor, or
// a negative error that is also in errno.
int vm_open(const struct vm *vm, const char *name, int flags, mode_t mode);
// Whether `path` is a regular file that a snapshot or clone of the directory includes.
bool vm_holds(const struct vm *vm, const char *path);
// The first disk that it does not hold; NULL: it holds all.
const char *vm_find_outside_disk(const struct vm *vm);
bool vm_is_saved(const struct vm *vm);
// The names in its directory are durable; that one is gone, durably. False with errno.
bool vm_sync(const struct vm *vm);
bool vm_remove_file(const struct vm *vm, const char *name);

// From now on it is this process's, and its children's, until all have ended. If it runs already
// `why` says where, at once. Waits up to 10 seconds for another command that is changing the VM.
bool vm_lock(struct vm *vm, struct text *why);
// The caller has locked the VM and now starts it. Until then others see a stopped VM.
bool vm_mark_running(const struct vm *vm, struct text *why);
// The same, and loads it again: somebody may have changed it before.
bool vm_take(struct vm *vm, struct text *why);
// Only vm_take refuses a template (vm_labels.h). This is for commands that leave its contents
// alone.
bool vm_take_even_template(struct vm *vm, struct text *why);
// The same for a deletion, which must work on a full volume. If the lock's file cannot be created,
// nobody holds the lock, and the VM stays unlocked: see machine_directory_remove_unlocked.
bool vm_take_to_delete(struct vm *vm, struct text *why);
// As vm_take, but behind others who do the same, each for a moment.
bool vm_take_in_turn(struct vm *vm, struct text *why);
bool vm_reload(struct vm *vm, struct text *why); // one that is locked, and has not settled

enum { VM_GROUP_BYTES = 32 };

struct vm_runner {
    bool is_running; // or may be:
    int error;       // 0, or the errno for which nobody can tell
    char node[HOST_NAME_MAX + 1];
    char group[VM_GROUP_BYTES]; // where other nodes reach the keeper: hypervisor/link/far_line.h
};
void vm_find_runner(const struct vm *vm, struct vm_runner *runner);
// Who has locked it last, which differs for each lock. False if that cannot be read.
bool vm_find_last_holder(const struct vm *vm, struct vm_runner *holder);
// This node, and a new group. False: the host has no random numbers.
bool vm_choose_runner(struct vm_runner *runner);
// The machine is to move: its lock is shared from now on, with whoever knows the group of this run.
bool vm_lock_share(const struct vm *vm, struct text *why);
bool vm_lock_beside(struct vm *vm, const char *group, struct text *why);
// Waits until nobody runs it.
void vm_wait(const struct vm *vm);

// A socket that is connected with its keeper's "console" or "control", on whichever node that is.
// -1 with a sentence in `why`.
int vm_connect(const struct vm *vm, const char *name, struct text *why);
// Makes the directory in which this node has what it needs to run the machine, and keeps others of
// this node from it, until this process and its children have ended. The lock on the volume is gone
// if the file system's daemon dies under a running guest: another node is kept out by the claims of
// the disks then, and this node by this.
bool vm_settle_here(struct vm *vm, struct text *why);
// The volume is back, or a move is over: the lock is held again, and `running` names `runner`.
void vm_lock_again(struct vm *vm, const struct vm_runner *runner);
// The same in a new descriptor, which is returned. -1 if another command has the lock, or if
// `is_rightful` denies that the run still has the VM; it is asked before and under the lock.
int vm_lock_if(const struct vm *vm, const struct vm_runner *runner,
               bool (*is_rightful)(const void *context), const void *context);
// Where this node has `name` when it runs the VM.
void vm_run_path(const struct vm *vm, const char *name, char path[VM_RUN_PATH_BYTES]);
// The folder is NAME-INODE. A VM of another volume can have both, and so can one that has moved
// away while it runs. On a node where such a VM runs, the folder is "aside": it gets a suffix.
void vm_run_name(const struct vm *vm, bool is_aside, char name[VM_RUN_NAME_BYTES]);
bool vm_run_is_aside(const struct vm *vm);
// Makes the folder aside. False with errno, also if it exists.
bool vm_run_step_aside(const struct vm *vm);
// Whether the folder of vm_run_path has the ID of another VM. Reads the volume.
bool vm_run_is_of_other(const struct vm *vm);

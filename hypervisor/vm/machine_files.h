// SPDX-License-Identifier: Apache-2.0
// What stands in a machine's directory, and how one comes to be and goes: whole, or not at all. All
// return false with one sentence in `why`.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

struct text;

#define MACHINE_SNAPSHOTS ".snapshots" // where `lunfs snapshot` has them

// `target` appears when `fill` has made all of `partial`, which is not there yet. SIGINT, SIGTERM
// and SIGHUP remove `partial` before they end the process.
bool machine_directory_make(const char *target,
                            bool (*fill)(void *context, const char *partial, struct text *why),
                            void *context, struct text *why);
bool machine_directory_remove(const char *directory, struct text *why);
// The same in two steps. After the first the VM has lost its name for good, and is in `partial`.
// Unless it `is_locked`, it has no lock file, and stays if another command has created one.
bool machine_directory_hide(const char *directory, bool is_locked, struct text *why);
// Does nothing unless `partial` has that ID.
bool machine_directory_remove_hidden(const char *directory, const char *id, struct text *why);
// Removes a directory that is no VM any more, with its snapshots. It need not exist.
bool machine_directory_discard(const char *directory, struct text *why);
void machine_directory_name_partial(const char *target, struct text *partial);
// Removes only what one of these has left beside `directory` when it was killed, and the
// folder of a warm import.
bool machine_directory_remove_partial(const char *directory, struct text *why);
// The same, but a warm import stays. CODE_BUSY while another command has the name.
bool machine_directory_remove_unfinished(const char *directory, struct text *why);
// The hidden folder beside `target` in which a warm import keeps its disks between two commands.
void machine_directory_name_warm(const char *target, struct text *path);
// False if such an import is going to create `target`.
bool machine_directory_check_unreserved(const char *target, struct text *why);
// That, and whatever else forbids a VM there: a name that begins with a dot or is too long, or a
// place inside another VM, with which it would be snapshotted, reverted and deleted.
bool machine_directory_check_new(const char *target, struct text *why);

// So that every node has it: a copy of `from`, in the place of what had that name.
bool machine_file_take_in(const char *directory, const char *from, const char *name,
                          struct text *why);
// As realpath(3), but a device keeps its link: the kernel's name is another disk's after a boot.
bool machine_disk_resolve(const char *wish, char name[PATH_MAX]);
// A file that is there: what was detached is named as it was when it was the machine's. False with
// errno.
bool machine_disk_find(const char *directory, const char *wish, char name[PATH_MAX]);
// Whether `path` is a regular file or a block device.
bool machine_disk_check_type(const char *path, struct text *why);
// Decides what the value of --disk means: a file, whose path goes to `name`, or a size, which goes
// to `bytes` and leaves `name` empty. False if it is neither.
bool machine_disk_interpret(const char *directory, const char *wish, uint64_t *bytes,
                            char name[PATH_MAX], struct text *why);
// A new disk has the first of these names that is free, from 0 on.
void machine_disk_name(unsigned number, char name[PATH_MAX]);
// `wish` is a size, for a new thin disk there, or a file that is there. `name` is what vm.json says
// of it; a new one's has no slash.
bool machine_disk_make(const char *directory, const char *wish, char name[PATH_MAX],
                       struct text *why);
// The same, and a new one gets no name that `is_taken`.
typedef bool machine_name_test(const void *context, const char *name);
bool machine_disk_make_apart(const char *directory, const char *wish, machine_name_test *is_taken,
                             const void *context, char name[PATH_MAX], struct text *why);

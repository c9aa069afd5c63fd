// SPDX-License-Identifier: Apache-2.0
// Child processes: starting one, waiting for it with a time limit, and reading what it has printed.
// No shell is involved. The worker of lunfsd has no children (safety rule 17).
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct json_object;
struct text;

#define CHILD_ARGUMENTS(...) ((const char *const[]){__VA_ARGS__, NULL})
// This program, also after its file has been replaced.
#define CHILD_SELF           "/proc/self/exe"

// A standard stream of a child is one of these, or a descriptor that stays the caller's.
enum {
    CHILD_INHERITED = 0,
    CHILD_NOTHING = -1, // /dev/null
    // A file in memory. A pipe would need a reader, and would stay open in a daemon that the child
    // starts.
    CHILD_CAPTURED = -2,
    CHILD_AS_OUTPUT = -3, // for standard error
};

enum { CHILD_FILES_MAX = 3, CHILD_NO_LIMIT = -1 };

struct child_options {
    const char *program; // if it is not the first argument; found in PATH unless it has a slash
    int input, output, errors;
    const char *input_text; // if it is not NULL, instead of `input`
    // These become its descriptors from 3 on; 0 ends the list. The first may be CHILD_CAPTURED.
    int files[CHILD_FILES_MAX];
    const char *const *environment; // instead of ours
    const char *variable;           // NAME=VALUE, which takes precedence
    const char *directory;
    int death_signal;  // it gets this when the calling thread ends
    bool closes_files; // it has no other descriptors of ours
    bool has_session;  // a session and a process group of its own, and no ignored signals
    // In the child, as the last step before the program. False with errno.
    bool (*prepare)(const void *context);
    const void *context;
};

// Zeroed: there is none.
struct child {
    pid_t pid;          // 0 unless it may still run
    int ended;          // a pidfd, readable once it has ended
    int output, errors; // if they are captured
    int report;         // the same for its descriptor 3
    int status;         // its exit status, or -1 without one
    int signal;         // that has ended it, or 0
    bool has_session;
};

// Returns when the program runs, with no blocked signals: 0, or -errno, which is also left in
// errno. The last argument is NULL. Call child_release in either case.
int child_start(struct child *child, const char *const *arguments,
                const struct child_options *options);
// The same without a program: like fork(2) it returns in both processes, and `pid` is 0 in the
// child. That keeps our environment and our signal handling.
int child_fork(struct child *child, const struct child_options *options);
// For that child, if it is to begin as a program does: no signal is blocked, caught or ignored.
void child_reset_signals(void);

// True once it has ended, or if it has never run.
bool child_wait(struct child *child, int limit_ms);
// The same, but a late child is killed. It is not waited for, because it may hang on a stalled LUN.
bool child_finish(struct child *child, int limit_ms);
// Reaches its whole process group if it has one. Does nothing once it has been waited for.
void child_signal(const struct child *child, int number);
// Leaves it running after child_release.
void child_detach(struct child *child);
// Kills it and closes its files, without waiting at all.
void child_abandon(struct child *child);
// Ends it if it still runs, with SIGKILL if SIGTERM has not within two seconds, and closes its
// files.
void child_release(struct child *child);
#define CLEANUP_CHILD __attribute__((cleanup(child_release)))

// For a child of fork(2) itself: waits, and returns its exit status or -1.
int child_reap(pid_t pid);

// The first `length_max` bytes of a captured stream, terminated; the caller frees them. Never NULL.
// `length` may be NULL.
char *child_read(int stream, size_t length_max, size_t *length);
// All of it as JSON, which the caller releases; NULL if it is none.
struct json_object *child_read_json(int stream);
// Adds the lines of its captured standard error as one, each without `prefix`. False without any.
bool child_add_errors(const struct child *child, const char *prefix, struct text *why);

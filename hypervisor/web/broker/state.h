// SPDX-License-Identifier: Apache-2.0
// What workers share. A worker lives for one request, so all state is in files that only root can
// read. Sessions and tasks therefore outlive a restart of the service.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "hypervisor/manage/records/local_tasks.h"

struct json_object;
struct paths;
struct text;

#define STATE_RUN       "/run/lunvm-web"
#define STATE_EMPTY     STATE_RUN "/empty" // the front's root, and the commands' working directory
#define STATE_SESSIONS  STATE_RUN "/sessions"
#define STATE_TASKS     LOCAL_TASKS_FOLDER
#define STATE_CACHE     STATE_RUN "/cache"
#define STATE_SCREENS   STATE_RUN "/screens"
#define STATE_INVENTORY STATE_RUN "/inventory"
#define STATE_LIB       "/var/lib/lunvm-web"
#define STATE_TOKENS    STATE_RUN "/tokens" // until a reboot, during which one may be revoked

// In hexadecimal digits.
enum { ID_LENGTH = 16, SECRET_LENGTH = 64, DIGEST_LENGTH = 64 };

// Creates the directories. False with a sentence in `why`.
bool state_prepare(struct text *why);

// Replaces the file atomically; `folder` is a descriptor or AT_FDCWD. False with errno.
bool state_write(int folder, const char *name, const void *bytes, size_t length);
bool state_write_json(int folder, const char *name, struct json_object *value);
// The rest of an open file and a zero byte, which the caller frees. NULL with errno.
char *state_read(int file, size_t length_max, size_t *length);
// The caller's. NULL with errno if there is no such file, or it has no JSON.
struct json_object *state_read_json(int folder, const char *name);
// Adds the sorted names of a folder that consist of `length` hexadecimal digits.
void state_list(int folder, const char *path, size_t length, struct paths *names);
// Waits for an exclusive lock. Returns the descriptor that holds it, or -1.
int state_lock(const char *path);

// Each writes that many digits and a zero byte.
void state_random(char *digits, size_t length);
void state_digest(const char *secret, char digits[DIGEST_LENGTH + 1]);
bool state_is_digits(const char *text, size_t length);
// Takes the same time wherever they differ. False if either is NULL.
bool state_secrets_equal(const char *one, const char *other);

int64_t state_time_ms(void);  // since 1970
int64_t state_clock_ms(void); // since the host has booted
void state_node_name(char name[HOST_NAME_MAX + 1]);

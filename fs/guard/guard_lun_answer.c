// SPDX-License-Identifier: Apache-2.0
// The helper's search for a LUN. It is apart from guard_luns.c, because the worker must not link
// what starts a program (rule 17).
#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/program_find.h"
#include "base/text.h"
#include "fs/guard/guard_luns.h"
#include "fs/probe/lun_find.h"
#include "fs/probe/lun_stack.h"

// Another host has just encrypted and added it. Returns whether the search is worth repeating.
static bool unlock(const char *first)
{
    char *const arguments[] = {(char *)"lunfs", (char *)"encryption", (char *)"unlock", NULL};
    TEXT(program, PATH_MAX);
    pid_t pid;
    return device_stack_read_number(lun_stack_number(first)).is_encrypted &&
           program_find("lunfs", &program) && freopen("/dev/null", "w", stdout) != NULL &&
           posix_spawn(&pid, program.bytes, NULL, NULL, arguments, environ) == 0 &&
           waitpid(pid, NULL, 0) == pid;
}

static void find(const char *first, const struct lun_label *label, struct guard_lun_found *found)
{
    struct text why;
    text_init(&why, found->why, sizeof(found->why));
    int result = lun_find(first, label, found->path, &why);
    if (result == -ENODEV && unlock(first)) {
        text_init(&why, found->why, sizeof(found->why));
        result = lun_find(first, label, found->path, &why);
    }
    if (result != 0) {
        found->result = -ERROR_LUN_MISSING;
        return;
    }
    CLEANUP_CLOSE int descriptor = open(found->path, O_RDONLY | O_CLOEXEC);
    if (descriptor < 0) {
        text_add(&why, "%s: %s", found->path, strerror(errno));
        found->result = -ERROR_LUN_MISSING;
        return;
    }
    found->stack = device_stack_read(descriptor);
}

int guard_lun_answer(int socket, const char *first, const uint8_t format_id[16], uint64_t lun_id)
{
    struct guard_lun_found found = {.id = lun_id};
    struct lun_label label = {.lun_id = lun_id};
    memcpy(label.format_id, format_id, sizeof(label.format_id));
    find(first, &label, &found);
    return send(socket, &found, sizeof(found), MSG_NOSIGNAL) == sizeof(found) ? 0 : -errno;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/host/local_tolerance.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <libgen.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/vm/status/run_folder.h"

#define MARK "tolerance"

enum { PROBLEM_BYTES = 1024 };

static int open_mark(const char *folder, int flags)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/" MARK, folder);
    return open(path.bytes, flags | O_CLOEXEC, S_IRUSR | S_IWUSR);
}

bool local_tolerance_mark(const char *folder, bool is_enabled)
{
    if (is_enabled) {
        CLEANUP_CLOSE int mark = open_mark(folder, O_WRONLY | O_CREAT | O_TRUNC);
        return mark >= 0;
    }
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/" MARK, folder);
    return unlink(path.bytes) == 0 || errno == ENOENT;
}

bool local_tolerance_is_marked(const char *folder)
{
    CLEANUP_CLOSE int mark = open_mark(folder, O_PATH);
    return mark >= 0;
}

void local_tolerance_list(struct paths *folders)
{
    glob_t marks = {.gl_pathc = 0};
    run_folders_glob("/" MARK, &marks);
    for (size_t i = 0; i < marks.gl_pathc; i++) {
        const char *folder = dirname(marks.gl_pathv[i]);
        if (!local_vm_wait_gone(folder, 0))
            paths_add(folders, folder);
    }
    globfree(&marks);
}

// One write that includes the end, so that a reader gets either the old sentence or the new one.
void local_tolerance_set_problem(const char *folder, const char *problem)
{
    char bytes[PROBLEM_BYTES];
    CLEANUP_CLOSE int mark = open_mark(folder, O_WRONLY);
    text_copy(bytes, sizeof(bytes), problem);
    (void)!write(mark, bytes, strlen(bytes) + 1);
}

struct json_object *local_tolerance_describe(const char *folder)
{
    char problem[PROBLEM_BYTES] = "";
    CLEANUP_CLOSE int mark = open_mark(folder, O_RDONLY);
    if (mark < 0 || read(mark, problem, sizeof(problem) - 1) < 0)
        return NULL;
    struct json_object *description = json_object_new_object();
    json_add_text(description, "problem", *problem != '\0' ? problem : NULL);
    return description;
}

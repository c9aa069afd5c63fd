// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/setup_pacemaker.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "fs/tool/setup/setup.h"
#include "fs/tool/setup/setup_programs.h"

#define CIB_DIRECTORY "/var/lib/pacemaker/cib"
#define UNIT          "pacemaker.service"

enum { NOT_RUNNING = 102, NO_SUCH_OBJECT = 105 }; // CRM_EX_DISCONNECT, CRM_EX_NOSUCH

static int query(const char *path)
{
    return setup_program_exists("cibadmin")
               ? setup_program_status(CHILD_ARGUMENTS("cibadmin", "--query", "--xpath", path))
               : NOT_RUNNING;
}

static bool stop(void)
{
    if (setup_has_systemd() && setup_program_exists("pacemakerd"))
        return setup_program_run(CHILD_ARGUMENTS("systemctl", "stop", UNIT));
    return query("//nodes") == NOT_RUNNING ||
           setup_program_run(CHILD_ARGUMENTS("pacemakerd", "--shutdown"));
}

// All files, because without cib.xml Pacemaker takes the newest of its numbered copies. The
// directory stays, with its owner.
static bool move_files(void)
{
    char kept[] = CIB_DIRECTORY ".before-lunfs.XXXXXX";
    __attribute__((cleanup(globfree))) glob_t files = {.gl_pathc = 0};
    CLEANUP_CLOSE int folder =
        mkdtemp(kept) != NULL ? open(kept, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    bool is_moved = folder >= 0 && glob(CIB_DIRECTORY "/*", GLOB_ERR, NULL, &files) == 0;
    for (size_t i = 0; is_moved && i < files.gl_pathc; i++)
        is_moved = renameat(AT_FDCWD, files.gl_pathv[i], folder, basename(files.gl_pathv[i])) == 0;
    return (is_moved && fsync(folder) == 0) ||
           setup_fail("cannot move the files of " CIB_DIRECTORY " to %s: %s", kept,
                      strerror(errno));
}

bool setup_pacemaker_reset(struct setup *setup)
{
    __attribute__((cleanup(globfree))) glob_t files = {.gl_pathc = 0};
    if (glob(CIB_DIRECTORY "/*", 0, NULL, &files) == GLOB_NOMATCH ||
        !setup_announce(setup, "stop Pacemaker, and move its configuration to " CIB_DIRECTORY
                               ".before-lunfs.*"))
        return true;
    return stop() && move_files();
}

bool setup_pacemaker_disable(void)
{
    return stop() && (!setup_has_systemd() || !setup_program_exists("pacemakerd") ||
                      setup_program_run(CHILD_ARGUMENTS("systemctl", "disable", UNIT)));
}

bool setup_pacemaker_forget(struct setup *setup, const char *name)
{
    TEXT(path, 256);
    text_add(&path, "//nodes/node[@uname='%s']", name);
    int status = query(path.bytes);
    if (status != 0)
        return status == NOT_RUNNING || status == NO_SUCH_OBJECT ||
               setup_fail("cannot ask Pacemaker for %s; see 'cibadmin --query'", name);
    return !setup_announce(setup, "remove %s from Pacemaker", name) ||
           setup_program_run(CHILD_ARGUMENTS("crm_node", "--force", "--remove", name));
}

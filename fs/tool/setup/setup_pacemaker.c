// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/setup_pacemaker.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "fs/tool/setup/setup.h"
#include "fs/tool/setup/setup_programs.h"

#define CIB_DIRECTORY "/var/lib/pacemaker/cib"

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
    return setup_program_run(CHILD_ARGUMENTS("systemctl", "stop", "pacemaker.service")) &&
           move_files();
}

// SPDX-License-Identifier: Apache-2.0
// Whether the accounts of a directory can log in to the web console.
#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "fs/doctor/check.h"
#include "fs/doctor/host_file.h"

#define SERVICE "lunvm-web"

// By sssd-ad(5), a service that no logon right names gets ad_gpo_default_right, which denies it.
struct policies {
    bool apply, are_not_enforced, name_service;
};

static void take_line(const char *line, struct policies *found)
{
    char name[64], value[1024];
    if (sscanf(line, " %63[a-z_] = %1023[^\r\n]", name, value) != 2)
        return;
    if (strcmp(name, "access_provider") == 0)
        found->apply |= strncasecmp(value, "ad", 2) == 0;
    if (strcmp(name, "ad_gpo_access_control") == 0)
        found->are_not_enforced = strncasecmp(value, "enforcing", strlen("enforcing")) != 0;
    if (strcmp(name, "ad_gpo_default_right") == 0)
        found->name_service |= strncasecmp(value, "deny", strlen("deny")) != 0;
    if (strncmp(name, "ad_gpo_map_", strlen("ad_gpo_map_")) == 0)
        found->name_service |= strstr(value, "+" SERVICE) != NULL;
}

// False after a report.
static bool read_file(const char *path, struct policies *found)
{
    CLEANUP_FREE char *text = host_file_read(path, NULL);
    if (text == NULL && errno == EACCES)
        check_denied();
    else if (text == NULL && errno != ENOENT)
        check_finding(CHECK_SKIPPED, "cannot read %s: %s", path, strerror(errno));
    else
        for (char *rest = text, *line; (line = strsep(&rest, "\n")) != NULL;)
            take_line(line, found);
    return text != NULL;
}

static void check_sssd(const struct host_facts *, const struct volume_facts *)
{
    __attribute__((cleanup(globfree))) glob_t snippets = {.gl_pathc = 0};
    struct policies found = {.apply = false};
    if (!host_file_matches("/etc/pam.d/" SERVICE) || !read_file("/etc/sssd/sssd.conf", &found))
        return;
    glob("/etc/sssd/conf.d/*.conf", 0, NULL, &snippets);
    for (size_t i = 0; i < snippets.gl_pathc; i++) {
        if (!read_file(snippets.gl_pathv[i], &found))
            return;
    }
    if (!found.apply || found.are_not_enforced || found.name_service)
        return;
    check_finding(CHECK_WARNING, "SSSD denies the users of Active Directory the web console, "
                                 "because no logon right names its PAM service");
    check_remedy("Add \"ad_gpo_map_remote_interactive = +" SERVICE "\" to the domain in "
                 "/etc/sssd/sssd.conf, and restart sssd.");
}

const struct check logins_checks[] = {
    {"logins.sssd", "SSSD lets the users of Active Directory log in to the web console", 0,
     check_sssd},
    {0},
};

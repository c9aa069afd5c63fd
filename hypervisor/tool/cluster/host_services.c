// SPDX-License-Identifier: Apache-2.0
// What `lunvm cluster` turns on on this host: units, the console's address and the kernel module.
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/program_find.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/host/systemd_scope.h"
#include "hypervisor/tool/cluster/cluster_setup.h"
#include "hypervisor/tool/tool.h"

#define DEFAULTS   "/etc/default"
#define WEB_UNIT   "lunvm-web.service"
#define NO_OPTIONS "\nOPTIONS=\"\"\n"

enum { DEFAULTS_BYTES = 16384 };

static bool check_program(const char *name, const char *option)
{
    TEXT(path, PATH_MAX);
    if (program_find(name, &path))
        return true;
    tool_fail(CODE_PROGRAM_MISSING,
              "%s is not installed; install the package lunvm-cluster, or add %s", name, option);
    return false;
}

bool host_services_check(const struct cluster_setup *setup)
{
    const char *obstacle = !systemd_is_running() ? "does not run systemd"
                           : access("/etc/pve", F_OK) == 0
                               ? "runs Proxmox VE, which has its own HA manager"
                               : NULL;
    if (obstacle != NULL) {
        tool_fail(CODE_FAILED, "this host %s; use `lunfs cluster` instead", obstacle);
        return false;
    }
    return (!setup->wants_ha ||
            (check_program("pacemakerd", "--no-ha") && check_program("cibadmin", "--no-ha"))) &&
           (!setup->wants_console || check_program("lunvm-web", "--no-console"));
}

static bool unit_is(const char *question, const char *unit)
{
    TEXT(ignored, 1); // the exit status is the answer
    return command_run(CHILD_ARGUMENTS("systemctl", question, "--quiet", unit), NULL, NULL,
                       &ignored);
}

static bool start_unit(struct cluster_setup *setup, const char *unit)
{
    return (unit_is("is-enabled", unit) && unit_is("is-active", unit)) ||
           !cluster_setup_announce(setup, "enable and start %s", unit) ||
           cluster_setup_run(CHILD_ARGUMENTS("systemctl", "enable", "--now", unit), NULL);
}

// Only if the file ends as it was installed. Options of the administrator stay.
static bool open_console(struct cluster_setup *setup)
{
    CLEANUP_CLOSE int folder = open(DEFAULTS, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    CLEANUP_CLOSE int file = open(DEFAULTS "/lunvm-web", O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    CLEANUP_CLOSE int ipv6 = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    char old[DEFAULTS_BYTES] = "";
    TEXT(text, 2 * DEFAULTS_BYTES);
    TEXT(why, SETUP_WHY_BYTES);
    const char *line =
        file >= 0 && read(file, old, sizeof(old) - 1) > 0 ? strstr(old, NO_OPTIONS) : NULL;
    if (line == NULL || strcmp(line, NO_OPTIONS) != 0 ||
        !cluster_setup_announce(setup, "let the console listen on all addresses, in " DEFAULTS
                                       "/lunvm-web"))
        return true;
    text_add(&text, "%.*s\nOPTIONS=\"--listen %s\"\n", (int)(line - old), old,
             ipv6 >= 0 ? "::" : "0.0.0.0");
    if (draft_replace(folder, "lunvm-web",
                      &(struct draft_content){text.bytes, text.length, .mode = 0644}) == 0)
        return true;
    text_fail(&why, code_of_errno(errno), DEFAULTS "/lunvm-web: %s", strerror(errno));
    return cluster_setup_fail(&why);
}

static bool is_console_on(void)
{
    return unit_is("is-enabled", WEB_UNIT) || unit_is("is-active", WEB_UNIT);
}

void host_services_keep_console_off(struct cluster_setup *setup)
{
    if (!setup->wants_console || is_console_on())
        return;
    setup->wants_console = false;
    tool_say("The console stays off until `systemctl enable --now lunvm-web`.");
}

// A console that is in use on the loopback address was put there on purpose.
static bool start_console(struct cluster_setup *setup)
{
    return (is_console_on() || open_console(setup)) && start_unit(setup, WEB_UNIT);
}

// A block export would load it too. This finds missing headers or Secure Boot on the first day.
static void try_module(void)
{
    TEXT(why, SETUP_WHY_BYTES);
    if (!command_run(CHILD_ARGUMENTS("modprobe", "lunfs_direct"), NULL, NULL, &why))
        tool_warn(
            "warning: %s; lunvm works without the kernel module, and `lunfs doctor` has the remedy",
            why.bytes);
}

bool host_services_start(struct cluster_setup *setup)
{
    if (!setup->is_dry_run)
        try_module();
    return start_unit(setup, "lunvm-listen.service") && start_unit(setup, "lunvm-guests.service") &&
           (!setup->wants_console || start_console(setup)) &&
           (!setup->wants_ha || start_unit(setup, "pacemaker.service"));
}

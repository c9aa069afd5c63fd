// SPDX-License-Identifier: Apache-2.0
// Whether the volumes come back after a reboot.
#include <string.h>

#include "base/text.h"
#include "fs/doctor/check.h"
#include "fs/doctor/host_file.h"
#include "fs/doctor/lun_paths.h"

static bool has_option(const struct volume_facts *volume, const char *option)
{
    size_t length = strlen(option);
    for (const char *at = volume->boot_options; *at != '\0'; at += strspn(at, ",")) {
        if (strcspn(at, ",") == length && strncmp(at, option, length) == 0)
            return true;
        at += strcspn(at, ",");
    }
    return false;
}

static bool mounts_at_boot(const struct volume_facts *volume)
{
    return volume->boot != BOOT_NONE && !has_option(volume, "noauto");
}

// Only a note: a cluster manager may be the one that mounts it.
static void check_entry(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    if (volume->boot != BOOT_NONE)
        return;
    check_finding(CHECK_NOTE, "it is not mounted at boot");
    check_remedy("Add it to /etc/fstab with the type lunfs and the options %s.",
                 volume_facts_is_clustered(volume)
                     ? "_netdev,nofail,x-systemd.after=corosync.service"
                     : "local,_netdev,nofail");
}

static void check_mounted(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    if (volume->is_mounted || !mounts_at_boot(volume))
        return;
    check_finding(CHECK_WARNING, "it is set up to be mounted at boot, but is not mounted");
    if (volume->boot == BOOT_FSTAB)
        check_remedy("Run mount %s, which says what it is waiting for.", volume->directory);
    else
        check_remedy("Start its lunfs-volume@ unit; systemctl status says what it is waiting for.");
}

static void check_fstab_options(const struct volume_facts *volume)
{
    bool is_clustered = volume_facts_is_clustered(volume);
    if (!has_option(volume, "_netdev") && (is_clustered || lun_paths_visit(volume, NULL) > 0))
        check_finding(CHECK_WARNING, "its fstab entry lacks _netdev, so it is mounted before the "
                                     "network is up and unmounted after it is down");
    if (is_clustered && !has_option(volume, "nofail"))
        check_finding(CHECK_NOTE, "its fstab entry lacks nofail, so boot waits for quorum");
    if (has_option(volume, "x-systemd.requires=corosync.service"))
        check_finding(CHECK_WARNING, "its fstab entry requires corosync.service, so systemd "
                                     "unmounts it whenever corosync restarts");
    check_remedy("Use _netdev,nofail%s in /etc/fstab, and run systemctl daemon-reload.",
                 is_clustered ? ",x-systemd.after=corosync.service" : "");
}

static void check_options(const struct host_facts *host, const struct volume_facts *volume)
{
    struct mount_options options;
    TEXT(why, 512);
    (void)host;
    if (volume->boot == BOOT_NONE)
        return;
    mount_options_init(&options);
    if (!mount_options_parse(&options, volume->boot_options, &why) ||
        !mount_options_verify(&options, &why)) {
        check_finding(CHECK_ERROR, "the next mount will fail: %s", why.bytes);
        check_remedy("Correct the options in %s; mount.lunfs(8) lists them.",
                     volume->boot == BOOT_FSTAB ? "/etc/fstab" : "its file in /etc/lunfs");
    }
    if (volume->boot == BOOT_FSTAB && mounts_at_boot(volume))
        check_fstab_options(volume);
}

// A lunfs-volume@ unit and Pacemaker both start corosync themselves.
static void check_corosync(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    if (volume->boot != BOOT_FSTAB || !mounts_at_boot(volume) ||
        !host_file_matches("/run/systemd/system") ||
        host_file_unit_is_enabled("{corosync,pacemaker,lunfs-volume@*}.service") ||
        has_option(volume, "x-systemd.requires=corosync.service") ||
        has_option(volume, "x-systemd.wants=corosync.service"))
        return;
    check_finding(CHECK_WARNING, "it needs corosync, which is not started at boot");
    check_remedy("Run systemctl enable corosync.");
}

const struct check boot_checks[] = {
    {"boot.entry", "The mount is in /etc/fstab or has an enabled unit", FOR_MOUNT, check_entry},
    {"boot.mounted", "A volume that is set up for boot is mounted", FOR_VOLUME, check_mounted},
    {"boot.options", "The options for boot are valid and complete", FOR_VOLUME, check_options},
    {"boot.corosync", "corosync starts at boot", FOR_VOLUME | IF_CLUSTERED, check_corosync},
    {0},
};

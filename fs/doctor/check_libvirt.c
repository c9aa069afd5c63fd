// SPDX-License-Identifier: Apache-2.0
// Whether libvirt can live-migrate guests whose images are on lunfs (libvirt_host.h).
#include <errno.h>
#include <sys/stat.h>

#include "base/text.h"
#include "fs/doctor/check.h"
#include "fs/doctor/libvirt_host.h"

// False if libvirt is not of this kind, or if the check was skipped.
static bool read_config(enum libvirt_kind kind, struct libvirt_config *config)
{
    TEXT(why, 512);
    if (libvirt_host_kind() != kind)
        return false;
    int result = libvirt_config_read(config, &why);
    if (result == -EACCES)
        check_denied();
    else if (result != 0)
        check_finding(CHECK_SKIPPED, "%s cannot be used", LIBVIRT_QEMU_CONF);
    return result == 0;
}

static void check_syntax(const struct host_facts *host, const struct volume_facts *volume)
{
    CLEANUP_LIBVIRT_CONFIG struct libvirt_config config = {0};
    TEXT(why, 512);
    (void)host, (void)volume;
    int result = libvirt_host_kind() != LIBVIRT_ABSENT ? libvirt_config_read(&config, &why) : 0;
    if (result == -EACCES) {
        check_denied();
    } else if (result != 0) {
        check_finding(CHECK_ERROR, "%s", why.bytes);
        check_remedy("Correct the file: libvirt's QEMU driver does not start with it.");
    }
}

static void check_shared(const struct host_facts *host, const struct volume_facts *volume)
{
    CLEANUP_LIBVIRT_CONFIG struct libvirt_config config = {0};
    (void)host;
    if (!read_config(LIBVIRT_WITH_SHARED, &config) ||
        libvirt_config_shares(&config, volume->directory))
        return;
    check_finding(volume_facts_is_clustered(volume) ? CHECK_WARNING : CHECK_NOTE,
                  "libvirt does not treat it as shared storage, and refuses live migration");
    check_remedy("On every host, run lunfs doctor --fix, which adds it to %s in %s, and restart "
                 "the libvirt daemon.",
                 LIBVIRT_SHARED, LIBVIRT_QEMU_CONF);
}

static void check_ownership(const struct host_facts *host, const struct volume_facts *volume)
{
    CLEANUP_LIBVIRT_CONFIG struct libvirt_config config = {0};
    (void)volume;
    if (host->volume_count == 0 || !read_config(LIBVIRT_WITHOUT_SHARED, &config))
        return;
    if (!libvirt_config_changes_owners(&config)) {
        check_finding(CHECK_NOTE, "this libvirt cannot be told that lunfs is shared storage");
        check_remedy("Migrate with virsh migrate --live --unsafe, or upgrade to libvirt 10.9 or "
                     "later.");
        return;
    }
    check_finding(CHECK_WARNING,
                  "this libvirt has no %s setting, and a live migration takes the image away "
                  "from the running guest by changing its owner",
                  LIBVIRT_SHARED);
    check_remedy("Upgrade to libvirt 10.9 or later. Otherwise, on every host, give all images to "
                 "QEMU's user, set %s = 0 in %s, restart the libvirt daemon, and migrate with "
                 "--unsafe. lunfs doctor --fix changes the setting only on a host without guests.",
                 LIBVIRT_OWNERSHIP, LIBVIRT_QEMU_CONF);
}

static bool is_earlier(const struct timespec *one, const struct timespec *other)
{
    return one->tv_sec != other->tv_sec ? one->tv_sec < other->tv_sec
                                        : one->tv_nsec < other->tv_nsec;
}

// A daemon writes its pid file when it starts, and removes it when it exits.
static void check_restart(const struct host_facts *host, const struct volume_facts *volume)
{
    struct stat config, daemon;
    (void)host, (void)volume;
    if (stat(LIBVIRT_QEMU_CONF, &config) != 0 ||
        (stat("/run/virtqemud.pid", &daemon) != 0 && stat("/run/libvirtd.pid", &daemon) != 0) ||
        !is_earlier(&daemon.st_mtim, &config.st_mtim))
        return;
    check_finding(CHECK_NOTE, "%s has changed since the libvirt daemon started", LIBVIRT_QEMU_CONF);
    check_remedy(LIBVIRT_RESTART);
}

const struct check libvirt_checks[] = {
    {"libvirt.syntax", "qemu.conf is valid", 0, check_syntax},
    {"libvirt.shared", "libvirt treats the mount point as shared storage", FOR_MOUNT_POINT,
     check_shared},
    {"libvirt.ownership", "A libvirt before 10.9 does not change the owner of images", 0,
     check_ownership},
    {"libvirt.restart", "The libvirt daemon has read the current qemu.conf", 0, check_restart},
    {0},
};

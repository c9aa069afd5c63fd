// SPDX-License-Identifier: Apache-2.0
// Whether the kernel module of the direct path is there: now, and after the next boot.
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/text.h"
#include "fs/doctor/check.h"
#include "fs/doctor/host_file.h"
#include "fs/export/direct/direct_abi.h"

#define LOADED_MODULE "/sys/module/lunfs_direct"
#define KERNEL_PREFIX "/boot/vmlinuz-"

enum { LOAD_MS = 5000 };

static bool is_loaded(void)
{
    return access(LOADED_MODULE, F_OK) == 0;
}

static bool has_source(void)
{
    return host_file_matches("/usr/src/lunfs-*/dkms.conf");
}

static bool is_built_for(const char *kernel)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "/lib/modules/%s/modules.dep", kernel);
    CLEANUP_FREE char *index = host_file_read(path.bytes, NULL);
    return index != NULL && strstr(index, "/lunfs_direct.ko") != NULL;
}

static void advise_build(const char *kernel)
{
    TEXT(headers, PATH_MAX);
    text_add(&headers, "/lib/modules/%s/build", kernel);
    if (access(headers.bytes, F_OK) != 0)
        check_remedy("That kernel's headers are missing: install %s-headers-%s.",
                     strstr(kernel, "-pve") != NULL ? "proxmox" : "linux", kernel);
    else
        check_remedy("Run `dkms autoinstall -k %s`. If that fails, install a newer lunfs-dkms.",
                     kernel);
}

// Debian's kernels lock themselves down under Secure Boot.
static bool wants_signatures(void)
{
    char value[HOST_ATTRIBUTE_BYTES];
    return (host_file_attribute("/sys/module/module/parameters", "sig_enforce", value) &&
            value[0] == 'Y') ||
           (host_file_attribute("/sys/kernel/security", "lockdown", value) &&
            strstr(value, "[none]") == NULL);
}

// Only the kernel can say whether it accepts a module. Each new block export loads it too.
static void try_to_load(void)
{
    const struct child_options options = {.program = "/sbin/modprobe", .errors = CHILD_CAPTURED};
    CLEANUP_CHILD struct child child;
    TEXT(why, 512);
    if (child_start(&child, CHILD_ARGUMENTS("modprobe", "lunfs_direct"), &options) == 0)
        child_finish(&child, LOAD_MS);
    if (is_loaded())
        return;
    if (!child_add_errors(&child, "modprobe: ERROR: ", &why))
        text_add(&why, "modprobe gives no reason");
    check_finding(CHECK_WARNING, "the module lunfs_direct cannot be loaded: %s", why.bytes);
    if (wants_signatures())
        check_remedy(
            "The kernel loads only signed modules, as under Secure Boot. Run `mokutil "
            "--import /var/lib/dkms/mok.pub`, reboot, and confirm the key at the console.");
    else
        check_remedy("See `dmesg`, and look for lunfs_direct in /etc/modprobe.d.");
}

static void check_loadable(const struct host_facts *host, const struct volume_facts *volume)
{
    struct utsname system;
    (void)host, (void)volume;
    if (is_loaded() || uname(&system) != 0)
        return;
    if (is_built_for(system.release)) {
        if (geteuid() == 0)
            try_to_load();
        else
            check_denied();
    } else if (has_source()) {
        check_finding(CHECK_WARNING, "the module lunfs_direct is not built for Linux %s",
                      system.release);
        advise_build(system.release);
    } else if (access("/etc/pve", F_OK) == 0 || access("/etc/libvirt", F_OK) == 0) {
        check_finding(CHECK_NOTE, "the module lunfs_direct is not installed");
        check_remedy("Install lunfs-dkms, which makes the disks of QEMU much faster.");
    }
}

static void check_version(const struct host_facts *host, const struct volume_facts *volume)
{
    char text[HOST_ATTRIBUTE_BYTES];
    (void)host, (void)volume;
    if (!is_loaded())
        return;
    long version = host_file_attribute(LOADED_MODULE, "version", text) ? strtol(text, NULL, 10) : 1;
    if (version >= DIRECT_VERSION)
        return;
    check_finding(CHECK_WARNING, "version %ld of the module lunfs_direct is loaded, not %d%s",
                  version, DIRECT_VERSION, version == 1 ? ": it cannot serve exports" : "");
    check_remedy("Upgrade lunfs-dkms. Then reboot, or unmount this host's volumes and run "
                 "`modprobe -r lunfs_direct`.");
}

// Boot loaders start the newest kernel, unless they are told otherwise.
static void check_next_kernel(const struct host_facts *host, const struct volume_facts *volume)
{
    struct utsname system;
    glob_t kernels = {.gl_pathc = 0};
    (void)host, (void)volume;
    if ((!is_loaded() && !has_source()) || uname(&system) != 0)
        return;
    const char *newest = system.release;
    glob(KERNEL_PREFIX "*", 0, NULL, &kernels);
    for (size_t i = 0; i < kernels.gl_pathc; i++) {
        const char *kernel = kernels.gl_pathv[i] + strlen(KERNEL_PREFIX);
        if (strverscmp(kernel, newest) > 0)
            newest = kernel;
    }
    if (newest != system.release && !is_built_for(newest)) {
        check_finding(CHECK_WARNING, "the newest kernel, %s, lacks the module lunfs_direct",
                      newest);
        advise_build(newest);
    }
    globfree(&kernels);
}

const struct check module_checks[] = {
    {"module.loadable", "The module of the direct path can be loaded", 0, check_loadable},
    {"module.version", "The loaded module is current", 0, check_version},
    {"module.next", "The newest kernel has the module", 0, check_next_kernel},
    {0},
};

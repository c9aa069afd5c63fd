// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/report/sections.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/doctor/examine.h"
#include "fs/doctor/facts.h"
#include "fs/doctor/host_file.h"
#include "fs/doctor/libvirt_host.h"
#include "fs/tool/report/redact.h"

#define THIS_PROGRAM "/proc/self/exe"
#define JOURNAL      "journalctl", "--no-pager", "--output=short-iso-precise", "--lines=3000"
#define SECRET_FILES                                                                               \
    "/etc/{fstab,corosync/corosync.conf,iscsi/iscsid.conf,iscsi/nodes/*/*/*,lunfs/*.conf}"

enum { COLLECT_TIMEOUT_MS = 20000, TAIL_BYTES = 512 << 10, WORDS_MAX = 10 };

// Those of volumes come first, then these files, these commands, and the logs.
static const char *const host_files[] = {
    "/etc/os-release",
    "/etc/lunfs/*.conf",
    "/etc/corosync/corosync.conf",
    "/etc/{multipath.conf,multipath/conf.d/*.conf}",
    "/proc/{loadavg,meminfo}",
};

static const char *const host_commands[][WORDS_MAX] = {
    {"uname", "-a"},
    {"lunfsd", "--version"},
    {"lunvm", "--version"},
    {"corosync", "-v"},
    {"libvirtd", "--version"},
    {"qemu-img", "--version"},
    {"ps", "-C", "lunfsd,lunfsd-guard,lunfsd-worker,lunfsd-helper,corosync,multipathd", "-L", "-o",
     "pid,ppid,tid,stat,etime,time,rss,wchan:24,comm"},
    {"corosync-quorumtool", "-s"},
    {"corosync-cfgtool", "-s"},
    {"corosync-cmapctl", "runtime.config.totem", "runtime.members", "runtime.votequorum"},
    {"lsblk", "--output", "NAME,MAJ:MIN,TYPE,SIZE,TRAN,VENDOR,MODEL,REV,STATE,LOG-SEC"},
    {"multipathd", "show", "topology"},
    {"dmsetup", "table", "--target", "multipath"},
    {"dmsetup", "status", "--target", "multipath"},
    {"iscsiadm", "--mode", "session"},
    {"nvme", "list-subsys"},
    {JOURNAL, "--identifier=lunfsd", "--identifier=lunvm"},
    {JOURNAL, "--unit=corosync", "--unit=multipathd", "--unit=iscsid"},
    {"dmesg", "--time-format=iso"},
};

// --- in the sections' processes --------------------------------------------------------------

// The end of a regular file, from the start of a line; NULL after printing why not.
static char *read_tail(const char *path, size_t *length)
{
    struct stat status;
    CLEANUP_CLOSE int descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (descriptor < 0 || fstat(descriptor, &status) != 0 || !S_ISREG(status.st_mode)) {
        printf("cannot read it: %s\n", descriptor < 0 ? strerror(errno) : "not a regular file");
        return NULL;
    }
    char *tail = memory_new(TAIL_BYTES + 1);
    off_t offset = status.st_size > TAIL_BYTES ? status.st_size - TAIL_BYTES : 0;
    ssize_t got = pread(descriptor, tail, TAIL_BYTES, offset);
    *length = got > 0 ? (size_t)got : 0;
    if (offset > 0) {
        const char *newline = memchr(tail, '\n', *length);
        size_t partial = newline != NULL ? (size_t)(newline + 1 - tail) : *length;
        *length -= partial;
        memmove(tail, tail + partial, *length + 1);
    }
    return tail;
}

static int print_file(const void *path)
{
    size_t length = 0;
    CLEANUP_FREE char *tail = read_tail(path, &length);
    if (tail != NULL)
        fwrite(tail, 1, length, stdout);
    return 0;
}

// For files that other programs' secrets may be in.
static int print_own_lines(const void *path)
{
    size_t length = 0;
    CLEANUP_FREE char *tail = read_tail(path, &length);
    for (char *rest = tail, *line; (line = strsep(&rest, "\n")) != NULL;) {
        if (strstr(line, "lunfs") != NULL)
            puts(line);
    }
    return 0;
}

static int print_doctor(const void *host)
{
    examine_print(examine_run(host, &(struct examine_filter){0}), true);
    return 0;
}

// qemu.conf also holds passwords.
static int print_libvirt(const void *unused)
{
    CLEANUP_LIBVIRT_CONFIG struct libvirt_config config = {0};
    TEXT(why, 512);
    (void)unused;
    if (libvirt_config_read(&config, &why) != 0) {
        puts(why.bytes);
        return 0;
    }
    printf("%s: %d\n", LIBVIRT_OWNERSHIP, libvirt_config_changes_owners(&config));
    for (size_t i = 0; i < config.shared.strings.count; i++)
        printf("%s: %s\n", LIBVIRT_SHARED, config.shared.strings.each[i]);
    return 0;
}

// --- the list --------------------------------------------------------------------------------

static void add(struct sections *sections, const char *title, int (*print)(const void *context),
                const void *context)
{
    size_t index = sections->titles.count;
    paths_add(&sections->titles, title);
    sections->tasks = memory_resize(sections->tasks, index + 1, sizeof(*sections->tasks));
    task_start(&sections->tasks[index], print, context);
}

static void add_command(struct sections *sections, const char *const *words)
{
    TEXT(title, PATH_MAX);
    text_add(&title, "%s", strcmp(words[0], THIS_PROGRAM) == 0 ? "lunfs" : words[0]);
    for (size_t i = 1; words[i] != NULL; i++)
        text_add(&title, " %s", words[i]);
    add(sections, title.bytes, task_execute, words);
}

static void add_files(struct sections *sections, const char *pattern,
                      int (*print)(const void *path))
{
    glob_t files;
    size_t count = glob(pattern, GLOB_BRACE, NULL, &files) == 0 ? files.gl_pathc : 0;
    for (size_t i = 0; i < count; i++) {
        TEXT(title, PATH_MAX);
        text_add(&title, "%s%s", files.gl_pathv[i],
                 print == print_own_lines ? " (lines about lunfs)" : "");
        add(sections, title.bytes, print, files.gl_pathv[i]);
    }
    globfree(&files);
}

static void add_volume(struct sections *sections, const struct volume_facts *volume)
{
    const char *name = volume->is_mounted ? volume->directory : volume->source;
    add_command(sections, (const char *const[]){THIS_PROGRAM, "info", "--json", name, NULL});
    add_command(sections, (const char *const[]){THIS_PROGRAM, "nodes", name, NULL});
    add_command(sections, (const char *const[]){THIS_PROGRAM, "df", name, NULL});
    add_command(sections, (const char *const[]){THIS_PROGRAM, "device", "list", name, NULL});
    if (volume->is_mounted) {
        add_command(sections, (const char *const[]){THIS_PROGRAM, "locks", name, NULL});
        add_command(sections,
                    (const char *const[]){THIS_PROGRAM, "locks", "--waiters", name, NULL});
        add_command(sections, (const char *const[]){THIS_PROGRAM, "export", "list", name, NULL});
    }
    if (volume->options.log == MOUNT_LOG_FILE)
        add(sections, volume->options.log_path, print_file, volume->options.log_path);
}

void sections_collect(struct sections *sections, const struct host_facts *host)
{
    *sections = (struct sections){0};
    add(sections, "lunfs doctor --all", print_doctor, host);
    for (size_t i = 0; i < host->volume_count; i++) {
        if (!host->volumes[i].is_bind)
            add_volume(sections, &host->volumes[i]);
    }
    add_files(sections, "/{etc/fstab,proc/mounts}", print_own_lines);
    for (size_t i = 0; i < sizeof(host_files) / sizeof(host_files[0]); i++)
        add_files(sections, host_files[i], print_file);
    if (host_file_matches(LIBVIRT_QEMU_CONF))
        add(sections, LIBVIRT_QEMU_CONF " (settings for lunfs)", print_libvirt, NULL);
    for (size_t i = 0; i < sizeof(host_commands) / sizeof(host_commands[0]); i++)
        add_command(sections, host_commands[i]);
    add_files(sections, "/var/log/{syslog,messages}", print_own_lines);
    add_files(sections, "/var/log/{corosync,cluster}/corosync.log", print_file);
    task_wait_all(sections->tasks, sections->titles.count, COLLECT_TIMEOUT_MS);
}

void sections_deinit(struct sections *sections)
{
    for (size_t i = 0; i < sections->titles.count; i++)
        task_deinit(&sections->tasks[i]);
    free(sections->tasks);
    paths_deinit(&sections->titles);
}

void sections_learn_secrets(struct paths *secrets)
{
    glob_t files;
    size_t count = glob(SECRET_FILES, GLOB_BRACE, NULL, &files) == 0 ? files.gl_pathc : 0;
    for (size_t i = 0; i < count; i++) {
        CLEANUP_FREE char *content = host_file_read(files.gl_pathv[i], NULL);
        if (content != NULL)
            redact_learn(secrets, content);
    }
    globfree(&files);
}

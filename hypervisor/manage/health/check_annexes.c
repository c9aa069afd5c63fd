// SPDX-License-Identifier: Apache-2.0
// The disks that lie outside a VM's directory: its own, and those of its snapshots
// (fs/protocol/annex/annex.h).
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "fs/protocol/annex/annex_holders.h"
#include "fs/protocol/persistent_id.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/health/checks.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_glance.h"

#define ANNEXES "annexes of %s"

enum { SENTENCE_BYTES = 2 * PATH_MAX };

struct search {
    struct json_object *report;
    struct vm_glance glance;
    struct paths volumes;
};

// Without ".", ".." and the folders of snapshots. `type` is a DT_* value.
static void list(int folder, const char *path, unsigned char type, struct paths *names)
{
    struct dirent **entries = NULL;
    int count = scandirat(folder, path, &entries, NULL, alphasort);
    for (int i = 0; i < count; i++) {
        const char *name = entries[i]->d_name;
        if (entries[i]->d_type == type && strcmp(name, ".") != 0 && strcmp(name, "..") != 0 &&
            strcmp(name, MACHINE_SNAPSHOTS) != 0)
            paths_add(names, name);
        free(entries[i]);
    }
    free((void *)entries);
}

// True with its volume in `mount` if the entry leads to an annex, and the file is not there.
static bool is_lost(int snapshot, const char *name, char mount[PATH_MAX])
{
    ssize_t length = readlinkat(snapshot, name, mount, PATH_MAX - 1);
    mount[length > 0 ? length : 0] = '\0';
    char *folder = strstr(mount, "/" ANNEX_FOLDER "/");
    if (folder == NULL)
        return false;
    *folder = '\0';
    CLEANUP_CLOSE int file = annex_open(snapshot, name, O_PATH);
    return file < 0 && annex_is_link(snapshot, name); // else the snapshot was deleted meanwhile
}

static void report_lost(const struct search *search, const char *directory, const char *id,
                        const char *snapshot, const char *mount)
{
    TEXT(source, SENTENCE_BYTES);
    TEXT(detail, SENTENCE_BYTES);
    bool is_mounted = paths_have(&search->volumes, mount);
    text_add(&source, ANNEXES, paths_find_holder(&search->volumes, directory) ?: directory);
    text_add(&detail, "the first is %s; %s", snapshot,
             is_mounted
                 ? "its file is not there, or belongs to the VM that this one was copied from"
                 : "no volume is mounted there");
    report_add(search->report,
               &(struct condition){
                   .kind = KIND_SNAPSHOT_INCOMPLETE,
                   .source = source.bytes,
                   .directory = directory,
                   .vm_id = id,
                   .is_of_vm = true,
                   .detail = detail.bytes,
                   .remedy = is_mounted
                                 ? "Check that the right volume is mounted there. If the VM's "
                                   "volume replaces a lost one, run lunvm settings adopt. "
                                   "Otherwise delete these snapshots with lunvm snapshot delete."
                                 : "Mount the volume at that path. If it is lost, delete these "
                                   "snapshots with lunvm snapshot delete."},
               "snapshots of the VM %s cannot reach their disks on %s", directory, mount);
}

static void check_snapshots(const struct search *search, const char *directory)
{
    CLEANUP_PATHS struct paths snapshots = {.count = 0};
    CLEANUP_PATHS struct paths reported = {.count = 0};
    struct persistent_id id = {.text = ""};
    CLEANUP_CLOSE int folder = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (folder < 0 || !annex_is_used(folder))
        return;
    persistent_id_read(folder, &id);
    CLEANUP_CLOSE int all = path_beneath_open(folder, MACHINE_SNAPSHOTS, O_PATH | O_DIRECTORY, 0);
    list(all, ".", DT_DIR, &snapshots);
    for (size_t i = 0; i < snapshots.count; i++) {
        CLEANUP_PATHS struct paths links = {.count = 0};
        CLEANUP_CLOSE int snapshot =
            path_beneath_open(all, snapshots.each[i], O_PATH | O_DIRECTORY, 0);
        char mount[PATH_MAX];
        if (snapshots.each[i][0] != '.') // else it is being made or deleted
            list(snapshot, ".", DT_LNK, &links);
        for (size_t j = 0; j < links.count; j++) {
            if (!is_lost(snapshot, links.each[j], mount) || paths_have(&reported, mount))
                continue;
            paths_add(&reported, mount);
            report_lost(search, directory, id.text, snapshots.each[i], mount);
        }
    }
}

// A VM that runs has its disks, and a look at them would take their locks. A device may be another
// host's.
static void check_disks(struct search *search, const char *directory)
{
    static struct vm vm;
    struct vm_runner runner;
    TEXT(source, SENTENCE_BYTES);
    TEXT(ignored, 1); // check_vms reports it
    if (!vm_glance_load(&search->glance, &vm, directory, &ignored))
        return;
    vm_find_runner(&vm, &runner);
    text_add(&source, ANNEXES, paths_find_holder(&search->volumes, directory) ?: directory);
    for (unsigned i = 0; i < vm.disk_count && !runner.is_running; i++) {
        if (vm_inside(&vm, vm.disks[i]) != NULL || path_is_below(vm.disks[i], "/dev") ||
            access(vm.disks[i], F_OK) == 0 || errno != ENOENT)
            continue;
        vm_id_note(&vm);
        report_add(search->report,
                   &(struct condition){.kind = KIND_VM_DISK_MISSING,
                                       .source = source.bytes,
                                       .directory = directory,
                                       .vm_id = vm.id,
                                       .is_of_vm = true,
                                       .remedy = "Mount its volume. If the disk is lost, remove it "
                                                 "with lunvm disk detach, or restore the VM."},
                   "the VM %s cannot reach its disk %s", directory, vm.disks[i]);
    }
    vm_unload(&vm);
}

static bool is_unused(struct json_object *holders, const char *annex)
{
    return annex_holders_find(holders, annex) == NULL && access(annex, F_OK) == 0;
}

// Only a note, and nothing is removed: this host cannot know that it has seen every volume. It
// names the parent only if no directory can make another annex in it.
static void report_unused(const struct search *search, const struct paths *annexes,
                          const struct paths *vms)
{
    CLEANUP_JSON struct json_object *holders = json_object_new_object();
    char reported[PATH_MAX] = "";
    bool has_any = false;
    for (size_t i = 0; i < vms->count && annexes->count > 0; i++)
        annex_holders_note(holders, vms->each[i]);
    for (size_t i = 0; i < annexes->count && !has_any; i++)
        has_any = is_unused(holders, annexes->each[i]);
    if (has_any)
        annex_holders_note_all(holders);
    for (size_t i = 0; i < annexes->count; i++) {
        const char *annex = annexes->each[i];
        if (!is_unused(holders, annex) || (*reported != '\0' && path_is_below(annex, reported)))
            continue;
        text_copy(reported, sizeof(reported), annex);
        if (annex_holders_find_of_parent(holders, annex) == NULL)
            *strrchr(reported, '/') = '\0';
        report_add(search->report,
                   &(struct condition){
                       .kind = KIND_SNAPSHOT_LEFTOVER,
                       .remedy = "If every volume is mounted here, nothing needs them. Free the "
                                 "space with chattr -R -i and rm -r on that directory."},
                   "%s has disks of no known snapshot", reported);
    }
}

// The annexes are listed first, so that those of a VM that is created meanwhile are not among them.
void check_annexes(struct json_object *report, const char *host)
{
    static struct search search;
    CLEANUP_PATHS struct paths annexes = {.count = 0};
    CLEANUP_PATHS struct paths directories = {.count = 0};
    TEXT(why, SENTENCE_BYTES);
    search = (struct search){.report = report};
    mount_type_list_volumes(&search.volumes);
    for (size_t i = 0; i < search.volumes.count; i++) {
        if ((errno = -annex_list_on(search.volumes.each[i], &annexes)) != 0 && why.length == 0)
            failure_of_errno(&why, search.volumes.each[i]);
    }
    if (why.length == 0 && vm_names_list(NULL, &directories, &why)) {
        for (size_t i = 0; i < directories.count; i++) {
            check_disks(&search, directories.each[i]);
            check_snapshots(&search, directories.each[i]);
        }
        for (size_t i = 0; i < search.volumes.count; i++)
            report_add_source(report, ANNEXES, search.volumes.each[i]);
        report_unused(&search, &annexes, &directories);
    } else {
        report_add_unchecked(report, host, "disks on other volumes", why.bytes);
    }
    vm_glance_end(&search.glance);
    paths_deinit(&search.volumes);
}

// SPDX-License-Identifier: Apache-2.0
#include "fs/probe/lun_find.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/block/block_device_file.h"
#include "base/error.h"
#include "base/host/paths.h"
#include "fs/format/format_find.h"
#include "fs/format/lun_stamp.h"
#include "fs/probe/device_roll.h"
#include "fs/probe/lun_stack.h"

bool lun_is_same_device(const struct stat *a, const struct stat *b)
{
    if (S_ISBLK(a->st_mode) || S_ISBLK(b->st_mode))
        return S_ISBLK(a->st_mode) && S_ISBLK(b->st_mode) && a->st_rdev == b->st_rdev;
    return a->st_dev == b->st_dev && a->st_ino == b->st_ino;
}

// --- what is asked of each device --------------------------------------------------------------

static void note_unreadable(struct lun_search *search, const char *path, int error)
{
    if (search->error != 0 || error == 0 || error == -ENOENT || error == -ENOMEDIUM)
        return;
    search->error = error;
    text_copy(search->unreadable, sizeof(search->unreadable), path);
}

static bool is_wanted(struct lun_search *search, const char *path)
{
    struct block_device *device;
    struct lun_label label;
    int error =
        block_device_file_open(path, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED, &device);
    note_unreadable(search, path, error);
    if (error != 0)
        return false;
    bool result = search->is_wanted(search, device);
    error = result || search->error != 0 ? 0 : lun_label_read(device, NULL, &label);
    note_unreadable(search, path, error_is_check(error) ? 0 : error);
    block_device_close(device);
    return result;
}

static bool consider(struct lun_search *search, const char *path)
{
    if (!is_wanted(search, path))
        return false;
    text_copy(search->count++ == 0 ? search->found : search->other, PATH_MAX, path);
    return true;
}

// --- block devices ---------------------------------------------------------------------------

// Together less than the worker waits for the helper's answer (fs/guard/guard_luns.h).
// RIVALS_MS: for a second device with the same label, which would make the first one ambiguous.
enum { PATIENCE_MS = 20000, GUEST_PATIENCE_MS = 5000, RIVALS_MS = 2000 };

struct search_roll {
    struct device_roll roll; // first
    struct lun_search *search;
    const struct paths *devices;
};

// Any answer will do, also an error: the caller then examines the device itself.
static void read_first_block(const struct device_roll *roll, const char *path, void *finding)
{
    (void)roll, (void)finding;
    _Alignas(BLOCK_BYTES) uint8_t block[BLOCK_BYTES];
    int device = open(path, O_RDONLY | O_DIRECT | O_NONBLOCK | O_CLOEXEC);
    ssize_t ignored = pread(device, block, sizeof(block), 0);
    (void)ignored;
    close(device);
}

static void heard(struct device_roll *roll, size_t index, const void *finding)
{
    const struct search_roll *call = (const struct search_roll *)roll;
    if (finding == NULL)
        note_unreadable(call->search, call->devices->each[index], -ETIMEDOUT);
    else if (consider(call->search, call->devices->each[index]))
        roll->patience_ms = RIVALS_MS;
}

static void search_devices(struct lun_search *search, const struct paths *devices,
                           unsigned patience_ms)
{
    struct search_roll call = {{read_first_block, heard, patience_ms}, search, devices};
    device_roll_call(&call.roll, devices);
}

// Guests' disks come last: the daemon that serves one may be waiting for this very search.
static void search_partitions(struct lun_search *search, const char *directory,
                              const char *partitions)
{
    CLEANUP_PATHS struct paths devices = {.count = 0};
    CLEANUP_PATHS struct paths guest_disks = {.count = 0};
    char line[256], name[LUN_NAME_BYTES], path[PATH_MAX];
    FILE *list = fopen(partitions, "re");
    while (list != NULL && fgets(line, sizeof(line), list) != NULL) {
        if (sscanf(line, "%*u %*u %*u %127s", name) == 1 && !lun_stack_is_covered(name, NULL) &&
            snprintf(path, sizeof(path), "%s/%s", directory, name) < PATH_MAX)
            paths_add(lun_stack_is_guest_disk(name) ? &guest_disks : &devices, path);
    }
    if (list != NULL)
        fclose(list);
    search_devices(search, &devices, PATIENCE_MS);
    if (search->count == 0)
        search_devices(search, &guest_disks, GUEST_PATIENCE_MS);
}

// --- files -----------------------------------------------------------------------------------

static void search_beside(struct lun_search *search, const char *first)
{
    char directory[PATH_MAX];
    const char *end = strrchr(first, '/');
    snprintf(directory, sizeof(directory), "%.*s", end != NULL ? (int)(end - first) : 1,
             end != NULL ? first : ".");
    DIR *files = opendir(directory[0] != '\0' ? directory : "/");
    const struct dirent *entry;
    while (files != NULL && (entry = readdir(files)) != NULL) {
        char path[PATH_MAX];
        if ((entry->d_type == DT_REG || entry->d_type == DT_UNKNOWN) &&
            snprintf(path, sizeof(path), "%s/%s", directory, entry->d_name) < PATH_MAX)
            consider(search, path);
    }
    if (files != NULL)
        closedir(files);
}

void lun_search(struct lun_search *search, const char *known)
{
    struct stat status;
    if (stat(known, &status) == 0 && S_ISREG(status.st_mode))
        search_beside(search, known);
    else
        search_partitions(search, "/dev", "/proc/partitions");
}

// --- by the label ------------------------------------------------------------------------------

struct label_search {
    struct lun_search search; // first
    const struct lun_label *label;
    struct block_device *first; // whose stamp decides; may be NULL
    char *stale;                // PATH_MAX bytes, for a device that the stamp rejects
};

static bool has_label(const struct lun_search *search, struct block_device *device)
{
    const struct label_search *sought = (const struct label_search *)search;
    struct lun_label label;
    if (lun_label_read(device, NULL, &label) != 0 || label.lun_id != sought->label->lun_id ||
        memcmp(label.format_id, sought->label->format_id, sizeof(label.format_id)) != 0)
        return false;
    if (sought->first == NULL ||
        lun_stamp_compare(block_device_file_descriptor(sought->first),
                          block_device_file_descriptor(device), &label) != -ESTALE)
        return true;
    text_copy(sought->stale, PATH_MAX, device->name);
    return false;
}

static int result_of(const struct label_search *search, char path[PATH_MAX], struct text *why)
{
    unsigned long long id = search->label->lun_id;
    const struct lun_search *found = &search->search;
    if (found->count == 0 && search->first != NULL && search->stale[0] != '\0') {
        text_add(
            why,
            "%s is LUN %016llx of the volume, but not from the same moment as %s: one of them "
            "is a snapshot. Present the current LUN to this host, or see 'lunfs device accept'",
            search->stale, id, search->first->name);
        memcpy(path, search->stale, PATH_MAX);
        return -ESTALE;
    }
    if (found->count == 0)
        text_add(why, "LUN %016llx of the volume was not found on this host", id);
    if (found->count == 0 && found->error != 0)
        text_add(why, "; cannot read %s: %s", found->unreadable, error_text(found->error));
    if (found->count > 1)
        text_add(why,
                 "both %s and %s are LUN %016llx of the volume; set up multipath if they are paths "
                 "to one LUN, or run 'lunfs uuid --new' with all LUNs of the copy",
                 found->found, found->other, id);
    memcpy(path, found->found, PATH_MAX);
    return found->count == 0 ? -ENODEV : found->count == 1 ? 0 : -ENOTUNIQ;
}

int lun_find(const char *first, const struct lun_label *label, char path[PATH_MAX],
             struct text *why)
{
    char stale[PATH_MAX] = "";
    struct label_search search = {.search.is_wanted = has_label, .label = label, .stale = stale};
    int result = block_device_file_open(first, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED,
                                        &search.first);
    if (result != 0) {
        text_add(why, "%s: %s", first, error_text(result));
        return result;
    }
    lun_search(&search.search, first);
    result = result_of(&search, path, why);
    block_device_close(search.first);
    return result;
}

int lun_find_in(const char *directory, const char *partitions, const struct lun_label *label,
                char path[PATH_MAX], struct text *why)
{
    struct label_search search = {.search.is_wanted = has_label, .label = label};
    search_partitions(&search.search, directory, partitions);
    return result_of(&search, path, why);
}

// --- by the volume -----------------------------------------------------------------------------

static bool names_lun(const struct lun_search *search, struct block_device *device)
{
    const struct lun_label *label = ((const struct label_search *)search)->label;
    struct format_superblock_finding finding;
    if (format_superblock_find(device, NULL, &finding) != 0)
        return false;
    const struct geometry *geometry = &finding.places[finding.chosen].geometry;
    bool is_named = false;
    for (uint32_t i = 0; i < geometry->further_lun_count; i++)
        is_named = is_named || geometry->further_luns[i].id == label->lun_id;
    return is_named && memcmp(geometry->format_id, label->format_id, 16) == 0;
}

int lun_find_volume(const char *path, const struct lun_label *label, char first[PATH_MAX])
{
    struct label_search search = {.search.is_wanted = names_lun, .label = label};
    lun_search(&search.search, path);
    memcpy(first, search.search.found, PATH_MAX);
    return search.search.count > 0 ? 0 : -ENODEV;
}

// --- by the device -----------------------------------------------------------------------------

struct device_search {
    struct lun_search search; // first
    struct stat status;
};

static bool is_device(const struct lun_search *search, struct block_device *device)
{
    const struct stat *wanted = &((const struct device_search *)search)->status;
    struct stat status;
    return fstat(block_device_file_descriptor(device), &status) == 0 &&
           lun_is_same_device(&status, wanted);
}

bool lun_is_in_reach(const char *first, const char *path)
{
    struct device_search search = {.search.is_wanted = is_device};
    if (stat(path, &search.status) != 0)
        return false;
    lun_search(&search.search, first);
    return search.search.count > 0;
}

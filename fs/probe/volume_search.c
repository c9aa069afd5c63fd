// SPDX-License-Identifier: Apache-2.0
// LABEL= and UUID=: every block device is read, because udev's links and blkid's cache know nothing
// of what another host wrote, and silently pick one of two devices that look alike. Each device is
// read by a process of its own, so that an unrelated LUN that does not answer cannot stop a mount.
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/block/block_device_file.h"
#include "base/check.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/format/format_find.h"
#include "fs/probe/device_roll.h"
#include "fs/probe/luks_lun.h"
#include "fs/probe/lun_stack.h"
#include "fs/probe/volume_probe.h"

enum { SILENCE_MS = 5000, NAMED_MAX = 3 };

struct finding {
    int result;     // of reading it
    bool is_wanted; // it has the label or UUID, whatever `result` is
    uint8_t uuid[16];
};

_Static_assert(sizeof(struct finding) <= DEVICE_ROLL_FINDING_BYTES, "it fits into an answer");

struct candidate {
    char name[LUN_NAME_BYTES];
    bool is_excluded; // read only to explain why nothing was found
    struct finding finding;
};

struct search {
    const char *directory, *what;
    struct candidate *candidates;
    uint32_t count;
};

bool volume_is_tag(const char *what)
{
    return strncmp(what, "LABEL=", 6) == 0 || strncmp(what, "UUID=", 5) == 0;
}

// --- reading one device ----------------------------------------------------------------------

static bool has_tag(const struct geometry *geometry, const char *what)
{
    const char *value = strchr(what, '=') + 1;
    TEXT(uuid, 40);
    if (what[0] == 'L')
        return strcmp(geometry->label, value) == 0;
    text_add_uuid(&uuid, geometry->uuid);
    return strcasecmp(uuid.bytes, value) == 0;
}

struct search_roll {
    struct device_roll roll; // first
    const char *what;
    struct candidate **candidates; // of the devices that are read
};

static void read_candidate(const struct device_roll *roll, const char *path, void *answer)
{
    struct finding *finding = answer;
    struct format_superblock_finding found;
    struct block_device *device;
    finding->result =
        block_device_file_open(path, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED, &device);
    if (finding->result != 0)
        return;
    finding->result = format_superblock_find(device, NULL, &found);
    block_device_close(device);
    if (found.chosen >= 0) {
        const struct geometry *geometry = &found.places[found.chosen].geometry;
        finding->is_wanted = has_tag(geometry, ((const struct search_roll *)roll)->what);
        memcpy(finding->uuid, geometry->uuid, sizeof(finding->uuid));
    }
}

// --- reading all of them ---------------------------------------------------------------------

// A guest can give its disk any label and UUID. `why` may be NULL.
static bool is_excluded(const char *name, struct text *why)
{
    if (!lun_stack_is_guest_disk(name))
        return lun_stack_is_covered(name, why);
    if (why != NULL)
        text_add(why, "it is a guest's disk, which can be mounted only by device");
    return true;
}

static void list_candidates(struct search *search, const char *partitions)
{
    char line[256];
    struct candidate next = {.finding.result = -ERROR_SUPERBLOCK_NONE};
    FILE *list = fopen(partitions, "re");
    if (list == NULL)
        return;
    while (fgets(line, sizeof(line), list) != NULL) {
        if (sscanf(line, "%*u %*u %*u %127s", next.name) != 1)
            continue;
        next.is_excluded = is_excluded(next.name, NULL);
        search->candidates = reallocarray(search->candidates, search->count + 1, sizeof(next));
        CHECK(search->candidates != NULL);
        search->candidates[search->count++] = next;
    }
    fclose(list);
}

static void heard(struct device_roll *roll, size_t index, const void *answer)
{
    struct finding *finding = &((struct search_roll *)roll)->candidates[index]->finding;
    if (answer != NULL)
        memcpy(finding, answer, sizeof(*finding));
    else
        finding->result = -ETIMEDOUT;
}

static void read_candidates(struct search *search, bool are_excluded)
{
    CLEANUP_PATHS struct paths devices = {.count = 0};
    CLEANUP_FREE struct candidate **chosen = memory_new((search->count + 1) * sizeof(*chosen));
    struct search_roll call = {{read_candidate, heard, SILENCE_MS}, search->what, chosen};
    char path[PATH_MAX];
    for (uint32_t i = 0; i < search->count; i++) {
        if (search->candidates[i].is_excluded != are_excluded)
            continue;
        chosen[devices.count] = &search->candidates[i];
        lun_stack_path(search->directory, search->candidates[i].name, path);
        paths_add(&devices, path);
    }
    device_roll_call(&call.roll, &devices);
}

// --- the verdict -----------------------------------------------------------------------------

static void explain_two(const struct search *search, const struct candidate *one,
                        const struct candidate *two, struct text *why)
{
    char first[PATH_MAX], second[PATH_MAX];
    lun_stack_path(search->directory, one->name, first);
    lun_stack_path(search->directory, two->name, second);
    text_add(why, "several devices match %s: %s and %s ", search->what, first, second);
    if (memcmp(one->finding.uuid, two->finding.uuid, sizeof(one->finding.uuid)) != 0)
        text_add(why, "are different volumes. Mount by UUID= or by device");
    else if (lun_stack_is_same_lun(one->name, two->name))
        text_add(why, "are paths to one LUN. Set up multipath, or mount by device");
    else
        text_add(why, "are a volume and its snapshot or copy. Mount by device, or change the copy "
                      "with 'lunfs uuid --new' and 'lunfs label'");
}

// Nothing is wrong with a device that is absent, empty, or holds something else.
static bool is_worth_naming(const struct finding *finding)
{
    static const int harmless[] = {0, -ERROR_SUPERBLOCK_NONE, -ERROR_LUN_FURTHER, -ENOENT,
                                   -ENOMEDIUM};
    for (size_t i = 0; i < sizeof(harmless) / sizeof(harmless[0]); i++) {
        if (finding->result == harmless[i])
            return finding->is_wanted;
    }
    return true;
}

static void explain_none(const struct search *search, struct text *why)
{
    unsigned named = 0;
    char path[PATH_MAX];
    text_add(why, "no lunfs volume with %s was found", search->what);
    for (uint32_t i = 0; i < search->count; i++) {
        const struct candidate *candidate = &search->candidates[i];
        if (!is_worth_naming(&candidate->finding) || named++ >= NAMED_MAX)
            continue;
        lun_stack_path(search->directory, candidate->name, path);
        text_add(why, "; %s ", path);
        if (candidate->finding.is_wanted) {
            text_add(why, "matches, but ");
            is_excluded(candidate->name, why);
        } else {
            text_add(why, "cannot be used: %s", volume_probe_error_text(candidate->finding.result));
        }
    }
    if (named > NAMED_MAX)
        text_add(why, "; and %u more", named - NAMED_MAX);
}

static int choose(struct search *search, bool waits_for_udev, char path[PATH_MAX], struct text *why)
{
    const struct candidate *chosen = NULL;
    read_candidates(search, false);
    for (uint32_t i = 0; i < search->count; i++) {
        const struct candidate *candidate = &search->candidates[i];
        if (!candidate->finding.is_wanted)
            continue;
        if (waits_for_udev && lun_stack_is_unsettled(candidate->name)) {
            text_add(why, "udev is still processing %s, which matches %s", candidate->name,
                     search->what);
            return -ENODEV;
        }
        // udev or multipathd may have claimed it while it was being read.
        if (lun_stack_is_covered(candidate->name, NULL))
            continue;
        if (chosen != NULL) {
            explain_two(search, chosen, candidate, why);
            return -ENOTUNIQ;
        }
        chosen = candidate;
    }
    if (chosen != NULL) {
        lun_stack_path(search->directory, chosen->name, path);
        return 0;
    }
    read_candidates(search, true);
    explain_none(search, why);
    return -ENODEV;
}

static int search_in(const char *directory, const char *partitions, const char *what,
                     bool waits_for_udev, char path[PATH_MAX], struct text *why)
{
    struct search search = {.directory = directory, .what = what};
    if (!volume_is_tag(what)) {
        if (!luks_lun_find_map(what, path))
            text_copy(path, PATH_MAX, what);
        return 0;
    }
    list_candidates(&search, partitions);
    int result = choose(&search, waits_for_udev, path, why);
    free(search.candidates);
    return result;
}

bool volume_find_in(const char *directory, const char *partitions, const char *what,
                    char path[PATH_MAX], struct text *why)
{
    return search_in(directory, partitions, what, false, path, why) == 0;
}

bool volume_find(const char *what, char path[PATH_MAX], struct text *why)
{
    return volume_find_in("/dev", "/proc/partitions", what, path, why);
}

int volume_find_settled(const char *what, char path[PATH_MAX], struct text *why)
{
    return search_in("/dev", "/proc/partitions", what, true, path, why);
}

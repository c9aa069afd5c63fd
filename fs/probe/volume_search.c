// SPDX-License-Identifier: Apache-2.0
// LABEL= and UUID=: every block device is read, because udev's links and blkid's cache know nothing
// of what another host wrote, and silently pick one of two devices that look alike. Each device is
// read by a process of its own, so that an unrelated LUN that does not answer cannot stop a mount.
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/block/block_device_file.h"
#include "base/check.h"
#include "base/error.h"
#include "base/text.h"
#include "fs/format/format_find.h"
#include "fs/probe/lun_stack.h"
#include "fs/probe/volume_probe.h"

enum { SILENCE_MS = 5000, NAMED_MAX = 3 };

struct finding {
    uint32_t index; // of the candidate
    int result;     // of reading it
    bool is_wanted; // it has the label or UUID, whatever `result` is
    uint8_t uuid[16];
};

struct candidate {
    char name[LUN_NAME_BYTES];
    bool is_covered;
    pid_t reader; // 0: none is running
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

static struct finding read_candidate(const struct search *search, uint32_t index)
{
    struct finding finding = {.index = index};
    struct format_superblock_finding found;
    struct block_device *device;
    char path[PATH_MAX];
    lun_stack_path(search->directory, search->candidates[index].name, path);
    finding.result =
        block_device_file_open(path, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED, &device);
    if (finding.result != 0)
        return finding;
    finding.result = format_superblock_find(device, NULL, &found);
    block_device_close(device);
    if (found.chosen >= 0) {
        finding.is_wanted = has_tag(&found.places[found.chosen].geometry, search->what);
        memcpy(finding.uuid, found.places[found.chosen].geometry.uuid, sizeof(finding.uuid));
    }
    return finding;
}

// A reader that is stuck must not keep its caller's pipes open.
static _Noreturn void become_reader(const struct search *search, uint32_t index, int results)
{
    dup2(results, STDIN_FILENO);
    close_range(STDIN_FILENO + 1, ~0u, 0);
    struct finding finding = read_candidate(search, index);
    _exit(write(STDIN_FILENO, &finding, sizeof(finding)) == sizeof(finding) ? 0 : 1);
}

// --- reading all of them ---------------------------------------------------------------------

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
        next.is_covered = lun_stack_is_covered(next.name, NULL);
        search->candidates = reallocarray(search->candidates, search->count + 1, sizeof(next));
        CHECK(search->candidates != NULL);
        search->candidates[search->count++] = next;
    }
    fclose(list);
}

static void collect(struct search *search, int results)
{
    struct pollfd news = {.fd = results, .events = POLLIN};
    struct finding finding;
    while (poll(&news, 1, SILENCE_MS) == 1 &&
           read(results, &finding, sizeof(finding)) == sizeof(finding)) {
        CHECK(finding.index < search->count);
        struct candidate *candidate = &search->candidates[finding.index];
        candidate->finding = finding;
        waitpid(candidate->reader, NULL, 0);
        candidate->reader = 0;
    }
    for (uint32_t i = 0; i < search->count; i++) {
        struct candidate *candidate = &search->candidates[i];
        if (candidate->reader == 0)
            continue;
        kill(candidate->reader, SIGKILL);
        candidate->reader = 0;
        candidate->finding.result = -ETIMEDOUT;
    }
}

static void read_candidates(struct search *search, bool are_covered)
{
    int results[2];
    bool has_pipe = pipe2(results, O_CLOEXEC) == 0;
    for (uint32_t i = 0; i < search->count; i++) {
        if (search->candidates[i].is_covered != are_covered)
            continue;
        pid_t reader = has_pipe ? fork() : -1;
        if (reader == 0)
            become_reader(search, i, results[1]);
        if (reader > 0)
            search->candidates[i].reader = reader;
        else
            search->candidates[i].finding = read_candidate(search, i);
    }
    if (!has_pipe)
        return;
    close(results[1]);
    collect(search, results[0]);
    close(results[0]);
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
            lun_stack_is_covered(candidate->name, why);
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

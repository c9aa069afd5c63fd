// SPDX-License-Identifier: Apache-2.0
#include "fsck/repair/losses.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/escape.h"
#include "base/memory.h"
#include "fs/check/block_reader.h"
#include "fs/check/check.h"
#include "fs/check/passes/inode_path.h"
#include "fs/format/format_text.h"

typedef unsigned long long ull;

void losses_deinit(struct losses *losses)
{
    for (size_t i = 0; i < losses->count; i++)
        free(losses->all[i].path);
    free(losses->all);
    *losses = (struct losses){};
}

// --- noting ------------------------------------------------------------------------------------

static bool joins(struct loss *last, const struct loss *next)
{
    if (last->inode != next->inode || last->kind != next->kind || next->kind == LOSS_FILE ||
        next->offset < last->offset || next->offset > last->end)
        return false;
    last->end = MAX(last->end, next->end);
    return true;
}

static void add(struct losses *losses, struct loss loss)
{
    if (losses->count > 0 && joins(&losses->all[losses->count - 1], &loss))
        return;
    if (losses->count == losses->capacity) {
        losses->capacity = losses->capacity * 2 + 16;
        losses->all = memory_resize(losses->all, losses->capacity, sizeof(*losses->all));
    }
    losses->all[losses->count++] = loss;
}

void losses_add(struct check *check, enum loss_kind kind, uint64_t inode)
{
    if (check->losses != NULL)
        add(check->losses, (struct loss){.kind = kind, .inode = inode});
}

void losses_add_entry(struct check *check, uint64_t directory, const uint8_t *name, size_t length)
{
    TEXT(quoted, 4 * FORMAT_NAME_BYTES_MAX + 8);
    if (check->losses == NULL)
        return;
    format_name_to_text(name, length, &quoted);
    char *path = strndup(quoted.bytes + 1, quoted.length - 2);
    CHECK(path != NULL);
    add(check->losses, (struct loss){.kind = LOSS_FILE, .inode = directory, .path = path});
}

static void add_range(struct check *check, enum loss_kind kind, uint64_t inode, uint64_t first,
                      uint64_t end)
{
    end = MIN(end, FORMAT_FILE_SPARE_BLOCK);
    if (check->losses != NULL && first < end)
        add(check->losses,
            (struct loss){kind, inode, first * BLOCK_BYTES, end * BLOCK_BYTES, NULL});
}

void losses_add_range(struct check *check, uint64_t inode, uint64_t first, uint64_t end)
{
    add_range(check, LOSS_DATA, inode, first, end);
}

void losses_add_uncertain_range(struct check *check, uint64_t inode, uint64_t first, uint64_t end)
{
    add_range(check, LOSS_CERTAINTY, inode, first, end);
}

// --- resolving ---------------------------------------------------------------------------------

static int compare_losses(const void *a, const void *b)
{
    const struct loss *x = a, *y = b;
    int order = strcmp(x->path, y->path);
    if (order != 0 || x->kind != y->kind)
        return order != 0 ? order : (int)x->kind - (int)y->kind;
    return x->offset < y->offset ? -1 : x->offset > y->offset;
}

static void give_path(struct check *check, struct loss *loss)
{
    TEXT(path, 16384);
    if (loss->kind != LOSS_FILE || loss->inode != check->geometry.root_inode)
        inode_path_to_text(check, loss->inode, &path);
    if (loss->kind == LOSS_FILE)
        text_add(&path, "/%s", loss->path);
    free(loss->path);
    loss->path = strdup(path.bytes);
    CHECK(loss->path != NULL);
}

// A file that has lost inline data may have got shorter, so its first block is never cut.
static int cut_at_size(struct check *check, struct loss *loss)
{
    struct inode_disk disk;
    int result = block_reader_read_verified(check->reader, BLOCK_TYPE_INODE, loss->inode,
                                            loss->inode, &disk);
    if (result == 0)
        loss->end = MIN(loss->end, MAX(le64_get(disk.size), BLOCK_BYTES));
    return result;
}

int losses_resolve(struct check *check)
{
    struct losses *losses = check->losses, named = {}, joined = {.is_complete = true};
    int result = 0;
    if (losses == NULL)
        return 0;
    if (check->lost_journals != 0)
        losses_add(check, LOSS_JOURNAL, check->geometry.root_inode);
    const uint64_t *found = check->found.counts;
    if (found[PROBLEM_QUOTA_BUCKET] + found[PROBLEM_QUOTA_TREE] + found[PROBLEM_QUOTA_RECORD] > 0)
        losses_add(check, LOSS_LIMITS, check->geometry.root_inode);
    for (size_t i = 0; i < check->outdated_inodes.count; i++)
        losses_add(check, LOSS_CHANGES, check->outdated_inodes.numbers[i]);
    for (size_t i = 0; i < losses->count && result == 0; i++) {
        struct loss loss = losses->all[i];
        if (inode_table_find(&check->inodes, loss.inode) == NULL)
            continue;
        result = loss_is_range(&loss) ? cut_at_size(check, &loss) : 0;
        losses->all[i].path = NULL;
        if (!loss_is_range(&loss) || loss.offset < loss.end)
            add(&named, loss);
    }
    for (size_t i = 0; i < named.count; i++)
        give_path(check, &named.all[i]);
    if (named.count > 1)
        qsort(named.all, named.count, sizeof(*named.all), compare_losses);
    for (size_t i = 0; i < named.count; i++) {
        size_t count = joined.count;
        add(&joined, named.all[i]);
        if (joined.count > count)
            named.all[i].path = NULL;
    }
    losses_deinit(&named);
    losses_deinit(losses);
    *losses = joined;
    losses->is_complete = result == 0;
    return result;
}

// --- printing ----------------------------------------------------------------------------------

static const struct {
    const char *name, *text;
} kinds[] = {
    [LOSS_JOURNAL] = {"journal", "the last changes of a failed node, to any file"},
    [LOSS_CHANGES] = {"changes", "its last changes on a failed node"},
    [LOSS_LIMITS] = {"limits", "some quota limits, if any were set; see lunfs quota report"},
    [LOSS_FILE] = {"file", "the whole file or directory"},
    [LOSS_NAMES] = {"names", "names in this directory; see /lost+found"},
    [LOSS_ATTRIBUTES] = {"attributes", "extended attributes"},
    [LOSS_DATA] = {"data", NULL},
    [LOSS_CERTAINTY] = {"uncertain", NULL},
};

const char *loss_kind_name(enum loss_kind kind)
{
    return kinds[kind].name;
}

static void print_loss(const struct loss *loss, FILE *out)
{
    TEXT(what, 128);
    if (loss_is_range(loss)) {
        text_add(&what, "bytes %llu to %llu (", (ull)loss->offset, (ull)loss->end - 1);
        text_add_size(&what, loss->end - loss->offset);
        text_add(&what, ")");
    } else {
        text_add(&what, "%s", kinds[loss->kind].text);
    }
    escape_fprintf(out, "%s: %s: %s\n", loss->kind == LOSS_CERTAINTY ? "uncertain" : "lost",
                   loss->path, what.bytes);
}

static void print_some(const struct losses *losses, bool are_uncertain, FILE *out)
{
    for (size_t i = 0; i < losses->count; i++) {
        if ((losses->all[i].kind == LOSS_CERTAINTY) == are_uncertain)
            print_loss(&losses->all[i], out);
    }
}

void losses_print(const struct losses *losses, bool is_repaired, FILE *out)
{
    size_t uncertain_count = 0;
    if (losses == NULL || !losses->is_complete)
        return;
    for (size_t i = 0; i < losses->count; i++)
        uncertain_count += losses->all[i].kind == LOSS_CERTAINTY;
    if (losses->count == 0)
        fputs(is_repaired ? "No file data or names were lost.\n"
                          : "A repair with -y would lose no file data or names.\n",
              out);
    if (losses->count > uncertain_count)
        fprintf(out, "%s the following. Any data in a listed range %s as zeros.\n",
                is_repaired ? "The repair has lost" : "A repair with -y would lose",
                is_repaired ? "now reads" : "would read");
    print_some(losses, false, out);
    if (uncertain_count > 0)
        fprintf(out,
                "%s data in the following ranges. It is probably right, but parts may be outdated "
                "or another file's: check it in the guest, or compare it with a backup.\n",
                is_repaired ? "The repair has reconnected" : "A repair with -y would reconnect");
    print_some(losses, true, out);
}

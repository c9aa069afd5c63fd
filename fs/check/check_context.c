// SPDX-License-Identifier: Apache-2.0
// What every pass calls: the clock, the claim's beat, cancelling, lines for people.
#include <errno.h>
#include <stdarg.h>

#include "base/escape.h"
#include "base/memory.h"
#include "fs/check/check.h"

static const uint64_t claim_beat_ns = 1000000000;

void block_numbers_add(struct block_numbers *numbers, uint64_t block)
{
    enum { STEP = 64 };
    if (numbers->count % STEP == 0)
        numbers->numbers =
            memory_resize(numbers->numbers, numbers->count + STEP, sizeof(*numbers->numbers));
    numbers->numbers[numbers->count++] = block;
}

uint64_t check_boot_ns(const struct check *check)
{
    const struct claim_clock *clock = check->watch_clock;
    return clock != NULL ? clock->boot_ns(clock->context) : environment_boot_ns(check->environment);
}

void check_breathe(struct check *check)
{
    if (!check->claim.is_held || check_boot_ns(check) - check->claim.beaten_ns < claim_beat_ns)
        return;
    check->claim_error = claim_beat(&check->claim);
    stop_request_has_come(check->stop); // the second time ends even a repair
}

int check_cancelled(const struct check *check)
{
    return stop_request_has_come(check->stop) ? -ECANCELED : check->read_error;
}

int check_fail(struct check *check, int error, const char *format, ...)
{
    va_list arguments;
    progress_clear(&check->progress);
    escape_fprintf(stderr, "fsck.lunfs: %s: ", check->options->path);
    va_start(arguments, format);
    escape_vfprintf(stderr, format, arguments);
    va_end(arguments);
    fputc('\n', stderr);
    return error;
}

static void print_line(struct check *check, const char *format, va_list arguments)
{
    progress_clear(&check->progress);
    escape_vfprintf(check->out, format, arguments);
    fputc('\n', check->out);
}

void check_note(struct check *check, const char *format, ...)
{
    if (!check->options->is_verbose || check->is_dry_run)
        return;
    va_list arguments;
    va_start(arguments, format);
    print_line(check, format, arguments);
    va_end(arguments);
}

void check_tell(struct check *check, const char *format, ...)
{
    if (check->is_dry_run)
        return;
    va_list arguments;
    va_start(arguments, format);
    print_line(check, format, arguments);
    va_end(arguments);
}

int check_decode_inode(const struct check *check, const struct inode_disk *disk,
                       struct format_inode *inode, const char **reason)
{
    if ((le32_get(disk->flags) & INODE_FLAG_MAP_TREE) == 0)
        return format_inode_decode(disk, &check->geometry, inode, reason);
    struct geometry with_maps = check->geometry;
    with_maps.feature_incompat |= FEATURE_INCOMPAT_SHARED_MAPS;
    return format_inode_decode(disk, &with_maps, inode, reason);
}

bool check_may_repair(const struct check *check)
{
    return !check->options->no_changes && check->claim.is_held && check->claim_error == 0 &&
           (check->options->is_yes || problem_unsafe_count(&check->problems) == 0);
}

uint64_t check_used_block_count(const struct check *check)
{
    uint64_t used = 0;
    for (uint32_t ag = 0; ag < check->geometry.ag_count; ag++) {
        if (check->space.groups[ag].is_initialised)
            used += geometry_ag_block_count(&check->geometry, ag) - check->groups[ag].free_found;
    }
    return used;
}

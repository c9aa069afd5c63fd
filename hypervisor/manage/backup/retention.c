// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/retention.h"

enum {
    DAY_S = 86400,
    DAYS_BEFORE_1970 = 719468, // from 1 March of the year 0
    DAYS_OF_400_YEARS = 146097,
    DAYS_OF_4_YEARS = 1461,
    DAYS_OF_5_MONTHS = 153,
};

size_t retention_chain_start(const struct retention_backup *backups, size_t index)
{
    while (index > 0 && !backups[index].is_full)
        index--;
    return index;
}

bool retention_is_good(const struct retention_backup *backups, size_t index)
{
    size_t start = retention_chain_start(backups, index);
    for (size_t i = start; i <= index; i++) {
        if (backups[i].is_damaged)
            return false;
    }
    return backups[start].is_full;
}

// Years begin in March here, so that a leap day is the last one of its year.
static uint64_t month_of(uint64_t day)
{
    uint64_t days = day + DAYS_BEFORE_1970;
    uint64_t centuries = (4 * days + 3) / DAYS_OF_400_YEARS;
    days -= centuries * DAYS_OF_400_YEARS / 4;
    uint64_t years = (4 * days + 3) / DAYS_OF_4_YEARS;
    days -= years * DAYS_OF_4_YEARS / 4;
    return (centuries * 100 + years) * 12 + (5 * days + 2) / DAYS_OF_5_MONTHS;
}

static uint64_t number_of(enum retention_period period, uint64_t time)
{
    uint64_t day = time / DAY_S; // day 0 was a Thursday
    return period == RETENTION_DAY ? day : period == RETENTION_WEEK ? (day + 3) / 7 : month_of(day);
}

static void keep(struct retention_backup *backups, size_t index)
{
    for (size_t i = retention_chain_start(backups, index); i <= index; i++)
        backups[i].is_expired = false;
}

static void keep_periods(struct retention_backup *backups, size_t count,
                         enum retention_period period, uint64_t left, bool only_good)
{
    uint64_t served = UINT64_MAX;
    for (size_t i = count; i-- > 0 && left > 0;) {
        if (number_of(period, backups[i].time) == served ||
            (only_good && !retention_is_good(backups, i)))
            continue;
        served = number_of(period, backups[i].time);
        keep(backups, i);
        left--;
    }
}

size_t retention_apply(struct retention_backup *backups, size_t count,
                       const struct retention_policy *policy)
{
    size_t good = 0, expired = 0;
    for (size_t i = 0; i < count; i++)
        backups[i].is_expired = true;
    for (size_t i = count; i-- > 0 && (good < policy->last || good == 0);) {
        good += retention_is_good(backups, i);
        keep(backups, i);
    }
    for (enum retention_period period = RETENTION_DAY; period < RETENTION_PERIODS; period++) {
        keep_periods(backups, count, period, policy->periods[period], true);
        keep_periods(backups, count, period, policy->periods[period], false);
    }
    for (size_t i = 0; i < count; i++)
        expired += backups[i].is_expired;
    return expired;
}

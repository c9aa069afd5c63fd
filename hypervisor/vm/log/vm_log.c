// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/log/vm_log.h"

#include <limits.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/escape.h"
#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/remarks.h"

#define TAG "lunvm: "

enum { MINUTE_S = 60, HOUR_S = 60 * MINUTE_S, DAY_S = 24 * HOUR_S, NS_PER_MS = 1000000 };
enum { STAMP_BYTES = HOST_NAME_MAX + 40 };

// Describes standard error, which also belongs to the whole process.
static struct {
    bool has_begun, has_stamps;
    long utc_offset_s;
    char host[HOST_NAME_MAX + 1];
} sink;

// The journal adds the time and the host itself; see JOURNAL_STREAM in systemd.exec(5).
static bool stderr_is_journal(void)
{
    const char *journal = getenv("JOURNAL_STREAM");
    struct stat found;
    TEXT(identity, 48);
    if (journal == NULL || fstat(STDERR_FILENO, &found) != 0)
        return false;
    text_add(&identity, "%ju:%ju", (uintmax_t)found.st_dev, (uintmax_t)found.st_ino);
    return strcmp(journal, identity.bytes) == 0;
}

void vm_log_begin(void)
{
    const time_t now = time(NULL);
    struct tm local;
    sink.has_begun = true;
    sink.has_stamps = !stderr_is_journal();
    sink.utc_offset_s = localtime_r(&now, &local) != NULL ? local.tm_gmtoff : 0;
    if (gethostname(sink.host, sizeof(sink.host) - 1) != 0)
        text_copy(sink.host, sizeof(sink.host), "-");
}

bool vm_log_has_begun(void)
{
    return sink.has_begun;
}

static long days_of_month(long year, int month)
{
    static const int days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    bool is_leap_year = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    return days[month - 1] + (month == 2 && is_leap_year);
}

// gmtime_r(3) takes a lock that fork(2) does not release in the child.
static void add_date(struct text *text, long days_since_1970)
{
    long year = 1970;
    int month = 1;
    long day = days_since_1970;
    while (day >= days_of_month(year, month)) {
        day -= days_of_month(year, month);
        month = (month % 12) + 1;
        year += month == 1;
    }
    text_add(text, "%ld-%02d-%02ld", year, month, day + 1);
}

void vm_log_add_time(struct text *text, struct timespec time, long utc_offset_s)
{
    const long local_s = time.tv_sec + utc_offset_s;
    const long offset_s = labs(utc_offset_s);
    add_date(text, local_s / DAY_S);
    text_add(text, "T%02ld:%02ld:%02ld.%03ld%c%02ld:%02ld", local_s % DAY_S / HOUR_S,
             local_s % HOUR_S / MINUTE_S, local_s % MINUTE_S, time.tv_nsec / NS_PER_MS,
             utc_offset_s < 0 ? '-' : '+', offset_s / HOUR_S, offset_s % HOUR_S / MINUTE_S);
}

void vm_log(const char *format, ...)
{
    CLEANUP_FREE char *message = NULL;
    va_list arguments;
    TEXT(stamp, STAMP_BYTES);
    va_start(arguments, format);
    int length = vasprintf(&message, format, arguments);
    va_end(arguments);
    CHECK(length >= 0);
    if (sink.has_stamps) {
        vm_log_add_time(&stamp, clock_now(CLOCK_REALTIME), sink.utc_offset_s);
        text_add(&stamp, " %s ", sink.host);
    }
    escape_fprintf(stderr, "%s" TAG "%s\n", stamp.bytes, message);
}

void vm_log_once(struct vm_log_once *once, const char *format, ...)
{
    va_list arguments;
    TEXT(line, PATH_MAX);
    va_start(arguments, format);
    text_add_arguments(&line, format, arguments);
    va_end(arguments);
    uint32_t checksum = crc32c(0, line.bytes, line.length);
    if (checksum != once->checksum)
        vm_log("%s", line.bytes);
    once->checksum = checksum;
}

void vm_log_failure(const struct text *why)
{
    if (why->code != CODE_NONE)
        vm_log("%s" CODE_SUFFIX, why->bytes, why->code);
    else
        vm_log("%s", why->bytes);
}

static void log_remark(void *context, enum remark_kind kind, int code, const char *sentence)
{
    (void)context;
    if (kind == REMARK_PROBLEM)
        vm_log("warning: %s", sentence);
    else if (kind == REMARK_CAUSE)
        vm_log("%s" CODE_SUFFIX, sentence, code);
}

const struct remarks vm_log_remarks = {.take = log_remark};

const char *vm_log_text_of(const char *line)
{
    const char *tag = strstr(line, TAG);
    bool is_ours = tag == line || (tag != NULL && *line >= '0' && *line <= '9');
    return is_ours ? tag + strlen(TAG) : line;
}

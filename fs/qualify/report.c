// SPDX-License-Identifier: Apache-2.0
#include "fs/qualify/report.h"

#include <stdio.h>
#include <string.h>
#include <sys/utsname.h>

#include "base/cli/table.h"
#include "base/cli/version.h"
#include "base/json.h"
#include "fs/protocol/mount_options.h"
#include "fs/qualify/checks.h"

// --- the verdict ---------------------------------------------------------------------------------

static bool has_failed(const struct trial *trial, enum qualify_check check)
{
    return trial_finding(trial, check, NULL)->outcome == OUTCOME_FAILED;
}

// Returns whether the default options would not do.
static bool choose_options(const struct trial *trial, struct text *options)
{
    bool can_fence = qualify_can_fence(trial);
    text_add(options, "%s", can_fence ? "reservations=on" : "reservations=off,fence=COMMAND");
    size_t length = options->length;
    if (qualify_lease_ms(trial) > MOUNT_LEASE_MS_DEFAULT)
        text_add(options, ",lease=%llus", (unsigned long long)qualify_lease_ms(trial) / 1000);
    if (trial->stall_ms_max > MOUNT_STALL_GRACE_MS_DEFAULT)
        text_add(options, ",stall-grace=%llus", (unsigned long long)trial->stall_ms_max * 2 / 1000);
    if (trial_finding(trial, QUALIFY_DISCARD, NULL)->outcome == OUTCOME_WARNING)
        text_add(options, ",nodiscard"); // they were not exercised
    return !can_fence || options->length > length;
}

// A mount can do without keys. But a fence command would not stop a write that the array holds
// back, and nodiscard does not stop lunfs trim, so no option makes up for another failure.
enum verdict qualify_verdict(const struct trial *trial)
{
    TEXT(options, 128);
    for (enum qualify_check check = 0; check < QUALIFY_CHECK_COUNT; check++) {
        bool is_of_keys =
            check == QUALIFY_KEYS || (check == QUALIFY_IDENTITIES && trial->rejects_fencing);
        if (has_failed(trial, check) && !is_of_keys)
            return VERDICT_FAILED;
    }
    if (trial->check < QUALIFY_CHECK_COUNT)
        return VERDICT_INCOMPLETE;
    return choose_options(trial, &options) ? VERDICT_CONDITIONAL : VERDICT_PASSED;
}

static void add_verdict(struct json_object *report, const struct trial *trial)
{
    static const char *const words[][2] = {
        [VERDICT_PASSED] = {"passed", "The LUN behaved as lunfs requires."},
        [VERDICT_CONDITIONAL] = {"conditional", "Use this LUN only with the mount options below."},
        [VERDICT_FAILED] = {"failed",
                            "Do not use this LUN for lunfs until the failed checks pass."},
        [VERDICT_INCOMPLETE] = {"incomplete", "The test did not finish."},
    };
    enum verdict verdict = qualify_verdict(trial);
    TEXT(options, 128);
    choose_options(trial, &options);
    json_add_text(report, "verdict", words[verdict][0]);
    json_add_text(report, "summary", words[verdict][1]);
    json_add_text(report, "stopped", trial->check < QUALIFY_CHECK_COUNT ? trial->why : NULL);
    json_add_text(report, "mount_options", verdict <= VERDICT_CONDITIONAL ? options.bytes : NULL);
    json_add_flag(report, "left_blank", trial->is_clean);
}

// --- the other members ---------------------------------------------------------------------------

static void add_lun(struct json_object *lun, const struct trial *trial)
{
    const struct block_device_opened *device = &trial->lun.whole.device;
    json_add_text(lun, "product", trial->lun.product);
    json_add_text(lun, "transport", trial->lun.transport);
    json_add_number(lun, "size_bytes", device->size_bytes);
    json_add_number(lun, "sector_bytes", device->sector_bytes);
    json_add_flag(lun, "has_volatile_cache", device->has_volatile_cache);
    json_add_flag(lun, "has_reservations", trial->has_reservations);
    json_add_text(lun, "fence_method", trial->fence_method);
}

static void add_checks(struct json_object *checks, const struct trial *trial)
{
    static const char *const results[] = {"skipped", "passed", "skipped", "warning", "failed"};
    for (enum qualify_check check = 0; check < QUALIFY_CHECK_COUNT; check++) {
        unsigned rank;
        const struct finding_disk *finding = trial_finding(trial, check, &rank);
        bool counts = check < trial->check || finding->outcome == OUTCOME_FAILED;
        struct json_object *row = json_append_object(checks);
        json_add_text(row, "name", qualify_check_name(check));
        json_add_text(row, "result", results[counts ? finding->outcome : OUTCOME_NONE]);
        json_add_text(row, "detail", counts ? finding->text : "the test did not finish");
        if (finding->outcome == OUTCOME_FAILED)
            json_add_number(row, "host", rank + 1);
    }
}

__attribute__((format(printf, 2, 3))) static void add_line(struct json_object *lines,
                                                           const char *format, ...)
{
    va_list arguments;
    TEXT(line, 256);
    va_start(arguments, format);
    text_add_arguments(&line, format, arguments);
    va_end(arguments);
    json_append_text(lines, line.bytes);
}

static void add_untested_paths(struct json_object *lines, const struct trial *trial)
{
    for (unsigned rank = 0; rank < trial->options.host_count; rank++) {
        unsigned count = trial->hosts[rank].seat.unusable_count;
        if (count > 0)
            add_line(lines,
                     "I/O on %u of the paths of host %u: down, in standby, or NVMe controllers "
                     "with several namespaces",
                     count, rank + 1);
    }
    if (trial->lun.paths[0].namespace_id != 0)
        add_line(lines, "each NVMe path, except for visibility, keys and a fenced host's writes: "
                        "the kernel chooses the path");
    if (trial->shares_kernel)
        add_line(lines, "separate hosts: some of these share a kernel");
}

static void add_untested(struct json_object *lines, const struct trial *trial)
{
    add_line(lines, "failures of paths and controllers%s",
             trial->options.watch_ms > 0 ? ", except those that happened during the watch"
                                         : " (use --watch)");
    add_line(lines, "that writes, whole sectors and keys survive a power failure of the array%s",
             trial->options.watch_ms > 0 ? ", unless one happened during the watch" : "");
    add_line(
        lines,
        "that the array drops a command which the host has timed out, as fencing by lease assumes");
    if (trial->lun.whole.device.takes_discards)
        add_line(lines,
                 "discards of larger pages than the LUN reports, and discards that take "
                 "effect over %.1f s late",
                 (double)trial->settle_ms / 1000);
    if (trial->has_reservations)
        add_line(lines,
                 "a fence while the victim's connection is closing, and writes that land over %.1f "
                 "s after a fence",
                 (double)trial->settle_ms / 1000);
    if (!qualify_can_fence(trial))
        add_line(lines, "a fence command (use 'lunfs fence test')");
    add_line(lines, "a full thin pool, and the array's snapshots and replication");
    add_untested_paths(lines, trial);
}

struct json_object *qualify_report(const struct trial *trial, uint64_t elapsed_ms)
{
    struct json_object *report = json_object_new_object();
    struct utsname system = {0};
    uname(&system);
    // The rest of a locally built kernel's release may name its owner.
    system.release[strspn(system.release, "0123456789.")] = '\0';
    json_add_text(report, "version", LUNFS_VERSION);
    json_add_text(report, "kernel", system.release);
    json_add_number(report, "elapsed_ms", elapsed_ms);
    add_lun(json_add_object(report, "lun"), trial);
    struct json_object *hosts = json_add_array(report, "hosts");
    for (unsigned rank = 0; rank < trial->options.host_count; rank++) {
        struct json_object *host = json_append_object(hosts);
        json_add_number(host, "paths", trial->hosts[rank].seat.path_count);
        json_add_number(host, "untested_paths", trial->hosts[rank].seat.unusable_count);
    }
    add_checks(json_add_array(report, "checks"), trial);
    add_untested(json_add_array(report, "not_tested"), trial);
    add_verdict(report, trial);
    return report;
}

// --- as text -------------------------------------------------------------------------------------

static void print_setting(struct json_object *report)
{
    struct json_object *lun = json_object_object_get(report, "lun");
    struct cli_table table;
    TEXT(size, 32);
    TEXT(paths, 128);
    text_add_size(&size, json_number(lun, "size_bytes"));
    for (unsigned i = 0; i < json_count(report, "hosts"); i++)
        text_add(&paths, "%s%llu", i > 0 ? ", " : "",
                 json_number(json_element(report, "hosts", i), "paths"));
    cli_table_init(&table, "\t");
    cli_table_add(&table, "Test:");
    cli_table_add(&table, "lunfs %s on Linux %s, %u hosts (paths: %s), %llu s",
                  json_text(report, "version"), json_text(report, "kernel"),
                  json_count(report, "hosts"), paths.bytes,
                  json_number(report, "elapsed_ms") / 1000);
    cli_table_add(&table, "LUN:");
    cli_table_add(&table, "%s (%s), %s, %llu-byte sectors, %s write cache",
                  json_text(lun, "product"), json_text(lun, "transport"), size.bytes,
                  json_number(lun, "sector_bytes"),
                  json_flag(lun, "has_volatile_cache") ? "volatile" : "no volatile");
    cli_table_add(&table, "Fence:");
    cli_table_add(&table, "%s", json_text_or(lun, "fence_method", "not tried"));
    cli_table_finish(&table, stdout);
}

static void print_checks(struct json_object *report)
{
    struct cli_table table;
    cli_table_init(&table, "check\tresult\tdetail");
    for (unsigned i = 0; i < json_count(report, "checks"); i++) {
        struct json_object *row = json_element(report, "checks", i);
        cli_table_add(&table, "%s", json_text(row, "name"));
        cli_table_add(&table, "%s", json_text(row, "result"));
        if (json_number(row, "host") != 0)
            cli_table_add(&table, "host %llu: %s", json_number(row, "host"),
                          json_text(row, "detail"));
        else
            cli_table_add(&table, "%s", json_text(row, "detail"));
    }
    cli_table_finish(&table, stdout);
}

void qualify_report_print(struct json_object *report)
{
    print_setting(report);
    putchar('\n');
    print_checks(report);
    puts("\nNot tested:");
    for (unsigned i = 0; i < json_count(report, "not_tested"); i++)
        printf("  - %s\n", json_object_get_string(json_element(report, "not_tested", i)));
    printf("\nVerdict: %s. %s\n", json_text(report, "verdict"), json_text(report, "summary"));
    if (json_string(report, "stopped") != NULL)
        printf("Stopped: %s\n", json_text(report, "stopped"));
    if (json_string(report, "mount_options") != NULL)
        printf("Mount options: %s\n", json_text(report, "mount_options"));
    if (json_flag(report, "left_blank"))
        puts("The test's data and keys have been removed.");
}

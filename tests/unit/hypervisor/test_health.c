// SPDX-License-Identifier: Apache-2.0
// Each condition of health, on both sides of its threshold, and what makes the list incomplete. The
// metrics come from the code that prints them for `lunfs metrics --json`.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/cli/metrics.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/health/checks.h"
#include "hypervisor/manage/health/health.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static const char *const volume[] = {"volume", "/vm", NULL};
static const char *const path[] = {"volume", "/vm", "device", "/dev/dm-0", "path", "sdb", NULL};

struct sample {
    const char *name;
    const char *const *labels;
    uint64_t value;
};

static struct json_object *print(const struct sample *samples, size_t count)
{
    struct metric table[8];
    size_t length, kinds = 0;
    CLEANUP_FREE char *text = NULL;
    // Samples of one metric follow each other.
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || strcmp(samples[i].name, samples[i - 1].name) != 0)
            table[kinds++] = (struct metric){samples[i].name, METRIC_GAUGE, ""};
    }
    struct metrics *metrics = metrics_new(table, kinds, true);
    for (size_t i = 0, kind = 0; i < count; i++) {
        kind += strcmp(samples[i].name, table[kind].name) != 0;
        metrics_add(metrics, kind, samples[i].labels, samples[i].value);
    }
    FILE *out = open_memstream(&text, &length);
    metrics_finish(metrics, out);
    assert_int_equal(fclose(out), 0);
    return json_tokener_parse(text);
}

// `expected` has a line "KIND (SOURCE): MESSAGE" for each condition. Takes the report over.
static void expect_report(struct json_object *report, const char *expected)
{
    TEXT(found, 2000);
    for (unsigned i = 0; i < json_count(report, "conditions"); i++) {
        struct json_object *condition = json_element(report, "conditions", i);
        text_add(&found, "%s%s (%s): %s", i > 0 ? "\n" : "", json_text(condition, "kind"),
                 json_text(condition, "source"), json_text(condition, "message"));
    }
    json_object_put(report);
    assert_string_equal(found.bytes, expected);
}

static void expect_of_host(const char *expected, const struct sample *samples, size_t count)
{
    CLEANUP_JSON struct json_object *metrics = print(samples, count);
    struct json_object *report = report_new();
    judge_metrics(report, "n1", metrics);
    expect_report(report, expected);
}

#define SAMPLES(...)                                                                               \
    (const struct sample[]){__VA_ARGS__}, COUNT(((const struct sample[]){__VA_ARGS__}))

static void test_flags(void **state)
{
    (void)state;
    expect_of_host("", SAMPLES({"lunfs_up", volume, 1}, {"lunfs_fencing_warnings", volume, 0},
                               {"lunfs_lun_path_up", path, 1}, {"lunfs_needs_fsck", volume, 0}));
    expect_of_host(
        "volume-unavailable (mounts of n1): n1 cannot use the volume /vm; see `lunfs nodes` there",
        SAMPLES({"lunfs_up", volume, 0}));
    expect_of_host("fencing-weak (host n1): n1 may be unable to fence a failed host of /vm; see "
                   "`lunfs nodes` there",
                   SAMPLES({"lunfs_fencing_warnings", volume, 2}));
    expect_of_host("path-down (host n1): the path sdb to /dev/dm-0 is down on n1",
                   SAMPLES({"lunfs_lun_path_up", path, 0}));
    expect_of_host("needs-fsck (volume /vm): /vm has damaged metadata, and needs fsck.lunfs",
                   SAMPLES({"lunfs_needs_fsck", volume, 1}));
}

static void expect_of_state(const char *expected, const char *state)
{
    expect_of_host(expected,
                   SAMPLES({"lunfs_node_state",
                            METRIC_LABELS("volume", "/vm", "node", "n2", "state", state), 1}));
}

static void test_recovery(void **state)
{
    const char *stuck =
        "recovery-stuck (volume /vm): the recovery of n2 on /vm does not finish; see `lunfs nodes`";
    (void)state;
    expect_of_state("", "running");
    expect_of_state(stuck, "fencing");
    expect_of_state(stuck, "recovering");
}

static void expect_of_space(const char *expected, uint64_t per_mille)
{
    const uint64_t part = UINT64_C(1) << 40;
    expect_of_host(expected, SAMPLES({"lunfs_size_bytes", volume, 1000 * part},
                                     {"lunfs_available_bytes", volume, per_mille * part}));
}

#define LOW "space-low (volume /vm): /vm has less than 15% of free space"

static void test_space(void **state)
{
    (void)state;
    expect_of_space("", 151);
    expect_of_space(LOW, 149);
    expect_of_space(LOW, 51);
    expect_of_space(LOW "\nspace-critical (volume /vm): /vm has less than 5% of free space; VMs "
                        "with thin disks wait when it is full",
                    49);
}

enum { NOW = 1000000 };

static void expect_of_rows(const char *expected,
                           void (*judge)(struct json_object *, struct json_object *,
                                         const struct paths *, uint64_t),
                           const char *row)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct json_object *report = report_new();
    TEXT(text, 400);
    text_add(&text, "[{'directory': '/vm/a', %s}]", row);
    CLEANUP_JSON struct json_object *rows = json_tokener_parse(text.bytes);
    assert_non_null(rows);
    paths_add(&volumes, "/vm");
    judge(report, rows, &volumes, NOW);
    expect_report(report, expected);
}

#define JOB "'role': 'primary', 'target': 'b:/vm/a', 'interval_seconds': 300, "

static void test_replicas(void **state)
{
    const char *late = "replica-late (replicas of /vm): the replica of /vm/a is older than two "
                       "intervals; see `lunfs replicate status`";
    (void)state;
    expect_of_rows("", judge_replicas, JOB "'state_time': 999280");
    expect_of_rows(late, judge_replicas, JOB "'state_time': 999279");
    expect_of_rows(late, judge_replicas, JOB "'added_time': 999279");
    expect_of_rows(late, judge_replicas,
                   "'role': 'replica', 'interval_seconds': 300, 'state_time': 1");
    expect_of_rows("", judge_replicas,
                   "'role': 'replica', 'state_time': 1"); // it has not been told an interval
    expect_of_rows("", judge_replicas,
                   "'role': 'primary', 'interval_seconds': 300, 'state_time': 1");
    expect_of_rows(
        "replica-failed (replicas of /vm): the last transfer of the replica of /vm/a has failed",
        judge_replicas, JOB "'state_time': 999999, 'error': 'x'");
}

static void test_schedules(void **state)
{
    const char *late = "schedule-late (schedules of /vm): the schedule s of /vm/a takes no "
                       "snapshots; see `lunfs schedule list`";
    (void)state;
    expect_of_rows(late, judge_schedules, "'name': 's', 'state': 'failed'");
    expect_of_rows(late, judge_schedules, "'name': 's', 'state': 'overdue'");
    expect_of_rows("", judge_schedules,
                   "'name': 's', 'state': 'ok', 'interval_seconds': 60, 'last_success': 999760");
    expect_of_rows(late, judge_schedules,
                   "'name': 's', 'state': 'ok', 'interval_seconds': 60, 'last_success': 999759");
}

static void expect_of_job(const char *expected, const char *job, const char *member)
{
    struct json_object *report = report_new();
    TEXT(text, 400);
    text_add(&text,
             "[{'name': 'j', 'enabled': true, 'interval_seconds': 3600, %s, 'vms': [{'directory': "
             "'/vm/a', %s}]}]",
             job, member);
    CLEANUP_JSON struct json_object *jobs = json_tokener_parse(text.bytes);
    assert_non_null(jobs);
    judge_backups(report, jobs, NOW);
    expect_report(report, expected);
}

#define FAILED "backup-failed (backup jobs): the backup job j has failed"

static void test_backups(void **state)
{
    (void)state;
    expect_of_job("", "'state': 'new'", "'last_success': null");
    expect_of_job("", "'state': 'running'", "'last_success': 991900");
    expect_of_job("vm-backup-late (backup jobs): the backup of /vm/a by the job j is older than "
                  "two intervals",
                  "'state': 'running'", "'last_success': 991899");
    expect_of_job(FAILED, "'state': 'running', 'error': 'x'", "'last_success': 999999");
    expect_of_job(FAILED "\nvm-backup-late (backup jobs): /vm/a has no backup by the job j",
                  "'error': 'no place'", "'last_success': null");
    expect_of_job(
        FAILED "\nvm-backup-failed (backup jobs): the last backup of /vm/a by the job j has failed",
        "'error': 'x'", "'error': 'x'");
    expect_of_job("retention-held (backup jobs): old backups of the job j are not deleted",
                  "'state': 'ok', 'retention_hold': 'x'", "'last_success': 999999");
    expect_of_job("", "'enabled': false, 'error': 'x'", "'error': 'x'");
}

#define STUCK(name)                                                                                \
    "vm-stuck (supervisors of n1): the VM /vm/" name " waits for a disk or does not answer on n1"

#define DAY_MS UINT64_C(86400000)

static void expect_of_token(const char *expected, unsigned life_days, uint64_t age_ms)
{
    CLEANUP_JSON struct json_object *token = json_tokener_parse("{'name': 'ci', 'user': 'eve'}");
    struct json_object *report = report_new();
    json_add_number(token, "created_ms", DAY_MS);
    if (life_days > 0)
        json_add_number(token, "expires_ms", (1 + life_days) * DAY_MS);
    judge_token(report, token, DAY_MS + age_ms);
    expect_report(report, expected);
}

static void test_expiry(void **state)
{
    const char *due = "token-expiring (tokens): the API token ci of eve must be replaced";
    const enum condition_level levels[] = {LEVEL_WARNING, LEVEL_ERROR};
    (void)state;
    expect_of_token("", 90, 76 * DAY_MS - 1);
    expect_of_token(due, 90, 76 * DAY_MS);
    expect_of_token(due, 90, 97 * DAY_MS - 1);
    expect_of_token("", 90, 97 * DAY_MS);
    expect_of_token("", 2, DAY_MS);
    expect_of_token("", 0, DAY_MS);

    struct json_object *report = report_new();
    judge_certificate(report, "n1", 100 * DAY_MS, 86 * DAY_MS - 1);
    expect_report(report, "");
    for (unsigned i = 0; i < COUNT(levels); i++) {
        report = report_new();
        judge_certificate(report, "n1", 100 * DAY_MS, 100 * DAY_MS - 1 + i);
        assert_int_equal(condition_level(json_element(report, "conditions", 0)), levels[i]);
        expect_report(report, "certificate-expiring (certificate of n1): the web service of n1 "
                              "needs a new certificate");
    }
}

static void test_supervisors(void **state)
{
    struct json_object *report = report_new();
    CLEANUP_JSON struct json_object *rows = json_tokener_parse(
        "[{'directory': '/vm/a', 'status': 'running'}, {'directory': '/vm/b', 'status': 'paused'},"
        " {'directory': '/vm/c', 'status': 'io-error'}, {'directory': '/vm/silent'}]");
    (void)state;
    judge_supervisors(report, "n1", rows);
    assert_string_equal(json_text(json_element(report, "conditions", 0), "vm"), "c");
    expect_report(report, STUCK("c") "\n" STUCK("silent"));
}

static void test_ha(void **state)
{
    struct json_object *report = report_new();
    CLEANUP_JSON struct json_object *warnings = json_tokener_parse(
        "[{'kind': 'no-host', 'directory': '/vm/b'}, {'kind': 'tolerance', 'directory': ''}]");
    (void)state;
    judge_ha(report, warnings);
    expect_report(report, "vm-unprotected (vms of the cluster): high availability has the warning "
                          "'no-host' for /vm/b; see `lunvm ha status`\n"
                          "vm-unprotected (vms of the cluster): high availability has the warning "
                          "'tolerance' for the cluster; see `lunvm ha status`");
}

#define EMPTY "'conditions': [], 'sources': [], "
#define WELL  "{" EMPTY "'volumes': {'/vm': true}}"

// n2 is offline if it has no `answer`.
static void expect_of_cluster(const char *state, const char *expected, const char *own,
                              const char *answer)
{
    struct json_object *report = json_tokener_parse(own);
    CLEANUP_JSON struct json_object *other = answer != NULL ? json_tokener_parse(answer) : NULL;
    health_combine(
        report, (const struct health_host[]){{"n1", true, report}, {"n2", answer != NULL, other}},
        2);
    assert_string_equal(json_text(report, "state"), state);
    expect_report(report, expected);
}

static void test_hosts(void **state)
{
    const char *down = "host-down (member n2): the host n2 is down";
    (void)state;
    expect_of_cluster("ok", "", WELL, WELL);
    expect_of_cluster("error", down, WELL, NULL);
    expect_of_cluster("ok", down, "{" EMPTY "'volumes': {}, 'maintenance': {'n2': true}}", NULL);
    expect_of_cluster("warning",
                      "volume-missing (mounts of n2): n2 cannot use /vm, which other hosts have",
                      WELL, "{" EMPTY "'volumes': {}}");
    expect_of_cluster("unknown", "unchecked (member n2): the host n2 does not tell its health",
                      WELL, "null");
}

// Another VM has taken the name between two checks.
static void test_a_condition_follows_the_id(void **state)
{
    CLEANUP_JSON struct json_object *report =
        json_tokener_parse("{" EMPTY "'volumes': {}, 'vms': [{'name': 'a', 'directory': '/vm/a', "
                           "'id': 'new', 'folder': 'theirs'},"
                           " {'name': 'b', 'directory': '/vm/b', 'id': 'old', 'folder': 'ours'}]}");
    (void)state;
    report_add(report,
               &(struct condition){.kind = KIND_VM_DOWN, .directory = "/vm/a", .vm_id = "old"},
               "renamed");
    report_add(report,
               &(struct condition){.kind = KIND_VM_DOWN, .directory = "/vm/a", .vm_id = "gone"},
               "deleted");
    health_combine(report, &(struct health_host){"n1", true, report}, 1);
    assert_string_equal(json_text(json_element(report, "conditions", 0), "vm"), "b");
    assert_string_equal(json_text(json_element(report, "conditions", 0), "folder"), "ours");
    assert_null(json_string(json_element(report, "conditions", 1), "folder"));
    assert_null(
        json_string(json_element(report, "conditions", 1), "vm_id")); // nor is it known to be a VM
}

static uint64_t lifetime_of(const struct part *part, enum condition_level level, uint64_t wish_ms)
{
    CLEANUP_JSON struct json_object *result = report_new();
    json_add_number(result, "took_ms", 10000);
    if (level != LEVEL_OF_KIND)
        report_add(result, &(struct condition){.kind = KIND_SETUP, .level = level}, "m");
    return part_lifetime_ms(part, result, wish_ms);
}

static void test_only_good_news_is_kept(void **state)
{
    const struct part plain = {.rest_factor = 0}, walk = {.rest_factor = 200, .is_search = true};
    (void)state;
    assert_int_equal(lifetime_of(&plain, LEVEL_OF_KIND, 0), 0);
    assert_int_equal(lifetime_of(&plain, LEVEL_OF_KIND, 3000), 60000);
    assert_int_equal(lifetime_of(&plain, LEVEL_WARNING, 3000), 3000);
    assert_int_equal(lifetime_of(&walk, LEVEL_OF_KIND, 3000), 2000000);
    assert_int_equal(lifetime_of(&walk, LEVEL_OF_KIND, 0), 0);
    assert_int_equal(lifetime_of(&walk, LEVEL_NOTE, 3000), 3000);
    assert_int_equal(lifetime_of(&walk, LEVEL_WARNING, 3000), 3000);
}

static void expect_of_age(const char *state, uint64_t age_ms)
{
    CLEANUP_JSON struct json_object *report = report_new();
    CLEANUP_JSON struct json_object *result = report_new();
    part_deliver(&(struct part){.subject = "it"}, result, age_ms, false, "n1", report);
    health_conclude(report);
    assert_string_equal(json_text(report, "state"), state);
    assert_int_equal(json_number(report, "age_ms"), json_flag(report, "complete") ? age_ms : 0);
}

static void test_a_stale_result_is_not_healthy(void **state)
{
    (void)state;
    expect_of_age("ok", HEALTH_STALE_MS);
    expect_of_age("unknown", HEALTH_STALE_MS + 1);
}

static void test_an_earlier_search_gives_no_advice(void **state)
{
    const struct part search = {.subject = "it", .is_search = true};
    CLEANUP_JSON struct json_object *result = report_new();
    CLEANUP_JSON struct json_object *early = report_new();
    CLEANUP_JSON struct json_object *late = report_new();
    (void)state;
    report_add(result, &(struct condition){.kind = KIND_SETUP, .remedy = "--force"}, "m");
    part_deliver(&search, result, HEALTH_SEARCH_STALE_MS, false, "n1", early);
    assert_true(condition_is(json_element(early, "conditions", 0), KIND_SETUP));
    assert_null(strstr(json_text(json_element(early, "conditions", 0), "remedy"), "--force"));
    part_deliver(&search, result, HEALTH_SEARCH_STALE_MS + 1, false, "n1", late);
    health_conclude(late);
    assert_string_equal(json_text(late, "state"), "unknown");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_flags),
        cmocka_unit_test(test_recovery),
        cmocka_unit_test(test_space),
        cmocka_unit_test(test_replicas),
        cmocka_unit_test(test_schedules),
        cmocka_unit_test(test_backups),
        cmocka_unit_test(test_expiry),
        cmocka_unit_test(test_supervisors),
        cmocka_unit_test(test_ha),
        cmocka_unit_test(test_hosts),
        cmocka_unit_test(test_a_condition_follows_the_id),
        cmocka_unit_test(test_only_good_news_is_kept),
        cmocka_unit_test(test_a_stale_result_is_not_healthy),
        cmocka_unit_test(test_an_earlier_search_gives_no_advice),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

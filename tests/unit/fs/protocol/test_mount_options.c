// SPDX-License-Identifier: Apache-2.0
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>

#include <cmocka.h>

#include "base/random.h"
#include "base/text.h"
#include "fs/protocol/mount_options.h"

static bool parse(struct mount_options *options, const char *list, char why[256])
{
    struct text text;
    text_init(&text, why, 256);
    mount_options_init(options);
    return mount_options_parse(options, list, &text) && mount_options_verify(options, &text);
}

static void test_defaults(void **state)
{
    struct mount_options options;
    char why[256];
    (void)state;
    assert_true(parse(&options, "", why));
    assert_int_equal(options.beat_ms, 1000);
    assert_int_equal(options.lease_ms, 5000);
    assert_int_equal(options.port, MOUNT_PORT_DEFAULT);
    assert_int_equal(options.mount_flags, 0);
    assert_false(options.is_local);
}

static void test_all_of_ours(void **state)
{
    struct mount_options options;
    char why[256];
    (void)state;
    assert_true(
        parse(&options,
              "local,ro,norecovery,port=9,lease=8s,beat=250ms,lanes=3,cache=96MiB,noatime,debug,"
              "fence=/sbin/f,watchdog=/dev/watchdog,log=/tmp/l",
              why));
    assert_true(options.is_local && options.is_read_only && options.no_recovery && options.debug);
    assert_int_equal(options.mount_flags, MS_RDONLY);
    assert_int_equal(options.port, 9);
    assert_int_equal(options.lease_ms, 8000);
    assert_int_equal(options.beat_ms, 250);
    assert_int_equal(options.lanes, 3);
    assert_int_equal(options.cache_bytes, 96 << 20);
    assert_int_equal(options.atime, MOUNT_NOATIME);
    assert_int_equal(options.log, MOUNT_LOG_FILE);
    assert_string_equal(options.fence, "/sbin/f");
    assert_string_equal(options.watchdog, "/dev/watchdog");
}

static void test_values_as_people_type_them(void **state)
{
    struct mount_options options;
    char why[256];
    (void)state;
    assert_true(parse(&options,
                      "cache=1.5GB,stall-timeout=10min,stall-grace=1h,beat=0.5s,network-grace=0s",
                      why));
    assert_int_equal(options.cache_bytes, 1536 << 20);
    assert_int_equal(options.stall_timeout_ms, 600000);
    assert_int_equal(options.stall_grace_ms, 3600000);
    assert_int_equal(options.beat_ms, 500);
    assert_int_equal(options.network_grace_ms, 0);
}

static void test_generic_ones(void **state)
{
    struct mount_options options;
    char why[256];
    (void)state;
    assert_true(parse(&options,
                      "rw,nofail,_netdev,x-systemd.requires=corosync.service,nosuid,"
                      "nodev,,noexec,exec,comment=a b,user",
                      why));
    assert_int_equal(options.mount_flags, MS_NOSUID | MS_NODEV);
    assert_true(parse(&options, "ro,rw", why)); // the later one counts
    assert_false(options.is_read_only);
}

static void test_refused(void **state)
{
    static const struct {
        const char *list, *names;
    } rows[] = {
        {"nonsense", "'nonsense'"},
        {"locals", "'locals'"},
        {"port=0", "port"},
        {"port=65536", "port"},
        {"cache=7M", "cache"},
        {"cache=lots", "cache"},
        {"cache=99999999T", "cache"},
        {"port=-1", "port"},
        {"port=", "port"},
        {"port", "port"},
        {"port=1x", "port"},
        {"port=99999999999999999999", "port"},
        {"lanes=65", "lanes"},
        {"lease=5M", "lease"},
        {"stall-timeout=0", "stall-timeout"},
        {"stall-grace=61min", "stall-grace"},
        {"lease=0", "lease"},
        {"lease=99999999", "lease"},
        {"lease=2,beat=1", "three heartbeat intervals"},
        {"beat=1ms", "beat"},
        {"fence=relative", "fence"},
        {"watchdog=", "watchdog"},
        {"log=somewhere", "log"},
        {"norecovery", "norecovery needs ro"},
        {"remount", "'remount'"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct mount_options options;
        char why[256];
        assert_false(parse(&options, rows[i].list, why));
        assert_non_null(strstr(why, rows[i].names));
    }
}

static void test_discard_and_symlinks(void **state)
{
    struct mount_options options;
    char why[256];
    (void)state;
    assert_true(parse(&options, "nodiscard,discard,nosymfollow", why));
    assert_int_equal(options.discard, MOUNT_DISCARD_ASYNC);
    assert_int_equal(options.mount_flags, MS_NOSYMFOLLOW);
    assert_true(parse(&options, "discard,nodiscard,strictatime,nostrictatime", why));
    assert_int_equal(options.discard, MOUNT_DISCARD_OFF);
    assert_int_equal(options.atime, MOUNT_RELATIME);
}

static void test_options_of_other_file_systems(void **state)
{
    enum outcome { SILENT, WARNS, REFUSED };
    static const struct {
        const char *option;
        enum outcome outcome;
    } rows[] = {
        {"lazytime", SILENT},
        {"errors=continue", SILENT},
        {"data=ordered", SILENT},
        {"inode64", SILENT},
        {"lockproto=lock_dlm", SILENT},
        {"heartbeat=local", SILENT},
        {"dax=never", SILENT},
        {"user=alice", SILENT},
        {"errors=remount-ro", WARNS},
        {"errors=panic", WARNS},
        {"nobarrier", WARNS},
        {"usrquota", WARNS},
        {"commit=60", WARNS},
        {"logbsize=256k", WARNS},
        {"localflocks", WARNS},
        {"noacl", WARNS},
        {"errors=sometimes", REFUSED},
        {"data=journal", REFUSED},
        {"dax=always", REFUSED},
        {"noload", REFUSED},
        {"lockproto=lock_nolock", REFUSED},
        {"logdev=/dev/x", REFUSED},
        {"umask=077", REFUSED},
        {"lazytimes", REFUSED},
        {"commit", REFUSED},
    };
    struct mount_options defaults, options;
    char why[256];
    (void)state;
    assert_true(parse(&defaults, "", why));
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        TEXT(warnings, 256);
        assert_int_equal(parse(&options, rows[i].option, why), rows[i].outcome != REFUSED);
        assert_int_equal(strstr(why, rows[i].option) != NULL, rows[i].outcome == REFUSED);
        mount_options_warnings(rows[i].option, &warnings);
        assert_int_equal(strstr(warnings.bytes, rows[i].option) != NULL, rows[i].outcome == WARNS);
        assert_memory_equal(&options, &defaults, sizeof(options));
    }
}

static void test_long_option(void **state)
{
    struct mount_options options;
    char why[256], list[2000];
    (void)state;
    memset(list, 'x', sizeof(list));
    list[sizeof(list) - 1] = '\0';
    assert_false(parse(&options, list, why));
    memcpy(list, "fence=/", 7);
    list[400] = '\0';
    assert_false(parse(&options, list, why));
}

static void test_text_parses_to_the_same(void **state)
{
    struct mount_options options, again;
    char why[256];
    (void)state;
    TEXT(text, 1024);
    assert_true(parse(&options,
                      "local,ro,nosuid,lease=9,lanes=2,direct,keep-names,discard=async,strictatime,"
                      "log=syslog,fence=/f",
                      why));
    mount_options_to_text(&options, &text);
    assert_true(parse(&again, text.bytes, why));
    assert_memory_equal(&options, &again, sizeof(options));
}

static void test_remount(void **state)
{
    struct mount_options options;
    char why[256];
    TEXT(sentence, 256);
    (void)state;
    assert_true(mount_options_is_remount("ro,remount") && mount_options_is_remount("remount,,ro"));
    assert_false(mount_options_is_remount("log=/remount,remounted,"));
    assert_true(parse(&options, "local,nosuid,noatime,lease=9", why));
    assert_true(mount_options_change(&options, "remount,ro,nodev,lease=9s,user_id=0", &sentence));
    assert_true(options.is_local && options.is_read_only);
    assert_int_equal(mount_options_kernel_flags(&options), MS_RDONLY | MS_NODEV | MS_NOATIME);
    assert_true(mount_options_change(&options, "relatime", &sentence));
    assert_int_equal(mount_options_kernel_flags(&options), MS_RELATIME);
    assert_false(mount_options_change(&options, "ro,lease=8", &sentence));
    assert_non_null(strstr(sentence.bytes, "'lease=8' cannot be changed"));
}

// Any bytes: an answer, no crash.
static void test_garbage(void **state)
{
    static const char alphabet[] = "localport=,9sm/fencewatchdog\\\"' \t\x80\xff-_.";
    struct random random;
    (void)state;
    random_init(&random, 1);
    for (unsigned round = 0; round < 20000; round++) {
        struct mount_options options;
        char list[64], why[256];
        size_t length = random_below(&random, sizeof(list));
        for (size_t i = 0; i < length; i++)
            list[i] = alphabet[random_below(&random, sizeof(alphabet) - 1)];
        list[length] = '\0';
        if (!parse(&options, list, why))
            assert_true(strlen(why) > 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_defaults),
        cmocka_unit_test(test_all_of_ours),
        cmocka_unit_test(test_generic_ones),
        cmocka_unit_test(test_refused),
        cmocka_unit_test(test_discard_and_symlinks),
        cmocka_unit_test(test_options_of_other_file_systems),
        cmocka_unit_test(test_long_option),
        cmocka_unit_test(test_text_parses_to_the_same),
        cmocka_unit_test(test_remount),
        cmocka_unit_test(test_garbage),
        cmocka_unit_test(test_values_as_people_type_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

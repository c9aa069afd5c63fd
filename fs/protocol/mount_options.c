// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/mount_options.h"

#include <string.h>
#include <sys/mount.h>

#include "base/cli/value.h"
#include "base/text.h"
#include "fs/protocol/mount_options_foreign.h"

enum { OPTION_BYTES_MAX = 512, DURATION_MS_MAX = 3600000 };

// --- values ----------------------------------------------------------------------------------

static bool parse_number(const char *value, uint64_t minimum, uint64_t maximum, uint32_t *out)
{
    uint64_t number;
    if (!value_parse_number(value, &(struct value_rule){.min = minimum, .max = maximum}, &number,
                            NULL))
        return false;
    *out = (uint32_t)number;
    return true;
}

static bool parse_duration_ms(const char *value, uint64_t minimum_ms, uint32_t *out)
{
    uint64_t ms;
    if (!value_parse_duration(
            value, &(struct value_rule){.min = minimum_ms, .max = DURATION_MS_MAX}, &ms, NULL))
        return false;
    *out = (uint32_t)ms;
    return true;
}

static bool copy_value(const char *value, char *out, size_t bytes)
{
    size_t length = strlen(value);
    if (length == 0 || length >= bytes)
        return false;
    memcpy(out, value, length + 1);
    return true;
}

// --- one function an option with a value -----------------------------------------------------

static bool set_port(struct mount_options *options, const char *value)
{
    uint32_t port;
    if (!parse_number(value, 1, UINT16_MAX, &port))
        return false;
    options->port = (uint16_t)port;
    options->has_port = true;
    return true;
}

static bool set_network_grace(struct mount_options *options, const char *value)
{
    options->has_network_grace = true;
    return parse_duration_ms(value, 0, &options->network_grace_ms);
}

static bool set_lanes(struct mount_options *options, const char *value)
{
    return parse_number(value, 1, 64, &options->lanes);
}

static bool set_cache(struct mount_options *options, const char *value)
{
    static const struct value_rule rule = {.min = MOUNT_CACHE_BYTES_MIN};
    return value_parse_size(value, &rule, &options->cache_bytes, NULL);
}

static bool set_lease(struct mount_options *options, const char *value)
{
    return parse_duration_ms(value, 1, &options->lease_ms);
}

static bool set_beat(struct mount_options *options, const char *value)
{
    return parse_duration_ms(value, 1, &options->beat_ms);
}

static bool set_stall_timeout(struct mount_options *options, const char *value)
{
    if (strcmp(value, "unlimited") != 0)
        return parse_duration_ms(value, 1, &options->stall_timeout_ms);
    options->stall_timeout_ms = 0;
    return true;
}

static bool set_stall_grace(struct mount_options *options, const char *value)
{
    return parse_duration_ms(value, 1, &options->stall_grace_ms);
}

static bool set_fence(struct mount_options *options, const char *value)
{
    return copy_value(value, options->fence, sizeof(options->fence)) && value[0] == '/';
}

static const char *const reservation_words[] = {
    [RESERVATIONS_AUTO] = "auto", [RESERVATIONS_ON] = "on", [RESERVATIONS_OFF] = "off"};

static bool set_reservations(struct mount_options *options, const char *value)
{
    for (unsigned i = 0; i <= RESERVATIONS_OFF; i++) {
        if (strcmp(value, reservation_words[i]) != 0)
            continue;
        options->reservations = (enum reservation_use)i;
        return true;
    }
    return false;
}

static bool set_watchdog(struct mount_options *options, const char *value)
{
    return copy_value(value, options->watchdog, sizeof(options->watchdog)) && value[0] == '/';
}

static bool set_discard(struct mount_options *options, const char *value)
{
    bool is_off = strcmp(value, "off") == 0;
    options->discard = is_off ? MOUNT_DISCARD_OFF : MOUNT_DISCARD_ASYNC;
    return is_off || strcmp(value, "async") == 0;
}

static void set_discard_on(struct mount_options *options)
{
    options->discard = MOUNT_DISCARD_ASYNC;
}

static void set_discard_off(struct mount_options *options)
{
    options->discard = MOUNT_DISCARD_OFF;
}

static bool set_log(struct mount_options *options, const char *value)
{
    if (strcmp(value, "stderr") == 0)
        options->log = MOUNT_LOG_STDERR;
    else if (strcmp(value, "syslog") == 0)
        options->log = MOUNT_LOG_SYSLOG;
    else if (value[0] == '/' && copy_value(value, options->log_path, sizeof(options->log_path)))
        options->log = MOUNT_LOG_FILE;
    else
        return false;
    return true;
}

static void set_local(struct mount_options *options)
{
    options->is_local = true;
}

static void set_no_recovery(struct mount_options *options)
{
    options->no_recovery = true;
}

static void set_allow_unbounded(struct mount_options *options)
{
    options->allow_unbounded = true;
}

static void set_no_rejoin(struct mount_options *options)
{
    options->no_rejoin = true;
}

static void set_rejoin(struct mount_options *options)
{
    options->no_rejoin = false;
}

static void set_debug(struct mount_options *options)
{
    options->debug = true;
}

static void set_direct(struct mount_options *options)
{
    options->is_direct = true;
}

static void set_keep_names(struct mount_options *options)
{
    options->keep_names = true;
}

static void set_relatime(struct mount_options *options)
{
    options->atime = MOUNT_RELATIME;
}

static void set_noatime(struct mount_options *options)
{
    options->atime = MOUNT_NOATIME;
}

static void set_strictatime(struct mount_options *options)
{
    options->atime = MOUNT_STRICTATIME;
}

// --- the tables ------------------------------------------------------------------------------

static const struct {
    const char *name;
    void (*set)(struct mount_options *options);
} words[] = {
    {"local", set_local},
    {"norecovery", set_no_recovery},
    {"lease-unsafe", set_allow_unbounded},
    {"norejoin", set_no_rejoin},
    {"rejoin", set_rejoin},
    {"debug", set_debug},
    {"direct", set_direct},
    {"keep-names", set_keep_names},
    {"relatime", set_relatime},
    {"atime", set_relatime},
    {"noatime", set_noatime},
    {"norelatime", set_strictatime},
    {"strictatime", set_strictatime},
    {"nostrictatime", set_relatime},
    {"discard", set_discard_on},
    {"nodiscard", set_discard_off},
};

static const struct {
    const char *name;
    bool (*set)(struct mount_options *options, const char *value);
    const char *expects;
} values[] = {
    {"port", set_port, "a port number, 1 to 65535"},
    {"network-grace", set_network_grace, "a duration from 0 to 1h, such as 30s or 5min"},
    {"lanes", set_lanes, "a number of threads, 1 to 64"},
    {"cache", set_cache, "a size of at least 8M, such as 512M or 4G"},
    {"lease", set_lease, "a duration up to 1h, such as 5s or 5000ms"},
    {"beat", set_beat, "a duration from 100ms to 1h, such as 1s or 500ms"},
    {"stall-timeout", set_stall_timeout,
     "a duration from 1ms to 1h, such as 600s or 10min, or unlimited"},
    {"stall-grace", set_stall_grace, "a duration from 1ms to 1h, such as 90s or 2min"},
    {"fence", set_fence, "the absolute path of a command"},
    {"reservations", set_reservations, "auto, on or off"},
    {"watchdog", set_watchdog, "the absolute path of a watchdog device"},
    {"discard", set_discard, "async or off"},
    {"log", set_log, "stderr, syslog or the absolute path of a file"},
};

// Options of mount(8) that the kernel's mount call takes.
static const struct {
    const char *name;
    unsigned long set, clear;
} kernel_flags[] = {
    {"ro", MS_RDONLY, 0},
    {"rw", 0, MS_RDONLY},
    {"nosuid", MS_NOSUID, 0},
    {"suid", 0, MS_NOSUID},
    {"nodev", MS_NODEV, 0},
    {"dev", 0, MS_NODEV},
    {"noexec", MS_NOEXEC, 0},
    {"exec", 0, MS_NOEXEC},
    {"sync", MS_SYNCHRONOUS, 0},
    {"async", 0, MS_SYNCHRONOUS},
    {"dirsync", MS_DIRSYNC, 0},
    {"nodiratime", MS_NODIRATIME, 0},
    {"diratime", 0, MS_NODIRATIME},
    {"defaults", 0, 0},
    {"nosymfollow", MS_NOSYMFOLLOW, 0},
    {"symfollow", 0, MS_NOSYMFOLLOW},
};

// Meant for mount(8), systemd or people, not for us.
static const char *const ignored[] = {"auto",  "noauto", "nofail", "_netdev", "user", "nouser",
                                      "users", "owner",  "group",  "silent",  "loud", "nolazytime"};
// True of every mount. The kernel shows some, and mount(8) hands them back at a remount.
static const char *const always[] = {
    "allow_other", "default_permissions", "user_id=0", "group_id=0", "acl", "user_xattr"};
static const char *const ignored_prefixes[] = {"x-", "X-", "comment=", "uhelper=", "helper="};

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static bool take_word(struct mount_options *options, const char *option)
{
    for (size_t i = 0; i < COUNT(words); i++) {
        if (strcmp(option, words[i].name) == 0) {
            words[i].set(options);
            return true;
        }
    }
    return false;
}

static bool take_kernel_flag(struct mount_options *options, const char *option)
{
    for (size_t i = 0; i < COUNT(kernel_flags); i++) {
        if (strcmp(option, kernel_flags[i].name) != 0)
            continue;
        options->mount_flags |= kernel_flags[i].set;
        options->mount_flags &= ~kernel_flags[i].clear;
        options->is_read_only = (options->mount_flags & MS_RDONLY) != 0;
        return true;
    }
    return false;
}

static bool is_among(const char *option, const char *const *list, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(option, list[i]) == 0)
            return true;
    }
    return false;
}

static bool is_ignored(const char *option)
{
    if (is_among(option, ignored, COUNT(ignored)) || is_among(option, always, COUNT(always)))
        return true;
    for (size_t i = 0; i < COUNT(ignored_prefixes); i++) {
        if (strncmp(option, ignored_prefixes[i], strlen(ignored_prefixes[i])) == 0)
            return true;
    }
    return false;
}

// Whether the option is one of those with a value; *good says whether the value is.
static bool take_value(struct mount_options *options, const char *option, bool *good,
                       struct text *why)
{
    for (size_t i = 0; i < COUNT(values); i++) {
        size_t length = strlen(values[i].name);
        if (strncmp(option, values[i].name, length) != 0 ||
            (option[length] != '=' && option[length] != '\0'))
            continue;
        *good = option[length] == '=' && values[i].set(options, option + length + 1);
        if (!*good)
            text_add(why, "option '%s': %s= expects %s", option, values[i].name, values[i].expects);
        return true;
    }
    return false;
}

static bool take_option(struct mount_options *options, const char *option, struct text *why)
{
    bool good = true;
    if (option[0] == '\0' || take_word(options, option) || take_kernel_flag(options, option))
        return true;
    if (take_value(options, option, &good, why))
        return good;
    if (is_ignored(option))
        return true;
    const struct foreign_option *foreign = mount_options_foreign_find(option);
    if (foreign == NULL)
        text_add(why, "unknown option '%s' (mount.lunfs(8) lists the options)", option);
    else if (foreign->verdict == FOREIGN_REFUSED)
        text_add(why, "option '%s' is not supported: %s", option, foreign->reason);
    return foreign != NULL && foreign->verdict != FOREIGN_REFUSED;
}

static bool add_warning(struct mount_options *options, const char *option, struct text *lines)
{
    const struct foreign_option *foreign = mount_options_foreign_find(option);
    (void)options;
    if (foreign != NULL && foreign->verdict == FOREIGN_IGNORED)
        text_add(lines, "option '%s' is ignored: %s\n", option, foreign->reason);
    return true;
}

static bool take_changed_option(struct mount_options *options, const char *option, struct text *why)
{
    struct mount_options before;
    memcpy(&before, options, sizeof(before));
    if (strcmp(option, "remount") != 0 && !take_option(options, option, why))
        return false;
    before.mount_flags = options->mount_flags;
    before.is_read_only = options->is_read_only;
    before.atime = options->atime;
    if (memcmp(&before, options, sizeof(before)) == 0)
        return true;
    text_add(why,
             "option '%s' cannot be changed by a remount; unmount the volume and mount it again",
             option);
    return false;
}

static bool take_all(struct mount_options *options, const char *list,
                     bool (*take)(struct mount_options *, const char *, struct text *),
                     struct text *why)
{
    while (*list != '\0') {
        char option[OPTION_BYTES_MAX];
        size_t length = strcspn(list, ",");
        if (length >= sizeof(option)) {
            text_add(why, "an option is longer than %d bytes: '%.40s...'", OPTION_BYTES_MAX, list);
            return false;
        }
        memcpy(option, list, length);
        option[length] = '\0';
        if (!take(options, option, why))
            return false;
        list += length;
        if (*list == ',')
            list++;
    }
    return true;
}

// --- public ----------------------------------------------------------------------------------

void mount_options_init(struct mount_options *options)
{
    *options = (struct mount_options){
        .port = MOUNT_PORT_DEFAULT,
        .network_grace_ms = MOUNT_NETWORK_GRACE_MS_DEFAULT,
        .beat_ms = MOUNT_BEAT_MS_DEFAULT,
        .lease_ms = MOUNT_LEASE_MS_DEFAULT,
        .stall_timeout_ms = MOUNT_STALL_TIMEOUT_MS_DEFAULT,
        .stall_grace_ms = MOUNT_STALL_GRACE_MS_DEFAULT,
    };
}

bool mount_options_parse(struct mount_options *options, const char *list, struct text *why)
{
    return take_all(options, list, take_option, why);
}

void mount_options_warnings(const char *list, struct text *lines)
{
    take_all(NULL, list, add_warning, lines);
}

bool mount_options_change(struct mount_options *options, const char *list, struct text *why)
{
    options->mount_flags = 0;
    options->is_read_only = false;
    return take_all(options, list, take_changed_option, why);
}

bool mount_options_is_remount(const char *list)
{
    for (; *list != '\0'; list += *list == ',') {
        size_t length = strcspn(list, ",");
        if (length == strlen("remount") && memcmp(list, "remount", length) == 0)
            return true;
        list += length;
    }
    return false;
}

unsigned long mount_options_kernel_flags(const struct mount_options *options)
{
    static const unsigned long atime[] = {[MOUNT_RELATIME] = MS_RELATIME,
                                          [MOUNT_NOATIME] = MS_NOATIME,
                                          [MOUNT_STRICTATIME] = MS_STRICTATIME};
    return options->mount_flags | atime[options->atime];
}

bool mount_options_verify(const struct mount_options *options, struct text *why)
{
    if (options->no_recovery && !options->is_read_only)
        text_add(
            why,
            "norecovery needs ro: a volume cannot be written before its journals are replayed");
    else if (options->reservations == RESERVATIONS_ON &&
             (options->is_local || options->no_recovery))
        text_add(why,
                 "reservations=on needs a cluster and cannot be combined with local or norecovery");
    else if (options->beat_ms < 100)
        text_add(why, "beat= (the heartbeat interval) must be at least 100ms");
    // Two beats may get lost and the third still comes in time.
    else if (options->lease_ms < 3 * options->beat_ms)
        text_add(why, "lease= must be at least three heartbeat intervals (%u ms), but is %u ms",
                 3 * options->beat_ms, options->lease_ms);
    else
        return true;
    return false;
}

static void add_option(struct text *text, const char *option)
{
    text_add(text, "%s%s", text->length > 0 ? "," : "", option);
}

void mount_options_to_text(const struct mount_options *options, struct text *text)
{
    static const char *const atime[] = {"relatime", "noatime", "strictatime"};
    add_option(text, options->is_read_only ? "ro" : "rw");
    for (size_t i = 0; i < COUNT(kernel_flags); i++) {
        unsigned long flag = kernel_flags[i].set;
        if (flag != 0 && flag != MS_RDONLY && (options->mount_flags & flag) != 0)
            add_option(text, kernel_flags[i].name);
    }
    add_option(text, atime[options->atime]);
    if (options->is_local)
        add_option(text, "local");
    if (options->no_recovery)
        add_option(text, "norecovery");
    if (options->allow_unbounded)
        add_option(text, "lease-unsafe");
    if (options->no_rejoin)
        add_option(text, "norejoin");
    if (options->debug)
        add_option(text, "debug");
    if (options->is_direct)
        add_option(text, "direct");
    if (options->keep_names)
        add_option(text, "keep-names");
    if (options->discard != MOUNT_DISCARD_DEFAULT)
        add_option(text, options->discard == MOUNT_DISCARD_OFF ? "discard=off" : "discard=async");
    if (options->log == MOUNT_LOG_FILE)
        text_add(text, ",log=%s", options->log_path);
    else if (options->log != MOUNT_LOG_AUTO)
        add_option(text, options->log == MOUNT_LOG_STDERR ? "log=stderr" : "log=syslog");
    if (options->has_port)
        text_add(text, ",port=%u", options->port);
    if (options->network_grace_ms == 0)
        add_option(text, "network-grace=0");
    else if (options->has_network_grace)
        text_add(text, ",network-grace=%ums", options->network_grace_ms);
    text_add(text, ",lease=%ums,beat=%ums", options->lease_ms, options->beat_ms);
    if (options->stall_timeout_ms == 0)
        add_option(text, "stall-timeout=unlimited");
    else if (options->stall_timeout_ms != MOUNT_STALL_TIMEOUT_MS_DEFAULT)
        text_add(text, ",stall-timeout=%ums", options->stall_timeout_ms);
    if (options->stall_grace_ms != MOUNT_STALL_GRACE_MS_DEFAULT)
        text_add(text, ",stall-grace=%ums", options->stall_grace_ms);
    if (options->lanes != 0)
        text_add(text, ",lanes=%u", options->lanes);
    if (options->cache_bytes != 0)
        text_add(text, ",cache=%llu", (unsigned long long)options->cache_bytes);
    if (options->fence[0] != '\0')
        text_add(text, ",fence=%s", options->fence);
    if (options->reservations != RESERVATIONS_AUTO)
        text_add(text, ",reservations=%s", reservation_words[options->reservations]);
    if (options->watchdog[0] != '\0')
        text_add(text, ",watchdog=%s", options->watchdog);
}

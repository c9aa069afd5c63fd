// SPDX-License-Identifier: Apache-2.0
#include "fs/guard/guard_watchdog.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/major.h>
#include <linux/watchdog.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/pidfd.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/local_socket.h"
#include "fs/protocol/run_lock.h"

#define MULTIPLEXER_SOCKET "/run/watchdog-mux.sock"
#define MULTIPLEXER_UNIT   "/run/systemd/units/invocation:watchdog-mux.service" // while it runs

enum {
    PERIOD_MS = 500,
    SILENT_MS = 2000, // a guard that has not been safe for so long stops the others from petting
    // watchdog-mux pets the hardware only after a whole second without a message, and gives its
    // clients 60 s. So all guards write to it rarely, and at the same moments.
    MULTIPLEXER_PERIOD_MS = 10000,
    MULTIPLEXER_LOOKS = 100,
    MULTIPLEXER_LOOK_US = 100000,
    TIMEOUT_S_MAX = 600,
    GUARDS_MAX = 128,
};

// Changed under the file's lock, except that each guard updates and frees its own entry.
struct watchdog_table {
    struct {
        _Atomic uint64_t safe_ms; // when the guard was last known to be safe; 0: a free entry
        int32_t pid, descriptor;
    } guards[GUARDS_MAX];
};

// --- the timeout ---------------------------------------------------------------------------------

// Some devices have one timeout for good (EOPNOTSUPP), some know no such request at all, and some
// have a minimum (EINVAL).
static int set_timeout(struct guard_watchdog *watchdog, int wanted_s)
{
    for (int seconds = wanted_s; seconds <= wanted_s + TIMEOUT_S_MAX; seconds++) {
        int granted_s = seconds;
        if (ioctl(watchdog->descriptor, WDIOC_SETTIMEOUT, &granted_s) == 0) {
            watchdog->keeps_timeout = granted_s > wanted_s;
            return 0;
        }
        if (errno != EINVAL)
            break;
    }
    watchdog->keeps_timeout = true;
    return errno == EOPNOTSUPP || errno == ENOTTY || errno == EINVAL ? 0 : -errno;
}

static bool has_timeout_within(const struct guard_watchdog *watchdog, int seconds)
{
    int current_s;
    return ioctl(watchdog->descriptor, WDIOC_GETTIMEOUT, &current_s) == 0 && current_s <= seconds;
}

// --- sharing a device ----------------------------------------------------------------------------

// /dev/watchdog is another name of /dev/watchdog0.
static unsigned number_of(dev_t device)
{
    return major(device) == MISC_MAJOR ? 0 : minor(device);
}

static int borrow_from(pid_t pid, int theirs, const struct stat *device)
{
    struct stat found;
    CLEANUP_CLOSE int process = pidfd_open(pid, 0);
    int descriptor = process >= 0 ? pidfd_getfd(process, theirs, 0) : -1;
    if (descriptor < 0)
        return -1;
    bool is_same = fstat(descriptor, &found) == 0 && S_ISCHR(found.st_mode) &&
                   (found.st_rdev == device->st_rdev ||
                    ((major(found.st_rdev) == MISC_MAJOR || major(device->st_rdev) == MISC_MAJOR) &&
                     number_of(found.st_rdev) == number_of(device->st_rdev)));
    if (is_same)
        return descriptor;
    close(descriptor);
    return -1;
}

// Another guard's descriptor, or -1.
static int borrow(struct watchdog_table *table, const struct stat *device)
{
    int descriptor = -1;
    for (unsigned i = 0; i < GUARDS_MAX && descriptor < 0; i++) {
        if (atomic_load(&table->guards[i].safe_ms) != 0)
            descriptor = borrow_from(table->guards[i].pid, table->guards[i].descriptor, device);
    }
    return descriptor;
}

// With the table locked. Entries that no running guard stands behind are left from an earlier use.
static int enter_table(struct guard_watchdog *watchdog, const char *path, const struct stat *device,
                       bool *is_first)
{
    struct watchdog_table *table = watchdog->table;
    watchdog->descriptor = borrow(table, device);
    *is_first = watchdog->descriptor < 0;
    if (*is_first)
        watchdog->descriptor = open(path, O_WRONLY | O_CLOEXEC);
    if (watchdog->descriptor < 0)
        return -errno;
    for (unsigned i = 0; i < GUARDS_MAX && *is_first; i++)
        atomic_store(&table->guards[i].safe_ms, 0);
    for (unsigned i = 0; i < GUARDS_MAX; i++) {
        if (atomic_load(&table->guards[i].safe_ms) != 0)
            continue;
        table->guards[i].pid = getpid();
        table->guards[i].descriptor = watchdog->descriptor;
        atomic_store(&table->guards[i].safe_ms, clock_now_ms(CLOCK_BOOTTIME));
        watchdog->entry = i;
        return 0;
    }
    close(watchdog->descriptor);
    watchdog->descriptor = -1;
    return -EUSERS;
}

static void forget_table(struct guard_watchdog *watchdog)
{
    if (watchdog->table != NULL)
        munmap(watchdog->table, sizeof(*watchdog->table));
    watchdog->table = NULL;
}

static int open_shared(struct guard_watchdog *watchdog, const char *path, const struct stat *device,
                       int seconds)
{
    char name[64];
    bool is_first = false;
    snprintf(name, sizeof(name), RUN_DIRECTORY "/watchdog%u.table", number_of(device->st_rdev));
    CLEANUP_CLOSE int file = open(name, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (file < 0 || flock(file, LOCK_EX) != 0 || ftruncate(file, sizeof(*watchdog->table)) != 0)
        return -errno;
    void *table = mmap(NULL, sizeof(*watchdog->table), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (table == MAP_FAILED)
        return -errno;
    madvise(table, sizeof(*watchdog->table), MADV_DONTFORK);
    watchdog->table = table;
    int result = enter_table(watchdog, path, device, &is_first);
    if (result != 0)
        forget_table(watchdog);
    else if (is_first || !has_timeout_within(watchdog, seconds))
        result = set_timeout(watchdog, seconds);
    flock(file, LOCK_UN); // the mapping keeps the description open
    return result;
}

// The oldest moment at which some guard was safe; UINT64_MAX if the table is empty.
static uint64_t least_safe_ms(struct watchdog_table *table)
{
    uint64_t least_ms = UINT64_MAX;
    for (unsigned i = 0; i < GUARDS_MAX; i++) {
        uint64_t safe_ms = atomic_load(&table->guards[i].safe_ms);
        if (safe_ms != 0 && safe_ms < least_ms)
            least_ms = safe_ms;
    }
    return least_ms;
}

// --- life ----------------------------------------------------------------------------------------

static int open_multiplexer(struct guard_watchdog *watchdog, const char *path)
{
    int connection = local_socket_connect(path);
    if (connection < 0)
        return connection;
    fcntl(connection, F_SETFL, O_NONBLOCK); // the guard may not wait for anything
    watchdog->descriptor = connection;
    watchdog->is_multiplexed = watchdog->keeps_timeout = true;
    return 0;
}

// systemd counts watchdog-mux as started before it has loaded the driver and opened the device. If
// a guard were faster, watchdog-mux would exit, and Proxmox's HA with it.
static bool joins_started_multiplexer(struct guard_watchdog *watchdog, const char *path)
{
    struct stat found;
    if (strcmp(path, "/dev/watchdog") != 0 && strcmp(path, "/dev/watchdog0") != 0 &&
        strcmp(path, MULTIPLEXER_SOCKET) != 0)
        return false;
    for (unsigned i = 0; i < MULTIPLEXER_LOOKS && lstat(MULTIPLEXER_UNIT, &found) == 0; i++) {
        if (open_multiplexer(watchdog, MULTIPLEXER_SOCKET) == 0)
            return true;
        usleep(MULTIPLEXER_LOOK_US);
    }
    return false;
}

static int open_any(struct guard_watchdog *watchdog, const char *path, int seconds)
{
    struct stat found;
    if (joins_started_multiplexer(watchdog, path))
        return 0;
    if (stat(path, &found) != 0)
        return -errno;
    if (S_ISSOCK(found.st_mode))
        return open_multiplexer(watchdog, path);
    if (S_ISCHR(found.st_mode)) {
        int result = open_shared(watchdog, path, &found, seconds);
        return result == -EBUSY && open_multiplexer(watchdog, MULTIPLEXER_SOCKET) == 0 ? 0 : result;
    }
    watchdog->descriptor = open(path, O_WRONLY | O_CLOEXEC);
    return watchdog->descriptor >= 0 ? set_timeout(watchdog, seconds) : -errno;
}

int guard_watchdog_open(struct guard_watchdog *watchdog, const char *path, uint32_t timeout_ms)
{
    *watchdog = (struct guard_watchdog){.descriptor = -1, .period_ms = PERIOD_MS};
    int result = open_any(watchdog, path, (int)((timeout_ms + 999) / 1000));
    if (result != 0)
        guard_watchdog_close(watchdog, true);
    return result;
}

const char *guard_watchdog_advice(int error)
{
    return error == -EBUSY
               ? ": another program, such as sbd or systemd, uses this watchdog. Give lunfs a "
                 "second one: run modprobe softdog and mount with watchdog=/dev/watchdog1"
               : "";
}

void guard_watchdog_pet(struct guard_watchdog *watchdog, uint64_t now_ms)
{
    if (watchdog->descriptor < 0 || now_ms < watchdog->next_pet_ms)
        return;
    watchdog->next_pet_ms = watchdog->is_multiplexed
                                ? (now_ms / MULTIPLEXER_PERIOD_MS + 1) * MULTIPLEXER_PERIOD_MS
                                : now_ms + watchdog->period_ms;
    if (watchdog->table != NULL) {
        atomic_store(&watchdog->table->guards[watchdog->entry].safe_ms, now_ms);
        if (least_safe_ms(watchdog->table) + SILENT_MS < now_ms)
            return;
    }
    ssize_t written = write(watchdog->descriptor, "", 1); // any byte but a V
    (void)written;
}

// The letter is what tells the driver that the close is meant. It also counts as a pet, so only the
// last guard writes it. A guard that does not disarm leaves its entry, which stops the others.
void guard_watchdog_close(struct guard_watchdog *watchdog, bool disarms)
{
    if (watchdog->descriptor < 0)
        return;
    if (disarms && watchdog->table != NULL) {
        atomic_store(&watchdog->table->guards[watchdog->entry].safe_ms, 0);
        disarms = least_safe_ms(watchdog->table) == UINT64_MAX;
    }
    forget_table(watchdog);
    ssize_t written = disarms ? write(watchdog->descriptor, "V", 1) : 0;
    (void)written;
    close(watchdog->descriptor);
    watchdog->descriptor = -1;
}

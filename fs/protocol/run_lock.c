// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/run_lock.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/protocol/fuse_mount.h"

enum { POLL_MS = 20 };

void run_path(const uint8_t volume_id[16], const char *suffix, char path[RUN_PATH_BYTES])
{
    char id[33];
    for (int i = 0; i < 16; i++)
        snprintf(id + 2 * i, 3, "%02x", volume_id[i]);
    snprintf(path, RUN_PATH_BYTES, "%s/%s%s", RUN_DIRECTORY, id, suffix);
}

static int make_directory(void)
{
    if (mkdir(RUN_DIRECTORY, 0755) != 0)
        return errno == EEXIST ? 0 : -errno;
    chmod(RUN_DIRECTORY, 0755); // whatever the umask: the read-only sockets are in it
    return 0;
}

static int open_lock(const uint8_t volume_id[16])
{
    char path[RUN_PATH_BYTES];
    int result = make_directory();
    if (result != 0)
        return result;
    run_path(volume_id, ".lock", path);
    int descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    return descriptor < 0 ? -errno : descriptor;
}

static void read_holder(int descriptor, struct run_lock_holder *holder)
{
    char line[sizeof(holder->directory) + 32] = "";
    char *end;
    ssize_t got = pread(descriptor, line, sizeof(line) - 1, 0);
    line[got > 0 ? got : 0] = '\0';
    line[strcspn(line, "\n")] = '\0';
    holder->pid = (pid_t)strtol(line, &end, 10);
    snprintf(holder->directory, sizeof(holder->directory), "%s", *end == ' ' ? end + 1 : "");
}

static void write_holder(int descriptor, const char *directory)
{
    if (ftruncate(descriptor, 0) == 0)
        dprintf(descriptor, "%d %s\n", (int)getpid(), directory);
}

static void sleep_ms(unsigned ms)
{
    struct timespec wait = {ms / 1000, (long)(ms % 1000) * 1000000};
    nanosleep(&wait, NULL);
}

int run_lock_take(const uint8_t volume_id[16], const char *directory, unsigned wait_ms,
                  struct run_lock_holder *holder)
{
    int descriptor = open_lock(volume_id);
    if (descriptor < 0)
        return descriptor;
    for (unsigned waited_ms = 0;; waited_ms += POLL_MS) {
        if (flock(descriptor, LOCK_EX | LOCK_NB) == 0) {
            write_holder(descriptor, directory);
            return descriptor;
        }
        read_holder(descriptor, holder);
        bool is_leaving =
            holder->directory[0] == '\0' || !fuse_mount_is_lunfs(holder->directory, NULL, 0);
        if (!is_leaving || waited_ms >= wait_ms)
            break;
        sleep_ms(POLL_MS);
    }
    close(descriptor);
    return -EBUSY;
}

int run_lock_command(const char *name)
{
    char path[PATH_MAX];
    struct flock whole = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    int result = make_directory();
    if (result != 0)
        return result;
    snprintf(path, sizeof(path), RUN_DIRECTORY "/%s", name);
    int lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (lock >= 0 && fcntl(lock, F_SETLK, &whole) == 0)
        return lock;
    result = -errno;
    if (lock >= 0)
        close(lock);
    return result;
}

int run_lock_add_to_index(const uint8_t volume_id[16])
{
    char path[RUN_PATH_BYTES];
    run_path(volume_id, ".lock", path);
    if (mkdir(RUN_INDEX_DIRECTORY, 0700) != 0 && errno != EEXIST)
        return -errno;
    CLEANUP_CLOSE int folder = open(RUN_INDEX_DIRECTORY, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (folder < 0 || (symlinkat(path, folder, strrchr(path, '/') + 1) != 0 && errno != EEXIST))
        return -errno;
    return 0;
}

// "<32 hex digits>.lock"
static bool parse_lock_name(const char *name, uint8_t volume_id[16])
{
    if (strlen(name) != 37 || strcmp(name + 32, ".lock") != 0)
        return false;
    for (int i = 0; i < 16; i++) {
        unsigned byte;
        if (sscanf(name + 2 * i, "%2x", &byte) != 1)
            return false;
        volume_id[i] = (uint8_t)byte;
    }
    return true;
}

// Shared, or two callers would take each other for the daemon of a volume that was once there.
bool run_lock_read(const uint8_t volume_id[16], struct run_lock_holder *holder)
{
    char path[RUN_PATH_BYTES];
    run_path(volume_id, ".lock", path);
    CLEANUP_CLOSE int descriptor = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
    if (descriptor < 0 || flock(descriptor, LOCK_SH | LOCK_NB) == 0)
        return false;
    read_holder(descriptor, holder);
    return true;
}

static bool is_held_for(const uint8_t volume_id[16], const char *directory)
{
    struct run_lock_holder holder;
    return run_lock_read(volume_id, &holder) && strcmp(holder.directory, directory) == 0;
}

static int is_lock(const struct dirent *entry)
{
    uint8_t volume_id[16];
    return parse_lock_name(entry->d_name, volume_id);
}

static size_t list_in(const char *path, uint8_t (**volume_ids)[16])
{
    struct run_lock_holder holder;
    CLEANUP_FREE struct dirent **found = NULL;
    int found_count = scandir(path, &found, is_lock, alphasort);
    size_t count = 0;
    *volume_ids =
        memory_resize(NULL, found_count > 0 ? (size_t)found_count : 1, sizeof(**volume_ids));
    for (int i = 0; i < found_count; i++) {
        uint8_t *id = (*volume_ids)[count];
        count += parse_lock_name(found[i]->d_name, id) && run_lock_read(id, &holder);
        free(found[i]);
    }
    return count;
}

size_t run_lock_list(uint8_t (**volume_ids)[16])
{
    size_t count = list_in(RUN_DIRECTORY, volume_ids);
    for (size_t i = 0; i < count; i++)
        run_lock_add_to_index((*volume_ids)[i]);
    return count;
}

size_t run_lock_list_indexed(uint8_t (**volume_ids)[16])
{
    return list_in(RUN_INDEX_DIRECTORY, volume_ids);
}

static bool find_in(const char *path, const char *directory, uint8_t volume_id[16])
{
    bool found = false;
    struct dirent *entry;
    DIR *folder = opendir(path);
    if (folder == NULL)
        return false;
    while (!found && (entry = readdir(folder)) != NULL)
        found = parse_lock_name(entry->d_name, volume_id) && is_held_for(volume_id, directory);
    closedir(folder);
    return found;
}

bool run_lock_find(const char *directory, uint8_t volume_id[16])
{
    return find_in(RUN_INDEX_DIRECTORY, directory, volume_id) ||
           find_in(RUN_DIRECTORY, directory, volume_id);
}

int run_lock_wait(const uint8_t volume_id[16], unsigned wait_ms)
{
    CLEANUP_CLOSE int descriptor = open_lock(volume_id);
    if (descriptor < 0)
        return descriptor;
    for (unsigned waited_ms = 0; waited_ms <= wait_ms; waited_ms += POLL_MS) {
        if (flock(descriptor, LOCK_EX | LOCK_NB) == 0)
            return 0;
        sleep_ms(POLL_MS);
    }
    return -ETIMEDOUT;
}

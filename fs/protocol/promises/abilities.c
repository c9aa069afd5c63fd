// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/promises/abilities.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"

#define FOLDER "/run/lunfs-abilities"

static int open_file(const char *name, int flags)
{
    TEXT(path, NAME_MAX);
    text_add(&path, FOLDER "/%s", name);
    if ((flags & O_CREAT) != 0)
        mkdir(FOLDER, S_IRWXU);
    return open(path.bytes, flags | O_CLOEXEC | O_NOFOLLOW, S_IRUSR | S_IWUSR);
}

static bool is_held(int file)
{
    struct flock whole = {.l_type = F_WRLCK};
    return fcntl(file, F_OFD_GETLK, &whole) == 0 && whole.l_type != F_UNLCK;
}

int ability_hold(const char *name)
{
    int file = open_file(name, O_RDONLY | O_CREAT);
    if (file < 0 || fcntl(file, F_SETLK, &(struct flock){.l_type = F_RDLCK}) == 0)
        return file;
    close(file);
    return -1;
}

// The time is that since the boot, which never jumps. The file does not outlive a boot.
bool ability_promise(const char *name, unsigned seconds)
{
    CLEANUP_CLOSE int file = open_file(name, O_WRONLY | O_CREAT);
    uint64_t until_s = clock_now_s(CLOCK_BOOTTIME) + seconds;
    return file >= 0 &&
           (is_held(file) || pwrite(file, &until_s, sizeof(until_s), 0) == sizeof(until_s));
}

bool ability_is_here(const char *name)
{
    CLEANUP_CLOSE int file = open_file(name, O_RDONLY);
    uint64_t until_s;
    return file >= 0 &&
           (is_held(file) || (pread(file, &until_s, sizeof(until_s), 0) == sizeof(until_s) &&
                              clock_now_s(CLOCK_BOOTTIME) < until_s));
}

struct json_object *abilities_list(void)
{
    static const char *const names[] = {ABILITY_SCHEDULES, ABILITY_REPLICATION, ABILITY_BACKUPS,
                                        ABILITY_MONITOR,   ABILITY_LISTENS,     ABILITY_HA,
                                        ABILITY_STANDBYS};
    struct json_object *abilities = json_object_new_array();
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (ability_is_here(names[i]))
            json_append_text(abilities, names[i]);
    }
    return abilities;
}

bool abilities_have(struct json_object *abilities, const char *name)
{
    for (size_t i = 0; i < json_length(abilities); i++) {
        const char *each = json_object_get_string(json_at(abilities, i));
        if (each != NULL && strcmp(each, name) == 0)
            return true;
    }
    return false;
}

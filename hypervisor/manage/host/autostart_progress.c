// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/host/autostart_progress.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "hypervisor/store/record_file.h"

#define FOLDER "/run/lunvm-autostart"
#define RECORD "progress.json"
#define LOCK   FOLDER "/lock"

// A lock of fcntl(2) is not inherited by the supervisors that this process forks.
int autostart_progress_lock(void)
{
    mkdir(FOLDER, S_IRWXU);
    int lock = open(LOCK, O_RDWR | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (lock >= 0 && fcntl(lock, F_SETLK, &(struct flock){.l_type = F_WRLCK}) != 0)
        cleanup_close_descriptor(&lock);
    return lock;
}

struct json_object *autostart_progress_read(void)
{
    CLEANUP_CLOSE int folder = open(FOLDER, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return folder >= 0 ? record_read(folder, RECORD) : NULL;
}

bool autostart_progress_write(struct json_object *progress)
{
    CLEANUP_CLOSE int folder = open(FOLDER, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return folder >= 0 && record_write_volatile(folder, RECORD, progress);
}

struct json_object *autostart_progress_tell(void)
{
    struct json_object *answer = json_object_new_object();
    CLEANUP_JSON struct json_object *progress = autostart_progress_read();
    struct flock whole = {.l_type = F_RDLCK};
    if (progress == NULL)
        return answer;
    CLEANUP_CLOSE int lock = open(LOCK, O_RDONLY | O_CLOEXEC);
    json_add_flag(answer, "is_busy",
                  lock >= 0 && fcntl(lock, F_GETLK, &whole) == 0 && whole.l_type != F_UNLCK);
    json_add_number(answer, "reached", json_number(progress, "reached"));
    return answer;
}

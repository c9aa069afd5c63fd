// SPDX-License-Identifier: Apache-2.0
// What an administrator does to files that are in use: cp, clone, snapshot, revert and defrag. And
// a volume that fills.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "tests/combinations/actor.h"

enum { FREE_BYTES_MIN = 300 << 20, NAME_BYTES = 64 };

// --- copies --------------------------------------------------------------------------------------

static void begin_copy(struct actor *actor)
{
    for (unsigned file = 0; file < FILES; file++)
        model_begin_read(&actor->run->model, (struct range){file, 0, SECTORS},
                         actor->oldest + (size_t)file * SECTORS);
}

// `name` must hold what `file` held at some time since begin_copy. It is left in actor->data.
static void verify_copy(struct actor *actor, unsigned node, const char *name, unsigned file)
{
    char path[PATH_MAX];
    actor_path(actor, node, name, path);
    actor_begin(actor, "read of a copy");
    int descriptor = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t got = descriptor >= 0 ? read(descriptor, actor->data, FILE_BYTES) : -1;
    long result = got < 0 ? -errno : got == FILE_BYTES ? 0 : -EMSGSIZE;
    if (descriptor >= 0)
        close(descriptor);
    if (actor_end(actor, result) &&
        !model_verify(&actor->run->model, (struct range){file, 0, SECTORS},
                      actor->oldest + (size_t)file * SECTORS, actor->data))
        actor_fail(actor, "%s is wrong on node %u", name, node + 1);
}

static void copy(struct actor *actor, const char *command)
{
    unsigned file = actor_below(actor, FILES);
    char name[NAME_BYTES];
    snprintf(name, sizeof(name), "copy-%u", actor->node);
    begin_copy(actor);
    if (actor_command(actor, command, "%s %s %s", command, file_name(file), name))
        verify_copy(actor, actor_below(actor, NODES), name, file);
    actor_command(actor, "rm", "rm -f %s", name);
}

// Of the directory that holds `file`. False if the volume was full.
static bool make_snapshot(struct actor *actor, unsigned file, const char *snapshot)
{
    const char *directory = file == EXPORTED_FILE ? "disk" : "files";
    char name[2 * NAME_BYTES];
    begin_copy(actor);
    if (!actor_command(actor, "snapshot create", "lunfs snapshot create %s %s", directory,
                       snapshot))
        return false;
    for (unsigned each = 0; each < FILES; each++) {
        snprintf(name, sizeof(name), "%s/.snapshots/%s/%u", directory, snapshot, each);
        if ((each == EXPORTED_FILE) == (file == EXPORTED_FILE))
            verify_copy(actor, actor_below(actor, NODES), name, each);
    }
    return true;
}

static void snapshot_and_delete(struct actor *actor)
{
    unsigned file = actor_below(actor, FILES);
    char name[NAME_BYTES];
    snprintf(name, sizeof(name), "s%u-%lu", actor->node, actor->call_count);
    if (make_snapshot(actor, file, name))
        actor_command(actor, "snapshot delete", "lunfs snapshot delete %s %s",
                      file == EXPORTED_FILE ? "disk" : "files", name);
}

// An exported disk can be changed only on its own node, the first one.
static void defragment(struct actor *actor)
{
    if (atomic_flag_test_and_set(&actor->run->is_defragmenting))
        return;
    actor_command(actor, "defrag", "lunfs defrag %s",
                  file_name(actor_below(actor, actor->node == 0 ? FILES : EXPORTED_FILE)));
    atomic_flag_clear(&actor->run->is_defragmenting);
}

static void revert_files(struct actor *actor)
{
    actor_command(actor, "snapshot revert", "lunfs snapshot revert files kept");
}

void copier_step(struct actor *actor)
{
    static const char *const copies[] = {"cp", "cp --reflink=never", "lunfs clone"};
    unsigned dice = actor_below(actor, 5);
    if (actor->run->is_reverting)
        revert_files(actor);
    else if (dice < 3)
        copy(actor, copies[dice]);
    else if (dice == 3)
        snapshot_and_delete(actor);
    else
        defragment(actor);
}

void actor_verify_files(struct actor *actor)
{
    begin_copy(actor);
    for (unsigned node = 0; node < NODES; node++) {
        for (unsigned file = 0; file < FILES; file++)
            verify_copy(actor, node, file_name(file), file);
    }
}

// --- the controller ------------------------------------------------------------------------------

static void let_others_work(struct actor *actor)
{
    usleep(1000 * (200 + actor_below(actor, 1500)));
}

// A revert replaces the files. Writers continue on the old ones through their descriptors, and
// nothing that they write then may reach the new ones.
static void revert(struct actor *actor)
{
    struct run *run = actor->run;
    char name[NAME_BYTES];
    if (!make_snapshot(actor, 0, "kept"))
        return;
    let_others_work(actor);
    pthread_rwlock_wrlock(&run->turn);
    for (size_t i = 0; i < WRITERS; i++)
        actor_open_files(&run->actors[i]);
    run->is_reverting = true;
    pthread_rwlock_unlock(&run->turn);
    revert_files(actor);
    pthread_rwlock_wrlock(&run->turn);
    run->is_reverting = false;
    for (size_t i = 0; i < run->actor_count; i++)
        actor_close_files(&run->actors[i]);
    for (unsigned file = 0; file < EXPORTED_FILE; file++) {
        snprintf(name, sizeof(name), "files/.snapshots/kept/%u", file);
        verify_copy(actor, actor->node, name, file);
        model_revert(&run->model, file, actor->data);
    }
    actor_verify_files(actor);
    pthread_rwlock_unlock(&run->turn);
    actor_command(actor, "snapshot delete", "lunfs snapshot delete files kept");
}

static void change_phase(struct run *run)
{
    pthread_rwlock_wrlock(&run->turn);
    for (size_t i = 0; i < run->actor_count; i++)
        actor_sync_files(&run->actors[i]);
    run->fill_phase++;
    pthread_rwlock_unlock(&run->turn);
}

static void take_all_space(struct actor *actor, int filler, off_t *size)
{
    for (off_t piece = 256 << 20; piece >= 4096 && !actor->run->has_failed;) {
        actor_begin(actor, "fallocate");
        if (actor_end(actor, fallocate(filler, 0, *size, piece) != 0 ? -errno : 0))
            *size += piece;
        else
            piece /= 4;
    }
}

static void wait_for_space(struct actor *actor)
{
    char path[PATH_MAX];
    struct statvfs space;
    for (unsigned node = 0; node < NODES; node++) {
        actor_path(actor, node, ".", path);
        actor_begin(actor, "wait for free space");
        while (statvfs(path, &space) == 0 && space.f_bavail * space.f_frsize < FREE_BYTES_MIN)
            usleep(20000);
        actor_end(actor, 0);
    }
}

static void fill(struct actor *actor)
{
    char path[PATH_MAX];
    off_t size = 0;
    actor_path(actor, actor->node, "filler", path);
    actor_begin(actor, "create");
    int filler = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (!actor_end(actor, filler < 0 ? -errno : 0))
        return;
    change_phase(actor->run);
    for (int round = 0; round < 2; round++) {
        take_all_space(actor, filler, &size);
        let_others_work(actor);
    }
    close(filler);
    actor_begin(actor, "unlink");
    actor_end(actor, unlink(path) != 0 ? -errno : 0);
    wait_for_space(actor);
    change_phase(actor->run);
}

void controller_step(struct actor *actor)
{
    actor->node = actor_below(actor, NODES);
    let_others_work(actor);
    revert(actor);
    let_others_work(actor);
    if (!actor->run->must_stop)
        fill(actor);
}

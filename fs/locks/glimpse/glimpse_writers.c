// SPDX-License-Identifier: Apache-2.0
// Which nodes keep which files open for writing. Most files are closed within a second, and cost no
// frame.
#include <stdlib.h>
#include <sys/param.h>
#include <uthash.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/locks/glimpse/glimpse_state.h"
#include "fs/volume/volume.h"

// The timer announces so many files in one turn of the event loop (rule P4).
enum { ANNOUNCEMENTS_MAX = 256 };

static const uint64_t announce_delay_ns = 1000000000;
static const uint64_t announce_spacing_ns = 50000000;

struct written_file {
    UT_hash_handle hh;
    TAILQ_ENTRY(written_file) link; // in `unannounced`, while it has handles and is not announced
    uint64_t inode;
    unsigned handle_count; // of this node
    bool is_announced;
    uint64_t due_ns;
    uint64_t peers;
    uint64_t modified_ns; // the latest that any node has announced
};

static struct written_file *find(const struct glimpses *glimpses, uint64_t inode)
{
    struct written_file *file = NULL;
    if (glimpses != NULL)
        HASH_FIND(hh, glimpses->files, &inode, sizeof(inode), file);
    return file;
}

static struct written_file *find_or_add(struct glimpses *glimpses, uint64_t inode)
{
    struct written_file *file = find(glimpses, inode);
    if (file != NULL)
        return file;
    file = memory_new(sizeof(*file));
    file->inode = inode;
    HASH_ADD(hh, glimpses->files, inode, sizeof(file->inode), file);
    return file;
}

static void forget_if_unused(struct glimpses *glimpses, struct written_file *file)
{
    if (file->peers != 0 || file->handle_count > 0)
        return;
    HASH_DELETE(hh, glimpses->files, file);
    free(file);
}

// --- this node's files ---------------------------------------------------------------------------

static void tell(struct glimpses *glimpses, uint64_t peers, enum glimpse_frame_type type,
                 uint64_t inode, uint64_t modified_ns)
{
    if (!SABOTAGE(glimpse_unannounced))
        glimpses_send(glimpses, peers,
                      &(struct glimpse_frame){.type = type, .inode = inode, .value = modified_ns});
}

void glimpses_announce(struct glimpses *glimpses, uint64_t inode, uint64_t modified_ns)
{
    struct written_file *file = find(glimpses, inode);
    if (file == NULL || file->handle_count == 0)
        return;
    if (!file->is_announced)
        TAILQ_REMOVE(&glimpses->unannounced, file, link);
    file->is_announced = true;
    file->modified_ns = MAX(file->modified_ns, modified_ns);
    tell(glimpses, glimpses->peer_set, GLIMPSE_FRAME_WRITING, inode, modified_ns);
}

static void announce_those_due(struct environment_timer *timer)
{
    struct glimpses *glimpses = (struct glimpses *)timer;
    struct environment *environment = glimpses->volume->environment;
    uint64_t now_ns = environment_boot_ns(environment);
    const struct written_file *file = TAILQ_FIRST(&glimpses->unannounced);
    for (int i = 0; i < ANNOUNCEMENTS_MAX && file != NULL && file->due_ns <= now_ns; i++) {
        glimpses_announce(glimpses, file->inode, 0);
        file = TAILQ_FIRST(&glimpses->unannounced);
    }
    glimpses->is_announce_armed = file != NULL;
    if (file != NULL)
        environment_timer_arm(environment, timer, MAX(file->due_ns, now_ns + announce_spacing_ns));
}

void glimpses_add_writer(struct glimpses *glimpses, uint64_t inode)
{
    if (glimpses == NULL)
        return;
    struct environment *environment = glimpses->volume->environment;
    struct written_file *file = find_or_add(glimpses, inode);
    if (file->handle_count++ > 0)
        return;
    file->due_ns = environment_boot_ns(environment) + announce_delay_ns;
    TAILQ_INSERT_TAIL(&glimpses->unannounced, file, link);
    if (!glimpses->is_announce_armed)
        environment_timer_arm(environment, &glimpses->announce_timer, file->due_ns);
    glimpses->is_announce_armed = true;
}

void glimpses_remove_writer(struct glimpses *glimpses, uint64_t inode)
{
    if (glimpses == NULL)
        return;
    struct written_file *file = find(glimpses, inode);
    CHECK(file != NULL && file->handle_count > 0);
    if (--file->handle_count > 0)
        return;
    if (file->is_announced)
        tell(glimpses, glimpses->peer_set, GLIMPSE_FRAME_CLOSED, inode, 0);
    else
        TAILQ_REMOVE(&glimpses->unannounced, file, link);
    file->is_announced = false;
    forget_if_unused(glimpses, file);
}

bool glimpses_is_written_here(const struct glimpses *glimpses, uint64_t inode)
{
    const struct written_file *file = find(glimpses, inode);
    return file != NULL && file->handle_count > 0;
}

// --- the files of the peers ----------------------------------------------------------------------

void glimpse_writers_receive(struct glimpses *glimpses, unsigned peer,
                             const struct glimpse_frame *frame)
{
    struct written_file *file = find_or_add(glimpses, frame->inode);
    if (frame->type == GLIMPSE_FRAME_WRITING)
        file->peers |= glimpse_peer_bit(peer);
    else
        file->peers &= ~glimpse_peer_bit(peer);
    file->modified_ns = MAX(file->modified_ns, frame->value);
    forget_if_unused(glimpses, file);
}

void glimpse_writers_follow_peers(struct glimpses *glimpses, uint64_t gone, uint64_t joined)
{
    struct written_file *file, *next;
    if ((gone | joined) == 0)
        return;
    HASH_ITER (hh, glimpses->files, file, next) {
        if (file->is_announced)
            tell(glimpses, joined, GLIMPSE_FRAME_WRITING, file->inode, file->modified_ns);
        file->peers &= ~gone;
        forget_if_unused(glimpses, file);
    }
}

uint64_t glimpse_writers_of(const struct glimpses *glimpses, uint64_t inode)
{
    const struct written_file *file = find(glimpses, inode);
    return file != NULL ? file->peers : 0;
}

bool glimpses_is_written_elsewhere(const struct glimpses *glimpses, uint64_t inode)
{
    return glimpse_writers_of(glimpses, inode) != 0;
}

bool glimpses_is_written_only_elsewhere(const struct glimpses *glimpses, uint64_t inode)
{
    return glimpses_is_written_elsewhere(glimpses, inode) &&
           !glimpses_is_written_here(glimpses, inode);
}

uint64_t glimpses_modified_ns(const struct glimpses *glimpses, uint64_t inode)
{
    const struct written_file *file = find(glimpses, inode);
    return file != NULL ? file->modified_ns : 0;
}

// --- life ----------------------------------------------------------------------------------------

void glimpse_writers_init(struct glimpses *glimpses)
{
    glimpses->announce_timer.fire = announce_those_due;
    TAILQ_INIT(&glimpses->unannounced);
}

void glimpse_writers_deinit(struct glimpses *glimpses)
{
    struct written_file *file = glimpses->files;
    environment_timer_disarm(glimpses->volume->environment, &glimpses->announce_timer);
    HASH_CLEAR(hh, glimpses->files);
    while (file != NULL) {
        struct written_file *next = file->hh.next;
        free(file);
        file = next;
    }
}

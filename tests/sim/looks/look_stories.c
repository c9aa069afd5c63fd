// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/looks/look_stories.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/cleanup.h"
#include "base/timespec.h"
#include "fs/cache/cache.h"
#include "fs/data/file_usage.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_types.h"
#include "fs/looks/look.h"
#include "fs/operations/operation.h"
#include "tests/sim/node/handoff_world.h"

enum { LOOKER, WRITER, THIRD };
enum { DISK, NOTE, MORE_FILES };
enum { HELD_MAX = 256, DISK_BLOCKS = 16, STEPS = 60 };

static const uint64_t second_ns = 1000 * HANDOFF_MS;
static const char attribute[] = "user.label";

// A path to the LUN that holds its requests.
struct held_path {
    struct block_device_operations operations; // first
    const struct block_device_operations *real;
    struct block_request *requests[HELD_MAX];
    size_t count;
};

struct story {
    struct handoff_world *w;
    struct held_path path;
    uint64_t disk;
    unsigned file_count;
    unsigned running_count;
    const char *failure;
};

static struct volume *volume_of(const struct story *story, unsigned node)
{
    return story->w->nodes[node].volume;
}

static uint64_t below(struct story *story, uint64_t limit)
{
    return random_below(&story->w->world.random, limit);
}

static void expect(struct story *story, bool is_so, const char *failure)
{
    if (!is_so && story->failure == NULL)
        story->failure = failure;
}

static const char *play(uint64_t seed, void (*body)(void *argument))
{
    struct story story = {.w = handoff_world_new(seed, HANDOFF_MS, seed % 2 == 0)};
    ring2_run(&story.w->world, body, &story);
    expect(&story, handoff_world_free(story.w), "a node logged an error, or fsck found one");
    return story.failure;
}

static void hold(struct block_device *device, struct block_request *request)
{
    struct held_path *path = (struct held_path *)device->operations;
    CHECK(path->count < HELD_MAX);
    path->requests[path->count++] = request;
}

static void stall_writer(struct story *story)
{
    struct block_device *device = story->w->nodes[WRITER].path;
    story->path = (struct held_path){.operations = *device->operations, .real = device->operations};
    story->path.operations.submit = hold;
    device->operations = &story->path.operations;
}

static void resume_writer(struct story *story)
{
    struct block_device *device = story->w->nodes[WRITER].path;
    device->operations = story->path.real;
    for (size_t i = 0; i < story->path.count; i++)
        device->operations->submit(device, story->path.requests[i]);
}

static void write_block(struct story *story, unsigned node, struct open_file *file, uint64_t block)
{
    CLEANUP_FREE void *data = block_buffer_new(BLOCK_BYTES);
    CHECK(operation_write(volume_of(story, node), file, block * BLOCK_BYTES, data, BLOCK_BYTES) ==
          BLOCK_BYTES);
}

static struct attributes attributes_on(struct story *story, unsigned node, uint64_t inode)
{
    struct attributes attributes;
    CHECK(operation_get_attributes(volume_of(story, node), inode, &attributes) == 0);
    return attributes;
}

static bool has_lock(const struct story *story, unsigned node, uint64_t inode)
{
    return lock_table_has(volume_of(story, node)->locks, lock_name_inode(inode));
}

static bool is_same(const struct attributes *a, const struct attributes *b)
{
    return a->inode == b->inode && a->generation == b->generation &&
           a->stat.st_size == b->stat.st_size && a->stat.st_blocks == b->stat.st_blocks &&
           a->stat.st_mode == b->stat.st_mode && a->xattr_count == b->xattr_count &&
           !timespec_is_after(a->stat.st_mtim, b->stat.st_mtim) &&
           !timespec_is_after(b->stat.st_mtim, a->stat.st_mtim);
}

static void start(struct story *story, void (*body)(void *argument))
{
    story->running_count++;
    coroutine_start(story->w->world.scheduler, "story", body, story);
}

static void wait_for_all(struct story *story)
{
    while (story->running_count > 0)
        handoff_sleep(story->w, 10 * HANDOFF_MS);
}

// --- a running disk ------------------------------------------------------------------------------

static void look_in_one_way(struct story *story, uint64_t label)
{
    struct volume *volume = volume_of(story, LOOKER);
    struct attributes seen = {0}, own;
    struct file_usage usage = {0, 0};
    uint64_t value = 0;
    char names[64];
    switch (below(story, 5)) {
    case 0:
        own = attributes_on(story, WRITER, story->disk);
        CHECK(operation_lookup(volume, story->w->directory, "0", &seen) == 0);
        expect(story, is_same(&seen, &own), "a lookup differs from the writer's attributes");
        break;
    case 1:
        CHECK(operation_get_xattr(volume, story->disk, attribute, &value, sizeof(value)) == 8);
        expect(story, value == label, "an extended attribute is out of date");
        break;
    case 2:
        expect(story,
               operation_list_xattr(volume, story->disk, true, names, sizeof(names)) ==
                   sizeof(attribute),
               "the list of extended attributes is wrong");
        break;
    case 3:
        CHECK(look_at_usage(volume, story->disk, NULL, NULL, &usage) == 0);
        expect(story, usage.exclusive_blocks > 0, "the disk's usage is empty");
        break;
    default:
        handoff_close(story->w, LOOKER, handoff_open(story->w, LOOKER, DISK, O_RDONLY));
    }
}

static void set_label(struct story *story, unsigned node, uint64_t label)
{
    CHECK(operation_set_xattr(volume_of(story, node), story->disk, attribute, &label, sizeof(label),
                              0) == 0);
}

static void look_at_running_disk(void *argument)
{
    struct story *story = argument;
    struct open_file *file = handoff_create(story->w, WRITER, DISK);
    uint64_t label = 1;
    story->disk = handoff_stat(story->w, WRITER, DISK);
    set_label(story, WRITER, label);
    write_block(story, WRITER, file, 0);
    handoff_sleep(story->w, 2 * second_ns);
    for (unsigned step = 0; step < STEPS; step++) {
        if (below(story, 8) == 0) {
            set_label(story, THIRD, ++label);
            attributes_on(story, LOOKER, story->disk);
            expect(story, has_lock(story, LOOKER, story->disk),
                   "a node that lacked the lock has answered a look");
            look_in_one_way(story, label);
        }
        write_block(story, WRITER, file, below(story, 1000));
        CHECK(step > 0 || operation_sync_volume(volume_of(story, WRITER)) == 0);
        look_in_one_way(story, label);
        expect(story, !has_lock(story, LOOKER, story->disk), "a look took the lock of a disk");
    }
    handoff_close(story->w, WRITER, file);
    handoff_sleep(story->w, HANDOFF_MS);
    handoff_stat(story->w, LOOKER, DISK);
    expect(story, has_lock(story, LOOKER, story->disk), "a closed file's lock was not cached");
}

const char *look_story_running_disk(uint64_t seed)
{
    return play(seed, look_at_running_disk);
}

// --- a stalled node ------------------------------------------------------------------------------

static bool count_entry(void *context, const struct directory_entry *entry)
{
    (void)entry;
    ++*(unsigned *)context;
    return true;
}

static void list_directory(void *argument)
{
    struct story *story = argument;
    struct volume *volume = volume_of(story, LOOKER);
    struct attributes note;
    unsigned count = 0;
    char text[8] = "";
    CHECK(operation_lookup(volume, story->w->directory, "1", &note) == 0);
    CHECK(operation_read_directory(volume, story->w->directory, 0, LIST_NAMES_AHEAD, count_entry,
                                   &count) == 0);
    for (unsigned name = 0; name < count - 2; name++)
        handoff_stat(story->w, LOOKER, name);
    expect(story, count - 2 == story->file_count, "the listing is incomplete");
    expect(story, operation_lookup(volume, story->w->directory, "none", &note) == -ENOENT,
           "a name that does not exist was found");
    CHECK(operation_lookup(volume, story->w->directory, "1", &note) == 0);
    expect(story,
           operation_read_whole(volume, note.inode, text, sizeof(text)) == 4 &&
               strcmp(text, "note") == 0,
           "a small file has the wrong content");
    handoff_close(story->w, LOOKER, handoff_open(story->w, LOOKER, DISK, O_RDONLY));
    story->running_count--;
}

static void report_stall(struct story *story, uint64_t seconds)
{
    for (uint64_t i = 0; i < 4 * seconds; i++) {
        glimpses_note_stall(volume_of(story, LOOKER)->glimpses, (struct dlm_node){WRITER + 1, 1});
        handoff_sleep(story->w, second_ns / 4);
    }
}

static void look_at_stalled_node(void *argument)
{
    struct story *story = argument;
    struct open_file *disk = handoff_create(story->w, WRITER, DISK);
    struct attributes size = {.stat.st_size = DISK_BLOCKS * BLOCK_BYTES};
    CHECK(operation_set_attributes(volume_of(story, WRITER), handoff_stat(story->w, WRITER, DISK),
                                   &size, SET_SIZE, &size) == 0);
    struct open_file *note = handoff_create(story->w, WRITER, NOTE);
    CHECK(operation_write(volume_of(story, WRITER), note, 0, "note", 4) == 4);
    handoff_close(story->w, WRITER, note);
    story->file_count = MORE_FILES + (unsigned)below(story, 200);
    for (unsigned name = MORE_FILES; name < story->file_count; name++)
        handoff_close(story->w, WRITER, handoff_create(story->w, WRITER, name));
    bool is_committed = below(story, 4) != 0;
    CHECK(!is_committed || operation_sync_volume(volume_of(story, WRITER)) == 0);
    write_block(story, WRITER, disk, 1);
    stall_writer(story);
    if (below(story, 2) == 0)
        report_stall(story, 1);
    start(story, list_directory);
    handoff_sleep(story->w, second_ns / 2);
    report_stall(story, 2);
    bool waits = lock_table_oldest_request_ns(volume_of(story, LOOKER)->locks) != UINT64_MAX;
    if (is_committed)
        expect(story, story->running_count == 0 && !waits, "a listing waits for a stalled node");
    else
        expect(story, story->running_count > 0 && waits, "a listing shows what a crash can undo");
    resume_writer(story);
    wait_for_all(story);
    handoff_close(story->w, WRITER, disk);
}

const char *look_story_stalled_node(uint64_t seed)
{
    return play(seed, look_at_stalled_node);
}

// --- a stalled writer that lacks a block ---------------------------------------------------------

static void read_label(void *argument)
{
    struct story *story = argument;
    uint64_t label = 0;
    CHECK(operation_get_xattr(volume_of(story, LOOKER), story->disk, attribute, &label,
                              sizeof(label)) == sizeof(label));
    story->running_count--;
}

static void look_at_evicted_inode(void *argument)
{
    struct story *story = argument;
    struct open_file *file = handoff_create(story->w, WRITER, DISK);
    struct volume *writer = volume_of(story, WRITER);
    story->disk = handoff_stat(story->w, WRITER, DISK);
    set_label(story, WRITER, 1);
    CHECK(operation_sync_volume(writer) == 0);
    handoff_sleep(story->w, 30 * second_ns);
    cache_drop_lock(writer->cache, lock_name_inode(story->disk));
    stall_writer(story);
    start(story, read_label);
    report_stall(story, 4);
    expect(story, lock_table_oldest_request_ns(volume_of(story, LOOKER)->locks) != UINT64_MAX,
           "a look waits for a stalled node without a countdown");
    resume_writer(story);
    wait_for_all(story);
    handoff_close(story->w, WRITER, file);
}

const char *look_story_evicted_inode(uint64_t seed)
{
    return play(seed, look_at_evicted_inode);
}

// --- a multi-writer file -------------------------------------------------------------------------

static void resume_later(void *argument)
{
    struct story *story = argument;
    handoff_sleep(story->w, 40 * second_ns);
    resume_writer(story);
    story->running_count--;
}

static void write_beside_stalled_node(void *argument)
{
    struct story *story = argument;
    struct open_file *files[HANDOFF_NODES] = {[WRITER] = handoff_create(story->w, WRITER, DISK)};
    story->disk = handoff_stat(story->w, WRITER, DISK);
    for (uint64_t block = 0; block < DISK_BLOCKS; block++)
        write_block(story, WRITER, files[WRITER], block);
    files[THIRD] = handoff_open(story->w, THIRD, DISK, O_RDWR);
    for (unsigned step = 0; step < STEPS; step++) {
        unsigned node = step % 2 == 0 ? WRITER : THIRD;
        write_block(story, node, files[node], below(story, DISK_BLOCKS));
        handoff_sleep(story->w, second_ns / 8 + below(story, second_ns / 8));
    }
    struct attributes before = attributes_on(story, THIRD, story->disk);
    stall_writer(story);
    start(story, resume_later);
    for (unsigned step = 0; step < 30; step++) {
        uint64_t begin_ns = story->w->world.now_ns;
        write_block(story, THIRD, files[THIRD], below(story, DISK_BLOCKS));
        expect(story, story->w->world.now_ns - begin_ns < 100 * HANDOFF_MS,
               "a writer waited for a stalled one");
        handoff_sleep(story->w, second_ns);
    }
    for (unsigned node = 0; node < HANDOFF_NODES; node++) {
        time_t seconds = attributes_on(story, node, story->disk).stat.st_mtim.tv_sec;
        expect(story, seconds >= before.stat.st_mtim.tv_sec + 20,
               "the time of a write is not seen");
    }
    wait_for_all(story);
    if (below(story, 2) == 0)
        set_label(story, (unsigned)below(story, HANDOFF_NODES), 1);
    handoff_close(story->w, THIRD, files[THIRD]);
    handoff_close(story->w, WRITER, files[WRITER]);
    time_t stored = attributes_on(story, LOOKER, story->disk).stat.st_mtim.tv_sec;
    expect(story, stored >= before.stat.st_mtim.tv_sec + 28,
           "the time was not stored at the close");
}

const char *look_story_multi_writer(uint64_t seed)
{
    return play(seed, write_beside_stalled_node);
}

// SPDX-License-Identifier: Apache-2.0
// One object of JSON, with the members of the verb export-create, and the claim.
#include "fs/export/export_state.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "fs/export/export_json.h"
#include "fs/files/receipts.h"
#include "fs/protocol/run_lock.h"

enum { STATE_BYTES_MAX = 32768, RING_OFFSET = 128 << 10 };

#define STATE_SUFFIX    ".export"
#define RECEIPTS_SUFFIX ".receipts"

// The file of the receipts. The ring begins at a page of any size.
struct receipts_file {
    struct receipts table;
    uint8_t unused[RING_OFFSET - sizeof(struct receipts)];
    struct receipt_ring ring;
};

static void path_of(const uint8_t run_id[16], uint64_t inode, const char *ending,
                    char path[RUN_PATH_BYTES])
{
    char suffix[40];
    snprintf(suffix, sizeof(suffix), ".%llu%s", (unsigned long long)inode, ending);
    run_path(run_id, suffix, path);
}

static void add_claim(struct json_object *state, const struct disk_claim *claim)
{
    char id[33];
    for (int i = 0; i < 16; i++)
        snprintf(id + 2 * i, 3, "%02x", claim->export_id[i]);
    json_add_text(state, "claim_export", id);
    json_add_number(state, "claim_generation", claim->generation);
    json_add_number(state, "claim_node_id", claim->node_id);
}

static void add_block(struct json_object *state, const struct export_options *options)
{
    json_add_number(state, "block_kind", options->block_kind);
    json_add_number(state, "block_number", options->block_number);
    json_add_number(state, "block_tag", options->block_tag);
    json_add_number(state, "writer_pid", (uint64_t)options->writer.pid);
    json_add_number(state, "writer_start", options->writer.start_ticks);
    json_add_number(state, "writer_uses_locks", options->writer_uses_locks);
}

// An inode and its generation for each.
static void add_parents(struct json_object *state, const struct export_parents *parents)
{
    struct json_object *numbers = json_add_array(state, "parents");
    for (unsigned i = 0; i < parents->count; i++) {
        json_object_array_add(numbers, json_object_new_uint64(parents->each[i].inode));
        json_object_array_add(numbers, json_object_new_uint64(parents->each[i].generation));
    }
}

// In one write, padded to the old length: a worker that is killed here leaves the old state or the
// new one, and never an empty file.
static int overwrite(const char *path, const char *text)
{
    struct stat found;
    CLEANUP_CLOSE int file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (file < 0 || fstat(file, &found) != 0)
        return -errno;
    char *padded;
    int length = asprintf(&padded, "%-*s", (int)found.st_size, text);
    if (length < 0)
        return -ENOMEM;
    bool is_written = write(file, padded, (size_t)length) == length;
    free(padded);
    return is_written ? 0 : -EIO;
}

int export_state_save(const uint8_t run_id[16], const struct export_options *options,
                      const struct disk_claim *claim)
{
    char path[RUN_PATH_BYTES];
    path_of(run_id, export_key(options), STATE_SUFFIX, path);
    struct json_object *state = json_object_new_object();
    status_export_add_options(state, options);
    add_claim(state, claim);
    if (export_has_block_device(options))
        add_block(state, options);
    json_add_number(state, "inode_generation", options->inode_generation);
    if (options->own_key != 0)
        json_add_number(state, "own_key", options->own_key);
    if (options->parents.count > 0)
        add_parents(state, &options->parents);
    const char *text = json_record_encode(state, JSON_C_TO_STRING_PLAIN, NULL);
    int result = text != NULL ? overwrite(path, text) : -EBADMSG;
    json_object_put(state);
    if (result != 0)
        unlink(path);
    return result;
}

void export_state_remove(const uint8_t run_id[16], uint64_t inode)
{
    char path[RUN_PATH_BYTES];
    path_of(run_id, inode, STATE_SUFFIX, path);
    unlink(path);
    path_of(run_id, inode, RECEIPTS_SUFFIX, path);
    unlink(path);
}

int export_state_map_receipts(const uint8_t run_id[16], uint64_t inode, struct receipts **receipts)
{
    char path[RUN_PATH_BYTES];
    path_of(run_id, inode, RECEIPTS_SUFFIX, path);
    CLEANUP_CLOSE int file = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    // Allocated now: where the folder is full a store into the mapping would be a SIGBUS. Only
    // the kernel stores notes, and it allocates their pages when it gets offers.
    if (file < 0 || fallocate(file, 0, 0, sizeof(struct receipts)) != 0 ||
        fallocate(file, 0, RING_OFFSET, offsetof(struct receipt_ring, all)) != 0 ||
        ftruncate(file, sizeof(struct receipts_file)) != 0)
        return -errno;
    void *mapped =
        mmap(NULL, sizeof(struct receipts_file), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED)
        return -errno;
    *receipts = mapped;
    return 0;
}

void export_state_unmap_receipts(struct receipts *receipts)
{
    if (receipts != NULL)
        munmap(receipts, sizeof(struct receipts_file));
}

struct receipt_ring *export_state_ring_of(struct receipts *receipts)
{
    return receipts != NULL ? &((struct receipts_file *)receipts)->ring : NULL;
}

static bool take_claim(struct json_object *state, struct disk_claim *claim)
{
    struct json_object *id, *generation, *node_id;
    if (!json_object_object_get_ex(state, "claim_export", &id) ||
        !json_object_object_get_ex(state, "claim_generation", &generation) ||
        !json_object_object_get_ex(state, "claim_node_id", &node_id) ||
        json_object_get_string_len(id) != 32)
        return false;
    for (int i = 0; i < 16; i++) {
        unsigned byte;
        if (sscanf(json_object_get_string(id) + 2 * i, "%2x", &byte) != 1)
            return false;
        claim->export_id[i] = (uint8_t)byte;
    }
    claim->generation = json_object_get_uint64(generation);
    claim->node_id = (uint32_t)json_object_get_uint64(node_id);
    return true;
}

static void take_block(struct json_object *state, struct export_options *options)
{
    bool is_direct = json_number(state, "block_kind") == BLOCKDEV_DIRECT;
    options->block_kind = is_direct ? BLOCKDEV_DIRECT : BLOCKDEV_UBLK;
    options->block_number = (uint32_t)json_number(state, "block_number");
    options->block_tag = (uint32_t)json_number(state, "block_tag");
    options->writer.pid = (pid_t)json_number(state, "writer_pid");
    options->writer.start_ticks = json_number(state, "writer_start");
    options->writer_uses_locks = json_number(state, "writer_uses_locks") != 0;
}

static void take_parents(struct json_object *state, struct export_parents *parents)
{
    struct json_object *numbers = json_object_object_get(state, "parents");
    size_t count =
        json_object_is_type(numbers, json_type_array) ? json_object_array_length(numbers) / 2 : 0;
    for (size_t i = 0; i < count && i < VHD_CHAIN_MAX - 1; i++, parents->count++) {
        parents->each[i].inode = json_object_get_uint64(json_object_array_get_idx(numbers, 2 * i));
        parents->each[i].generation =
            json_object_get_uint64(json_object_array_get_idx(numbers, 2 * i + 1));
    }
}

static bool load(const char *path, struct export_options *options, struct disk_claim *claim)
{
    char text[STATE_BYTES_MAX];
    const char *why;
    CLEANUP_CLOSE int file = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    ssize_t got = file >= 0 ? read(file, text, sizeof(text) - 1) : -1;
    if (got <= 0)
        return false;
    text[got] = '\0';
    struct json_object *state = json_tokener_parse(text);
    bool is_good = json_object_is_type(state, json_type_object) &&
                   status_export_take_options(state, options, &why) && take_claim(state, claim);
    if (is_good && export_has_block_device(options))
        take_block(state, options);
    if (is_good) {
        options->own_key = json_number(state, "own_key");
        options->has_standby = json_flag(state, "has_standby");
        take_parents(state, &options->parents);
    }
    json_object_put(state);
    return is_good;
}

// Their names first: who is called may add and remove files.
void export_state_visit(const uint8_t run_id[16],
                        void (*found)(void *context, const struct export_options *options,
                                      const struct disk_claim *claim),
                        void *context)
{
    char pattern[RUN_PATH_BYTES];
    glob_t paths = {.gl_pathc = 0};
    run_path(run_id, ".*" STATE_SUFFIX, pattern);
    glob(pattern, GLOB_NOSORT, NULL, &paths);
    for (size_t i = 0; i < paths.gl_pathc; i++) {
        struct export_options options;
        struct disk_claim claim;
        if (load(paths.gl_pathv[i], &options, &claim))
            found(context, &options, &claim);
        else
            unlink(paths.gl_pathv[i]);
    }
    globfree(&paths);
}

// The file of the receipts is made before the disk is taken, and the state is saved afterwards.
struct json_object *export_state_list_inodes(const uint8_t run_id[16])
{
    char pattern[RUN_PATH_BYTES];
    glob_t paths = {.gl_pathc = 0};
    run_path(run_id, ".[0-9]*{" STATE_SUFFIX "," RECEIPTS_SUFFIX "}", pattern);
    int result = glob(pattern, GLOB_NOSORT | GLOB_BRACE | GLOB_ERR, NULL, &paths);
    struct json_object *inodes =
        result == 0 || result == GLOB_NOMATCH ? json_object_new_array() : NULL;
    for (size_t i = 0; inodes != NULL && i < paths.gl_pathc; i++) {
        const char *number = strchr(strrchr(paths.gl_pathv[i], '/'), '.') + 1;
        json_object_array_add(inodes, json_object_new_uint64(strtoull(number, NULL, 10)));
    }
    globfree(&paths);
    return inodes;
}

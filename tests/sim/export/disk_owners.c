// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/export/disk_owners.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/error.h"
#include "base/random.h"
#include "fs/files/open_file.h"
#include "fs/operations/operation.h"
#include "tests/sim/node/ring2_node.h"

enum { NODES = 3, STEPS = 60, BLOCK = 4096, DISK_BYTES = 136 << 20, IMAGE_NUMBER = 1 << 20 };

struct party {
    struct volume *volume;
    struct open_file *writer;     // opened when the file was nobody's disk; NULL: closed
    struct open_file *disk;       // served by this node; NULL: not
    struct disk_claim remembered; // as a worker leaves it behind; node_id 0: nothing
    struct claim_wish arrival;    // of a machine whose memory it has; `after` 0: there is none
};

struct owners {
    struct world world;
    struct ring2_node nodes[NODES];
    struct random random;
    char *failure;
    uint64_t inode;
    uint64_t image; // an inode that may be cloned onto the disk; its number is IMAGE_NUMBER
    struct party parties[NODES];
    struct disk_claim claim; // the true one
    bool is_offered;
    uint8_t tickets;
    uint64_t number; // written last
    uint8_t *block;
};

static bool fails(struct owners *owners, unsigned node, const char *what)
{
    snprintf(owners->failure, DISK_OWNERS_FAILURE_BYTES, "node %u: %s", node + 1, what);
    return false;
}

// --- who writes ----------------------------------------------------------------------------------

static ssize_t write_number(struct owners *owners, struct party *party, struct open_file *file)
{
    uint64_t number = owners->number + 1;
    memset(owners->block, 0, BLOCK);
    memcpy(owners->block, &number, sizeof(number));
    ssize_t written = operation_write(party->volume, file, 0, owners->block, BLOCK);
    if (written == BLOCK)
        owners->number = number;
    return written;
}

static bool write_as_other(struct owners *owners, unsigned node)
{
    struct party *party = &owners->parties[node];
    if (party->writer == NULL)
        return true;
    ssize_t written = write_number(owners, party, party->writer);
    if (owners->claim.node_id != 0 && written != -EBUSY)
        return fails(owners, node, "wrote to a disk that is not its own");
    if (owners->claim.node_id == 0 && written != BLOCK)
        return fails(owners, node, "could not write to a file that is nobody's disk");
    return true;
}

static bool clone_as_other(struct owners *owners, unsigned node)
{
    struct party *party = &owners->parties[node];
    if (party->writer == NULL)
        return true;
    int result = operation_clone(party->volume, owners->image, party->writer);
    if (result == 0)
        owners->number = IMAGE_NUMBER;
    return result == (owners->claim.node_id != 0 ? -EBUSY : 0) ||
           fails(owners, node,
                 "a clone onto a disk was answered as if it were somebody else's, or nobody's");
}

static bool write_as_owner(struct owners *owners, unsigned node)
{
    struct party *party = &owners->parties[node];
    if (party->disk == NULL)
        return true;
    return write_number(owners, party, party->disk) == BLOCK ||
           fails(owners, node, "could not write to its own disk");
}

static bool read_anywhere(struct owners *owners, unsigned node)
{
    struct party *party = &owners->parties[node];
    struct open_file *file;
    uint64_t number = 0;
    CHECK(operation_open(party->volume, owners->inode, O_RDONLY, &file) == 0);
    CHECK(operation_read(party->volume, file, 0, owners->block, BLOCK) == BLOCK);
    CHECK(operation_release(party->volume, file) == 0);
    memcpy(&number, owners->block, sizeof(number));
    return number == owners->number || fails(owners, node, "reads something else than was written");
}

// --- who has it ----------------------------------------------------------------------------------

static bool is_served(const struct owners *owners)
{
    for (unsigned i = 0; i < NODES; i++) {
        if (owners->parties[i].disk != NULL)
            return true;
    }
    return false;
}

static bool is_remembered(const struct owners *owners, const struct party *party)
{
    return !owners->is_offered && party->remembered.node_id != 0 &&
           party->remembered.node_id == owners->claim.node_id &&
           party->remembered.generation == owners->claim.generation;
}

static void close_writer(struct party *party)
{
    if (party->writer == NULL)
        return;
    operation_note_closed(party->volume, party->writer, false);
    CHECK(operation_release(party->volume, party->writer) == 0);
    party->writer = NULL;
}

static bool claim(struct owners *owners, unsigned node, bool resumes, bool is_forced)
{
    struct party *party = &owners->parties[node];
    struct claim_wish wish = {.claim = {.node_id = node + 1, .export_id = {++owners->tickets}},
                              .is_forced = is_forced};
    if (party->disk != NULL || (resumes && party->remembered.node_id == 0))
        return true;
    if (resumes)
        wish.claim = party->remembered;
    wish.resumes = resumes;
    close_writer(party);
    bool may = !is_served(owners) &&
               (resumes ? is_remembered(owners, party)
                        : owners->claim.node_id == 0 || owners->claim.node_id == node + 1 ||
                              is_forced || owners->is_offered);
    CHECK(operation_open(party->volume, owners->inode, O_RDONLY, &party->disk) == 0);
    int result = operation_claim(party->volume, party->disk, &wish);
    if (result == 0 && may) {
        owners->claim = wish.claim;
        owners->is_offered = false;
        return true;
    }
    if (result == 0)
        return fails(owners, node, "got a disk that is another's");
    CHECK(operation_release(party->volume, party->disk) == 0);
    party->disk = NULL;
    if (!may)
        return true;
    snprintf(owners->failure, DISK_OWNERS_FAILURE_BYTES,
             "node %u: did not get a disk that is nobody's, but %s", node + 1, error_text(result));
    return false;
}

// A worker that dies keeps the claim, one that is told to end gives it up.
static bool leave(struct owners *owners, unsigned node, bool keeps)
{
    struct party *party = &owners->parties[node];
    if (party->disk == NULL)
        return true;
    CHECK(operation_end_claim(party->disk, keeps) == 0);
    CHECK(operation_release(party->volume, party->disk) == 0);
    party->disk = NULL;
    party->remembered = owners->claim;
    if (!keeps) {
        party->remembered.node_id = 0;
        owners->claim.node_id = 0;
    }
    return true;
}

static bool open_to_write(struct owners *owners, unsigned node)
{
    struct party *party = &owners->parties[node];
    if (party->writer != NULL)
        return true;
    int result = operation_open(party->volume, owners->inode, O_RDWR, &party->writer);
    if (result == 0)
        operation_note_opened(party->volume, party->writer, false);
    else
        party->writer = NULL;
    if ((result == 0) != (owners->claim.node_id == 0))
        return fails(owners, node,
                     "an open for writing was answered as if the disk were "
                     "somebody else's");
    return true;
}

// --- a machine moves -----------------------------------------------------------------------------

// Its memory is on two nodes then. The worker may die before the offer, or before it has forgotten
// the disk.
static bool depart(struct owners *owners, unsigned node)
{
    struct party *source = &owners->parties[node];
    if (source->disk == NULL)
        return true;
    for (unsigned i = node; i < node + 2; i++) {
        owners->parties[i % NODES].arrival = (struct claim_wish){
            .claim = {.node_id = i % NODES + 1, .export_id = {++owners->tickets}},
            .after = owners->claim.generation,
        };
    }
    owners->is_offered = !random_one_in(&owners->random, 4);
    CHECK(!owners->is_offered || operation_offer_claim(source->volume, source->disk) == 0);
    return leave(owners, node, true);
}

static int expect_of_arrival(const struct owners *owners, const struct claim_wish *wish)
{
    const struct disk_claim *claim = &owners->claim;
    if (claim->node_id != 0 && claim->generation == wish->after)
        return owners->is_offered ? 0 : -EBUSY;
    return claim->node_id != 0 && !owners->is_offered &&
                   claim->export_id[0] == wish->claim.export_id[0]
               ? 0
               : -ESTALE;
}

// At any later time; a worker that dies before its answer has it asked again.
static bool arrive(struct owners *owners, unsigned node)
{
    struct party *party = &owners->parties[node];
    struct claim_wish wish = party->arrival;
    if (wish.after == 0 || party->disk != NULL)
        return true;
    int expected = expect_of_arrival(owners, &wish);
    close_writer(party);
    CHECK(operation_open(party->volume, owners->inode, O_RDONLY, &party->disk) == 0);
    int result = operation_claim(party->volume, party->disk, &wish);
    if (result != expected)
        return fails(owners, node,
                     result == 0 ? "a machine runs on a disk that was not left to it"
                                 : "a machine is not told whether its disk is its own");
    if (result != 0) {
        CHECK(operation_release(party->volume, party->disk) == 0);
        party->disk = NULL;
        return true;
    }
    owners->claim = wish.claim;
    owners->is_offered = false;
    if (random_one_in(&owners->random, 4))
        return leave(owners, node, true);
    party->arrival.after = 0;
    return true;
}

// --- a history -----------------------------------------------------------------------------------

static bool step(struct owners *owners)
{
    unsigned node = (unsigned)random_below(&owners->random, NODES);
    switch (random_below(&owners->random, 15)) {
    case 0:
        return claim(owners, node, false, false);
    case 1:
        return claim(owners, node, false, true);
    case 2:
    case 3:
        return claim(owners, node, true, false);
    case 4:
        return leave(owners, node, true);
    case 5:
        return leave(owners, node, !random_one_in(&owners->random, 2));
    case 6:
        return open_to_write(owners, node);
    case 7:
        return write_as_other(owners, node);
    case 8:
        return write_as_owner(owners, node);
    case 9:
        return clone_as_other(owners, node);
    case 10:
    case 11:
        return depart(owners, node);
    case 12:
    case 13:
        return arrive(owners, node);
    default:
        return read_anywhere(owners, node);
    }
}

static const struct credentials who = {.uid = 0};

static void make_image(struct owners *owners)
{
    struct party *party = &owners->parties[0];
    struct volume *volume = party->volume;
    struct attributes made;
    struct open_file *file;
    CHECK(operation_create(volume, volume->geometry.root_inode, "image", S_IFREG | 0600, 0, &who,
                           O_RDWR, &made, &file) == 0);
    owners->image = made.inode;
    owners->number = IMAGE_NUMBER - 1;
    CHECK(write_number(owners, party, file) == BLOCK);
    CHECK(operation_release(volume, file) == 0);
}

static void run(void *argument)
{
    struct owners *owners = argument;
    struct attributes made;
    struct volume *volume = owners->parties[0].volume;
    CHECK(operation_create(volume, volume->geometry.root_inode, "disk", S_IFREG | 0600, 0, &who, -1,
                           &made, NULL) == 0);
    owners->inode = made.inode;
    make_image(owners);
    bool is_good = open_to_write(owners, 0) && write_as_other(owners, 0);
    for (unsigned i = 0; is_good && i < STEPS; i++)
        is_good = step(owners);
    for (unsigned i = 0; is_good && i < NODES; i++) {
        leave(owners, i, false);
        close_writer(&owners->parties[i]);
    }
}

bool disk_owners_run(uint64_t seed, char failure[DISK_OWNERS_FAILURE_BYTES])
{
    struct scheduler *scheduler = scheduler_new();
    struct owners *owners = calloc(1, sizeof(*owners));
    struct sim_disk_options options = {
        .size_bytes = DISK_BYTES, .sector_bytes = 512, .latency_ns_min = 1000};
    struct ring2_geometry geometry = {
        .size_bytes = DISK_BYTES, .slot_count = NODES + 1, .journal_bytes = 8 << 20};
    CHECK(owners != NULL);
    options.latency_ns_max = 50000;
    owners->failure = failure;
    owners->block = block_buffer_new(3 * BLOCK);
    failure[0] = '\0';
    random_init(&owners->random, seed);
    world_init(&owners->world, seed, scheduler);
    struct sim_disk *disk = sim_disk_new(&owners->world, &options);
    ring2_format(&owners->world, disk, &geometry);
    CHECK(ring2_mount(owners->nodes, NODES, &owners->world, disk, false) == 0);
    for (unsigned i = 0; i < NODES; i++)
        owners->parties[i].volume = owners->nodes[i].volume;
    ring2_run(&owners->world, run, owners);
    if (failure[0] != '\0')
        return true; // files are open: nothing of the world can go on
    CHECK(ring2_unmount(owners->nodes, NODES) == 0);
    world_run(&owners->world); // frames under way find nobody
    sim_disk_free(disk);
    world_deinit(&owners->world);
    scheduler_free(scheduler);
    free(owners->block);
    free(owners);
    return false;
}

// SPDX-License-Identifier: Apache-2.0
// A fault tolerant VM with two disks, beside the clients and under all faults (rules 84 and 85).
// It gets a standby, loses it or fails over to it, and gets the next one, for as long as the run
// lasts. The disks' ownership, the order of asking for them and the output gate are the product's;
// the guest, the link and the supervisors are models.
//
//   tolerant_supervisor.c  the protocol: what the primary and the standby do
//   tolerant_link.c        checkpoints and acknowledgements between them
//   tolerant_guest.c       a guest whose memory is a counter, and its held output
//   tolerant_check.c       the world outside: what it has seen, and what must hold
#pragma once

#include "hypervisor/engine/native/devices/output_gate.h"
#include "tests/sim/cluster/workload/ring3_disk.h"

enum { DISKS = 2, BLOCKS = 6, REQUESTS_MAX = 3, ANSWERS_MAX = 8, PAGES = 32 };

// A moment in the guest's life. Each boot and each take-over begins a branch.
struct moment {
    size_t branch; // from 1; 0: none
    uint64_t count;
};

// A write, or a hole. Serials rise over all branches.
struct request {
    unsigned disk, block;
    uint64_t serial;
    bool is_hole;
    bool is_cached; // the guest has seen it complete at once
    struct moment issued;
};

// What a checkpoint carries.
struct memory {
    struct moment now;
    struct request written[DISKS][BLOCKS]; // the last that was executed
    struct request open[REQUESTS_MAX];     // the oldest first
    unsigned open_count;
    struct request flushing;         // the cached write that a flush has followed, if any
    uint64_t pages[PAGES], page_sum; // a checkpoint carries only the dirty pages
};

struct message {
    uint64_t epoch; // 0: none
    uint64_t arrives_ns;
    struct memory memory; // of a checkpoint
    uint32_t dirty;
};

// One side's end of the link.
struct link_end {
    struct copy *peer; // NULL: it has closed its end
    struct ring3_machine *peer_host;
    struct message incoming;
    bool is_deaf; // whatever the network does
    uint64_t heard_ns, timeout_ns;
};

enum role {
    ROLE_ALONE,    // or getting a standby
    ROLE_READY,    // the primary of a standby that has a checkpoint
    ROLE_DECIDING, // either side: it asks the disks
    ROLE_STANDBY,
};

// The VM's processes and exports on one host. They outlive workers, and end with the power.
struct copy {
    struct tolerant *vm;
    bool is_there;
    bool is_killed; // its supervisor
    bool is_beaten; // the other copy has won the disks, whether this one knows it or not
    enum role role;
    struct copy *partner; // of the present pair; NULL: none, or it has ended
    struct link_end link;
    struct ring3_disk disks[DISKS];
    uint64_t generations[DISKS], ticket; // that it asks with
    bool has_standby;                    // that it renews with

    struct memory memory;
    bool guest_runs;
    unsigned guest_coroutines;
    bool writes_through, is_writing_back;
    bool caches;                 // its standby is of a release that takes write caches
    uint32_t dirty, unconfirmed; // pages: since the last checkpoint; of that
    uint64_t last_standby;       // the ticket of the one that lacks only these pages; 0: none
    struct output_gate gate;
    uint64_t request_stamps[REQUESTS_MAX];
    struct {
        struct moment given;
        struct request flushed; // what it tells the client is durable
        uint64_t stamp;
    } answers[ANSWERS_MAX];
    unsigned answer_count;
};

struct tolerant {
    struct ring3 *ring3;
    uint64_t inodes[DISKS];
    uint64_t serials, tickets;
    bool may_be_off, is_done;
    struct copy copies[RING3_MACHINES_MAX];
    struct kept_pages {
        uint64_t ticket, pages[PAGES];
    } kept[RING3_MACHINES_MAX]; // of each host's last standby

    struct moment *forks; // where each branch began; the last branch is the one that runs
    size_t branch_count;
    struct moment seen; // the newest that has had an effect outside
    struct {
        uint64_t durable, hole; // serials: of the last write that must survive; of the last hole
    } blocks[DISKS][BLOCKS];
};

// --- tolerant_supervisor.c -----------------------------------------------------------------------

uint64_t tolerant_draw(const struct tolerant *vm, uint64_t bound);
// For up to so long, and while its host stands still.
void tolerant_rest(const struct copy *copy, uint64_t ms_max);
bool tolerant_lives(const struct copy *copy);
void tolerant_trace(const struct copy *copy, const char *what);

// --- tolerant_link.c -----------------------------------------------------------------------------

void link_connect(struct copy *primary, struct copy *standby);
// Replaces what is still on its way. A checkpoint is the sender's memory.
void link_send(struct copy *from, uint64_t epoch);
// False: nothing has arrived.
bool link_receive(struct copy *copy, struct message *message);
// The other side has closed it, or has been silent for too long.
bool link_is_lost(const struct copy *copy);
void link_close(struct copy *copy);

// --- tolerant_guest.c ----------------------------------------------------------------------------

// From the copy's memory, with nothing held.
void guest_start(struct copy *copy);
// What is held is lost. Waits for the request that the daemon has.
void guest_stop(struct copy *copy);
// Returns when no write is in flight that will complete before it is durable.
void guest_write_through(struct copy *copy);
// Ends an epoch, and returns its number. All later output is held.
uint64_t guest_end_epoch(struct copy *copy);
void guest_release(struct copy *copy, uint64_t epoch);
bool guest_has_cached_writes(const struct copy *copy);
// Holds nothing any more.
void guest_go_alone(struct copy *copy);

// --- tolerant_check.c ----------------------------------------------------------------------------

// The copy's guest is about to run: with new memory from what the disks hold, or from its
// checkpoint. Each reads the disks. False: the copy has ended meanwhile.
bool check_boot(struct copy *copy);
bool check_take_over(struct copy *copy);
void check_runs_alone(const struct copy *copy);
// Something that the guest did at that moment leaves its host.
void check_output(const struct copy *copy, struct moment moment);
void check_request_leaves(const struct copy *copy, const struct request *request);
// The write must survive from now on.
void check_promise(struct tolerant *vm, const struct request *request);
// The copy has lost its power or its supervisor: notes whether the VM may be lost with it.
void check_death(const struct copy *copy);

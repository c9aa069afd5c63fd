// SPDX-License-Identifier: Apache-2.0
// All that the supervisor and the management know of what runs a guest.
//
//   supervisor ── begin ─► a life ── orders ─► its process ─► guest
//              ◄─ reports ─────────────────────┘
//
// The supervisor keeps the VM's lock, its exports and tap devices, vm.json, the NVRAM files and the
// control socket, and decides where the VM runs (hypervisor/link/moving/hand_over.h). An engine
// gets what it needs in struct machine_options: the disks as vhost-user sockets, the screen as a
// frame (hypervisor/link/screen/screen_frame.h), and the NVRAM and the RTC's offset as shared
// memory.
//
// The guest may have broken out into the life's process, so no report is trusted.
#pragma once

#include <linux/virtio_balloon.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct arrival;
struct card_files;
struct card_options;
struct cpu_features;
struct departure;
struct disk_exports;
struct machine_options;
struct section_stream;
struct text;
struct vm;

// --- orders and reports
// ---------------------------------------------------------------------------

// Below 128; an engine may use the other values for itself.
enum order {
    ORDER_BUTTON = 'b',     // press the power button
    ORDER_GENERATION = 'n', // tell the guest that it has been here before
    ORDER_ANSWER = 'h',     // with REPORT_ALIVE, from the thread that serves the guest's devices
    // The supervisor counts these two in `number`.
    ORDER_PAUSE = 'p',
    ORDER_RESUME = 'r',
    ORDER_EXPECT_LOSS = 'x', // `number` 1: no REPORT_DISK_GONE until it comes with 0
    ORDER_LEND = 'l',        // `number`: bytes of its memory that the guest shall lend to the host
    ORDER_GROW = 'g',        // `number`: bytes that it shall have besides those it started with
    ORDER_ASK = 'a',         // the guest for REPORT_MEMORY of each kind
    ORDER_VCPUS = 'v',       // `number`: how many it shall have, up to the hardware's `vcpus_max`
    // `index` is a slot of the PCI bus. A disk is at the socket that was named for that slot when
    // the life began, and its enum hardware_bus is `number`. A card comes by plug_card.
    ORDER_PLUG = 'i',
    ORDER_NIC_LINK = 'u', // `number` 1: up, 0: down
    ORDER_EJECT = 'e',    // ask the guest to let go of the device; `number` 1: once more
    ORDER_KEEP = 'k',     // it may keep it after all
    ORDER_PULL = 'o',     // take the device away, whatever the guest does with it
    // A CD-ROM drive gets the medium `number` (struct machine_cdrom). `index` is the number of its
    // socket, plus MACHINE_CDROM_SOCKETS times that of the drive.
    ORDER_MEDIUM = 'd',
    ORDER_OPEN_TRAY = 'j', // ask the guest to unlock and open that of the drive `index`
    // The move is over, and the guest goes on here. `number`: for how many ms a lost standby may
    // catch up.
    ORDER_STAY = 's',
    ORDER_TPM = 'z', // the two sockets of a new swtpm come along, or none: there will be none
};

enum report {
    // Each comes once its state is there. `number` is that of the latest pause or resume that it
    // obeys, or 0. During a move, several such orders may get one report.
    REPORT_RUNS = 'R',
    REPORT_PAUSED = 'P',
    REPORT_ALIVE = 'H',
    REPORT_PANICKED = 'X',  // the guest's kernel; `number` 1: it writes a crash dump
    REPORT_WATCHDOG = 'W',  // the guest is reset, since it was silent
    REPORT_CLOCK = 'T',     // the guest has set its RTC (struct machine_clock)
    REPORT_MEMORY = 'M',    // `number` of the kind `index`, below VIRTIO_MEM_KINDS
    REPORT_VCPUS = 'V',     // ORDER_VCPUS is over, and the guest has `number`
    REPORT_DISK_GONE = 'G', // nobody serves one of its disks, or it has no space: requests wait
    REPORT_DISKS_BACK = 'B',
    // `number` 1: the disk in the slot `index` waits for space, though lunfsd may not see its
    // requests while the guest is paused. 0: it no longer does.
    REPORT_FULL = 'U',
    REPORT_NVRAM = 'N',        // the guest has changed the enum nvram_kind `index`
    REPORT_MEDIUM = 'D',       // ORDER_MEDIUM is done
    REPORT_TRAY = 'Y',         // of the drive `index`; `number`: TRAY_OPEN and TRAY_LOCKED
    REPORT_PLUGGED = 'I',      // of the slot `index`
    REPORT_REFUSED = 'F',      // the device cannot be made; standard error has said why
    REPORT_NO_ADDRESSES = 'A', // the same, because the guest would have no address space for it
    REPORT_LEFT = 'O',         // the slot is empty: the guest has let go, or it was taken away

    // `number` 1: a program of the guest has the port `index` open, 0: none has. At a boot all are
    // closed; after an arrival each is reported.
    REPORT_PORT = 'Q',
    REPORT_TPM_LOST = 'Z', // its swtpm has failed; ORDER_TPM is the answer
};

enum { TRAY_OPEN = 1, TRAY_LOCKED = 2 };

struct message {
    uint8_t what; // an order, or a report
    uint8_t index;
    uint64_t number;
};

// Kinds of what the guest tells: VIRTIO_BALLOON_S_*, memory in bytes, and how much it has lent.
enum { VIRTIO_BALLOON_LENT = VIRTIO_BALLOON_S_NR, VIRTIO_BALLOON_KINDS };
// And how much it has got besides the memory that it started with.
enum { VIRTIO_MEM_PLUGGED = VIRTIO_BALLOON_KINDS, VIRTIO_MEM_KINDS };

// --- a life
// ---------------------------------------------------------------------------------------

// A guest from its boot or arrival until it powers off, resets or leaves. The process is a child of
// whoever began it, and ends with that. SIGKILL cuts its power, and its CPU time and resident
// memory are the VM's.
struct life {
    const struct engine *engine; // NULL: there is no life, and the other members mean nothing
    pid_t process;               // -1: it is over
    int channel;                 // readable when a report waits; -1: it is not supervised
    void *own;                   // the engine's
};

enum { LIFE_RESET = 3 }; // the guest wants another one

// After SIGKILL: how long the exit of a process that `is_direct` is waited for.
enum { ENGINE_KILLED_PATIENCE_S = 3 };

// All that the process has of its parent's descriptors, but for those of its machine and what it
// prints (-1: none), and where its guest comes from.
struct life_files {
    int console;        // the machine's serial port, instead of standard input and output
    int locks[2];       // which it holds, too
    bool is_supervised; // it takes orders and sends reports
    const struct arrival *arrival; // NULL: the guest boots
};

// --- an engine
// ------------------------------------------------------------------------------------

// What not every engine has.
enum engine_ability {
    ENGINE_LINKED_CLONES,
    ENGINE_LAZY_RESTORE,
    ENGINE_MERGED_PAGES,
    ENGINE_FORCED_DETACH,
    ENGINE_TEMPORARY_VMS,
    ENGINE_PARALLEL_STREAMS,
    ENGINE_COMPRESSION,
    ENGINE_MEMORY_THROUGH_LUN,
    ENGINE_MOVES, // live migration, saving, and snapshots with memory
    ENGINE_FAULT_TOLERANCE,
    ENGINE_ABILITIES
};

// What a VM may have that costs it abilities of its engine.
struct engine_hindrance {
    const char *what;   // follows "a VM with": "an NVMe disk"
    unsigned abilities; // a bit for each that is lost
    bool (*is_in)(const struct machine_options *machine);
};

// What returns false has put one sentence into its `why`, or into the arrival's. Nothing that takes
// a life waits for the guest, except `receive`.
struct engine {
    const char *name;
    unsigned abilities; // a bit for each enum engine_ability
    bool emulates;      // the processors on a host without KVM, where no CPU baseline can fail
    // ORDER_KEEP cannot take the request back, which the guest may follow at any later time. It may
    // miss the request too, so ORDER_EJECT can be repeated.
    bool ejects_for_good;
    // A life can begin while the export of a virtio disk does not answer. Other drives need theirs.
    bool begins_without_virtio;
    const struct engine_hindrance *hindrances; // NULL, or ended by one whose `what` is NULL

    // Whether this host has what the engine needs for that machine.
    bool (*check_host)(const struct machine_options *machine, struct text *why);

    // Called through the functions below.
    void (*begin)(struct life *life, struct machine_options *machine,
                  const struct life_files *files);
    bool (*order)(const struct life *life, const struct message *order, const int *files,
                  unsigned file_count);
    void (*end)(struct life *life, const struct vm *vm);

    // ORDER_PLUG for a card. The files stay the caller's too. False: the process does not listen.
    bool (*plug_card)(const struct life *life, unsigned slot, const struct card_options *card,
                      const struct card_files *files);
    // The next report, also after the process has ended, when it may wait. False: there is none. A
    // second thread may call this while the process is not reaped, and may order a pause, a resume
    // or the power button.
    bool (*hear)(const struct life *life, struct message *report);
    // Of what waitpid has said, and after the last report: 0 the guest has switched itself off,
    // LIFE_RESET, else it went wrong. Either thread may ask once the channel has hung up.
    int (*status)(const struct life *life, int waited);
    // Whether this guest runs without KVM. Only if the engine `emulates`.
    bool (*is_emulated)(const struct life *life);
    // Whether the process has a disk's block device, whose requests fail when the export ends. It
    // gives all of them up after ORDER_EXPECT_LOSS, as soon as they are idle. NULL: it never has.
    bool (*is_direct)(const struct life *life);

    // Starts the mover, a child that migrates, saves or measures the guest as `departure` wishes,
    // and may be killed at any moment. It offers the disks only when the guest is frozen and stays
    // so until ORDER_STAY, and all of its state is loaded or durable. A guest that is
    // replicated runs on instead, and its output is held until ORDER_STAY. -1 and errno.
    pid_t (*depart)(const struct life *life, struct departure *departure,
                    const struct disk_exports *exports);
    // Whether this host has room for what arrives; before any life begins for it.
    bool (*can_receive)(struct arrival *arrival, const struct vm *vm);
    // Loads a life that began with `arrives`. True: the source has offered the disks, and the guest
    // is frozen until ORDER_STAY. For a standby it is called in a child, and returns true when the
    // link has ended and the last checkpoint is loaded.
    bool (*receive)(struct life *life, struct arrival *arrival, const struct vm *vm);
    // After arrival_end: frees what no guest should have waited for.
    void (*end_receiving)(struct life *life);
    // Serves a further connection of a migration to this host, whose first section was "stream".
    void (*serve_stream)(struct section_stream *from);
};

// The features that this host's KVM can contribute to a CPU baseline, which is the same for all
// engines. False with CODE_KVM in `why`.
bool engine_find_cpu(struct cpu_features *features, struct text *why);

// The engine that runs `machine`, and the one of a machine that names none.
const struct engine *engine_of(const struct machine_options *machine);
const struct engine *engine_default(void);

// Whether `engine` can do that with `machine`. False with one sentence in `why`, unless that is
// NULL.
bool engine_can(const struct engine *engine, const struct machine_options *machine,
                enum engine_ability ability, struct text *why);
// The same, but a bus counts only if one of the VM's disks is on it. A machine's list of buses also
// covers disks that may be attached later.
bool engine_can_with_vm(const struct engine *engine, const struct vm *vm,
                        enum engine_ability ability, struct text *why);
// What follows "cannot" in such a sentence.
const char *engine_ability_to_text(enum engine_ability ability);
// Its name in JSON.
const char *engine_ability_to_name(enum engine_ability ability);

// `life` is zeroed or has been ended. If no process can begin, `process` is -1, and errno or the
// log says why; the life is to be ended in any case.
void engine_begin(const struct engine *engine, struct life *life, struct machine_options *machine,
                  const struct life_files *files);
// Never waits. False: the process does not listen. Only ORDER_TPM has files, which stay the
// caller's.
bool engine_order(const struct life *life, enum order order, unsigned index, uint64_t number);
bool engine_order_files(const struct life *life, enum order order, const int *files,
                        unsigned file_count);
// When the process is over. `vm` is NULL for a machine without a directory.
void engine_end(struct life *life, const struct vm *vm);

static inline bool engine_is_direct(const struct life *life)
{
    return life->engine != NULL && life->engine->is_direct != NULL && life->engine->is_direct(life);
}

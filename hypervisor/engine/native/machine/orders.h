// SPDX-License-Identifier: Apache-2.0
// What a machine's keeper and its process say to each other, on a pair of sockets that keeps
// messages apart. The process is confined, and this is all that it is asked for.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum order {
    ORDER_BUTTON = 'b',     // press the power button
    ORDER_GENERATION = 'n', // tell the guest that it has been here before
    ORDER_PAUSE = 'p',
    ORDER_RESUME = 'r',
    ORDER_EXPECT_LOSS = 'x', // `number` 1: no REPORT_DISK_GONE until it comes with 0
    ORDER_LEND = 'l',        // `number`: bytes of its memory that the guest shall lend to the host
    ORDER_GROW = 'g',        // `number`: bytes that it shall have besides those it started with
    ORDER_ASK = 'a',         // the guest for REPORT_MEMORY of each kind
    // `index` is a slot of the PCI bus (hypervisor/engine/native/machine/machine.h). A disk is at
    // the socket that was named for that slot when the machine began; a card has the address
    // `number`, and its files have come before (hypervisor/engine/native/machine/nic_orders.h).
    ORDER_PLUG = 'i',
    ORDER_NIC_QUEUE = 'q',
    ORDER_NIC_LINK = 'u', // `number` 1: up, 0: down
    ORDER_EJECT = 'e',    // ask the guest to let go of the device
    ORDER_KEEP = 'k',     // it may keep it after all
    ORDER_PULL = 'o',     // take the device away, whatever the guest does with it
    // The CD-ROM drive gets the medium `number` at its socket `index` (struct machine_cdrom).
    ORDER_MEDIUM = 'd',
    ORDER_OPEN_TRAY = 'j', // ask the guest to unlock and open it
    // hypervisor/engine/native/machine/machine_move.h. The mover's socket comes along, and dirty
    // pages if it leaves, or its base if a linked clone arrives.
    ORDER_MOVE = 'm',
    ORDER_STAY = 's',
    ORDER_TPM = 'z',      // the two sockets of a new swtpm come along, or none: there will be none
    ORDER_COMPLETE = 'c', // the last of its memory has come
};

enum report {
    // Each comes once its state is there.
    REPORT_RUNS = 'R',
    REPORT_PAUSED = 'P',
    REPORT_PANICKED = 'X', // the guest's kernel, of which nothing is expected any more
    REPORT_WATCHDOG = 'W', // the guest is reset, since it was silent
    REPORT_CLOCK =
        'T', // the guest has set its RTC (hypervisor/engine/native/machine/machine_clock.h)
    REPORT_MEMORY =
        'M', // `number` of the kind `index`: virtio_balloon.h and virtio_mem.h have them
    REPORT_DISK_GONE = 'G', // nobody serves one of its disks, or it has no space: requests wait
    REPORT_DISKS_BACK = 'B',
    REPORT_NVRAM = 'N',   // the guest has changed the enum nvram_kind `index`
    REPORT_MEDIUM = 'D',  // ORDER_MEDIUM is done
    REPORT_TRAY = 'Y',    // `number`: TRAY_OPEN and TRAY_LOCKED
    REPORT_PLUGGED = 'I', // of the slot `index`
    REPORT_REFUSED = 'F', // the device cannot be made; standard error has said why
    REPORT_LEFT = 'O',    // the slot is empty: the guest has let go, or it was taken away

    REPORT_TPM_LOST = 'Z', // its swtpm has failed; ORDER_TPM is the answer
};

enum { TRAY_OPEN = 1, TRAY_LOCKED = 2 };

struct message {
    uint8_t what; // an order, or a report
    uint8_t index;
    uint64_t number;
};

enum { MESSAGE_FILES_MAX = 2 };

// Never waits. False: nobody hears it.
bool message_send(int channel, const struct message *message);
bool message_send_files(int channel, const struct message *message, const int *files,
                        unsigned file_count);
// False: there is none, or nobody will say anything any more.
bool message_receive(int channel, struct message *message);
// The same with what comes along, the caller's; -1: nothing does.
bool message_receive_files(int channel, struct message *message, int files[MESSAGE_FILES_MAX]);

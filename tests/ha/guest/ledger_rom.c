// SPDX-License-Identifier: Apache-2.0
// The ledger guest (writer.h) as a ROM, with an entry every PAUSE_MS. It obeys the power button,
// and these keys on the serial port: o powers off, p panics, w hangs with the watchdog on.
#include "tests/ha/guest/board.h"
#include "tests/ha/guest/writer.h"
#include "tests/payload/payload.h"

#ifndef PAUSE_MS
#define PAUSE_MS 500
#endif

void writer_rest(void)
{
    board_rest();
    uint8_t key = board_read_serial();
    if (key == 'o')
        board_power_off();
    if (key == 'p')
        board_panic();
    if (key == 'w')
        board_starve_watchdog();
}

void payload_main(void)
{
    board_start(PAUSE_MS);
    say("started\n");
    virtio_scan();
    writer_run((uint32_t)__builtin_ia32_rdtsc());
}

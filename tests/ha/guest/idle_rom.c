// SPDX-License-Identifier: Apache-2.0
// A guest for tests that need only a running VM. It says "guest ready" on the serial port, echoes
// that port, obeys the power button, and leaves its disks alone.
#include "tests/ha/guest/board.h"
#include "tests/payload/payload.h"

enum { TICK_MS = 200, FILLED_FIRST = 16 << 20, FILLED_BYTES = 16 << 20 };

void payload_main(void)
{
    // A migration skips pages of zeros. With these it takes a known time.
    for (unsigned offset = 0; offset < FILLED_BYTES; offset += PAGE)
        ((volatile uint8_t *)FILLED_FIRST)[offset] = 1;
    board_start(TICK_MS);
    say("guest ready\r\n");
    for (;; board_rest()) {
        for (uint8_t byte; (byte = board_read_serial()) != 0;)
            board_write_serial(byte);
    }
}

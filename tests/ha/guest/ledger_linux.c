// SPDX-License-Identifier: Apache-2.0
// The ledger guest (writer.h) as a program of tests/linux: ledger DISK, with the serial port as its
// input and output. The key o ends it.
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tests/ha/guest/writer.h"

#ifndef PAUSE_MS
#define PAUSE_MS 500
#endif

static int disk;

static void check(ssize_t bytes)
{
    if (bytes == LEDGER_SECTOR_BYTES)
        return;
    writer_print("error: a request has failed\n");
    writer_hang();
}

void writer_read(uint64_t position, void *sector)
{
    check(pread(disk, sector, LEDGER_SECTOR_BYTES, (off_t)position * LEDGER_SECTOR_BYTES));
}

void writer_write(uint64_t position, const void *sector)
{
    check(pwrite(disk, sector, LEDGER_SECTOR_BYTES, (off_t)position * LEDGER_SECTOR_BYTES));
}

void writer_print(const char *text)
{
    (void)fputs(text, stdout);
}

void writer_rest(void)
{
    char key;
    if (poll(&(struct pollfd){STDIN_FILENO, POLLIN, 0}, 1, PAUSE_MS) > 0 &&
        read(STDIN_FILENO, &key, 1) == 1 && key == 'o')
        _exit(EXIT_SUCCESS);
}

void writer_hang(void)
{
    for (;;)
        pause();
}

int main(int argc, char **argv)
{
    disk = open(argv[argc - 1], O_RDWR | O_DIRECT | O_DSYNC | O_CLOEXEC);
    writer_print("started\n");
    writer_run((uint32_t)__builtin_ia32_rdtsc());
}

// SPDX-License-Identifier: Apache-2.0
// The checker for the ledger guest (guest/ledger.h), and the witness of what that acknowledges.
//
//   ledger follow                   prints "VM TIME LINE" for each console line of each VM on this
//                                   host, until it is killed; TIME is its monotonic clock in ms.
//                                   A symbolic link console.key beside a console is a key to send
//   ledger verify DISK [REGION NAME COUNT]...
//                                   checks that no two boots overlapped, and that each of these
//                                   acknowledged entries is there
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "tests/ha/guest/ledger.h"

enum { CONSOLES = 16, LINE_BYTES = 128, LOOK_EVERY_MS = 200, DECIMAL = 10, ALIGNMENT = 4096 };
enum { MS_PER_S = 1000, NS_PER_MS = 1000000, CHUNK_SECTORS = 256 };

// --- verify --------------------------------------------------------------------------------------

struct region {
    uint64_t boot, count, earlier;
};

static bool take_entry(struct region *region, const struct ledger_entry *entry, uint64_t position)
{
    if (position == 0)
        *region = (struct region){entry->boot, 0, entry->earlier};
    if (entry->boot == 0)
        return true;
    region->count++;
    return entry->boot == region->boot && entry->number == position + 1 &&
           region->count == position + 1 && entry->earlier == region->earlier &&
           entry->sum == entry->boot + entry->number + entry->earlier + LEDGER_SALT;
}

// Reads until a whole chunk is empty.
static bool read_region(int disk, uint64_t index, struct region *region)
{
    static _Alignas(ALIGNMENT) uint8_t chunk[CHUNK_SECTORS * LEDGER_SECTOR_BYTES];
    for (uint64_t at = 0; at < LEDGER_REGION_SECTORS && at < region->count + CHUNK_SECTORS + 1;
         at += CHUNK_SECTORS) {
        off_t offset = (off_t)((index * LEDGER_REGION_SECTORS + at) * LEDGER_SECTOR_BYTES);
        if (pread(disk, chunk, sizeof(chunk), offset) != sizeof(chunk)) {
            printf("error: cannot read boot %" PRIu64 "\n", index);
            return false;
        }
        for (uint64_t i = 0; i < CHUNK_SECTORS; i++) {
            struct ledger_entry entry;
            memcpy(&entry, chunk + i * LEDGER_SECTOR_BYTES, sizeof(entry));
            if (!take_entry(region, &entry, at + i)) {
                printf("error: entry %" PRIu64 " of boot %" PRIu64
                       " is foreign, damaged or follows a gap\n",
                       at + i + 1, index);
                return false;
            }
        }
    }
    return true;
}

static bool has_acknowledged(const struct region *regions, char **words)
{
    uint64_t index = strtoull(words[0], NULL, DECIMAL);
    if (index < LEDGER_REGIONS && regions[index].boot == strtoull(words[1], NULL, DECIMAL) &&
        regions[index].count >= strtoull(words[2], NULL, DECIMAL))
        return true;
    printf("error: the acknowledged entry %s of boot %s (%s) is lost\n", words[2], words[0],
           words[1]);
    return false;
}

static bool verify(const char *path, int word_count, char **words)
{
    static struct region regions[LEDGER_REGIONS];
    uint64_t boots = 0, entries = 0;
    int disk = open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
    for (; boots < LEDGER_REGIONS; boots++) {
        if (!read_region(disk, boots, &regions[boots]))
            return false;
        if (regions[boots].count == 0)
            break;
        entries += regions[boots].count;
        if (boots > 0 && regions[boots].earlier != regions[boots - 1].count) {
            printf("error: the VM ran twice: boot %" PRIu64 " found %" PRIu64
                   " entries of the one before, which has %" PRIu64 "\n",
                   boots, regions[boots].earlier, regions[boots - 1].count);
            return false;
        }
    }
    for (int i = 0; i + 2 < word_count; i += 3) {
        if (!has_acknowledged(regions, words + i))
            return false;
    }
    printf("%" PRIu64 " boots, %" PRIu64 " entries\n", boots, entries);
    return boots > 0;
}

// --- follow --------------------------------------------------------------------------------------

struct console {
    struct sockaddr_un address; // an empty path: unused
    char line[LINE_BYTES];
    size_t length;
};

static struct console consoles[CONSOLES];
static struct pollfd sockets[CONSOLES];

static int64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * MS_PER_S + now.tv_nsec / NS_PER_MS;
}

static void attach(const char *path)
{
    int unused = -1;
    for (int i = 0; i < CONSOLES; i++) {
        if (strcmp(consoles[i].address.sun_path, path) == 0)
            return;
        unused = sockets[i].fd < 0 ? i : unused;
    }
    if (unused < 0)
        return;
    struct console console = {.address = {.sun_family = AF_UNIX}};
    (void)snprintf(console.address.sun_path, sizeof(console.address.sun_path), "%s", path);
    int client = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (connect(client, (struct sockaddr *)&console.address, sizeof(console.address)) != 0) {
        close(client);
        return;
    }
    consoles[unused] = console;
    sockets[unused] = (struct pollfd){.fd = client, .events = POLLIN};
}

static void copy_lines(int index)
{
    struct console *console = &consoles[index];
    char bytes[ALIGNMENT];
    const char *name = console->address.sun_path + strlen("/run/lunvm/");
    ssize_t count = read(sockets[index].fd, bytes, sizeof(bytes));
    for (ssize_t i = 0; i < count; i++) {
        if (bytes[i] != '\n' && console->length < LINE_BYTES)
            console->line[console->length++] = bytes[i];
        if (bytes[i] != '\n')
            continue;
        printf("%.*s %" PRId64 " %.*s\n", (int)(strrchr(name, '-') - name), name, now_ms(),
               (int)console->length, console->line);
        console->length = 0;
    }
    (void)fflush(stdout);
    if (count <= 0) {
        close(sockets[index].fd);
        sockets[index].fd = -1;
        console->address.sun_path[0] = '\0';
    }
}

static void send_key(int index)
{
    char path[sizeof(consoles[index].address.sun_path) + sizeof(".key")], key;
    (void)snprintf(path, sizeof(path), "%s.key", consoles[index].address.sun_path);
    if (readlink(path, &key, 1) == 1 && send(sockets[index].fd, &key, 1, MSG_NOSIGNAL) == 1)
        unlink(path);
}

_Noreturn static void follow(void)
{
    for (int i = 0; i < CONSOLES; i++)
        sockets[i].fd = -1;
    for (int64_t looked_ms = 0;;) {
        glob_t found = {.gl_pathc = 0};
        if (now_ms() - looked_ms >= LOOK_EVERY_MS) {
            glob("/run/lunvm/*-*/console", 0, NULL, &found);
            for (size_t i = 0; i < found.gl_pathc; i++)
                attach(found.gl_pathv[i]);
            globfree(&found);
            looked_ms = now_ms();
        }
        poll(sockets, CONSOLES, LOOK_EVERY_MS);
        for (int i = 0; i < CONSOLES; i++) {
            if (sockets[i].fd >= 0 && sockets[i].revents != 0)
                copy_lines(i);
            if (sockets[i].fd >= 0)
                send_key(i);
        }
    }
}

int main(int argc, char **argv)
{
    if (argc == 2 && strcmp(argv[1], "follow") == 0)
        follow();
    if (argc >= 3 && argc % 3 == 0 && strcmp(argv[1], "verify") == 0)
        return verify(argv[2], argc - 3, argv + 3) ? 0 : 1;
    (void)fputs("usage: ledger follow | verify DISK [REGION NAME COUNT]...\n", stderr);
    return 2;
}

// SPDX-License-Identifier: Apache-2.0
// Runs one of lunfsd's reservation actions on a device.
//
//   reserve DEVICE register|clear|fence|drain KEY [VICTIM]
//   reserve DEVICE show       prints "reserved" or "free", then the keys, one to a line
//
// Prints the error and exits with 1 if it fails.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/block/reservation_device.h"

static int show(const struct reservation_commands *commands)
{
    struct reservation_report report;
    int result = reservation_read(commands, &report);
    if (result != 0)
        return result;
    puts(report.type != RESERVATION_TYPE_NONE ? "reserved" : "free");
    for (uint32_t i = 0; i < report.key_count; i++)
        printf("0x%llx\n", (unsigned long long)report.keys[i]);
    return 0;
}

static int run(int argc, char **argv)
{
    static const struct {
        const char *name;
        enum reservation_action action;
    } actions[] = {{"register", RESERVATION_REGISTER},
                   {"clear", RESERVATION_CLEAR},
                   {"fence", RESERVATION_SHUT_OUT},
                   {"drain", RESERVATION_DRAIN}};
    int device = open(argv[1], O_RDONLY | O_CLOEXEC);
    if (device < 0)
        return -errno;
    struct reservation_commands commands = reservation_device_commands(device);
    if (strcmp(argv[2], "show") == 0)
        return show(&commands);
    for (size_t i = 0; argc > 3 && i < sizeof(actions) / sizeof(actions[0]); i++) {
        if (strcmp(argv[2], actions[i].name) == 0)
            return reservation_act(&commands, actions[i].action, strtoull(argv[3], NULL, 0),
                                   argc > 4 ? strtoull(argv[4], NULL, 0) : 0);
    }
    return -EINVAL;
}

int main(int argc, char **argv)
{
    int result = argc >= 3 ? run(argc, argv) : -EINVAL;
    if (result != 0)
        puts(strerror(-result));
    return result != 0;
}

// SPDX-License-Identifier: Apache-2.0
// One request to an exported disk: vhost_transfer SOCKET read|write SECTOR COUNT
//
// The data comes from stdin or goes to stdout. Exit status 0; 5 if the disk answers with an I/O
// error; 1 for anything else.
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/vhost/front.h"

int main(int argc, char **argv)
{
    if (argc != 5) {
        fputs("usage: vhost_transfer SOCKET read|write SECTOR COUNT\n", stderr);
        return 2;
    }
    bool writes = strcmp(argv[2], "write") == 0;
    const struct front_request request = {writes ? VIRTIO_BLK_T_OUT : VIRTIO_BLK_T_IN,
                                          strtoull(argv[3], NULL, 0),
                                          512 * strtoull(argv[4], NULL, 0)};
    struct front *front = front_open(
        &(struct front_options){.path = argv[1], .queues = 1, .slots = 4, .buffer_bytes = 1 << 20});
    front_start(front);
    void *data = front_buffer(&front->queues[0], 0);
    bool is_copied = request.length <= front->options.buffer_bytes &&
                     (!writes || fread(data, request.length, 1, stdin) == 1);
    uint8_t status = is_copied ? front_do(&front->queues[0], &request) : VIRTIO_BLK_S_UNSUPP;
    if (status == VIRTIO_BLK_S_OK && !writes)
        is_copied = fwrite(data, request.length, 1, stdout) == 1;
    front_stop(front);
    front_close(front);
    return status == VIRTIO_BLK_S_IOERR ? EIO : status != VIRTIO_BLK_S_OK || !is_copied;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/channel/orders.h"

#include <sys/socket.h>

#include "base/host/socket_files.h"

bool message_send(int channel, const struct message *message)
{
    return message_send_files(channel, message, NULL, 0);
}

bool message_send_files(int channel, const struct message *message, const int *files,
                        unsigned file_count)
{
    const struct iovec part = {(void *)message, sizeof(*message)};
    return socket_files_send(channel, &part, 1, files, file_count, MSG_DONTWAIT);
}

bool message_receive(int channel, struct message *message)
{
    return socket_files_receive(channel, message, sizeof(*message), NULL, 0, MSG_DONTWAIT);
}

bool message_receive_files(int channel, struct message *message, int files[MESSAGE_FILES_MAX])
{
    return socket_files_receive(channel, message, sizeof(*message), files, MESSAGE_FILES_MAX,
                                MSG_DONTWAIT);
}

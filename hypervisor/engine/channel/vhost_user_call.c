// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/channel/vhost_user_call.h"

#include <sys/socket.h>

#include "base/host/socket_files.h"
#include "base/virtio/vhost_user.h"

static bool send_call(int socket, const struct vhost_user_call *call)
{
    struct vhost_user_header header = {call->request, VHOST_USER_VERSION, call->size};
    const struct iovec parts[] = {{&header, sizeof(header)}, {(void *)call->payload, call->size}};
    return socket_files_send(socket, parts, 2, call->files, call->file_count, 0);
}

// The file comes beside the first byte.
static bool receive_answer(int socket, const struct vhost_user_call *call)
{
    struct vhost_user_header header;
    return socket_files_receive(socket, &header, sizeof(header), call->answer_file,
                                call->answer_file != NULL, MSG_WAITALL) &&
           header.request == call->request && header.size == call->answer_size &&
           (call->answer_size == 0 ||
            socket_files_receive(socket, call->answer, call->answer_size, NULL, 0, MSG_WAITALL));
}

bool vhost_user_call(int socket, const struct vhost_user_call *call)
{
    return send_call(socket, call) && (call->answer == NULL || receive_answer(socket, call));
}

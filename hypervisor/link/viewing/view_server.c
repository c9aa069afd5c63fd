// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/viewing/view_server.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/screen/screen_files.h"
#include "hypervisor/link/viewing/screen_link.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/vm.h"

enum { END_0, END_1, LISTENER, INPUTS, VIEWERS, FILES = VIEWERS + 16 };
enum { IDLE_MS = 1000, RETRY_MS = 50, QUIET_RETRIES = 20 };

struct server {
    const struct view_server_config *config;
    struct pollfd files[FILES]; // a viewer's is the pidfd of its lunvm-vnc, or -1
    unsigned viewer_count;
    struct screen_files screen;
    struct screen_frame *frame;
    struct screen_link link;
    struct text link_why;
    char link_why_bytes[1024];
    bool is_over;
};

// --- the VM --------------------------------------------------------------------------------------

static void look_for_end(struct server *server, int timeout_ms)
{
    struct vm_runner runner;
    vm_find_runner(server->config->vm, &runner);
    if (!runner.is_running)
        vm_log("%s: the VM has stopped", server->config->vm->name);
    server->is_over = !runner.is_running || poll(server->files, END_1 + 1, timeout_ms) > 0;
}

static bool try_to_pass(struct server *server, const struct screen_input *input)
{
    struct screen_link *link = &server->link;
    text_init(&server->link_why, server->link_why_bytes, sizeof(server->link_why_bytes));
    if (!screen_link_is_open(link) &&
        !screen_link_open(link, server->config->vm, &server->link_why))
        return false;
    return input->kind == SCREEN_CAPTURE ? screen_link_capture(link, server->frame)
                                         : screen_link_send(link, input);
}

// A migration takes a few attempts. Later inputs wait in their socket meanwhile.
static void pass(struct server *server, const struct screen_input *input)
{
    for (unsigned count = 0; !server->is_over && !try_to_pass(server, input); count++) {
        screen_link_close(&server->link);
        if (count == QUIET_RETRIES)
            vm_log("%s; still trying", server->link_why.bytes);
        look_for_end(server, count < QUIET_RETRIES ? RETRY_MS : IDLE_MS);
    }
}

static void pass_inputs(struct server *server)
{
    enum { AT_ONCE = 64 };
    struct screen_input input;
    bool captures = false;
    for (unsigned i = 0; i < AT_ONCE && screen_receive(server->screen.inputs, &input); i++) {
        if (input.kind == SCREEN_CAPTURE)
            captures = true;
        else
            pass(server, &input);
    }
    if (captures)
        pass(server, &(struct screen_input){.kind = SCREEN_CAPTURE});
}

// --- viewers -------------------------------------------------------------------------------------

static bool admit(struct server *server, struct text *why)
{
    const struct view_server_config *config = server->config;
    CLEANUP_CLOSE int connection = accept4(config->listener, NULL, NULL, SOCK_CLOEXEC);
    for (unsigned i = VIEWERS; i < FILES && connection >= 0; i++) {
        if (server->files[i].fd >= 0)
            continue;
        server->files[i].fd =
            screen_helper_start(&server->screen, SCREEN_JOB_VNC, connection, config->password, why);
        server->viewer_count++;
        return server->files[i].fd >= 0;
    }
    return true;
}

static void dismiss(struct server *server, struct pollfd *viewer)
{
    screen_helper_stop(viewer->fd);
    viewer->fd = -1;
    server->viewer_count--;
    if (screen_link_is_open(&server->link))
        screen_link_send(&server->link, &(struct screen_input){.kind = SCREEN_RELEASE});
}

// Without viewers there is no link, and so no work on the VM's host.
static void idle(struct server *server)
{
    if (server->viewer_count > 0) {
        pass(server, &(struct screen_input){.kind = 0}); // keeps a relay from hanging up
        return;
    }
    screen_link_close(&server->link);
    look_for_end(server, 0);
}

static bool serve(struct server *server, struct text *why)
{
    struct pollfd *files = server->files;
    while (!server->is_over) {
        int count = poll(files, FILES, IDLE_MS);
        if (count == 0)
            idle(server);
        if (count <= 0)
            continue;
        if (files[END_0].revents != 0 || files[END_1].revents != 0)
            break;
        if (files[INPUTS].revents != 0)
            pass_inputs(server);
        for (unsigned i = VIEWERS; i < FILES; i++) {
            if (files[i].revents != 0 && files[INPUTS].revents == 0) // after its last keys
                dismiss(server, &files[i]);
        }
        if (files[LISTENER].revents != 0 && !admit(server, why))
            return false;
    }
    return true;
}

bool view_server_run(const struct view_server_config *config, struct text *why)
{
    struct server server = {.config = config};
    if (screen_files_open(&server.screen, why) &&
        (server.frame = screen_frame_map(server.screen.frame, true)) == NULL)
        text_fail(why, CODE_HOST_RESOURCES, "cannot map the screen's memory: %s", strerror(errno));
    const int first[VIEWERS] = {config->ends[0], config->ends[1], config->listener,
                                server.screen.inputs};
    for (unsigned i = 0; i < FILES; i++)
        server.files[i] = (struct pollfd){i < VIEWERS ? first[i] : -1, POLLIN, 0};
    bool is_done = server.frame != NULL && serve(&server, why);
    for (unsigned i = VIEWERS; i < FILES; i++) {
        if (server.files[i].fd >= 0)
            dismiss(&server, &server.files[i]);
    }
    screen_link_close(&server.link);
    screen_frame_unmap(server.frame);
    screen_files_close(&server.screen);
    return is_done;
}

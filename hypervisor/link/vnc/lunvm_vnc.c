// SPDX-License-Identifier: Apache-2.0
// lunvm-vnc: shows a VM's screen to one VNC viewer, or writes it as a PNG image. lunvm starts it
// with the descriptors of hypervisor/link/screen/screen_files.h. It is a program of its own so that
// neither the VM process nor anything that runs as root contains libvncserver or libpng.
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "hypervisor/link/screen/screen_files.h"
#include "hypervisor/link/vnc/canvas.h"
#include "hypervisor/link/vnc/vnc_sandbox.h"
#include "hypervisor/link/vnc/vnc_session.h"

static int fail(const char *what, int error)
{
    fprintf(stderr, "lunvm-vnc: %s: %s\n", what, strerror(error));
    return EXIT_FAILURE;
}

static bool write_png(const struct screen_frame *frame)
{
    struct canvas canvas = {.pixels = NULL};
    canvas_draw(&canvas, frame, true);
    return canvas_write_png(&canvas, SCREEN_FILE_OUTPUT);
}

int main(int argc, char **argv)
{
    bool is_png = argc == 2 && strcmp(argv[1], "png") == 0;
    if (!is_png && (argc != 2 || strcmp(argv[1], "vnc") != 0)) {
        fputs("lunvm-vnc: this program is started by lunvm; use `lunvm view`\n", stderr);
        return 2;
    }
    const struct screen_frame *frame = screen_frame_map(SCREEN_FILE_FRAME, false);
    if (frame == NULL)
        return fail("cannot map the screen", errno);
    close(SCREEN_FILE_FRAME);
    signal(SIGPIPE, SIG_IGN);
    int result = vnc_sandbox_enter();
    if (result != 0)
        return fail("cannot drop its privileges", -result);
    bool is_done = is_png ? write_png(frame)
                          : vnc_session_run(SCREEN_FILE_OUTPUT, frame, SCREEN_FILE_INPUTS,
                                            getenv(SCREEN_PASSWORD_VARIABLE));
    _exit(is_done ? EXIT_SUCCESS : EXIT_FAILURE); // a sanitizer's exit handler needs system calls
}

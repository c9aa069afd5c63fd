// SPDX-License-Identifier: Apache-2.0
// The descriptors behind hypervisor/link/screen/screen_frame.h, and the start of lunvm-vnc on them.
#pragma once

#include "hypervisor/link/screen/screen_frame.h"

struct text;

// What lunvm-vnc finds when it starts.
enum { SCREEN_FILE_OUTPUT = 3, SCREEN_FILE_FRAME, SCREEN_FILE_INPUTS };
#define SCREEN_PASSWORD_VARIABLE "LUNVM_VNC_PASSWORD"

struct screen_files {
    int frame, inputs;            // the writer's
    int shown_frame, sent_inputs; // the readers'; their frame is read-only
};

// The frame is empty and cannot be resized. False with one sentence in `why`; close them anyway.
bool screen_files_open(struct screen_files *files, struct text *why);
void screen_files_close(struct screen_files *files);
// Returns the frame's video memory to the host. The next capture fills it again.
void screen_files_trim(const struct screen_files *files);

// NULL with errno; EPROTO for a frame of another SCREEN_VERSION.
struct screen_frame *screen_frame_map(int file, bool is_writable);
void screen_frame_unmap(const struct screen_frame *frame); // NULL is ignored

// False with errno: EPIPE if the writer is gone, EAGAIN if it has not read for some seconds.
bool screen_send(int sent_inputs, const struct screen_input *input);
// Never waits. False if there is no input.
bool screen_receive(int inputs, struct screen_input *input);
// Asks for a capture and waits for it. False with errno as screen_send, or ETIMEDOUT.
bool screen_capture(const struct screen_frame *frame, int sent_inputs, int timeout_ms);

enum screen_job {
    SCREEN_JOB_VNC, // serve the viewer whose connection `output` is
    SCREEN_JOB_PNG, // write the frame to `output` as it is
};

// Starts lunvm-vnc. `password` may be NULL. Returns a pidfd, or -1 with one sentence in `why`.
int screen_helper_start(const struct screen_files *files, enum screen_job job, int output,
                        const char *password, struct text *why);
// Waits for its end and closes the pidfd. True if it has succeeded.
bool screen_helper_wait(int helper);
void screen_helper_stop(int helper); // the same, at once

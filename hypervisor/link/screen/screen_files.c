// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/screen/screen_files.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/pidfd.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

#define HELPER "lunvm-vnc"

enum { SEND_TIMEOUT_S = 5, CAPTURE_REPEAT_MS = 500 };

// --- descriptors ---------------------------------------------------------------------------------

// The seals keep a compromised VM process from crashing the readers with SIGBUS.
static bool open_frame(struct screen_files *files)
{
    const uint32_t version = SCREEN_VERSION;
    TEXT(path, 32);
    files->frame = memfd_create("screen", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (files->frame < 0 || ftruncate(files->frame, sizeof(struct screen_frame)) != 0 ||
        pwrite(files->frame, &version, sizeof(version), 0) != sizeof(version) ||
        fcntl(files->frame, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) != 0)
        return false;
    text_add(&path, "/proc/self/fd/%d", files->frame);
    files->shown_frame = open(path.bytes, O_RDONLY | O_CLOEXEC);
    return files->shown_frame >= 0;
}

static bool open_inputs(struct screen_files *files)
{
    const struct timeval timeout = {.tv_sec = SEND_TIMEOUT_S};
    int pair[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0)
        return false;
    files->inputs = pair[0];
    files->sent_inputs = pair[1];
    return setsockopt(pair[1], SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) == 0;
}

bool screen_files_open(struct screen_files *files, struct text *why)
{
    *files = (struct screen_files){-1, -1, -1, -1};
    if (open_frame(files) && open_inputs(files))
        return true;
    text_fail(why, CODE_HOST_RESOURCES, "cannot create the shared memory of the screen: %s",
              strerror(errno));
    return false;
}

void screen_files_close(struct screen_files *files)
{
    cleanup_close_descriptor(&files->frame);
    cleanup_close_descriptor(&files->inputs);
    cleanup_close_descriptor(&files->shown_frame);
    cleanup_close_descriptor(&files->sent_inputs);
    *files = (struct screen_files){-1, -1, -1, -1};
}

void screen_files_trim(const struct screen_files *files)
{
    fallocate(files->frame, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
              offsetof(struct screen_frame, memory), VGA_MEMORY_BYTES);
}

struct screen_frame *screen_frame_map(int file, bool is_writable)
{
    struct screen_frame *frame =
        mmap(NULL, sizeof(*frame), PROT_READ | (is_writable ? PROT_WRITE : 0), MAP_SHARED, file, 0);
    if (frame == MAP_FAILED)
        return NULL;
    if (frame->version == SCREEN_VERSION)
        return frame;
    screen_frame_unmap(frame);
    errno = EPROTO;
    return NULL;
}

void screen_frame_unmap(const struct screen_frame *frame)
{
    if (frame != NULL)
        munmap((void *)frame, sizeof(*frame));
}

// --- inputs --------------------------------------------------------------------------------------

bool screen_send(int sent_inputs, const struct screen_input *input)
{
    return TEMP_FAILURE_RETRY(send(sent_inputs, input, sizeof(*input), MSG_NOSIGNAL)) >= 0;
}

// The VM process may call recvmsg, but not recv. A short message is an input of no kind.
bool screen_receive(int inputs, struct screen_input *input)
{
    struct iovec all = {input, sizeof(*input)};
    ssize_t count =
        recvmsg(inputs, &(struct msghdr){.msg_iov = &all, .msg_iovlen = 1}, MSG_DONTWAIT);
    if (count != sizeof(*input))
        *input = (struct screen_input){.kind = 0};
    return count > 0;
}

// There is no reply to wait for, since all readers share one socket. The request is repeated
// because a VM process that resets may have taken it along.
bool screen_capture(const struct screen_frame *frame, int sent_inputs, int timeout_ms)
{
    unsigned begun = frame->begun;
    for (int ms = 0; ms < timeout_ms; ms++) {
        if (ms % CAPTURE_REPEAT_MS == 0 &&
            !screen_send(sent_inputs, &(struct screen_input){.kind = SCREEN_CAPTURE}))
            return false;
        if (poll(&(struct pollfd){sent_inputs, 0, 0}, 1, 1) > 0) {
            errno = EPIPE;
            return false;
        }
        if (screen_frame_is_newer(frame, begun))
            return true;
    }
    errno = ETIMEDOUT;
    return false;
}

// --- lunvm-vnc -----------------------------------------------------------------------------------

// Where it is installed, or beside lunvm in a build. The bare name is searched in PATH.
static void find_helper(char path[PATH_MAX])
{
    static const char *const folders[] = {"../libexec/lunvm", "."};
    char self[PATH_MAX] = "";
    const char *own = readlink("/proc/self/exe", self, sizeof(self) - 1) > 0 ? dirname(self) : NULL;
    for (size_t i = 0; own != NULL && i < sizeof(folders) / sizeof(folders[0]); i++) {
        struct text text;
        text_init(&text, path, PATH_MAX);
        text_add(&text, "%s/%s/" HELPER, own, folders[i]);
        if (access(path, X_OK) == 0)
            return;
    }
    text_copy(path, PATH_MAX, HELPER);
}

int screen_helper_start(const struct screen_files *files, enum screen_job job, int output,
                        const char *password, struct text *why)
{
    char path[PATH_MAX];
    TEXT(variable, 64);
    find_helper(path);
    if (password != NULL)
        text_add(&variable, SCREEN_PASSWORD_VARIABLE "=%s", password);
    const struct child_options options = {
        .input = CHILD_NOTHING,
        .output = CHILD_NOTHING,
        .files = {output, files->shown_frame, files->sent_inputs},
        .environment = CHILD_ARGUMENTS(password != NULL ? variable.bytes : NULL),
        .closes_files = true,
    };
    struct child helper;
    int result = child_start(&helper, CHILD_ARGUMENTS(path, job == SCREEN_JOB_PNG ? "png" : "vnc"),
                             &options);
    if (result == 0)
        return helper.ended;
    text_fail(why, CODE_PROGRAM_MISSING, "cannot run %s: %s", path, strerror(-result));
    child_release(&helper);
    return -1;
}

bool screen_helper_wait(int helper)
{
    siginfo_t end = {0};
    int result = TEMP_FAILURE_RETRY(waitid(P_PIDFD, (id_t)helper, &end, WEXITED));
    close(helper);
    return result == 0 && end.si_code == CLD_EXITED && end.si_status == 0;
}

void screen_helper_stop(int helper)
{
    pidfd_send_signal(helper, SIGKILL, NULL, 0);
    screen_helper_wait(helper);
}

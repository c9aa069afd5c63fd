// SPDX-License-Identifier: Apache-2.0
#include "fs/daemon/lun_holder.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/pidfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/block/block_device_file.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fs/format/boot_signature.h"
#include "fs/format/format_find.h"
#include "fs/format/lun_label.h"
#include "fs/probe/lun_stack.h"
#include "fs/protocol/run_lock.h"

enum {
    LUNS_MAX = FORMAT_FURTHER_LUNS_MAX + 2, // the first one, and one more while a LUN is replaced
    RETRY_MS = 100,
    BUSY_TRIES = 10, // the kernel claims a device for a moment around each discard
    ANSWER_MS = 10000,
    FIRST_LUN_ID = 0,
};

struct request {
    uint64_t add_id; // 0: keep `ids` only
    uint64_t ids[LUNS_MAX];
    uint32_t count;
    bool may_write;
    char path[PATH_MAX];
};

struct answer {
    int result;
    char why[400];
};

struct held_lun {
    uint64_t id;
    dev_t device;
    int mark;      // has the byte lock
    int exclusive; // -1 while another node on this kernel has it
    bool is_signed;
    char path[PATH_MAX];
};

struct held_luns {
    uint8_t format_id[16];
    struct log *log;
    uint32_t count;
    struct held_lun luns[LUNS_MAX];
};

// --- one device ------------------------------------------------------------------------------

// By the descriptor, because the path may name another device by now.
static int reopen(const struct held_lun *lun, int flags)
{
    char path[64];
    snprintf(path, sizeof(path), "/proc/self/fd/%d", lun->mark);
    return open(path, flags | O_CLOEXEC);
}

static int claim_device(struct held_lun *lun)
{
    int result = block_device_mark_mounted(lun->mark);
    if (result != 0)
        return result;
    for (unsigned try = 0; try < BUSY_TRIES; try++) {
        lun->exclusive = reopen(lun, O_RDONLY | O_EXCL);
        if (lun->exclusive >= 0)
            return 0;
        if (errno != EBUSY)
            return -errno;
        if (block_device_is_marked_mounted(lun->mark))
            return 0;
        poll(NULL, 0, RETRY_MS);
    }
    return -EBUSY;
}

static void explain(const struct held_lun *lun, int error, struct text *why)
{
    char name[LUN_NAME_BYTES];
    text_add(why, "%s: ", lun->path);
    if (error != -EBUSY)
        text_add(why, "%s", strerror(-error));
    else if (lun_stack_name(lun->device, name) && lun_stack_is_covered(name, why))
        text_add(why, ": use that device");
    else
        text_add(why, "the device is in use by another program or mount on this host (see lsblk "
                      "and fuser)");
}

static void release(struct held_lun *lun)
{
    if (lun->exclusive >= 0)
        close(lun->exclusive);
    if (lun->mark >= 0)
        close(lun->mark);
}

// --- all devices -----------------------------------------------------------------------------

static int hold(struct held_luns *held, uint64_t id, const char *path, struct text *why)
{
    struct stat status;
    if (stat(path, &status) != 0 || !S_ISBLK(status.st_mode))
        return 0; // nothing to hold: opening it for I/O reports what is wrong
    for (uint32_t i = 0; i < held->count; i++) {
        if (held->luns[i].device != status.st_rdev)
            continue;
        held->luns[i].id = i == 0 ? FIRST_LUN_ID : id;
        return 0;
    }
    struct held_lun lun = {.id = id, .device = status.st_rdev, .mark = -1, .exclusive = -1};
    text_copy(lun.path, sizeof(lun.path), path);
    int result = -EMFILE;
    if (held->count < LUNS_MAX) {
        lun.mark = open(path, O_RDONLY | O_CLOEXEC);
        result = lun.mark < 0 ? -errno : claim_device(&lun);
    }
    if (result == 0) {
        held->luns[held->count++] = lun;
        return 0;
    }
    explain(&lun, result, why);
    release(&lun);
    return result;
}

static void keep_only(struct held_luns *held, const struct request *request)
{
    for (uint32_t i = held->count; i-- > 1;) {
        bool is_kept = false;
        for (uint32_t k = 0; k < request->count && k < LUNS_MAX; k++)
            is_kept = is_kept || request->ids[k] == held->luns[i].id;
        if (is_kept)
            continue;
        release(&held->luns[i]);
        held->luns[i] = held->luns[--held->count];
    }
}

// True if another node still has one of them.
static bool take_over_shared(struct held_luns *held)
{
    bool is_any_shared = false;
    for (uint32_t i = 0; i < held->count; i++) {
        struct held_lun *lun = &held->luns[i];
        if (lun->exclusive < 0)
            lun->exclusive = reopen(lun, O_RDONLY | O_EXCL);
        is_any_shared = is_any_shared || lun->exclusive < 0;
    }
    return is_any_shared;
}

// --- signatures ------------------------------------------------------------------------------

// Only a device that belongs to this volume is written to, whatever the worker named.
static int refresh_signature(const struct held_luns *held, const struct held_lun *lun,
                             struct block_device *device)
{
    struct geometry geometry;
    struct lun_label label;
    bool is_first = lun->id == FIRST_LUN_ID;
    int result = is_first ? format_superblock_read_first(device, NULL, &geometry)
                          : lun_label_read(device, NULL, &label);
    if (result != 0)
        return result;
    if (memcmp(is_first ? geometry.format_id : label.format_id, held->format_id, 16) != 0)
        return -ENODEV;
    return boot_signature_refresh(device, NULL, is_first ? &geometry : NULL);
}

static int refresh_on(const struct held_luns *held, const struct held_lun *lun, unsigned flags)
{
    struct block_device *device;
    char path[64];
    snprintf(path, sizeof(path), "/proc/self/fd/%d", lun->mark);
    int result = block_device_file_open(path, flags, &device);
    if (result != 0)
        return result;
    result = refresh_signature(held, lun, device);
    block_device_close(device);
    return result;
}

static void sign_all(struct held_luns *held)
{
    for (uint32_t i = 0; i < held->count; i++) {
        struct held_lun *lun = &held->luns[i];
        // Closing a writable descriptor makes udev probe the device, so look read-only first.
        int result = lun->is_signed ? 0 : refresh_on(held, lun, BLOCK_DEVICE_READ_ONLY);
        if (result == -EROFS)
            result = refresh_on(held, lun, 0);
        if (result == -EEXIST)
            log_warning(held->log,
                        "%s may look empty to mkfs and pvcreate, because its boot area holds other "
                        "data: run lunfs protect %s",
                        lun->path, lun->path);
        lun->is_signed = result == 0 || result == -EEXIST;
    }
}

// --- the process -----------------------------------------------------------------------------

static struct sockaddr_un address_of(const uint8_t volume_id[16])
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char path[RUN_PATH_BYTES];
    run_path(volume_id, ".holder", path);
    text_copy(address.sun_path, sizeof(address.sun_path), path);
    return address;
}

static bool receive(int socket, void *message, size_t length)
{
    struct pollfd news = {.fd = socket, .events = POLLIN};
    int ready;
    do {
        ready = poll(&news, 1, ANSWER_MS);
    } while (ready < 0 && errno == EINTR);
    return ready == 1 && recv(socket, message, length, 0) == (ssize_t)length;
}

static void answer_worker(struct held_luns *held, int listener)
{
    CLEANUP_CLOSE int worker = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    struct request request;
    struct answer answer = {0};
    struct text why;
    if (worker < 0 || !receive(worker, &request, sizeof(request)))
        return;
    request.path[sizeof(request.path) - 1] = '\0';
    text_init(&why, answer.why, sizeof(answer.why));
    if (request.add_id != 0)
        answer.result = hold(held, request.add_id, request.path, &why);
    else
        keep_only(held, &request);
    send(worker, &answer, sizeof(answer), MSG_NOSIGNAL);
    if (request.may_write)
        sign_all(held);
}

static _Noreturn void serve(struct held_luns *held, int listener, pid_t parent)
{
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent)
        _exit(0);
    prctl(PR_SET_NAME, "lunfsd-holder");
    signal(SIGINT, SIG_IGN); // these are for the parent
    signal(SIGTERM, SIG_IGN);
    signal(SIGHUP, SIG_IGN);
    for (;;) {
        struct pollfd news = {.fd = listener, .events = POLLIN};
        if (poll(&news, 1, take_over_shared(held) ? RETRY_MS : -1) == 1)
            answer_worker(held, listener);
    }
}

// A descriptor or a negative errno.
static int listen_for_workers(const uint8_t volume_id[16])
{
    struct sockaddr_un address = address_of(volume_id);
    int listener = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    if (listener < 0)
        return -errno;
    unlink(address.sun_path);
    mode_t mask = umask(077);
    bool is_bound = bind(listener, (struct sockaddr *)&address, sizeof(address)) == 0;
    umask(mask);
    if (is_bound && listen(listener, LUNS_MAX) == 0)
        return listener;
    int error = errno;
    close(listener);
    return -error;
}

static int start_process(struct lun_holder *holder, struct held_luns *held,
                         const uint8_t volume_id[16])
{
    CLEANUP_CLOSE int listener = listen_for_workers(volume_id);
    if (listener < 0)
        return listener;
    pid_t parent = getpid(), child = fork();
    if (child == 0)
        serve(held, listener, parent);
    if (child < 0)
        return -errno;
    *holder = (struct lun_holder){child, pidfd_open(child, 0)};
    return 0;
}

int lun_holder_start(struct lun_holder *holder, const char *device, const struct geometry *geometry,
                     struct log *log, struct text *why)
{
    struct held_luns held = {.log = log};
    *holder = (struct lun_holder){.descriptor = -1};
    memcpy(held.format_id, geometry->format_id, sizeof(held.format_id));
    int result = hold(&held, FIRST_LUN_ID, device, why);
    if (held.count == 0)
        return result;
    result = start_process(holder, &held, geometry->uuid);
    if (result != 0)
        text_add(why, "cannot start the process that holds %s: %s", device, strerror(-result));
    release(&held.luns[0]);
    return result;
}

void lun_holder_stop(struct lun_holder *holder)
{
    if (holder->descriptor < 0)
        return;
    if (pidfd_send_signal(holder->descriptor, SIGKILL, NULL, 0) == 0)
        waitpid(holder->process, NULL, 0);
    close(holder->descriptor);
}

// --- asking it -------------------------------------------------------------------------------

// A holder that is gone, or stuck on a stalled LUN, is no reason to refuse a LUN.
static int ask(const uint8_t volume_id[16], const struct request *request, struct text *why)
{
    struct sockaddr_un address = address_of(volume_id);
    struct answer answer;
    CLEANUP_CLOSE int holder = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (holder < 0 || connect(holder, (struct sockaddr *)&address, sizeof(address)) != 0 ||
        send(holder, request, sizeof(*request), MSG_NOSIGNAL) < 0 ||
        !receive(holder, &answer, sizeof(answer)))
        return 0;
    if (answer.result != 0 && why != NULL)
        text_add(why, "%.*s", (int)sizeof(answer.why), answer.why);
    return answer.result;
}

int lun_holder_add(const uint8_t volume_id[16], uint64_t lun_id, const char *path, struct text *why)
{
    struct request request = {.add_id = lun_id};
    text_copy(request.path, sizeof(request.path), path);
    return ask(volume_id, &request, why);
}

int lun_holder_keep(const uint8_t volume_id[16], const uint64_t *lun_ids, uint32_t count,
                    bool may_write)
{
    struct request request = {.count = count < LUNS_MAX ? count : LUNS_MAX, .may_write = may_write};
    memcpy(request.ids, lun_ids, request.count * sizeof(*lun_ids));
    return ask(volume_id, &request, NULL);
}

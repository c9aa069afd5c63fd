// SPDX-License-Identifier: Apache-2.0
// Follows corosync's configuration while a volume is mounted (rule 58). A thread of its own does
// it, because reading the configuration waits for corosync, for the key file and for DNS.
//
//   thread   connect to cmap ── track reloads ── read ──┐ ... reload done ── read ──┐
//   core                                        changed ◄┘                  changed ◄┘
//
// The configuration is read after every connect, so a reload between the mount's own read and the
// first connect is not missed, and neither is a change that came with a restart of corosync.
#include <corosync/cmap.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/runtime/environment_event.h"
#include "base/text.h"
#include "fs/cluster/membership/membership_corosync.h"

enum {
    RECONNECT_MS = 500,
    READ_AGAIN_MS = 2000, // after a read that failed or left a host name unresolved
};

// What one read gave: a configuration, or the reason why there is none.
struct reading {
    struct log log; // first
    char error[256];
    int result;
    struct corosync_config config;
};

struct corosync_watch {
    struct environment_post post; // first
    struct environment *environment;
    struct log *log;
    corosync_changed *changed;
    void *context;
    pthread_t thread;
    int stop_fd;
    _Atomic(struct reading *) pending; // the post is queued while this is not NULL
    bool is_due;                       // the thread's: the configuration must be read
    char last_error[256];              // the core's: logged already
};

static void reading_free(struct reading *reading)
{
    if (reading != NULL)
        corosync_config_wipe(&reading->config);
    free(reading);
}

// --- on the core's thread --------------------------------------------------------------------

static void deliver(struct environment_post *post)
{
    struct corosync_watch *watch = (struct corosync_watch *)post;
    struct reading *reading = atomic_exchange(&watch->pending, NULL);
    CHECK(reading != NULL);
    if (reading->error[0] != '\0' && strcmp(reading->error, watch->last_error) != 0)
        log_warning(watch->log, "cannot reload corosync's configuration: %s", reading->error);
    text_copy(watch->last_error, sizeof(watch->last_error), reading->error);
    if (reading->result == 0)
        watch->changed(watch->context, &reading->config);
    reading_free(reading);
}

// --- on the watch's thread -------------------------------------------------------------------

static void note_error(struct log *log, enum log_level level, int code, const char *line)
{
    struct reading *reading = (struct reading *)log;
    (void)level, (void)code;
    text_copy(reading->error, sizeof(reading->error), line);
}

static void read_and_post(struct corosync_watch *watch)
{
    struct reading *reading = memory_new(sizeof(*reading));
    reading->log = (struct log){.level_max = LOG_LEVEL_WARNING, .write = note_error};
    reading->result = corosync_config_reread(&reading->config, &reading->log);
    watch->is_due = reading->result != 0 || reading->config.has_unresolved;
    struct reading *replaced = atomic_exchange(&watch->pending, reading);
    if (replaced == NULL)
        environment_event_post(watch->environment, &watch->post);
    reading_free(replaced);
}

// A reload that corosync rejected leaves its old key in use, whatever the key file says now.
static void reload_changed(cmap_handle_t cmap, cmap_track_handle_t track, int32_t event,
                           const char *name, struct cmap_notify_value value,
                           struct cmap_notify_value old_value, void *argument)
{
    struct corosync_watch *watch = argument;
    int32_t status = CS_OK;
    (void)track, (void)event, (void)name, (void)old_value;
    if (value.type != CMAP_VALUETYPE_UINT8 || *(const uint8_t *)value.data != 0)
        return;
    cmap_get_int32(cmap, "config.reload_status", &status);
    watch->is_due = watch->is_due || status == CS_OK;
}

// Waits for `fd` (-1: none) or for the timeout. False once the watch is to stop.
static bool wait_for(const struct corosync_watch *watch, int fd, int timeout_ms)
{
    struct pollfd fds[] = {{.fd = watch->stop_fd, .events = POLLIN}, {.fd = fd, .events = POLLIN}};
    poll(fds, 2, timeout_ms);
    return fds[0].revents == 0;
}

// Returns when corosync is gone or the watch is to stop.
static void follow(struct corosync_watch *watch, cmap_handle_t cmap)
{
    cmap_track_handle_t track;
    int fd = -1;
    if (cmap_fd_get(cmap, &fd) != CS_OK ||
        cmap_track_add(cmap, "config.reload_in_progress", CMAP_TRACK_ADD | CMAP_TRACK_MODIFY,
                       reload_changed, watch, &track) != CS_OK)
        return;
    cs_error_t result = CS_OK;
    watch->is_due = true;
    while (result == CS_OK || result == CS_ERR_TRY_AGAIN) {
        if (watch->is_due)
            read_and_post(watch);
        if (!wait_for(watch, fd, watch->is_due ? READ_AGAIN_MS : -1))
            return;
        result = cmap_dispatch(cmap, CS_DISPATCH_ALL);
    }
}

static void *run(void *argument)
{
    struct corosync_watch *watch = argument;
    do {
        cmap_handle_t cmap;
        if (cmap_initialize(&cmap) != CS_OK)
            continue;
        follow(watch, cmap);
        cmap_finalize(cmap);
    } while (wait_for(watch, -1, RECONNECT_MS));
    return NULL;
}

// --- start and stop --------------------------------------------------------------------------

// cmap_dispatch has a buffer of 1 MiB on the stack. The worker's memory is locked, so the default
// of 8 MiB would be wasted.
static int start_thread(struct corosync_watch *watch)
{
    enum { STACK_BYTES = 3 << 20 };
    pthread_attr_t attributes;
    CHECK(pthread_attr_init(&attributes) == 0);
    CHECK(pthread_attr_setstacksize(&attributes, STACK_BYTES) == 0);
    int error = pthread_create(&watch->thread, &attributes, run, watch);
    pthread_attr_destroy(&attributes);
    return -error;
}

int corosync_watch_start(struct environment *environment, struct log *log,
                         corosync_changed *changed, void *context, struct corosync_watch **out)
{
    struct corosync_watch *watch = memory_new(sizeof(*watch));
    watch->post.function = deliver;
    watch->environment = environment;
    watch->log = log;
    watch->changed = changed;
    watch->context = context;
    watch->stop_fd = eventfd(0, EFD_CLOEXEC);
    int result = watch->stop_fd < 0 ? -errno : start_thread(watch);
    if (result == 0) {
        *out = watch;
        return 0;
    }
    log_error(log, 0, "cannot start the thread that monitors corosync's configuration: %s",
              strerror(-result));
    if (watch->stop_fd >= 0)
        close(watch->stop_fd);
    free(watch);
    return result;
}

void corosync_watch_stop(struct corosync_watch *watch)
{
    CHECK(eventfd_write(watch->stop_fd, 1) == 0);
    pthread_join(watch->thread, NULL);
    environment_event_post_cancel(watch->environment, &watch->post);
    reading_free(atomic_load(&watch->pending));
    close(watch->stop_fd);
    free(watch);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/service/service.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "fs/protocol/promises/abilities.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/moving/departure.h"
#include "hypervisor/link/network.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/ha/ha_rules.h"
#include "hypervisor/manage/ha/watcher.h"
#include "hypervisor/manage/host/cpu_cluster.h"
#include "hypervisor/manage/records/record_folder.h"
#include "hypervisor/manage/settings/saved_protection.h"
#include "hypervisor/manage/tolerance/standby_service.h"
#include "hypervisor/operations/ha/overcommit_change.h"
#include "hypervisor/operations/ha/preferences.h"
#include "hypervisor/operations/recovery/recover.h"
#include "hypervisor/service/incoming.h"
#include "hypervisor/service/job_starter.h"
#include "hypervisor/store/home.h"
#include "hypervisor/store/store.h"
#include "hypervisor/vm/log/vm_log.h"

#define SERVICE_LOCK RECORD_RUN "/service.lock"

enum { AT_ONCE_MAX = 16 * STREAMS_MAX }; // connections, with those of strangers
enum { HELPER_FILE = STDERR_FILENO + 1 };
enum {
    LOOK_EVERY_MS = 3000,
    VOLUMES_EVERY_MS = 60000,
    ACCEPT_AGAIN_MS = 100,
    MONITOR_AGAIN_S = 30,
    TEND_S = 30,
    MOVE_AGAIN_S = 1800,
    RECOVER_S = 10,
    RECOVER_LIMIT_MS = 300000,
    SETTLED_S = 600, // a worker that ends after so long has a new failure
    WHY_BYTES = 600
};

struct worker {
    const char *name;
    void (*run)(const struct service_config *config);
    unsigned first_s, again_s; // waits, so that one that fails at once does not spin
    struct child child;
    uint64_t started_s;
    struct vm_log_once failure;
};

enum { WATCHER, STANDBYS, MONITOR, CONVERSION, PLACEMENT, JOBS, SETTINGS, RECOVERY, WORKERS };

struct service {
    const struct service_config *config;
    struct worker workers[WORKERS];
    size_t worker_count;
    struct child helpers[AT_ONCE_MAX]; // they outlive the service
    size_t helper_count;
    int listeners[NODE_LINKS_MAX + 1];
    unsigned listener_count;
    int listens;                            // their ability, or -1
    struct node self;                       // at whose addresses they listen
    char network_address[INET6_ADDRSTRLEN]; // of the last one, on the migration network; or empty
    struct vm_log_once silence, refusal, network_lack;
    struct paths volumes; // on which this host's CPU is recorded
};

// --- workers -------------------------------------------------------------------------------------

static void publish(const char *ability)
{
    if (ability_hold(ability) < 0)
        vm_log("cannot publish the ability %s: %s", ability, strerror(errno));
}

static void run_watcher(const struct service_config *config)
{
    (void)config;
    publish(ABILITY_HA);
    watcher_run();
}

static void run_standbys(const struct service_config *config)
{
    (void)config;
    publish(ABILITY_STANDBYS);
    standby_service_run();
}

// A host outside a cluster may have had its monitor started by hand.
static void run_monitor(const struct service_config *config)
{
    char helper[] = "lunvm-monitor", subcommand[] = "monitor";
    while (record_has_monitor())
        sleep(1);
    config->execute_helper((char *[]){helper, subcommand, NULL});
    vm_log("cannot run %s, so this host records no graphs and sends no alerts: %s", helper,
           strerror(errno));
}

// Not in the watcher, because it migrates VMs and may hang on a volume.
static void run_conversion(const struct service_config *config)
{
    (void)config;
    for (struct vm_log_once failure = {0};; sleep(TEND_S)) {
        TEXT(why, STORE_WHY_BYTES);
        if (!ha_convert(&vm_log_remarks, &why))
            vm_log_once(&failure, "cannot convert Pacemaker's configuration: %s", why.bytes);
    }
}

// A migration that has failed is not tried again at once.
static void run_placement(const struct service_config *)
{
    for (struct vm_log_once failure = {0};; sleep(TEND_S)) {
        TEXT(why, STORE_WHY_BYTES);
        bool has_any;
        if ((overcommit_follow(&why) && ha_rules_find_preferences(&has_any, &why) &&
             (!has_any || preferences_tend(&vm_log_remarks, &why))) ||
            why.code == CODE_NO_VOLUME) {
            failure = (struct vm_log_once){0};
            continue;
        }
        vm_log_once(&failure, "cannot follow the settings for placing VMs: %s", why.bytes);
        if (why.code == CODE_MOVE)
            sleep(MOVE_AGAIN_S);
    }
}

static void run_jobs(const struct service_config *config)
{
    (void)config;
    job_starter_run();
}

// The first round waits, so that a host that boots has its volumes before a home is chosen.
static void run_settings(const struct service_config *config)
{
    (void)config;
    for (struct vm_log_once failure = {0};; sleep(TEND_S)) {
        TEXT(why, STORE_WHY_BYTES);
        TEXT(ignored, 1); // store_tend fails for the same reasons
        network_refresh(&ignored);
        if (store_tend(&why) || why.code == CODE_NO_VOLUME)
            failure = (struct vm_log_once){0};
        else
            vm_log_once(&failure, "cannot put the cluster's settings in order: %s", why.bytes);
    }
}

static struct json_object *recover_one(const void *volume)
{
    TEXT(why, STORE_WHY_BYTES);
    recover_volume(volume, &why);
    return json_object_new_string(why.bytes);
}

// Each volume has a child, so that one which begins to hang holds up the others only once.
static void run_recovery(const struct service_config *config)
{
    (void)config;
    for (struct vm_log_once failure = {0};; sleep(RECOVER_S)) {
        CLEANUP_PATHS struct paths volumes = {.count = 0};
        TEXT(why, STORE_WHY_BYTES);
        while (waitpid(-1, NULL, WNOHANG) > 0)
            continue;
        mount_type_list_volumes(&volumes);
        for (size_t i = 0; i < volumes.count; i++) {
            struct mount_health health;
            mount_health_read(volumes.each[i], &health);
            CLEANUP_JSON struct json_object *problem =
                health.state == MOUNT_RUNNING
                    ? background_run(recover_one, volumes.each[i], RECOVER_LIMIT_MS)
                    : NULL;
            if (problem != NULL && why.length == 0)
                text_add(&why, "%s", json_object_get_string(problem));
        }
        if (why.length > 0)
            vm_log_once(&failure, "%s", why.bytes);
        else
            failure = (struct vm_log_once){0};
    }
}

static void start_worker(const struct service *service, struct worker *worker)
{
    const struct child_options options = {.death_signal = SIGKILL, .closes_files = true};
    int result = child_fork(&worker->child, &options);
    worker->started_s = clock_now_s(CLOCK_MONOTONIC);
    if (result != 0) {
        vm_log_once(&worker->failure, "cannot start %s: %s", worker->name, strerror(-result));
    } else if (worker->child.pid == 0) {
        sleep(worker->first_s);
        worker->run(service->config);
        _exit(EXIT_FAILURE);
    }
}

static void tend_worker(const struct service *service, struct worker *worker)
{
    struct child *child = &worker->child;
    bool was_running = child->pid != 0;
    if (!child_wait(child, 0))
        return;
    if (was_running) {
        if (clock_now_s(CLOCK_MONOTONIC) >= worker->started_s + SETTLED_S)
            worker->failure = (struct vm_log_once){0};
        vm_log_once(&worker->failure, "%s has ended with %s %d, and is started again", worker->name,
                    child->signal != 0 ? "signal" : "status",
                    child->signal != 0 ? child->signal : child->status);
        worker->first_s = worker->again_s;
        child_release(child);
    }
    start_worker(service, worker);
}

// --- helpers -------------------------------------------------------------------------------------

// Like fork(2), but with -errno. Of our descriptors the child has only `file`, if that is positive,
// as HELPER_FILE.
static pid_t fork_helper(struct service *service, int file)
{
    struct child *child = &service->helpers[service->helper_count];
    const struct child_options options = {.files = {file}, .closes_files = true};
    int result = service->helper_count < AT_ONCE_MAX ? child_fork(child, &options) : -EAGAIN;
    if (result != 0)
        return result;
    if (child->pid == 0 && file > 0)
        fcntl(HELPER_FILE, F_SETFD, FD_CLOEXEC);
    service->helper_count++;
    return child->pid;
}

static void collect_helpers(struct service *service)
{
    for (size_t i = service->helper_count; i-- > 0;) {
        struct child *child = &service->helpers[i];
        if (!child_wait(child, 0))
            continue;
        if (child->signal != 0 && child->signal != SIGPIPE)
            vm_log("a process of the service was ended by signal %d", child->signal);
        child_release(child);
        *child = service->helpers[--service->helper_count];
    }
}

// In a child, so that a volume that hangs does not stop migrations on the others.
static void record_cpu_on_new_volumes(struct service *service)
{
    CLEANUP_PATHS struct paths before = service->volumes;
    bool has_new = false;
    service->volumes = (struct paths){.count = 0};
    mount_type_list_volumes(&service->volumes);
    for (size_t i = 0; i < service->volumes.count; i++)
        has_new = has_new || !paths_have(&before, service->volumes.each[i]);
    if (!has_new)
        return;
    pid_t child = fork_helper(service, 0);
    if (child == 0) {
        TEXT(why, STORE_WHY_BYTES);
        cpu_volumes_record();
        if (!cpu_cluster_tend(&why))
            vm_log("cannot give new volumes the cluster's CPU baseline: %s", why.bytes);
        _exit(EXIT_SUCCESS);
    }
    if (child < 0)
        paths_deinit(&service->volumes); // so that it is tried again
}

// --- listening -----------------------------------------------------------------------------------

static bool open_listener(struct service *service, struct text *why)
{
    service->listener_count = link_listen(service->listeners, why);
    if (service->listener_count > 0)
        service->listens = ability_hold(ABILITY_LISTENS);
    return service->listener_count > 0;
}

static void close_listener(struct service *service)
{
    while (service->listener_count > 0)
        close(service->listeners[--service->listener_count]);
    if (service->listens >= 0)
        close(service->listens);
    service->listens = -1;
    *service->network_address = '\0';
}

static void announce(struct service *service, const struct text *lack)
{
    service->silence = (struct vm_log_once){0};
    vm_log("listening for incoming migrations on port " LINK_PORT);
    if (lack->length > 0)
        vm_log("but not on every link: %s", lack->bytes);
}

// Every peer must prove that it has the cluster's key, so without one no port is opened. The host
// may join a cluster, or another one, while the service runs.
static void follow_cluster(struct service *service)
{
    static struct nodes nodes;
    uint8_t key[NODES_KEY_BYTES];
    TEXT(why, WHY_BYTES);
    if (nodes_read(&nodes, &why)) {
        const struct node *own = &nodes.each[nodes.own];
        if (service->listener_count > 0 &&
            memcmp(own->addresses, service->self.addresses, sizeof(own->addresses)) == 0)
            return;
        close_listener(service);
        service->self = *own;
        if (nodes_derive_key(key, &why) && open_listener(service, &why))
            announce(service, &why);
        explicit_bzero(key, sizeof(key));
    }
    if (service->listener_count == 0)
        vm_log_once(&service->silence, "other hosts cannot reach this one yet: %s", why.bytes);
}

// The address may be one of corosync's, where the service listens already.
static void follow_network(struct service *service)
{
    const struct network network = network_recall();
    char address[INET6_ADDRSTRLEN] = "";
    TEXT(why, WHY_BYTES);
    TEXT(ignored, 1); // `lunvm settings network` shows a host that does not answer
    if (*network.text != '\0' && !network_find_own(&network, address, &why))
        vm_log_once(&service->network_lack, "cannot use the migration network: %s", why.bytes);
    if (service->listener_count == 0 || strcmp(address, service->network_address) == 0)
        return;
    if (*service->network_address != '\0')
        close(service->listeners[--service->listener_count]);
    int listener = *address != '\0' ? link_listen_at(address, &ignored) : -1;
    text_copy(service->network_address, INET6_ADDRSTRLEN, listener >= 0 ? address : "");
    if (listener < 0)
        return;
    service->listeners[service->listener_count++] = listener;
    service->network_lack = (struct vm_log_once){0};
    vm_log("listening on the migration network, at %s", address);
}

static void accept_one(struct service *service, int listener)
{
    struct sockaddr_storage address;
    socklen_t length = sizeof(address);
    CLEANUP_CLOSE int socket =
        accept4(listener, (struct sockaddr *)&address, &length, SOCK_CLOEXEC);
    if (socket < 0 && (errno == EAGAIN || errno == ECONNABORTED))
        return;
    pid_t child = socket >= 0 ? fork_helper(service, socket) : -errno;
    if (child == 0)
        _exit(incoming_serve(HELPER_FILE, (struct sockaddr *)&address, length));
    if (child > 0) {
        service->refusal = (struct vm_log_once){0};
        return;
    }
    vm_log_once(&service->refusal, "cannot serve another host: %s", strerror(-child));
    poll(NULL, 0, ACCEPT_AGAIN_MS); // the connection may still be waiting
}

// --- the main process ----------------------------------------------------------------------------

// No child inherits this kind of lock.
static bool lock_service(struct text *why)
{
    mkdir(RECORD_RUN, S_IRWXU);
    int lock = open(SERVICE_LOCK, O_RDWR | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (lock >= 0 && fcntl(lock, F_SETLK, &(struct flock){.l_type = F_WRLCK}) == 0)
        return true;
    if (errno == EAGAIN)
        text_fail(why, CODE_BUSY, "the service is already running on this host");
    else
        text_fail(why, code_of_errno(errno), SERVICE_LOCK ": %s", strerror(errno));
    return false;
}

// Also ends when a child does. Accepts the connections that are waiting.
static void wait_for_work(struct service *service)
{
    struct pollfd all[NODE_LINKS_MAX + 1 + WORKERS + AT_ONCE_MAX];
    nfds_t count = 0,
           listener_count = service->helper_count < AT_ONCE_MAX ? service->listener_count : 0;
    for (; count < listener_count; count++)
        all[count] = (struct pollfd){service->listeners[count], POLLIN, 0};
    for (size_t i = 0; i < service->worker_count; i++) {
        if (service->workers[i].child.pid != 0)
            all[count++] = (struct pollfd){service->workers[i].child.ended, POLLIN, 0};
    }
    for (size_t i = 0; i < service->helper_count; i++)
        all[count++] = (struct pollfd){service->helpers[i].ended, POLLIN, 0};
    if (poll(all, count, LOOK_EVERY_MS) <= 0)
        return;
    for (nfds_t i = 0; i < listener_count && service->helper_count < AT_ONCE_MAX; i++) {
        if (all[i].revents != 0)
            accept_one(service, all[i].fd);
    }
}

void service_run(const struct service_config *config, struct text *why)
{
    struct service service = {
        .config = config,
        .workers = {[WATCHER] = {"the watcher of high availability", run_watcher, .first_s = 1,
                                 .again_s = 1},
                    [STANDBYS] = {"the maker of standbys", run_standbys, .first_s = 0,
                                  .again_s = 1},
                    [MONITOR] = {"the monitor", run_monitor, .first_s = 0,
                                 .again_s = MONITOR_AGAIN_S},
                    [CONVERSION] = {"the conversion of the HA settings", run_conversion,
                                    .first_s = TEND_S, .again_s = TEND_S},
                    [PLACEMENT] = {"the placement of VMs", run_placement},
                    [JOBS] = {"the starter of jobs", run_jobs, .first_s = 0, .again_s = 1},
                    [SETTINGS] = {"the care of the settings", run_settings, .first_s = TEND_S,
                                  .again_s = TEND_S},
                    [RECOVERY] = {"the recovery of jobs", run_recovery, .first_s = RECOVER_S,
                                  .again_s = RECOVER_S}},
        .worker_count = config->is_listener_only ? JOBS : WORKERS,
        .listens = -1};
    if (config->is_listener_only ? !open_listener(&service, why) : !lock_service(why))
        return;
    vm_log_begin();
    (void)signal(SIGCHLD, SIG_DFL); // if it is ignored, no child has a status
    if (config->is_listener_only) {
        record_cpu_on_new_volumes(&service);
        announce(&service, why);
    }
    for (uint64_t look_ms = 0, volumes_ms = 0;;) {
        collect_helpers(&service);
        for (size_t i = 0; i < service.worker_count; i++)
            tend_worker(&service, &service.workers[i]);
        if (!config->is_listener_only && clock_now_ms(CLOCK_MONOTONIC) >= volumes_ms) {
            record_cpu_on_new_volumes(&service);
            volumes_ms = clock_now_ms(CLOCK_MONOTONIC) + VOLUMES_EVERY_MS;
        }
        if (clock_now_ms(CLOCK_MONOTONIC) >= look_ms) {
            if (!config->is_listener_only)
                follow_cluster(&service);
            follow_network(&service);
            look_ms = clock_now_ms(CLOCK_MONOTONIC) + LOOK_EVERY_MS;
        }
        wait_for_work(&service);
    }
}

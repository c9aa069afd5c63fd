// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/service/service.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "fs/protocol/promises/abilities.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/moving/departure.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/ha/watcher.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/manage/records/record_folder.h"
#include "hypervisor/manage/tolerance/standby_service.h"
#include "hypervisor/service/job_starter.h"
#include "hypervisor/store/home.h"
#include "hypervisor/store/store.h"
#include "hypervisor/vm/log/vm_log.h"

#define SERVICE_LOCK RECORD_RUN "/service.lock"

enum { AT_ONCE_MAX = 16 * STREAMS_MAX }; // connections, with those of strangers
enum {
    LOOK_EVERY_MS = 3000,
    VOLUMES_EVERY_MS = 60000,
    MONITOR_AGAIN_S = 30,
    TEND_S = 30,
    WHY_BYTES = 600
};

struct worker {
    const char *name;
    void (*run)(const struct service_config *config);
    unsigned first_s, again_s; // waits, so that one that fails at once does not spin
    pid_t pid;                 // 0: it has to be started
    struct vm_log_once failure;
};

enum { WATCHER, STANDBYS, MONITOR, JOBS, SETTINGS, WORKERS };

struct service {
    const struct service_config *config;
    struct worker workers[WORKERS];
    size_t worker_count;
    unsigned child_count;  // besides the workers
    int listener, listens; // the socket and its ability, or -1
    char address[NODE_TEXT_BYTES];
    struct vm_log_once silence;
    struct paths volumes; // on which this host's CPU is recorded
};

static pid_t fork_child(const struct service *service)
{
    pid_t child = fork();
    if (child == 0 && service->listener >= 0)
        close(service->listener);
    if (child == 0)
        signal(SIGCHLD, SIG_DFL);
    return child;
}

// --- workers -------------------------------------------------------------------------------------

static void run_watcher(const struct service_config *config)
{
    (void)config;
    ability_hold(ABILITY_HA);
    watcher_run();
}

static void run_standbys(const struct service_config *config)
{
    (void)config;
    ability_hold(ABILITY_STANDBYS);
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
        if (store_tend(&why) || why.code == CODE_NO_VOLUME)
            failure = (struct vm_log_once){0};
        else
            vm_log_once(&failure, "cannot put the cluster's settings in order: %s", why.bytes);
    }
}

static void start_worker(struct service *service, struct worker *worker)
{
    pid_t parent = getpid(), child = fork_child(service);
    if (child < 0)
        vm_log_once(&worker->failure, "cannot start %s: %s", worker->name, strerror(errno));
    worker->pid = child > 0 ? child : 0;
    if (child != 0)
        return;
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent) {
        sleep(worker->first_s);
        worker->run(service->config);
    }
    _exit(EXIT_FAILURE);
}

static void note_end(struct service *service, pid_t child, int status)
{
    for (size_t i = 0; i < service->worker_count; i++) {
        struct worker *worker = &service->workers[i];
        if (worker->pid != child)
            continue;
        vm_log_once(&worker->failure, "%s has ended with %s %d, and is started again", worker->name,
                    WIFSIGNALED(status) ? "signal" : "status",
                    WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
        worker->pid = 0;
        worker->first_s = worker->again_s;
        return;
    }
    service->child_count -= service->child_count > 0;
}

static void tend_children(struct service *service)
{
    int status;
    for (pid_t child; (child = waitpid(-1, &status, WNOHANG)) > 0;)
        note_end(service, child, status);
    for (size_t i = 0; i < service->worker_count; i++) {
        if (service->workers[i].pid == 0)
            start_worker(service, &service->workers[i]);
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
    pid_t child = has_new ? fork_child(service) : -1;
    if (child == 0) {
        cpu_volumes_record();
        _exit(EXIT_SUCCESS);
    }
    service->child_count += child > 0;
}

// --- listening -----------------------------------------------------------------------------------

static bool open_listener(struct service *service, struct text *why)
{
    service->listener = link_listen(why);
    if (service->listener < 0)
        return false;
    fcntl(service->listener, F_SETFL, O_NONBLOCK);
    service->listens = ability_hold(ABILITY_LISTENS);
    return true;
}

static void close_listener(struct service *service)
{
    if (service->listener >= 0)
        close(service->listener);
    if (service->listens >= 0)
        close(service->listens);
    service->listener = service->listens = -1;
}

static void announce(struct service *service)
{
    service->silence = (struct vm_log_once){0};
    vm_log("listening for incoming migrations on port " LINK_PORT);
}

// Every peer must prove that it has the cluster's key, so without one no port is opened. The host
// may join a cluster, or another one, while the service runs.
static void follow_cluster(struct service *service)
{
    static struct nodes nodes;
    uint8_t key[NODES_KEY_BYTES];
    TEXT(why, WHY_BYTES);
    if (nodes_read(&nodes, &why)) {
        if (service->listener >= 0 && strcmp(nodes.each[nodes.own].address, service->address) == 0)
            return;
        close_listener(service);
        text_copy(service->address, sizeof(service->address), nodes.each[nodes.own].address);
        if (nodes_derive_key(key, &why) && open_listener(service, &why))
            announce(service);
        explicit_bzero(key, sizeof(key));
    }
    if (service->listener < 0)
        vm_log_once(&service->silence, "other hosts cannot reach this one yet: %s", why.bytes);
}

static void accept_one(struct service *service)
{
    struct sockaddr_storage address;
    socklen_t length = sizeof(address);
    int socket = accept4(service->listener, (struct sockaddr *)&address, &length, SOCK_CLOEXEC);
    if (socket < 0)
        return;
    pid_t child = fork_child(service);
    if (child == 0)
        _exit(incoming_serve(socket, (struct sockaddr *)&address, length, service->config->launch));
    close(socket);
    service->child_count += child > 0;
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

static void on_child(int number)
{
    (void)number; // interrupts poll
}

void service_run(const struct service_config *config, struct text *why)
{
    struct service service = {
        .config = config,
        .workers = {[WATCHER] = {"the watcher of high availability", run_watcher, 1, 1},
                    [STANDBYS] = {"the maker of standbys", run_standbys, 0, 1},
                    [MONITOR] = {"the monitor", run_monitor, 0, MONITOR_AGAIN_S},
                    [JOBS] = {"the starter of jobs", run_jobs, 0, 1},
                    [SETTINGS] = {"the care of the settings", run_settings, TEND_S, TEND_S}},
        .worker_count = config->is_listener_only ? JOBS : WORKERS,
        .listener = -1,
        .listens = -1};
    if (config->is_listener_only ? !open_listener(&service, why) : !lock_service(why))
        return;
    vm_log_begin();
    sigaction(SIGCHLD, &(struct sigaction){.sa_handler = on_child}, NULL);
    if (config->is_listener_only) {
        record_cpu_on_new_volumes(&service);
        announce(&service);
    }
    for (uint64_t look_ms = 0, volumes_ms = 0;;) {
        tend_children(&service);
        if (!config->is_listener_only && clock_now_ms(CLOCK_MONOTONIC) >= volumes_ms) {
            record_cpu_on_new_volumes(&service);
            volumes_ms = clock_now_ms(CLOCK_MONOTONIC) + VOLUMES_EVERY_MS;
        }
        if (!config->is_listener_only && clock_now_ms(CLOCK_MONOTONIC) >= look_ms) {
            follow_cluster(&service);
            look_ms = clock_now_ms(CLOCK_MONOTONIC) + LOOK_EVERY_MS;
        }
        struct pollfd waiting = {service.child_count < AT_ONCE_MAX ? service.listener : -1, POLLIN,
                                 0};
        if (poll(&waiting, 1, LOOK_EVERY_MS) > 0)
            accept_one(&service);
    }
}

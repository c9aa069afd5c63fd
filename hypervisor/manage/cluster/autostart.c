// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/autostart.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/node_name.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/host_records.h"
#include "hypervisor/manage/cluster/starter.h"
#include "hypervisor/manage/host/autostart_progress.h"
#include "hypervisor/manage/host/host_shutdown.h"
#include "hypervisor/manage/records/record_folder.h"
#include "hypervisor/vm/catalog/vm_search.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/status/run_record.h"

#define PACEMAKER "an answer of Pacemaker"

enum {
    // Of the timeout: how long the order is kept for a host or a volume that shows no sign of life.
    PATIENCE_DIVISOR = 3,
    ALL_ORDERS = VM_AUTOSTART_ORDER_MAX + 1,
    WHY_BYTES = 2 * PATH_MAX,
};

// --- the list ------------------------------------------------------------------------------------

void autostart_find_host(const struct vm *vm, const struct vm_autostart *setting,
                         char host[HOST_NAME_MAX + 1])
{
    struct run_record record;
    run_record_read(vm, &record);
    text_copy(host, HOST_NAME_MAX + 1, record.node[0] != '\0' ? record.node : setting->host);
}

static int compare(const void *left, const void *right)
{
    const struct autostart_vm *one = left, *other = right;
    int difference = (int)one->setting.order - (int)other->setting.order;
    return difference != 0 ? difference : strcmp(one->directory, other->directory);
}

// A user who can write the label must not make root start a VM, or hold up those of others. A VM
// with a broken description is listed, so that its start fails visibly.
static bool is_of_user(const char *directory)
{
    static struct vm vm;
    TEXT(ignored, 1); // a VM that cannot be loaded counts as root's
    if (!vm_load(&vm, directory, &ignored))
        return false;
    bool is = vm.origin.is_user_writable;
    vm_unload(&vm);
    return is;
}

static bool add_vm(struct autostart_list *list, const char *directory, struct text *why)
{
    static struct vm vm;
    struct vm_labels labels;
    if (!vm_find(&vm, directory,
                 why)) // it was deleted since the search, or is a link that is refused
        return why->code == CODE_NO_FILE || why->code == CODE_ACCESS;
    if (!vm_labels_read(&vm, &labels, why))
        return is_of_user(directory);
    if (!labels.autostart.is_on || labels.is_template || is_of_user(directory))
        return true;
    list->each = memory_resize(list->each, list->count + 1, sizeof(*list->each));
    struct autostart_vm *entry = &list->each[list->count++];
    *entry = (struct autostart_vm){.directory = strdup(vm.directory),
                                   .setting = labels.autostart,
                                   .is_protected = run_record_is_protected(&vm)};
    CHECK(entry->directory != NULL);
    autostart_find_host(&vm, &labels.autostart, entry->host);
    return true;
}

bool autostart_list_add(struct autostart_list *list, const char *volume, struct text *why)
{
    CLEANUP_PATHS struct paths vms = {.count = 0};
    bool is_whole = vm_search(volume, &vms, why);
    for (size_t i = 0; i < vms.count; i++) {
        TEXT(problem, PATH_MAX + 100);
        if (!add_vm(list, vms.each[i], &problem) && is_whole) {
            text_fail(why, problem.code, "%s", problem.bytes);
            is_whole = false;
        }
    }
    if (list->count > 0)
        qsort(list->each, list->count, sizeof(*list->each), compare);
    return is_whole;
}

void autostart_list_deinit(struct autostart_list *list)
{
    for (size_t i = 0; i < list->count; i++)
        free(list->each[i].directory);
    free(list->each);
    *list = (struct autostart_list){.count = 0};
}

// --- what this boot has done ---------------------------------------------------------------------

struct autostart {
    int lock;
    struct json_object *progress;
    uint64_t patient_until_ms, until_ms;
    struct paths volumes;       // whose VMs are listed
    struct autostart_list list; // of all hosts
    uint64_t delayed_until_ms;  // for higher orders than
    unsigned delaying_order;
    const char *logged; // the directory of the VM whose wait was logged last
    bool has_failed;
};

static uint64_t now_ms(void)
{
    return clock_now_ms(CLOCK_BOOTTIME);
}

static bool is_noted(const struct autostart *autostart, const char *member, const char *word)
{
    for (unsigned i = 0; i < json_count(autostart->progress, member); i++) {
        if (strcmp(json_object_get_string(json_element(autostart->progress, member, i)), word) == 0)
            return true;
    }
    return false;
}

static void save(const struct autostart *autostart)
{
    if (!autostart_progress_write(autostart->progress))
        vm_log("cannot record which VMs were started at boot: %s", strerror(errno));
}

static void note(struct autostart *autostart, const char *member, const char *word)
{
    if (is_noted(autostart, member, word))
        return;
    json_append_text(json_object_object_get(autostart->progress, member), word);
    save(autostart);
}

static void publish(struct autostart *autostart, unsigned reached)
{
    if (json_number(autostart->progress, "reached") == reached)
        return;
    json_add_number(autostart->progress, "reached", reached);
    save(autostart);
}

static void find_volumes(struct autostart *autostart)
{
    CLEANUP_PATHS struct paths usable = {.count = 0};
    record_volumes(&usable);
    for (size_t i = 0; i < usable.count; i++) {
        TEXT(why, WHY_BYTES);
        if (paths_have(&autostart->volumes, usable.each[i]) ||
            is_noted(autostart, "volumes", usable.each[i]))
            continue;
        paths_add(&autostart->volumes, usable.each[i]);
        if (!autostart_list_add(&autostart->list, usable.each[i], &why)) {
            vm_log("some VMs may not be started at boot: %s", why.bytes);
            autostart->has_failed = true;
        }
    }
}

// --- what a VM waits for -------------------------------------------------------------------------

static bool is_running(const char *directory)
{
    static struct vm vm;
    struct vm_runner runner = {.is_running = false};
    TEXT(ignored, 1); // a VM that cannot be opened counts as not running
    if (vm_find(&vm, directory, &ignored))
        vm_find_runner(&vm, &runner);
    return runner.is_running;
}

static bool lacks_volume(const char *directory)
{
    static struct vm vm;
    TEXT(ignored, 1); // the start reports it
    bool lacks = false;
    if (!vm_load(&vm, directory, &ignored))
        return false;
    for (unsigned i = 0; i < vm.disk_count; i++)
        lacks |= !mount_type_is_below_volume(vm.disks[i]) && access(vm.disks[i], F_OK) != 0;
    vm_unload(&vm);
    return lacks;
}

// A host that does not tell may be booting more slowly, or be down for good.
static bool is_held_up_by(const struct autostart *autostart, const struct autostart_vm *earlier,
                          unsigned order)
{
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    TEXT(why, WHY_BYTES);
    json_add_text(request, "what", "autostart");
    CLEANUP_JSON struct json_object *answer = host_records_ask(earlier->host, request, &why);
    if (json_object_object_get_ex(answer, "reached", NULL))
        return json_flag(answer, "is_busy") && json_number(answer, "reached") < order;
    return why.code != CODE_NO_HOST && now_ms() < autostart->patient_until_ms &&
           !is_running(earlier->directory);
}

// A VM of a lower order that another host is yet to start, or NULL.
static const struct autostart_vm *find_earlier(const struct autostart *autostart, unsigned order)
{
    CLEANUP_PATHS struct paths done = {.count = 0};
    for (size_t i = autostart->list.count; i-- > 0 && now_ms() < autostart->until_ms;) {
        const struct autostart_vm *other = &autostart->list.each[i];
        if (other->setting.order >= order || other->is_protected ||
            paths_have(&done, other->host) || node_name_is_own(other->host))
            continue;
        if (is_held_up_by(autostart, other, order))
            return other;
        paths_add(&done, other->host); // its last VM stands for the others
    }
    return NULL;
}

static void log_wait(struct autostart *autostart, const struct autostart_vm *entry,
                     const char *cause)
{
    if (autostart->logged != entry->directory)
        vm_log("%s: waits for %s", entry->directory, cause);
    autostart->logged = entry->directory;
}

// --- starting ------------------------------------------------------------------------------------

// An administrator may have changed the VM, or run it elsewhere, since it was listed. NULL if it is
// still to be started, with `subcommand`.
static const char *find_excuse(const struct autostart_vm *entry, bool *restores)
{
    static struct vm vm;
    struct vm_labels labels;
    char host[HOST_NAME_MAX + 1];
    TEXT(problem, WHY_BYTES);
    bool is_found = vm_find(&vm, entry->directory, &problem);
    if (is_found ? !vm_labels_read(&vm, &labels, &problem) : problem.code != CODE_NO_FILE) {
        vm_log("%s", problem.bytes);
        return is_found ? "its labels cannot be read" : "its directory cannot be read";
    }
    if (!is_found || !labels.autostart.is_on)
        return "it was moved or changed meanwhile";
    *restores = vm_is_saved(&vm);
    autostart_find_host(&vm, &labels.autostart, host);
    return run_record_is_protected(&vm) ? "it is left to HA"
           : is_running(vm.directory)   ? "it is running already"
           : !node_name_is_own(host)    ? "it has run on another host meanwhile"
                                        : NULL;
}

// It is noted afterwards, so that a process that is killed meanwhile skips no VM. Returns what it
// waits for if it has to be tried again, or else NULL.
static const char *start(struct autostart *autostart, const struct autostart_vm *entry)
{
    const char *directory = entry->directory, *id = entry->setting.vm;
    struct start_order order = {.directory = directory};
    const char *excuse = find_excuse(entry, &order.restores);
    TEXT(why, WHY_BYTES);
    if (excuse != NULL) {
        vm_log("%s: not started: %s", directory, excuse);
    } else if (starter_run(&order, NULL, NULL, &why)) {
        vm_log("%s: started", directory);
        vm_event(directory, id, EVENT_INFO, "vm.start", "was started at its host's boot");
        autostart->delayed_until_ms =
            MAX(autostart->delayed_until_ms, now_ms() + entry->setting.delay_ms);
        autostart->delaying_order = entry->setting.order;
    } else if (why.code == CODE_PACEMAKER_REFUSED && now_ms() < autostart->until_ms) {
        return PACEMAKER;
    } else if (why.code == CODE_SITE_UNCONFIRMED && now_ms() < autostart->until_ms) {
        return "an answer of the other site";
    } else {
        vm_log("%s: not started: %s", directory, why.bytes);
        vm_event(directory, id, EVENT_ERROR, "vm.start", "was not started at its host's boot: %s",
                 why.bytes);
        autostart->has_failed = true;
    }
    note(autostart, "vms", id);
    return NULL;
}

// Whether it may start now. Otherwise it holds up those that follow.
static bool has_its_turn(struct autostart *autostart, const struct autostart_vm *entry)
{
    TEXT(cause, WHY_BYTES);
    if (now_ms() < autostart->delayed_until_ms && entry->setting.order > autostart->delaying_order)
        return false;
    publish(autostart, entry->setting.order);
    const struct autostart_vm *earlier = find_earlier(autostart, entry->setting.order);
    if (earlier == NULL)
        return true;
    text_add(&cause, "%s on %s", earlier->directory, earlier->host);
    log_wait(autostart, entry, cause.bytes);
    return false;
}

bool autostart_step(struct autostart *autostart)
{
    bool is_complete = true;
    if (now_ms() < autostart->until_ms)
        find_volumes(autostart);
    for (size_t i = 0; i < autostart->list.count; i++) {
        const struct autostart_vm *entry = &autostart->list.each[i];
        if (is_noted(autostart, "vms", entry->setting.vm) || !node_name_is_own(entry->host))
            continue;
        if (host_shutdown_has_begun())
            return false;
        if (!entry->is_protected && !has_its_turn(autostart, entry))
            return true;
        const char *awaited = now_ms() >= autostart->until_ms || !lacks_volume(entry->directory)
                                  ? start(autostart, entry)
                                  : "the volume of a disk";
        if (awaited == NULL)
            continue;
        log_wait(autostart, entry, awaited);
        if (strcmp(awaited, PACEMAKER) == 0)
            return true;
        is_complete = false;
        if (now_ms() < autostart->patient_until_ms)
            return true;
    }
    if (now_ms() < autostart->delayed_until_ms)
        return true;
    // Without a volume, this host has not seen its VMs yet.
    if (autostart->volumes.count > 0 || now_ms() >= autostart->patient_until_ms)
        publish(autostart, ALL_ORDERS);
    for (size_t i = 0; is_complete && i < autostart->volumes.count; i++)
        note(autostart, "volumes", autostart->volumes.each[i]);
    return !is_complete || (now_ms() < autostart->until_ms && !host_shutdown_has_begun());
}

struct autostart *autostart_begin(uint64_t timeout_ms)
{
    int lock = autostart_progress_lock();
    if (lock < 0) {
        vm_log("no VM is started at boot: %s",
               errno == EAGAIN ? "another `lunvm host start --on-boot` is running"
                               : strerror(errno));
        return NULL;
    }
    struct autostart *autostart = memory_new(sizeof(*autostart));
    struct json_object *progress = autostart_progress_read();
    if (progress == NULL) {
        progress = json_object_new_object();
        json_add_number(progress, "version", 1);
        json_add_number(progress, "begun_ms", now_ms());
        json_add_number(progress, "until_ms", now_ms() + timeout_ms);
        json_add_array(progress, "volumes");
        json_add_array(progress, "vms");
    }
    uint64_t begun_ms = json_number(progress, "begun_ms");
    autostart->lock = lock;
    autostart->progress = progress;
    autostart->until_ms = json_number(progress, "until_ms");
    autostart->patient_until_ms = begun_ms + (autostart->until_ms - begun_ms) / PATIENCE_DIVISOR;
    save(autostart);
    if (now_ms() < autostart->until_ms)
        find_volumes(autostart); // the restores that come first may take all of the time
    return autostart;
}

bool autostart_end(struct autostart *autostart)
{
    bool is_done = !autostart->has_failed;
    autostart_list_deinit(&autostart->list);
    paths_deinit(&autostart->volumes);
    json_object_put(autostart->progress);
    close(autostart->lock);
    free(autostart);
    return is_done;
}

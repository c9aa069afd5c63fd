// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/disks/cdroms.h"

#include <poll.h>
#include <string.h>

#include "base/text.h"
#include "hypervisor/engine/qemu/disks/drive.h"
#include "hypervisor/vm/log/vm_log.h"

enum { LOOK_MS = 500 };

struct cdrom {
    struct drive drive;
    _Atomic uint64_t medium; // machine_cdrom.medium of what the guest knows; 0: none
    uint64_t tray;           // as the supervisor knows it
};

struct cdroms {
    struct driver *driver;
    unsigned count;
    bool has_arrived;     // and has not gone on yet
    pthread_mutex_t lock; // of the trays
    struct cdrom each[MACHINE_CDROMS_MAX];
};

static struct name id_of(unsigned number)
{
    return name_of("cdrom", number);
}

static void add_medium(struct cdroms *cdroms, struct assembly *assembly, unsigned number,
                       unsigned socket)
{
    const struct bridge_options options = {
        .driver = cdroms->driver,
        .number = MACHINE_SLOTS_END + number,
        .path = cdroms->driver->machine->cdroms[number].sockets[socket],
        .is_read_only = true};
    drive_add(&cdroms->each[number].drive, assembly, &options);
}

static void add_drive(struct cdroms *cdroms, struct assembly *assembly, unsigned number)
{
    const struct machine_options *machine = cdroms->driver->machine;
    const struct machine_cdrom *wanted = &machine->cdroms[number];
    struct cdrom *cdrom = &cdroms->each[number];
    unsigned boot_index =
        machine->hardware.boots_cdrom_first ? BOOT_INDEX_EARLY_CDROMS : BOOT_INDEX_LATE_CDROMS;
    cdrom->medium = cdroms->has_arrived ? json_number(cdroms->driver->facts, id_of(number).text)
                                        : wanted->medium;
    if (wanted->medium != 0)
        add_medium(cdroms, assembly, number, wanted->socket);
    assembly_add(assembly, ASSEMBLY_DEVICE,
                 MEMBERS(STRING("driver", "ide-cd"), STRING("id", id_of(number).text),
                         STRING("bus", name_of("ide.", number).text),
                         STRING("drive", wanted->medium != 0 ? cdrom->drive.node.text : NULL),
                         NUMBER("bootindex", boot_index + number)));
}

static void assemble(void *own, struct driver *driver, struct assembly *assembly)
{
    struct cdroms *cdroms = own;
    cdroms->driver = driver;
    cdroms->has_arrived = driver->facts != NULL;
    pthread_mutex_init(&cdroms->lock, NULL);
    while (cdroms->count < MACHINE_CDROMS_MAX && driver->machine->cdroms[cdroms->count].is_present)
        add_drive(cdroms, assembly, cdroms->count++);
}

static void serve(void *own, struct driver *driver)
{
    const struct cdroms *cdroms = own;
    (void)driver;
    for (unsigned i = 0; i < cdroms->count; i++) {
        if (cdroms->each[i].drive.bridge != NULL)
            bridge_serve(cdroms->each[i].drive.bridge);
    }
}

// --- trays ---------------------------------------------------------------------------------------

// `bit` is TRAY_OPEN or TRAY_LOCKED.
static void note_tray(struct cdroms *cdroms, const char *id, uint64_t bit, bool is_set)
{
    pthread_mutex_lock(&cdroms->lock);
    for (unsigned i = 0; i < cdroms->count; i++) {
        uint64_t *tray = &cdroms->each[i].tray;
        if (strcmp(id, id_of(i).text) != 0 || ((*tray & bit) != 0) == is_set)
            continue;
        *tray ^= bit;
        driver_report(cdroms->driver, REPORT_TRAY, i, *tray);
    }
    pthread_mutex_unlock(&cdroms->lock);
}

static void hear(void *own, struct driver *driver, const char *event, struct json_object *data)
{
    (void)driver;
    if (strcmp(event, "DEVICE_TRAY_MOVED") == 0)
        note_tray(own, json_text(data, "id"), TRAY_OPEN, json_flag(data, "tray-open"));
}

// `member` is that of `bit` in the answer of query-block.
static void ask_trays(struct cdroms *cdroms, const char *member, uint64_t bit)
{
    TEXT(ignored, 1); // the trays keep the state that was last reported
    CLEANUP_JSON struct json_object *rows =
        monitor_ask(&cdroms->driver->monitor, "query-block", NULL, &ignored);
    for (size_t i = 0;
         json_object_is_type(rows, json_type_array) && i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        note_tray(cdroms, json_text(row, "qdev"), bit, json_flag(row, member));
    }
}

static bool has_medium(const struct cdroms *cdroms)
{
    bool has = false;
    for (unsigned i = 0; i < cdroms->count; i++)
        has = has || cdroms->each[i].medium != 0;
    return has;
}

// QEMU has no event for a lock.
static void *watch_locks(void *context)
{
    while (poll(NULL, 0, LOOK_MS) <= 0) {
        if (has_medium(context))
            ask_trays(context, "locked", TRAY_LOCKED);
    }
    return NULL;
}

static bool start(void *own, struct driver *driver, struct text *why)
{
    const struct cdroms *cdroms = own;
    (void)driver, (void)why;
    if (cdroms->count > 0)
        driver_start_thread(watch_locks, own);
    return true;
}

// --- media ---------------------------------------------------------------------------------------

static void command(const struct cdroms *cdroms, const char *name, unsigned number)
{
    driver_command(cdroms->driver, name, MEMBERS(STRING("id", id_of(number).text)));
}

// A guest that waits for a disc closes the tray, at any moment. Takes `arguments`.
static bool do_with_open_tray(struct cdroms *cdroms, unsigned number, const char *name,
                              struct json_object *arguments)
{
    enum { TRIES = 10 };
    CLEANUP_JSON struct json_object *kept = arguments;
    TEXT(why, 500);
    for (int i = 0; i < TRIES; i++) {
        text_init(&why, why.bytes, why.capacity);
        driver_command(cdroms->driver, "blockdev-open-tray",
                       MEMBERS(STRING("id", id_of(number).text), FLAG("force", true)));
        if (monitor_do(&cdroms->driver->monitor, name, json_object_get(kept), &why))
            return true;
    }
    vm_log_failure(&why);
    return false;
}

static void insert(struct cdroms *cdroms, unsigned number, unsigned socket)
{
    TEXT(why, 500);
    struct assembly assembly = {.monitor = &cdroms->driver->monitor, .why = &why};
    add_medium(cdroms, &assembly, number, socket);
    if (assembly.has_failed)
        vm_log_failure(&why);
    else
        do_with_open_tray(cdroms, number, "blockdev-insert-medium",
                          MEMBERS(STRING("id", id_of(number).text),
                                  STRING("node-name", cdroms->each[number].drive.node.text)));
}

// The supervisor has looked at the lock.
static void change_medium(struct cdroms *cdroms, unsigned number, uint64_t medium, unsigned socket)
{
    struct cdrom *cdrom = &cdroms->each[number];
    if (!do_with_open_tray(cdroms, number, "blockdev-remove-medium",
                           MEMBERS(STRING("id", id_of(number).text))))
        return;
    drive_remove(&cdrom->drive, cdroms->driver);
    cdrom->medium = medium;
    if (medium != 0)
        insert(cdroms, number, socket);
    command(cdroms, "blockdev-close-tray", number);
    ask_trays(cdroms, "locked", TRAY_LOCKED);
}

static bool obey(void *own, struct driver *driver, const struct message *order,
                 const int files[MESSAGE_FILES_MAX])
{
    struct cdroms *cdroms = own;
    unsigned number = order->index / MACHINE_CDROM_SOCKETS;
    (void)files;
    if (order->what == ORDER_OPEN_TRAY)
        command(cdroms, "blockdev-open-tray", order->index);
    if (order->what == ORDER_MEDIUM && number < cdroms->count) {
        change_medium(cdroms, number, order->number, order->index % MACHINE_CDROM_SOCKETS);
        driver_report(driver, REPORT_MEDIUM, 0, 0);
    }
    return order->what == ORDER_OPEN_TRAY || order->what == ORDER_MEDIUM;
}

// --- moves ---------------------------------------------------------------------------------------

static bool tell(void *own, struct driver *driver, struct json_object *facts, struct text *why)
{
    const struct cdroms *cdroms = own;
    (void)driver, (void)why;
    for (unsigned i = 0; i < cdroms->count; i++)
        json_add_number(facts, id_of(i).text, cdroms->each[i].medium);
    return true;
}

// The medium of a saved VM may have been changed, which the guest must notice before it reads.
static void stay(void *own, struct driver *driver)
{
    struct cdroms *cdroms = own;
    if (!cdroms->has_arrived || cdroms->count == 0)
        return;
    cdroms->has_arrived = false;
    for (unsigned i = 0; i < cdroms->count; i++) {
        const struct machine_cdrom *wanted = &driver->machine->cdroms[i];
        if (cdroms->each[i].medium != wanted->medium)
            change_medium(cdroms, i, wanted->medium, wanted->socket);
    }
    ask_trays(cdroms, "tray_open", TRAY_OPEN);
    ask_trays(cdroms, "locked", TRAY_LOCKED);
}

const struct part cdroms_part = {.own_bytes = sizeof(struct cdroms),
                                 .assemble = assemble,
                                 .serve = serve,
                                 .start = start,
                                 .obey = obey,
                                 .hear = hear,
                                 .tell = tell,
                                 .stay = stay};

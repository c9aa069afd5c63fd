// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_migration.h"

#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <stdlib.h>

#include "base/error.h"
#include "base/memory.h"
#include "fs/export/export_image.h"
#include "fs/export/export_private.h"
#include "fs/export/export_state.h"
#include "fs/export/ownership.h"
#include "fs/export/vhost/vhost_server.h"
#include "fs/files/open_file.h"
#include "fs/volume/volume.h"

// The owner may be rewriting an image's headers while they are read here.
enum { MEASURE_TRIES = 6 };
static const uint64_t measure_pause_ns = 10000000; // doubled each time

struct export_migration {
    struct ownership ownership; // first
    struct export *export;
    bool is_offer_inherited; // the previous worker made it, and no ring has been served since
    int obstacle;            // why the rings are not served, as logged last; 0: nothing

    // The event that the server's thread waits for.
    struct environment_post post;
    sem_t handled;
    enum vhost_event event;
    struct vhost_position position;
    int result;
};

static int save_state(struct ownership *ownership)
{
    struct export *export = ((struct export_migration *)ownership)->export;
    export->claim = ownership->claim;
    return export_state_save(export->exports->run_id, &export->options, &export->claim);
}

// --- the file ------------------------------------------------------------------------------------

static void close_file(struct export *export)
{
    if (export->served.core.file != NULL)
        operation_release(export->exports->volume, export->served.core.file);
    export->served.core.file = NULL;
}

// A file without an owner can be removed, and another file can get its inode number.
static int open_file(struct export *export)
{
    struct volume *volume = export->exports->volume;
    struct export_options *options = &export->options;
    struct attributes found;
    if (export->served.core.file != NULL)
        return 0;
    int result = operation_open(volume, options->inode, O_RDONLY, &export->served.core.file);
    if (result == 0)
        result = operation_get_attributes(volume, options->inode, &found);
    if (result == 0 && options->inode_generation != 0 &&
        options->inode_generation != found.generation)
        result = -ENOENT;
    if (result != 0) {
        close_file(export);
        return result;
    }
    options->inode_generation = found.generation;
    export_choose_serial(options, &found);
    return 0;
}

// The last close returns the blocks that this node has preallocated. That must not happen at some
// later time, when the next owner relies on them.
static void reopen_file(struct export *export)
{
    close_file(export);
    open_file(export);
}

static int measure_raw(struct export *export)
{
    struct attributes found;
    int result = operation_get_attributes(export->exports->volume, export->options.inode, &found);
    if (result == 0)
        export->served.disk.block.size_bytes = (uint64_t)found.stat.st_size;
    return result;
}

// An image that is not in use is checked in full, so that `export create` reports a missing parent.
static int measure_image(struct export *export, const char **why)
{
    struct disk_claim found;
    int result = operation_get_claim(export->exports->volume, export->options.inode, &found);
    enum export_image_use use = found.node_id != 0 ? EXPORT_IMAGE_HEADERS : EXPORT_IMAGE_CHAIN;
    return result != 0 ? result : export_open_image(export, use, why);
}

static int measure(struct export *export, const char **why)
{
    if (export->options.format == EXPORT_RAW)
        return measure_raw(export);
    int result = measure_image(export, why);
    for (unsigned i = 1; i < MEASURE_TRIES && result != 0; i++) {
        environment_sleep(export->exports->volume->environment, measure_pause_ns << i);
        result = measure_image(export, why);
    }
    return result;
}

// This node has just become the owner. Whatever it knew about the file before is stale.
static int leave_standby(struct export *export, const char **why)
{
    struct open_file *file = export->served.core.file;
    if (!export->is_noted) {
        open_file_set_flags(file, O_WRONLY);
        operation_note_opened(export->exports->volume, file, false);
        export->is_noted = true;
    }
    export->served.disk.pass = open_file_pass(file);
    int result = export->options.format == EXPORT_RAW
                     ? measure_raw(export)
                     : export_open_image(export, EXPORT_IMAGE_SERVED, why);
    if (result == 0)
        atomic_store(&export->served.disk.is_standby, false);
    return result;
}

// No request is in flight. 0, or why the image's metadata could not be written.
static int enter_standby(struct export *export)
{
    struct export_served *served = &export->served;
    atomic_store(&served->disk.is_standby, true);
    int result = export_close_image(export);
    served->disk.map = NULL;
    atomic_store(&served->disk.may_write_mapped, false);
    if (export->is_noted) {
        operation_note_closed(export->exports->volume, served->core.file, false);
        open_file_set_flags(served->core.file, O_RDONLY);
        export->is_noted = false;
    }
    return result;
}

// --- events --------------------------------------------------------------------------------------

static void log_obstacle(const struct export *export, int error, uint32_t holder, const char *why)
{
    struct log *log = export->exports->volume->log;
    const char *socket = export_name(&export->options), *file = export->options.file;
    // A block device waits a moment in many migrations, and its wait ends in ESTALE at the latest.
    if (error == -EBUSY && export->block != NULL)
        log_notice(log, "export %s: waiting for node %u to hand over %s", socket, holder, file);
    else if (error == -EBUSY)
        log_error(log, 0,
                  "export %s: the VM waits for %s, which a VM on node %u owns: stop one of the two "
                  "VMs; if the other one no longer exists, run `lunfs export delete` for the file "
                  "on that node",
                  socket, file, holder);
    else if (error == -ESTALE)
        log_error(log, 0,
                  "export %s: the VM is refused access to %s: the disk was not handed over to it, "
                  "so its cached data may be out of date; end this QEMU process",
                  socket, file);
    else if (error == -ETXTBSY && why == NULL)
        log_error(log, 0, "export %s: the VM waits for %s, which is open for writing on this node",
                  socket, file);
    else if (error != -EAGAIN)
        log_error(log, 0, "export %s: cannot take over %s, retrying: %s", socket, file,
                  why != NULL ? why : error_text(error));
}

static int on_starting(struct export_migration *migration)
{
    struct export *export = migration->export;
    uint64_t size_bytes = export->served.disk.block.size_bytes;
    const char *why = NULL;
    uint32_t holder = 0;
    // QEMU starts its rings after a reconnect even while the VM is stopped. Taking the offer back
    // then would lock the destination out, so only a request proves that the guest runs here.
    if (migration->is_offer_inherited && migration->position.is_idle)
        return -EINPROGRESS;
    migration->is_offer_inherited = false;
    int result = open_file(export);
    if (result == 0)
        result = ownership_take(&migration->ownership, export->served.core.file,
                                &migration->position, &holder);
    if (result == 0)
        result = leave_standby(export, &why);
    if (result == 0)
        log_notice(export->exports->volume->log, "export %s: this node now owns %s",
                   export_name(&export->options), export->options.file);
    else if (result != migration->obstacle)
        log_obstacle(export, result, holder, why);
    if (export->served.disk.block.size_bytes != size_bytes && export->block == NULL)
        vhost_server_tell_change(export->server);
    migration->obstacle = result;
    return result;
}

static int on_stopped(struct export_migration *migration)
{
    struct export *export = migration->export;
    migration->obstacle = 0;
    if (!migration->ownership.is_owner)
        return 0;
    int result = enter_standby(export);
    if (result == 0)
        result =
            ownership_offer(&migration->ownership, export->served.core.file, &migration->position);
    if (!migration->ownership.is_owner)
        reopen_file(export);
    if (result != 0)
        log_error(export->exports->volume->log, 0,
                  "export %s: cannot hand %s over, so the VM can continue only on this node: %s",
                  export_name(&export->options), export->options.file, error_text(result));
    return result;
}

static int on_hung_up(struct export_migration *migration)
{
    struct export *export = migration->export;
    migration->obstacle = 0;
    migration->is_offer_inherited = false;
    enter_standby(export);
    // The next worker must still redeem the write-intent records of a failed one.
    int result = volume_check(export->exports->volume);
    if (result == 0)
        result = open_file(export);
    if (result != 0)
        return result;
    result = ownership_release(&migration->ownership, export->served.core.file);
    reopen_file(export);
    return result;
}

// The disk may have been resized since the export was created. After an error the front end gets
// the old size, and the take-over corrects it.
static int on_connected(struct export_migration *migration)
{
    const char *why = NULL;
    migration->obstacle = 0;
    if (migration->ownership.is_owner)
        return 0;
    int result = open_file(migration->export);
    return result != 0 ? result : measure(migration->export, &why);
}

int export_migration_run(struct export *export, enum vhost_event event,
                         const struct vhost_position *position)
{
    static int (*const handlers[])(struct export_migration * migration) = {
        [VHOST_CONNECTED] = on_connected,
        [VHOST_STARTING] = on_starting,
        [VHOST_STOPPED] = on_stopped,
        [VHOST_HUNG_UP] = on_hung_up,
    };
    export->migration->position = *position;
    return handlers[event](export->migration);
}

static void handle_event(void *argument)
{
    struct export_migration *migration = argument;
    struct vhost_position position = migration->position;
    migration->result = export_migration_run(migration->export, migration->event, &position);
    sem_post(&migration->handled);
}

static void on_post(struct environment_post *post)
{
    struct export_migration *migration =
        (struct export_migration *)((char *)post - offsetof(struct export_migration, post));
    coroutine_start(migration->ownership.volume->scheduler, "export", handle_event, migration);
}

int export_migration_handle(void *context, enum vhost_event event,
                            const struct vhost_position *position)
{
    struct export_migration *migration = ((struct export *)context)->migration;
    migration->event = event;
    migration->position = *position;
    environment_event_post(migration->ownership.volume->environment, &migration->post);
    while (sem_wait(&migration->handled) != 0)
        continue; // a signal
    return migration->result;
}

enum export_ownership export_migration_state(const struct export *export)
{
    int obstacle = export->migration->obstacle;
    if (!atomic_load(&export->served.disk.is_standby))
        return EXPORT_OWNER;
    if (obstacle == 0 || (export->server != NULL && !vhost_server_is_connected(export->server)))
        return EXPORT_STANDBY;
    return obstacle == -ESTALE ? EXPORT_REFUSED : EXPORT_WAITING;
}

// --- opening and closing -------------------------------------------------------------------------

static struct export_migration *migration_new(struct export *export)
{
    const struct exports_config *config = &export->exports->config;
    struct export_migration *migration = memory_new(sizeof(*migration));
    migration->ownership = (struct ownership){
        .volume = config->volume,
        .claim = export->claim,
        .is_gone = config->is_gone,
        .is_gone_context = config->context,
        .save = save_state,
    };
    migration->export = export;
    migration->post.function = on_post;
    sem_init(&migration->handled, 0, 0);
    return migration;
}

// --force acts once, now: it must not let some later guest take the disk from a paused one.
static int end_other_ownership(struct export *export, const char **why)
{
    struct disk_claim own = export->claim;
    int result = export_claim(export, false, why);
    export->claim = own;
    return result != 0 ? result : operation_end_claim(export->served.core.file, false);
}

int export_migration_open(struct export *export, bool resumes, const char **why)
{
    struct exports *exports = export->exports;
    if (!resumes) {
        export->claim.node_id = exports->config.node_id;
        export_choose_id(exports, &export->options, export->claim.export_id);
    }
    export->migration = migration_new(export);
    struct ownership *ownership = &export->migration->ownership;
    atomic_store(&export->served.disk.is_standby, true);
    int result = open_file(export);
    if (result == 0)
        result =
            export_state_map_receipts(exports->run_id, export->options.inode, &export->receipts);
    ownership->receipts = export->receipts;
    ownership->ring = export_state_ring_of(export->receipts);
    if (result == 0 && resumes)
        result = ownership_resume(ownership, export->served.core.file);
    else if (result == 0 && export->options.is_forced)
        result = end_other_ownership(export, why);
    if (result != 0)
        return result;
    export->migration->is_offer_inherited =
        !ownership->is_owner && ownership->claim.generation != 0;
    return ownership->is_owner ? leave_standby(export, why) : measure(export, why);
}

int export_migration_close(struct export *export)
{
    struct export_migration *migration = export->migration;
    int result = enter_standby(export);
    if (export->served.core.file != NULL && export->keeps)
        operation_end_claim(export->served.core.file, true);
    else if (export->served.core.file != NULL)
        ownership_release(&migration->ownership, export->served.core.file);
    if (!export->keeps)
        export_state_remove(export->exports->run_id, export->options.inode);
    close_file(export);
    export_state_unmap_receipts(export->receipts);
    sem_destroy(&migration->handled);
    free(migration);
    export->migration = NULL;
    return result;
}

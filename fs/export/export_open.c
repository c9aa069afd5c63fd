// SPDX-License-Identifier: Apache-2.0
// What an export serves is opened and claimed, and given up again: a file, an image, a device, a
// foreign disk.
#include "fs/export/export_private.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/runtime/environment.h"
#include "base/text.h"
#include "fs/export/export_device.h"
#include "fs/export/export_image.h"
#include "fs/export/export_state.h"
#include "fs/files/open_file.h"
#include "fs/operations/claim_request.h"
#include "fs/volume/volume.h"

enum { CLOSE_LOOKS = 20, CLOSE_LOOK_NS = 50000000 };

void export_choose_id(const struct exports *exports, const struct export_options *options,
                      uint8_t id[16])
{
    struct environment *environment = exports->volume->environment;
    uint64_t words[2] = {options->ticket, options->after};
    if (options->after == 0 || options->ticket == 0) {
        words[0] = environment_random_u64(environment);
        words[1] = environment_random_u64(environment) | 1;
    }
    memcpy(id, words, sizeof(words));
}

void export_choose_serial(struct export_options *options, const struct attributes *file)
{
    if (options->serial[0] == '\0')
        snprintf(options->serial, sizeof(options->serial), "%llx.%llx",
                 (unsigned long long)file->inode, (unsigned long long)file->generation & 0xffffff);
}

int export_claim(struct export *export, bool resumes, const char **why)
{
    const struct exports_config *config = &export->exports->config;
    struct claim_wish wish = {
        .claim = export->claim,
        .resumes = resumes,
        .is_forced = export->options.is_forced,
        .after = export->options.after,
        .succeeds = export->options.succeeds,
        .receipts = export->receipts,
        .ring = export_state_ring_of(export->receipts),
        // No fence of ours reaches other storage.
        .is_gone = export_is_foreign(&export->options) ? NULL : config->is_gone,
        .context = config->context,
    };
    if (!resumes) {
        export_choose_id(export->exports, &export->options, wish.claim.export_id);
        wish.claim.node_id = config->node_id;
    }
    struct open_file *file = export->served.core.file;
    const struct disk_claim wanted = wish.claim;
    int result = operation_claim(config->volume, file, &wish);
    // close(2) returns before the kernel tells us, so a program that has ended may still count.
    for (unsigned i = 0; result == -ETXTBSY && !resumes && i < CLOSE_LOOKS; i++) {
        environment_sleep(config->volume->environment, CLOSE_LOOK_NS);
        wish.claim = wanted;
        result = operation_claim(config->volume, file, &wish);
    }
    // A standby expects this answer, and must not end the ownership that it waits for (rule 80).
    if (result == -EBUSY && wish.succeeds) {
        *why = "the disk is still being served by its owner";
        return result;
    }
    if (result == -EBUSY && !resumes && !export_is_foreign(&export->options) &&
        operation_expire_claim(config->volume, file, false) > 0) {
        wish.claim = wanted;
        result = operation_claim(config->volume, file, &wish);
    }
    if (result == -EBUSY)
        log_error(config->volume->log, 0,
                  "%s: cannot export it: the disk is owned by a VM on node %u",
                  export->options.file, wish.claim.node_id);
    if (result == -EBUSY && export_is_foreign(&export->options))
        *why = "another node owns the disk, and fencing does not cover other storage: if the VM is "
               "certainly off there, remove the disk's ownership file";
    else if (result == -EBUSY && export->options.is_forced)
        *why = "the disk is owned by a VM on another node (`lunfs stat` shows which), and --force "
               "cannot take a disk that is being served: stop the VM and delete the export there";
    else if (result == -EBUSY)
        *why = "the disk is owned by a VM on another node (`lunfs stat` shows which): stop the VM "
               "and delete the export there; if that node no longer serves the disk and the VM is "
               "off, --force takes it over";
    else if (result == -ETXTBSY)
        *why = "the file is open for writing on this node: stop the program that uses it";
    export->claim = wish.claim;
    return result;
}

static int open_chain(struct export *export, enum export_image_use use,
                      const struct export_parents *known, struct export_parents *found,
                      const char **why)
{
    struct exports *exports = export->exports;
    const struct export_options *options = &export->options;
    struct text sentence;
    struct export_image_config config = {
        .volume = exports->volume,
        .range_locks = exports->config.range_locks,
        .buffers = exports->buffers,
        .disk = &export->served.disk,
        .format = options->format,
        .opened = {.file = export->served.core.file,
                   .inode = options->inode,
                   .folder = options->folder,
                   .name = options->file,
                   .is_writable = !options->is_read_only},
        .known_parents = known,
        .found_parents = found,
    };
    found->count = 0;
    text_init(&sentence, exports->why, sizeof(exports->why));
    int result = use == EXPORT_IMAGE_SERVED
                     ? export_image_open(&config, &export->served.core.image, &sentence)
                     : export_image_measure(&config, use, &sentence);
    if (result == -ETXTBSY)
        *why = "the image or a child of it is in use by another program";
    else if (result < 0 && sentence.length > 0)
        *why = exports->why;
    return result;
}

// The image may have been given another parent while it was another node's.
int export_open_image(struct export *export, enum export_image_use use, const char **why)
{
    struct export_parents *parents = &export->options.parents;
    CLEANUP_FREE struct export_parents *found = memory_new(sizeof(*found));
    const char *ignored;
    int result = parents->count > 0 ? open_chain(export, use, parents, found, &ignored) : -ENOENT;
    if (result != 0)
        result = open_chain(export, use, NULL, found, why);
    if (result != 0 || use != EXPORT_IMAGE_SERVED ||
        (found->count == parents->count &&
         memcmp(found->each, parents->each, found->count * sizeof(found->each[0])) == 0))
        return result;
    *parents = *found;
    return export_state_save(export->exports->run_id, &export->options, &export->claim);
}

int export_close_image(struct export *export)
{
    int result = export_image_close(export->served.core.image);
    export->served.core.image = NULL;
    if (result < 0)
        log_error(export->exports->volume->log, 0,
                  "%s: cannot flush the disk, so the last writes may be lost: %s",
                  export->options.file, error_text(result));
    return result;
}

static int open_foreign(struct export *export, bool resumes, const char **why)
{
    const struct export_device_wish wish = {
        .path = export->options.file,
        .is_resumed = resumes,
        .changes = export->options.changes,
        .format = export->options.format,
    };
    return export_device_open(&export->served.core, &wish, &export->served.device, why);
}

// A writer that maps nothing: the kernel gives up pages of the file that it keeps for readers on
// this node, so that lanes may write.
static int open_file(struct export *export, bool resumes, const char **why)
{
    struct volume *volume = export->exports->volume;
    struct attributes found;
    struct open_file **file = &export->served.core.file;
    int result = operation_open(volume, export->options.inode, O_RDONLY, file);
    if (result == 0 && !export->options.is_read_only) {
        result = export_state_map_receipts(export->exports->run_id, export->options.inode,
                                           &export->receipts);
        if (result == 0)
            result = export_claim(export, resumes, why);
        if (result == 0)
            open_file_set_flags(*file, O_WRONLY);
    }
    if (result != 0)
        return result;
    operation_note_opened(volume, *file, false);
    export->is_noted = true;
    result = operation_get_attributes(volume, export->options.inode, &found);
    export->served.disk.block.size_bytes = (uint64_t)found.stat.st_size;
    export_choose_serial(&export->options, &found);
    if (result == 0 && export_is_foreign(&export->options))
        return open_foreign(export, resumes, why);
    return result == 0 && export->options.format != EXPORT_RAW
               ? export_open_image(export, EXPORT_IMAGE_SERVED, why)
               : result;
}

// Its claim is nobody's, and remembers which disk it was.
static int open_device(struct export *export, bool resumes, const char **why)
{
    struct export_options *options = &export->options;
    struct export_device_wish wish = {
        .path = options->file,
        .is_read_only = options->is_read_only,
        .is_resumed = resumes,
        .sequence = export->claim.generation,
    };
    struct export_device **device = &export->served.device;
    int result = export_device_open(&export->served.core, &wish, device, why);
    if (result != 0)
        return result;
    export->claim.generation = export_device_sequence(*device);
    size_t length = strlen(options->file), most = sizeof(options->serial) - 1;
    const char *name = strrchr(options->file, '/');
    name = name != NULL ? name + 1 : options->file;
    if (strlen(name) > most) // names of LUNs differ at their end
        name = options->file + length - most;
    if (options->serial[0] == '\0')
        text_copy(options->serial, sizeof(options->serial), name);
    return 0;
}

int export_open(struct export *export, bool resumes, const char **why)
{
    return export_is_device(&export->options) ? open_device(export, resumes, why)
                                              : open_file(export, resumes, why);
}

int export_close(struct export *export)
{
    struct volume *volume = export->exports->volume;
    if (export->served.device != NULL) // before its claim ends
        export_device_close(export->served.device);
    int result = export_close_image(export);
    if (export->offers && result == 0)
        result = operation_offer_claim(volume, export->served.core.file);
    if (export->offers && result != 0) // the next worker finds out which it is
        export->keeps = true;
    if (export->is_noted)
        operation_note_closed(volume, export->served.core.file, false);
    if (!export->keeps)
        export_state_remove(export->exports->run_id, export_key(&export->options));
    if (export->served.core.file != NULL) {
        operation_end_claim(export->served.core.file, export->keeps || export->offers);
        operation_release(volume, export->served.core.file);
    }
    export_state_unmap_receipts(export->receipts);
    return result;
}

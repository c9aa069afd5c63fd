// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/disk_import.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/storage/disk_store.h"
#include "hypervisor/storage/disk_survey.h"
#include "hypervisor/storage/import/readers/source_vm.h"
#include "hypervisor/storage/newer_state.h"
#include "hypervisor/storage/notes.h"
#include "hypervisor/storage/other_files.h"
#include "hypervisor/storage/qemu_chain.h"
#include "hypervisor/storage/qemu_convert.h"
#include "hypervisor/storage/source_opener.h"
#include "hypervisor/storage/vmdk/keys.h"
#include "hypervisor/storage/vmdk/stream.h"
#include "hypervisor/storage/vmdk_descriptor.h"
#include "hypervisor/storage/vmware_locks.h"
#include "hypervisor/vm/machine_files.h"
#include "vhd/edit/source.h"
#include "vhd/host/name.h"

struct job {
    const struct disk_import *import;
    const char *path;
    char resolved[PATH_MAX]; // its last name gives the format and the new file's name
    struct vhd_posix_opener *opener;
    enum vhd_content content;
    bool is_declared; // by the name or the administrator; else only a signature says so
    bool is_device, is_in_use;
    bool is_alone; // no description names it
    struct disk_imported *disk;
    struct text *why;
};

// --- what the source is --------------------------------------------------------------------------

static int open_source(struct job *job, struct vhd_file **file)
{
    struct vhd_opener *opener = &job->opener->opener;
    struct stat status;
    int result = opener->open(opener, NULL, job->path, false, file);
    if (result == -EBUSY && job->import->is_template) {
        job->is_in_use = true;
        job->opener->flags |= VHD_POSIX_NO_LOCK;
        result = opener->open(opener, NULL, job->path, false, file);
    }
    if (result == 0)
        job->is_device =
            fstat(vhd_posix_descriptor(*file), &status) == 0 && S_ISBLK(status.st_mode);
    return result;
}

static int refuse_content(const struct job *job, const struct vhd_probe *probe, const char *advice)
{
    text_fail(job->why, CODE_IMAGE, "it cannot be converted: it contains %s; %s",
              probe->description, advice);
    return -EINVAL;
}

static int check_headerless(const struct job *job, struct vhd_file *file)
{
    const char *description = job->is_device ? NULL : other_file_describe(file, job->resolved);
    if (description == NULL)
        return 0;
    text_fail(job->why, CODE_IMAGE, "it is not a disk: it is %s; use --from raw if it is one",
              description);
    return -EINVAL;
}

// A guest may have written the signature, so it does not overrule a disk that is said to be raw.
static int choose_content(struct job *job, struct vhd_file *file)
{
    struct vhd_probe probe;
    const char *format = job->import->format, *dot = strrchr(job->resolved, '.');
    TEXT(declared, PATH_MAX + 1);
    text_add(&declared, ".%s", format != NULL ? format : job->resolved);
    enum vhd_content named = vhd_content_of_name(declared.bytes);
    job->content = named;
    job->is_declared = true;
    if (format != NULL && named == VHD_CONTENT_RAW)
        return 0;
    int result = vhd_probe(file, named, &probe);
    if (result < 0 || probe.content == named)
        return result == 0 && named == VHD_CONTENT_RAW ? check_headerless(job, file) : result;
    if (probe.content == VHD_CONTENT_OTHER)
        return refuse_content(job, &probe, "unpack or convert it first");
    if (probe.content == VHD_CONTENT_RAW)
        return refuse_content(job, &probe,
                              strcasestr(job->path, "-flat.vmdk") != NULL
                                  ? "import the .vmdk file that lists it, or use --from raw"
                                  : "it is damaged, or a raw disk (use --from raw)");
    if (format != NULL || job->is_device || (dot != NULL && strcasecmp(dot, ".raw") == 0))
        return refuse_content(job, &probe, "give its format with --from");
    job->content = probe.content;
    job->is_declared = false;
    text_add(job->import->notes, "%s contains %s, and is imported as one.\n", job->path,
             probe.description);
    return 0;
}

// --- newer states of the disk --------------------------------------------------------------------

// A template is expected to have children, its linked clones.
static int check_state(const struct job *job, struct newer_state newer)
{
    const struct disk_import *import = job->import;
    return newer_state_check(newer, job->path, import->accepts_stale || import->is_template,
                             import->notes, job->why)
               ? 0
               : -ESTALE;
}

// Only its descriptor shows what is wrong with the data of a VMware disk.
static int check_flat(const struct job *job, const struct vhd_file *file)
{
    struct vhd_file *descriptor = newer_state_open_descriptor(file);
    CLEANUP_FREE char *text = descriptor != NULL ? vmdk_descriptor_load(descriptor) : NULL;
    int result = text == NULL                   ? 0
                 : vmdk_keys_is_encrypted(text) ? -ERROR_IMAGE_FEATURE
                                                : check_state(job, newer_state_of_vmdk(descriptor));
    if (result == -ERROR_IMAGE_FEATURE)
        text_fail(job->why, CODE_IMAGE, "it " VMDK_ENCRYPTED_ADVICE);
    vhd_file_close(descriptor);
    return result;
}

// Nothing identifies the backing file of a qcow2 overlay, which is as often a clone as a snapshot.
static int check_foreign_state(const struct job *job, struct vhd_file *file)
{
    if (job->content == VHD_CONTENT_VMDK)
        return check_state(job, newer_state_of_vmdk(file));
    if (job->content == VHD_CONTENT_VDI)
        return check_state(job, newer_state_of_vdi(file));
    if (job->content == VHD_CONTENT_QCOW2 && !job->import->is_template)
        newer_state_check(newer_state_of_qcow2(file), job->path, true, job->import->notes,
                          job->why);
    return 0;
}

static int check_image_state(const struct job *job, const struct vhd_image *image)
{
    if (job->content == VHD_CONTENT_RAW)
        return job->is_device ? 0 : check_flat(job, vhd_image_file(image));
    return check_state(job, vhd_source_is_hidden(image)
                                ? (struct newer_state){.name = "a XenServer snapshot"}
                                : newer_state_of_vhd(image));
}

// --- formats that the library reads --------------------------------------------------------------

static int check_image(struct job *job, struct vhd_image *image)
{
    struct vhd_information information;
    struct vhd_partitions partitions = {0};
    vhd_image_information(image, &information);
    if (information.kind == VHD_DIFFERENCING && !job->is_declared)
        return vhd_probe_refuse_references(job->why);
    unsigned flags = VHD_CHAIN_RAW_PARENT;
    if (job->import->ignores_times && information.format == VHD_FORMAT_VHD)
        flags |= VHD_CHAIN_SAME_UUID;
    int result = vhd_chain_open_parents(&job->opener->opener, image, flags, job->why);
    if (result == 0 && !job->is_in_use)
        result = vhd_source_verify(image, job->why);
    if (result == 0 && job->content == VHD_CONTENT_RAW && job->import->format == NULL &&
        !job->is_device)
        result = vhd_source_verify_length(image, job->why);
    if (result == 0)
        result = vhd_source_partitions(image, &partitions);
    // Not refused, because a nested ESXi host has such a disk.
    if (partitions.has_vmfs && job->content == VHD_CONTENT_RAW && job->import->format == NULL)
        text_add(job->import->notes,
                 NOTE_WARNING
                 "%s holds a VMFS datastore, and is imported as one disk. To copy the VMs "
                 "on it, use `lunvm import --vmfs`.\n",
                 job->path);
    job->disk->bytes = information.size_bytes;
    disk_survey_partitions(job->import, job->path, partitions, job->disk);
    if (job->content == VHD_CONTENT_RAW && job->import->format == NULL && !job->is_device &&
        partitions.end_bytes == 0 && vhd_format_of_name(job->resolved) != VHD_FORMAT_RAW)
        text_add(job->import->notes,
                 NOTE_WARNING
                 "%s has neither an image header nor partitions, and is taken for a raw "
                 "disk.\n",
                 job->path);
    for (const struct vhd_image *at = image; at != NULL; at = vhd_image_parent(at))
        job->disk->image_count++;
    return result;
}

static bool needs_large_sectors(const struct job *job, struct vhd_image *image)
{
    struct vhd_information information;
    vhd_image_information(image, &information);
    job->disk->sector_bytes = job->is_in_use ? 0 : vhd_source_sector_bytes(image);
    if (job->is_in_use || job->import->wants_raw ||
        job->disk->sector_bytes == information.sector_bytes)
        return false;
    text_add(job->import->notes,
             "%s is partitioned for 4096-byte sectors, so it becomes a VHDX, which records that.\n",
             job->path);
    return true;
}

// Xen's images are rewritten because each read of theirs needs a sector bitmap.
static int store(struct job *job, struct vhd_image *image)
{
    struct vhd_information information;
    const char *directory = job->import->directory;
    char *name = job->disk->name;
    vhd_image_information(image, &information);
    if (job->is_device && job->content == VHD_CONTENT_RAW && !job->import->is_template) {
        text_copy(name, PATH_MAX, job->resolved);
        return 0;
    }
    if (needs_large_sectors(job, image))
        return disk_store_rewrite(directory, job->resolved, image, VHD_FORMAT_VHDX, name, job->why);
    if (job->import->wants_raw && information.format != VHD_FORMAT_RAW)
        return disk_store_rewrite(directory, job->resolved, image, VHD_FORMAT_RAW, name, job->why);
    if (information.kind != VHD_DIFFERENCING && !job->is_device && !vhd_source_is_xen(image))
        return disk_store_copy(directory, job->resolved, image, job->is_in_use, name);
    return job->is_in_use ? -EBUSY
                          : disk_store_rewrite(directory, job->resolved, image, information.format,
                                               name, job->why);
}

static int survey_image(struct job *job, struct vhd_image *image)
{
    struct disk_imported *disk = job->disk;
    disk->sector_bytes = vhd_source_sector_bytes(image);
    if (job->is_device && job->content == VHD_CONTENT_RAW) {
        text_copy(disk->name, PATH_MAX, job->resolved);
        return 0;
    }
    disk->clone_device = vhd_image_file(image)->identity[0];
    int result = 0;
    for (struct vhd_image *at = image; at != NULL && result == 0; at = vhd_image_parent(at))
        result = disk_survey_file(job->import, vhd_image_file(at), disk);
    return result;
}

static int import_image(struct job *job, struct vhd_file *file)
{
    struct vhd_image *image;
    enum vhd_format format = job->content == VHD_CONTENT_VHD    ? VHD_FORMAT_VHD
                             : job->content == VHD_CONTENT_VHDX ? VHD_FORMAT_VHDX
                                                                : VHD_FORMAT_RAW;
    int result = vhd_image_open(file, format, &image, job->why);
    if (result == 0)
        result = check_image(job, image);
    if (result == 0)
        result = check_image_state(job, image);
    if (result == 0)
        result = job->import->is_dry_run ? survey_image(job, image) : store(job, image);
    vhd_image_close(image);
    return result;
}

// --- formats that qemu-img reads -----------------------------------------------------------------

// Finds the firmware and the sector size of the raw file that qemu-img has made.
static int finish_converted(struct job *job)
{
    struct vhd_image *image = NULL;
    struct vhd_partitions partitions = {0};
    const char *directory = job->import->directory;
    TEXT(path, 2 * PATH_MAX);
    text_add(&path, "%s/%s", directory, job->disk->name);
    int result =
        vhd_chain_open(&job->opener->opener, path.bytes, VHD_FORMAT_RAW, 0, &image, job->why);
    if (result == 0)
        result = vhd_source_partitions(image, &partitions);
    disk_survey_partitions(job->import, job->path, partitions, job->disk);
    if (result == 0 && needs_large_sectors(job, image)) {
        result = disk_store_rewrite(directory, job->resolved, image, VHD_FORMAT_VHDX,
                                    job->disk->name, job->why);
        unlinkat(vhd_posix_folder(vhd_image_file(image)), strrchr(path.bytes, '/') + 1, 0);
    }
    vhd_image_close(image);
    return result;
}

// A VMDK with one flat extent is a raw disk already, so on the same volume it is cloned.
static const struct vhd_file *find_raw(const struct qemu_source *source)
{
    const struct qemu_layer *top = source->layers;
    const struct vhd_file *flat = top->extents->file;
    bool is_raw = source->layer_count == 1 && top->extent_count == 1 && top->has_flat_extent &&
                  top->extents->end_bytes == flat->size_bytes;
    return is_raw ? flat : NULL;
}

static int convert(struct qemu_source *source, const struct vmdk_chain *chain, int output)
{
    const struct vhd_file *raw = find_raw(source);
    int result = raw != NULL ? disk_store_clone(vhd_posix_descriptor(raw), output) : -EXDEV;
    if (result != -EXDEV)
        return result;
    return chain->count > 0 ? qemu_chain_convert(source, chain, output)
                            : qemu_convert(source, output);
}

static void measure(struct job *job, const struct qemu_source *source)
{
    const struct qemu_layer *top = source->layers;
    TEXT(path, 32);
    text_add(&path, "/proc/self/fd/%d", vhd_posix_descriptor(top->file));
    job->disk->image_count = source->layer_count;
    if (top->descriptor >= 0)
        job->disk->bytes = top->extents[top->extent_count - 1].end_bytes;
    else
        vhd_posix_capacity(path.bytes, top->content, &job->disk->bytes);
}

static int survey_foreign(struct job *job, struct qemu_source *source,
                          const struct vmdk_chain *chain, bool is_stream)
{
    struct disk_imported *disk = job->disk;
    struct disk_import survey = *job->import;
    survey.counts_data = survey.counts_data || (is_stream && survey.reads_compressed);
    disk->clone_device = find_raw(source) != NULL ? find_raw(source)->identity[0] : 0;
    if (chain->count > 0)
        return disk_survey_chain(&survey, chain, disk, job->why) ? 0 : -EIO;
    CLEANUP_FREE uint8_t *head = memory_new(VHD_PARTITIONS_BYTES);
    size_t length = disk->bytes < VHD_PARTITIONS_BYTES ? disk->bytes : VHD_PARTITIONS_BYTES;
    uint64_t data_bytes;
    int result =
        qemu_convert_check(source, disk->bytes, job->import->reads_compressed, &data_bytes);
    if (result == 0)
        result = qemu_convert_head(source, head, length / VMDK_SECTOR_BYTES * VMDK_SECTOR_BYTES);
    if (result == 0)
        result = disk_survey_file(job->import, source->layers->file, disk);
    if (result < 0)
        return result;
    struct vhd_partitions partitions = vhd_partitions_decode(head, length);
    disk_survey_partitions(job->import, job->path, partitions, disk);
    disk->sector_bytes = partitions.sector_bytes;
    disk->space_bytes_max = data_bytes;
    if (disk->space_bytes_min > data_bytes)
        disk->space_bytes_min = data_bytes;
    return 0;
}

static int import_foreign(struct job *job, struct vhd_posix_opener *opener, struct vhd_file *file)
{
    struct qemu_source source = {.opener = opener, .why = job->why};
    struct vhd_file *target = NULL;
    CLEANUP_VMDK_CHAIN struct vmdk_chain chain = {0};
    int result = qemu_source_open(&source, file, job->content, job->is_declared);
    if (result == 0 && job->is_in_use)
        result = -EBUSY;
    if (result == 0 && qemu_chain_describe(&source, &chain) &&
        !vmdk_chain_load(&chain, 0, chain.count, job->why))
        result = -ERROR_IMAGE_BLOCK;
    bool is_stream = result == 0 && chain.count == 0 && job->content == VHD_CONTENT_VMDK &&
                     source.layer_count == 1 && source.layers->descriptor < 0 &&
                     vmdk_stream_load(file, &chain);
    if (result == 0)
        result = check_foreign_state(job, file);
    if (result == 0)
        measure(job, &source);
    if (result == 0 && job->import->is_dry_run) {
        result = survey_foreign(job, &source, &chain, is_stream);
        qemu_source_close(&source);
        return result;
    }
    if (result == 0)
        result = disk_store_create(job->import->directory, job->resolved, VHD_FORMAT_RAW,
                                   job->disk->name, &target);
    // qemu-img takes locks of its own.
    CLEANUP_CLOSE int output = result == 0 ? disk_store_reopen(target) : result;
    vhd_file_close(target);
    result = output < 0 ? output : convert(&source, &chain, output);
    qemu_source_close(&source);
    return result < 0 ? result : finish_converted(job);
}

// Its paths are another host's, so a VMDK alone has its files looked for like those of a whole VM.
static int import_vmdk(struct job *job, struct vhd_file *file)
{
    struct source_opener opener;
    source_opener_init(&opener);
    opener.notes = job->import->notes;
    int result = -ENOENT;
    if (job->import->allowed == NULL ||
        source_folder_set(&opener.allowed, job->import->allowed, job->why))
        result = import_foreign(job, &opener.posix, file);
    else
        vhd_file_close(file);
    source_opener_deinit(&opener);
    return result;
}

// --- all of them ---------------------------------------------------------------------------------

// A file is only read, but a device may become the VM's disk.
static int resolve(struct job *job)
{
    struct stat status;
    if (machine_disk_resolve(job->path, job->resolved))
        return 0;
    if (errno != ENOLINK)
        return -errno;
    bool is_readable_file = path_named_resolve(job->path, R_OK, job->resolved) == 0 &&
                            stat(job->resolved, &status) == 0 && S_ISREG(status.st_mode);
    return is_readable_file ? 0 : -EACCES;
}

// Takes the file over.
static int import_file(struct job *job, struct vhd_file *file)
{
    *job->disk = (struct disk_imported){.image_count = 0};
    int result = choose_content(job, file);
    if (result < 0) {
        vhd_file_close(file);
        return result;
    }
    if (job->content == VHD_CONTENT_VMDK && job->is_alone)
        return import_vmdk(job, file);
    return job->content >= VHD_CONTENT_QCOW2 ? import_foreign(job, job->opener, file)
                                             : import_image(job, file);
}

// Nothing in a flat extent shows that a VM writes to it. `folder` is that of the disk's file.
static int check_locks(const struct job *job, int folder)
{
    const struct disk_import *import = job->import;
    const char *name = basename(job->resolved);
    TEXT(path, PATH_MAX);
    TEXT(problem, 2 * PATH_MAX);
    if (import->is_template || job->is_device || !source_has_ending(name, ".vmdk"))
        return 0;
    text_add(&path, "%.*s", (int)(name - 1 - job->resolved), job->resolved);
    if (vmware_locks_verify_disk(folder, path.bytes, name, &problem))
        return 0;
    if (!import->accepts_stale && problem.code == CODE_FILE_IN_USE) {
        text_fail(job->why, problem.code, "%s, or " DISK_STALE_ADVICE, problem.bytes);
        return -EBUSY;
    }
    if (strstr(import->notes->bytes, problem.bytes) == NULL)
        text_add(import->notes, NOTE_WARNING "%s.\n", problem.bytes);
    return 0;
}

static int run(struct job *job)
{
    struct vhd_file *file;
    int result = resolve(job);
    if (result < 0)
        return result;
    result = open_source(job, &file);
    if (result < 0)
        return result == -EINVAL ? -ENXIO : result;
    CLEANUP_CLOSE int folder = fcntl(vhd_posix_folder(file), F_DUPFD_CLOEXEC, 0);
    result = check_locks(job, folder);
    if (result < 0) {
        vhd_file_close(file);
        return result;
    }
    result = import_file(job, file);
    return result < 0 || job->import->is_dry_run ? result : check_locks(job, folder);
}

static bool conclude(const struct job *job, int result)
{
    if (result < 0)
        text_fail(job->import->why,
                  code_or(job->why, result == -EBUSY   ? CODE_FILE_IN_USE
                                    : result == -EPERM ? CODE_IMPORT
                                                       : code_of_errno(result)),
                  "%s: %s", job->path,
                  job->why->length > 0 ? job->why->bytes
                  : result == -EBUSY   ? "the disk is in use; stop the VM that runs on it"
                  : result == -EPERM   ? error_text(result)
                                       : vhd_opener_error_text(result));
    return result == 0;
}

bool disk_import_file(const struct disk_import *import, struct vhd_posix_opener *opener,
                      struct vhd_file *file, const char *stem, struct disk_imported *disk)
{
    char path[sizeof(file->name)];
    TEXT(why, 2048);
    struct job job = {.import = import, .path = path, .opener = opener, .disk = disk, .why = &why};
    text_copy(path, sizeof(path), file->name);
    const char *ending = strrchr(basename(path), '.');
    snprintf(job.resolved, sizeof(job.resolved), "/%s%.16s", stem, ending != NULL ? ending : "");
    return conclude(&job, import_file(&job, file));
}

bool disk_import(const struct disk_import *import, const char *path, struct disk_imported *disk)
{
    TEXT(why, 2048);
    struct vhd_posix_opener opener;
    struct job job = {.import = import,
                      .path = path,
                      .opener = &opener,
                      .is_alone = true,
                      .disk = disk,
                      .why = &why};
    CLEANUP_CLOSE int allowed =
        import->allowed == NULL ? -1 : open(import->allowed, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (import->allowed != NULL && allowed < 0)
        return failure_of_errno(import->why, import->allowed);
    vhd_posix_opener_init(&opener, VHD_POSIX_CONFINED);
    opener.allowed = allowed;
    return conclude(&job, run(&job));
}

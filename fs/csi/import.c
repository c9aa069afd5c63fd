// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/import.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/descriptors.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "fs/client/tool_target.h"
#include "fs/csi/manifest.h"
#include "fs/csi/store/wish.h"
#include "fs/csi/store/work.h"
#include "fs/protocol/copying/left_out.h"
#include "fs/protocol/persistent_id.h"
#include "fs/trees/tool_tree.h"
#include "vhd/host/file_posix.h"

struct source {
    const char *directory; // absolute
    const char *disk;      // its name in there
    struct csi_record record;
    bool is_ambiguous; // another has its name
};

struct import {
    const struct cli_call *call;
    const char *namespace, *name;           // of --name, or NULL
    const char *only_namespace, *only_name; // of --only, or NULL
    enum csi_kind kind;                     // CSI_KIND_COUNT: none was given
    struct csi_volume volume;
    struct source *sources;
    size_t count;
    bool has_failed;
};

// One claim's failure does not keep the others from a site that needs them.
static void report(struct import *import, const struct text *why)
{
    csi_log("%s", why->bytes);
    import->has_failed = true;
}

static void add_source(struct import *import, struct source source)
{
    import->sources = memory_resize(import->sources, import->count + 1, sizeof(source));
    import->sources[import->count++] = source;
}

// --- an image ------------------------------------------------------------------------------------

static bool check_raw(const char *path, struct text *why)
{
    struct vhd_probe probe;
    if ((errno = -vhd_posix_probe(path, vhd_content_of_name(path), &probe)) != 0)
        return csi_fail_errno(why, "cannot read %s", path);
    return probe.content == VHD_CONTENT_RAW ||
           csi_fail(
               why, GRPC_STATUS_INVALID_ARGUMENT,
               "%s is %s; convert it to a raw image with `lunvhd convert` or `qemu-img convert`",
               path, probe.description);
}

// Else only the first pod would show that the disk has partitions, or another file system.
static bool check_file_system(int image, const char *path, enum csi_kind kind, struct text *why)
{
    const char *magic = kind == CSI_XFS ? "XFSB" : "\x53\xef";
    char found[4] = {};
    if (pread(image, found, sizeof(found), kind == CSI_XFS ? 0 : 1080) < 0)
        return csi_fail_errno(why, "cannot read %s", path);
    return memcmp(found, magic, strlen(magic)) == 0 ||
           csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT,
                    "%s does not begin with %s; a disk with partitions needs --kind block", path,
                    csi_kind_name(kind));
}

static bool add_image(struct import *import, const char *path, struct text *why)
{
    struct stat status;
    const char *slash = strrchr(path, '/');
    struct source source = {csi_text("%.*s", (int)(slash - path), path),
                            slash + 1,
                            {import->kind, .namespace = "", .name = ""},
                            false};
    if (import->name == NULL || import->kind == CSI_KIND_COUNT || import->only_namespace != NULL)
        return csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT,
                        "an image needs --name and --kind, and takes no --only");
    CLEANUP_CLOSE int image = path_named_open(path, O_RDONLY, 0);
    if (image < 0 || fstat(image, &status) != 0)
        return csi_fail_errno(why, "cannot open %s", path);
    if (status.st_size == 0)
        return csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT, "%s is empty", path);
    if (!check_raw(path, why) ||
        (csi_kind_is_formatted(import->kind) &&
         !check_file_system(image, path, import->kind, why)) ||
        !csi_wish_choose_size(&(Range){.required_bytes = status.st_size}, &source.record, why))
        return false;
    add_source(import, source);
    return true;
}

// --- copies of claims ----------------------------------------------------------------------------

static bool is_chosen(const struct import *import, const struct csi_record *record)
{
    return import->only_namespace == NULL ||
           (strcmp(import->only_namespace, record->namespace) == 0 &&
            (import->only_name == NULL || strcmp(import->only_name, record->name) == 0));
}

// A retained volume has the name of its successor, and an unused import that of the claim in use.
// Only Kubernetes knows which of them is bound.
static void add_unless_ambiguous(struct import *import, struct source source)
{
    for (struct source *other = import->sources; other < import->sources + import->count; other++) {
        if (*source.record.name == '\0' || strcmp(other->record.name, source.record.name) != 0 ||
            strcmp(other->record.namespace, source.record.namespace) != 0)
            continue;
        TEXT(why, TOOL_TREE_WHY_BYTES);
        text_add(&why, "%s and %s are both called %s/%s; import the right one by its directory",
                 other->directory, source.directory, source.record.namespace, source.record.name);
        report(import, &why);
        other->is_ambiguous = true;
        return;
    }
    add_source(import, source);
}

static void add_copy(struct import *import, const char *path)
{
    struct source source = {.directory = path, .disk = CSI_DISK};
    TEXT(why, TOOL_TREE_WHY_BYTES);
    CLEANUP_CLOSE int directory = path_named_open(path, O_RDONLY | O_DIRECTORY, 0);
    bool is_read = directory >= 0 && csi_record_read(directory, &source.record);
    if (is_read && source.record.size_bytes <= CSI_BYTES_MAX) {
        if (is_chosen(import, &source.record))
            add_unless_ambiguous(import, source);
        return;
    }
    text_add(&why, "cannot read %s/" CSI_RECORD ": %s", path,
             is_read || errno == EBADMSG ? "it is damaged, or of a later release"
                                         : path_beneath_error_text(-errno));
    report(import, &why);
}

static bool add_entry(void *import, const struct tool_directory *parent, const char *name,
                      unsigned char type)
{
    if (type == DT_DIR && csi_claim_is_key(name))
        add_copy(import, csi_text("%s/%s", parent->name, name));
    return true;
}

static bool add_copies(struct import *import, const char *path, struct text *why)
{
    TOOL_DIRECTORY(top);
    if (import->kind != CSI_KIND_COUNT)
        return csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT, "--kind is only for an image");
    if (!tool_tree_open(path, true, &top, why))
        return false;
    if (faccessat(top.fd, CSI_RECORD, F_OK, AT_SYMLINK_NOFOLLOW) == 0 || errno != ENOENT)
        add_copy(import, path);
    else if (!tool_tree_visit(&top, add_entry, import, why))
        return false;
    if (import->count == 0)
        return csi_fail(why, GRPC_STATUS_NOT_FOUND, "%s has no such claim%s", path,
                        faccessat(top.fd, TOOL_SNAPSHOTS, F_OK, 0) == 0
                            ? "; of a replica, name a state in " TOOL_SNAPSHOTS
                            : "");
    return import->count == 1 || import->name == NULL ||
           csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT,
                    "--name is for one claim, and %s has %zu; choose one with --only", path,
                    import->count);
}

// --- one new claim -------------------------------------------------------------------------------

static bool open_source(const struct source *source, struct csi_claim *origin,
                        struct persistent_id *id, struct text *why)
{
    struct stat status;
    const char *content = source->record.kind == CSI_DIRECTORY ? CSI_DATA : source->disk;
    origin->directory = path_named_open(source->directory, O_RDONLY | O_DIRECTORY, 0);
    int found = origin->directory >= 0 ? tool_tree_peek(origin->directory, content, &status) : -1;
    if (found < 0 && errno == ENOENT)
        return csi_fail(why, GRPC_STATUS_NOT_FOUND, "%s/%s is missing; an older state may have it",
                        source->directory, content);
    return (found >= 0 && persistent_id_read(found, id) == 0) ||
           csi_fail_errno(why, "cannot examine %s/%s", source->directory, content);
}

// A second volume for the name would stay unbound, and go to the next claim that is called so.
static bool accept_existing(const struct csi_claim *claim, const struct csi_record *wanted,
                            struct text *why)
{
    if (strcmp(claim->record.source, wanted->source) != 0)
        return csi_fail(why, GRPC_STATUS_ALREADY_EXISTS,
                        "it has been imported from another source; delete that claim, or use "
                        "--name. If Kubernetes has no volume %s, remove .lunfs-csi/%s",
                        claim->key, claim->path);
    if (claim->record.kind != wanted->kind)
        return csi_fail(why, GRPC_STATUS_ALREADY_EXISTS,
                        "it has been imported as %s, of the kind %s", claim->path,
                        csi_kind_name(claim->record.kind));
    csi_log("%s/%s has been imported before, and keeps what was written to it since",
            claim->record.namespace, claim->record.name);
    return csi_work_confirm(claim, why);
}

// The class's limit on overcommitment applies from the next growth on: the data exist already.
static bool import_one(struct import *import, const struct source *source, struct text *why)
{
    struct csi_volume *volume = &import->volume;
    struct csi_claim claim, origin = {.volume = volume,
                                      .path = source->directory,
                                      .disk = source->disk,
                                      .record = source->record};
    struct csi_record record = {source->record.kind, source->record.size_bytes,
                                .namespace = import->namespace ?: source->record.namespace,
                                .name = import->name ?: source->record.name,
                                .overcommit_percent = source->record.overcommit_percent};
    struct persistent_id id;
    char unique[PERSISTENT_ID_BYTES];
    if (!csi_wish_is_label(record.namespace, record.name))
        return csi_fail(why, GRPC_STATUS_FAILED_PRECONDITION,
                        "%s has no valid name in Kubernetes; import it alone, with --name",
                        source->directory);
    const char *label = csi_text("%s/%s", record.namespace, record.name);
    text_add(why, "cannot import %s: ", label);
    if (!open_source(source, &origin, &id, why))
        return false;
    record.source = csi_text(CSI_IMPORTED "%s", id.text);
    persistent_id_derive(volume->name, label, unique);
    csi_claim_init(&claim, volume, CSI_CLAIMS, csi_text("import-%s", unique));
    claim.record = record;
    if (!csi_claim_read(&claim, F_WRLCK, why) ||
        !(claim.directory >= 0 ? accept_existing(&claim, &record, why)
                               : csi_work_create(&claim, &origin, why)))
        return false;
    csi_manifest_print(&claim, cli_value(import->call, "class"));
    return true;
}

// As for a call of the driver, descriptors and locks end with a process.
static void import_in_child(struct import *import, const struct source *source)
{
    CLEANUP_CHILD struct child child;
    TEXT(why, TOOL_TREE_WHY_BYTES);
    if ((errno = -child_fork(&child, &(struct child_options){.death_signal = SIGKILL})) != 0) {
        csi_fail_errno(&why, "cannot start a process for %s", source->directory);
        report(import, &why);
        return;
    }
    if (child.pid == 0) {
        bool is_done = import_one(import, source, &why);
        if (!is_done)
            report(import, &why);
        _exit(is_done && cli_flush_output("lunfs-csi") ? EXIT_SUCCESS : EXIT_FAILURE);
    }
    child_wait(&child, CHILD_NO_LIMIT);
    if (child.signal != 0)
        csi_log("the import of %s has ended with signal %d", source->directory, child.signal);
    import->has_failed |= child.status != EXIT_SUCCESS;
}

// --- the command ---------------------------------------------------------------------------------

static bool prepare(struct import *import, const char *operand, struct text *why)
{
    struct tool_target target;
    struct stat status;
    char *path = memory_new(PATH_MAX);
    if (geteuid() != 0)
        return csi_fail(why, GRPC_STATUS_PERMISSION_DENIED, "only root can import claims");
    if (path_named_resolve(operand, R_OK, path) != 0 || stat(path, &status) != 0)
        return csi_fail(why, GRPC_STATUS_NOT_FOUND, "cannot open %s: %s", operand,
                        path_beneath_error_text(-errno));
    return tool_target_of_file(path, &target, why) &&
           csi_volume_choose(&import->volume, target.name, why) &&
           csi_volume_open(&import->volume, why) &&
           (S_ISDIR(status.st_mode) ? add_copies : add_image)(import, path, why) &&
           csi_volume_prepare(&import->volume, why);
}

// NAMESPACE[/NAME], or NULL.
static bool parse_label(const char *text, const char **namespace, const char **name)
{
    if (text == NULL)
        return true;
    const char *slash = strchrnul(text, '/');
    *namespace = csi_text("%.*s", (int)(slash - text), text);
    *name = *slash != '\0' ? slash + 1 : NULL;
    return csi_wish_is_label(*namespace, *name ?: *namespace);
}

static int run_import(const struct cli_call *call)
{
    const char *kind = cli_value(call, "kind"), *class = cli_value(call, "class");
    struct import import = {call, .kind = csi_kind_parse(kind ?: "")};
    TEXT(why, TOOL_TREE_WHY_BYTES);
    if (!parse_label(cli_value(call, "name"), &import.namespace, &import.name) ||
        (import.namespace != NULL && import.name == NULL))
        return cli_refuse(call, "invalid --name '%s' (example: shop/data)",
                          cli_value(call, "name"));
    if (!parse_label(cli_value(call, "only"), &import.only_namespace, &import.only_name))
        return cli_refuse(call, "invalid --only '%s' (examples: shop, shop/data)",
                          cli_value(call, "only"));
    if (kind != NULL && import.kind >= CSI_DIRECTORY)
        return cli_refuse(call, "invalid --kind '%s': use block, migratable, ext4 or xfs", kind);
    if (class != NULL && !csi_wish_is_label("default", class))
        return cli_refuse(call, "invalid --class '%s' (example: lunfs)", class);
    descriptors_reserve(1); // raises the limit: each level of a tree takes descriptors
    if (!prepare(&import, call->operands[0], &why)) {
        report(&import, &why);
        return EXIT_FAILURE;
    }
    for (size_t i = 0; i < import.count; i++) {
        if (!import.sources[i].is_ambiguous)
            import_in_child(&import, &import.sources[i]);
    }
    return import.has_failed ? EXIT_FAILURE : EXIT_SUCCESS;
}

const struct cli_command csi_import_command = {
    .name = "import",
    .operands = "SOURCE",
    .summary = "Clone an image or replicated claims, and print their manifests",
    .notes = "SOURCE is a raw image, a state of replicated claims, or one claim in such a state.",
    .examples = "lunfs-csi import /vm/web.raw --name shop/web --kind migratable\n"
                "lunfs-csi import /vm/berlin/.snapshots/STATE --only shop\n",
    .options = {CLI_OPTIONS(
        {.name = "name",
         .value = "NAMESPACE/CLAIM",
         .help = "Name of the new claim (default: that of the original)"},
        {.name = "kind",
         .value = "block|migratable|ext4|xfs",
         .help = "Kind of the claim of an image",
         .details = "A migratable one is a ReadWriteMany block claim for KubeVirt. ext4 and xfs "
                    "are for an image that holds that file system, without partitions."},
        {.name = "only",
         .value = "NAMESPACE[/CLAIM]",
         .help = "Import only these claims of a state"},
        {.name = "class",
         .value = "CLASS",
         .help = "Storage class in the manifests (default: lunfs, or lunfs-vm if migratable)"})},
    .run = run_import,
};

// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/store/wish.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { BLOCK_BYTES = 4096, MEBIBYTE = 1 << 20, DEFAULT_BYTES = 1 << 30 };
enum { NAMESPACE_BYTES_MAX = 63, NAME_BYTES_MAX = 253 };

#define SIDECAR_PREFIX  "csi.storage.k8s.io/"
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789.-"

static const char *trimmed(const char *text)
{
    while (isspace((unsigned char)*text))
        text++;
    size_t length = strlen(text);
    while (length > 0 && isspace((unsigned char)text[length - 1]))
        length--;
    return csi_text("%.*s", (int)length, text);
}

static bool read_flag(const char *value, bool *flag, struct text *why)
{
    static const char *const words[] = {"false", "true", "no", "yes", "off", "on", "0", "1"};
    for (size_t i = 0; i < sizeof(words) / sizeof(*words); i++) {
        *flag = i % 2 == 1;
        if (strcasecmp(value, words[i]) == 0)
            return true;
    }
    return csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT,
                    "the parameter 'migratable' must be true or false, not '%s'", value);
}

static bool read_ratio(const char *value, uint32_t *percent, struct text *why)
{
    char *end;
    double ratio = strtod(value, &end);
    if (*end != '\0' || !(ratio >= 0.01 && ratio <= 1000))
        return csi_fail(
            why, GRPC_STATUS_INVALID_ARGUMENT,
            "the parameter 'overcommit' must be a number from 0.01 to 1000, not '%.40s'", value);
    *percent = (uint32_t)(ratio * 100 + 0.5);
    return true;
}

static bool is_metadata(const char *key, const char *what)
{
    return strcmp(key, csi_text(SIDECAR_PREFIX "pvc/%s", what)) == 0 ||
           strcmp(key, csi_text(SIDECAR_PREFIX "volumesnapshot/%s", what)) == 0;
}

// Parts of letters, digits and hyphens, between dots. None begins or ends with a hyphen.
static bool is_name(const char *text, size_t length_max)
{
    size_t length = strspn(text, NAME_CHARACTERS);
    const char *dotted = csi_text(".%s.", text);
    return text[length] == '\0' && length <= length_max && strstr(dotted, "..") == NULL &&
           strstr(dotted, ".-") == NULL && strstr(dotted, "-.") == NULL;
}

bool csi_wish_is_label(const char *namespace, const char *name)
{
    return is_name(namespace, NAMESPACE_BYTES_MAX) && strchr(namespace, '.') == NULL &&
           is_name(name, NAME_BYTES_MAX);
}

static bool read_name(const char *value, size_t length_max, const char **name, struct text *why)
{
    size_t length = strspn(value, NAME_CHARACTERS);
    *name = value;
    return (value[length] == '\0' && length <= length_max) ||
           csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT, "'%.300s' is no name of Kubernetes", value);
}

bool csi_wish_read_class(Pair *const *parameters, size_t count, struct csi_class *class,
                         struct text *why)
{
    bool is_valid = true;
    *class = (struct csi_class){.namespace = "", .name = ""};
    for (size_t i = 0; i < count && is_valid; i++) {
        const char *key = parameters[i]->key, *value = trimmed(parameters[i]->value);
        if (strcasecmp(key, "volume") == 0)
            class->volume = *value != '\0' ? value : NULL;
        else if (strcasecmp(key, "migratable") == 0)
            is_valid = read_flag(value, &class->is_migratable, why);
        else if (strcasecmp(key, "overcommit") == 0)
            is_valid = read_ratio(value, &class->overcommit_percent, why);
        else if (is_metadata(key, "namespace"))
            is_valid = read_name(value, NAMESPACE_BYTES_MAX, &class->namespace, why);
        else if (is_metadata(key, "name"))
            is_valid = read_name(value, NAME_BYTES_MAX, &class->name, why);
        // The provisioner has put the older fsType into the capabilities.
        else if (strcasecmp(key, "fstype") != 0 &&
                 strncmp(key, SIDECAR_PREFIX, strlen(SIDECAR_PREFIX)) != 0)
            is_valid = csi_fail(
                why, GRPC_STATUS_INVALID_ARGUMENT,
                "unknown parameter '%.200s'; there are 'volume', 'migratable' and 'overcommit'",
                key);
    }
    return is_valid;
}

// --- kinds ---------------------------------------------------------------------------------------

bool csi_wish_check_complete(Capability *const *capabilities, size_t count, struct text *why)
{
    if (count == 0 || capabilities[0] == NULL)
        return csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT, "the request has no volume capability");
    for (size_t i = 0; i < count; i++) {
        const Capability *each = capabilities[i];
        if ((each->block == NULL) == (each->mount == NULL) || each->access_mode == NULL ||
            each->access_mode->mode == MODE__UNKNOWN)
            return csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT,
                            "a volume capability needs an access type and an access mode");
    }
    return true;
}

bool csi_wish_is_read_only(const Capability *capability)
{
    Mode mode = capability->access_mode->mode;
    return mode == MODE__SINGLE_NODE_READER_ONLY || mode == MODE__MULTI_NODE_READER_ONLY;
}

static bool is_shared(const Capability *capability)
{
    Mode mode = capability->access_mode->mode;
    return mode == MODE__MULTI_NODE_READER_ONLY || mode == MODE__MULTI_NODE_MULTI_WRITER;
}

// A clone's class may name another file system than its source has.
static bool is_type_of(const struct csi_record *record, const char *type)
{
    bool is_known = strcasecmp(type, "ext4") == 0 || strcasecmp(type, "xfs") == 0;
    return *type == '\0' || strcasecmp(type, csi_kind_name(record->kind)) == 0 ||
           (is_known && *record->source != '\0');
}

bool csi_wish_check_kind(const struct csi_record *record, const Capability *capability,
                         grpc_status_code code, struct text *why)
{
    enum csi_kind kind = record->kind;
    Mode mode = capability->access_mode->mode;
    bool is_block = kind == CSI_BLOCK || kind == CSI_MIGRATABLE;
    if (!is_shared(capability) && mode != MODE__SINGLE_NODE_WRITER &&
        mode != MODE__SINGLE_NODE_READER_ONLY)
        return csi_fail(why, code, "the access mode %d is not supported", mode);
    if (is_block != (capability->block != NULL))
        return csi_fail(why, code, "a claim of the kind %s needs the volume mode %s",
                        csi_kind_name(kind), is_block ? "Block" : "Filesystem");
    if (kind == CSI_BLOCK && is_shared(capability))
        return csi_fail(why, code,
                        "a block claim has one writer at a time; on several nodes it serves only "
                        "VMs that migrate, and needs a class with the parameter migratable");
    if (!csi_kind_is_formatted(kind))
        return true;
    if (is_shared(capability))
        return csi_fail(why, code, "%s cannot be mounted on several nodes; use ReadWriteOnce",
                        csi_kind_name(kind));
    const char *type = trimmed(capability->mount->fs_type);
    return is_type_of(record, type) ||
           csi_fail(why, code,
                    "the claim cannot have the file system '%.40s': a new one gets ext4 or xfs, "
                    "and a clone that of its source",
                    type);
}

static enum csi_kind kind_for(const CreateRequest *request, const struct csi_class *class,
                              const struct csi_record *source)
{
    const Mounting *mount = request->volume_capabilities[0]->mount;
    bool has_nodes = false;
    for (size_t i = 0; i < request->n_volume_capabilities; i++)
        has_nodes = has_nodes || is_shared(request->volume_capabilities[i]);
    if (mount == NULL)
        return has_nodes && class->is_migratable ? CSI_MIGRATABLE : CSI_BLOCK;
    if (source != NULL && (source->kind == CSI_DIRECTORY || csi_kind_is_formatted(source->kind)))
        return source->kind;
    if (has_nodes)
        return CSI_DIRECTORY;
    return strcasecmp(trimmed(mount->fs_type), "xfs") == 0 ? CSI_XFS : CSI_EXT4;
}

// Any disk can become a block claim. The reverse would let a pod choose what the host's kernel
// mounts.
bool csi_wish_choose_kind(const CreateRequest *request, const struct csi_class *class,
                          const struct csi_record *source, struct csi_record *record,
                          struct text *why)
{
    record->kind = kind_for(request, class, source);
    for (size_t i = 0; i < request->n_volume_capabilities; i++) {
        if (!csi_wish_check_kind(record, request->volume_capabilities[i],
                                 GRPC_STATUS_INVALID_ARGUMENT, why))
            return false;
    }
    return source == NULL || source->kind == record->kind ||
           (source->kind != CSI_DIRECTORY && request->volume_capabilities[0]->block != NULL) ||
           csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT,
                    "a source of the kind %s cannot become a claim of the kind %s; use the volume "
                    "mode of the source",
                    csi_kind_name(source->kind), csi_kind_name(record->kind));
}

// --- sizes ---------------------------------------------------------------------------------------

// KubeVirt's importer rounds a device's size down to a MiB, so ours is rounded up to one.
bool csi_wish_choose_size(const Range *range, struct csi_record *record, struct text *why)
{
    int64_t required = range != NULL ? range->required_bytes : 0;
    int64_t limit = range != NULL && range->limit_bytes != 0 ? range->limit_bytes : INT64_MAX;
    int64_t least = (int64_t)MEBIBYTE * (record->kind == CSI_XFS    ? 300
                                         : record->kind == CSI_EXT4 ? 16
                                                                    : 1);
    if (required < 0 || limit < required)
        return csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT,
                        "the capacity range is negative or empty");
    if (required > CSI_BYTES_MAX)
        return csi_fail(why, GRPC_STATUS_OUT_OF_RANGE, "a claim can have at most %" PRId64 " TiB",
                        CSI_BYTES_MAX >> 40);
    least = roundup(MAX(MAX(least, required), (int64_t)record->size_bytes), BLOCK_BYTES);
    if (least > limit)
        return csi_fail(why, GRPC_STATUS_OUT_OF_RANGE,
                        "this claim needs at least %" PRId64 " bytes", least);
    int64_t wanted =
        required == 0 && record->size_bytes == 0 ? DEFAULT_BYTES : roundup(least, MEBIBYTE);
    if ((uint64_t)least > record->size_bytes)
        record->size_bytes = (uint64_t)MIN(wanted, limit - limit % BLOCK_BYTES);
    return true;
}

// SPDX-License-Identifier: Apache-2.0
// The seed's files are JSON, which is also YAML, and in which a user named "no" stays a string.
#include "hypervisor/storage/cloud_init/seed.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/cloud_init/guest_network.h"
#include "hypervisor/storage/cloud_init/user_text.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/vm.h"

#define SCRATCH "/tmp/lunvm-seed-XXXXXX"
#define CONTENT "content" // the folder in it that becomes the image

// --- what a VM has -------------------------------------------------------------------------------

int seed_find_disk(const struct vm *vm)
{
    TEXT(ignored, 1); // whatever changes the seed asks vm_disks_find_seed first
    return vm_disks_find_seed(vm, &ignored);
}

// Leaves `text` empty if there is no such file.
static bool load_file(const struct vm *vm, const char *name, struct user_text *text,
                      struct text *why)
{
    enum { BYTES_MAX = 4 * USER_TEXT_BYTES_MAX };
    *text = (struct user_text){.bytes = NULL};
    CLEANUP_CLOSE int file = vm_open(vm, name, O_RDONLY, 0);
    if (file == -ENOENT)
        return true;
    char *bytes = memory_new(BYTES_MAX + 1);
    ssize_t length = file >= 0 ? read(file, bytes, BYTES_MAX) : -1;
    if (length < 0) {
        text_fail(why, code_of_errno(file < 0 ? file : -errno), "%s/%s: %s", vm->directory, name,
                  path_beneath_error_text(file < 0 ? file : -errno));
        free(bytes);
        return false;
    }
    *text = (struct user_text){.bytes = bytes, .length = (size_t)length};
    return true;
}

struct json_object *seed_load_settings(const struct vm *vm, struct text *why)
{
    struct user_text text;
    if (!load_file(vm, SEED_SETTINGS, &text, why))
        return NULL;
    struct json_object *settings = json_tokener_parse(text.bytes != NULL ? text.bytes : "{}");
    free(text.bytes);
    if (json_object_is_type(settings, json_type_object))
        return settings;
    json_object_put(settings);
    text_fail(why, CODE_CLOUD_INIT,
              "%s/" SEED_SETTINGS ": not a JSON object; `lunvm set --cloud-init off` removes it",
              vm->directory);
    return NULL;
}

bool seed_load_user_data(const struct vm *vm, struct user_text *data, struct text *why)
{
    return load_file(vm, SEED_USER_DATA, data, why);
}

void seed_remove_files(const struct vm *vm)
{
    vm_remove_file(vm, VM_SEED_DISK);
    vm_remove_file(vm, SEED_USER_DATA);
    vm_remove_file(vm, SEED_SETTINGS);
}

// --- what cloud-init reads -----------------------------------------------------------------------

static struct guest_network network_of(struct json_object *settings)
{
    return (struct guest_network){
        .mac = json_text_or(settings, SEED_MAC, NULL),
        .addresses = json_object_object_get(settings, "ip"),
        .gateways = json_object_object_get(settings, "gateway"),
        .servers = json_object_object_get(settings, "dns"),
    };
}

bool seed_check_settings(struct json_object *settings, struct text *why)
{
    const struct guest_network network = network_of(settings);
    return guest_network_check(&network, why);
}

static void copy_member(struct json_object *to, const char *name, struct json_object *settings,
                        const char *setting)
{
    struct json_object *value = json_object_object_get(settings, setting);
    if (value != NULL)
        json_object_object_add(to, name, json_object_get(value));
}

// Keys in the metadata go to the default user, in addition to any that the user data names.
static struct json_object *describe_instance(struct json_object *settings)
{
    struct json_object *metadata = json_object_new_object();
    copy_member(metadata, "instance-id", settings, SEED_INSTANCE);
    copy_member(metadata, "local-hostname", settings, "hostname");
    copy_member(metadata, "public-keys", settings, "ssh-key");
    return metadata;
}

// `user` renames the image's default user, who keeps that user's groups and sudo rule.
static struct json_object *describe_user(struct json_object *settings)
{
    struct json_object *config = json_object_new_object();
    const char *name = json_text_or(settings, "user", NULL);
    if (name == NULL)
        return config;
    struct json_object *user = json_add_object(config, "user");
    json_add_text(user, "name", name);
    if (strcmp(name, "root") == 0)
        json_add_flag(config, "disable_root", false);
    return config;
}

// --- making the image ----------------------------------------------------------------------------

// These return false with errno.
static bool put_bytes(int folder, const char *name, const char *bytes, size_t length)
{
    CLEANUP_CLOSE int file =
        openat(folder, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (file < 0)
        return false;
    errno = ENOSPC; // for a short write
    return write(file, bytes, length) == (ssize_t)length;
}

// Takes the object.
static bool put_json(int folder, const char *name, const char *header, struct json_object *object)
{
    CLEANUP_FREE char *text = NULL;
    int length = asprintf(
        &text, "%s%s\n", header,
        json_object_to_json_string_ext(object, JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_SPACED |
                                                   JSON_C_TO_STRING_NOSLASHESCAPE));
    CHECK(length >= 0);
    json_object_put(object);
    return put_bytes(folder, name, text, (size_t)length);
}

// The user's own data stays as it is. Ours is then vendor data, which cloud-init merges below it.
static bool put_content(int scratch, struct json_object *settings, const struct user_text *data)
{
    const struct guest_network network = network_of(settings);
    const char *ours = data->bytes != NULL ? CONTENT "/vendor-data" : CONTENT "/user-data";
    return mkdirat(scratch, CONTENT, S_IRWXU) == 0 &&
           put_json(scratch, SEED_SETTINGS, "", json_object_get(settings)) &&
           put_json(scratch, CONTENT "/meta-data", "", describe_instance(settings)) &&
           put_json(scratch, ours, "#cloud-config\n", describe_user(settings)) &&
           (data->bytes == NULL ||
            put_bytes(scratch, CONTENT "/user-data", data->bytes, data->length)) &&
           (!guest_network_is_set(&network) ||
            put_json(scratch, CONTENT "/network-config", "", guest_network_describe(&network)));
}

static bool make_image(const char *scratch, struct text *why)
{
    TEXT(content, PATH_MAX);
    TEXT(image, PATH_MAX);
    TEXT(said, PATH_MAX);
    text_add(&content, "%s/" CONTENT, scratch);
    text_add(&image, "%s/" VM_SEED_DISK, scratch);
    const char *const arguments[] = {"xorriso", "-no_rc",    "-report_about", "SORRY",   "-as",
                                     "mkisofs", "-volid",    "cidata",        "-joliet", "-rock",
                                     "-output", image.bytes, content.bytes,   NULL};
    if (program_run_quietly(arguments, &said))
        return true;
    text_fail(why, said.length > 0 ? CODE_PROGRAM_FAILED : CODE_PROGRAM_MISSING,
              "cannot make the cloud-init seed: %s",
              said.length > 0 ? said.bytes : "install the package xorriso");
    return false;
}

static bool take_in(const char *directory, const char *scratch, const char *from, const char *name,
                    struct text *why)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/%s", scratch, from);
    return machine_file_take_in(directory, path.bytes, name, why);
}

// The settings come last, so that repeating an interrupted command finds a change to make.
static bool install(const char *directory, const char *scratch, bool has_data, struct text *why)
{
    TEXT(data, VM_PATH_BYTES);
    text_add(&data, "%s/" SEED_USER_DATA, directory);
    if (!take_in(directory, scratch, VM_SEED_DISK, VM_SEED_DISK, why))
        return false;
    if (!has_data)
        path_named_unlink(data.bytes);
    return (!has_data || take_in(directory, scratch, CONTENT "/user-data", SEED_USER_DATA, why)) &&
           take_in(directory, scratch, SEED_SETTINGS, SEED_SETTINGS, why);
}

static void choose_instance(struct json_object *settings)
{
    uint64_t number;
    TEXT(id, NAME_MAX);
    CHECK(getrandom(&number, sizeof(number), 0) == sizeof(number));
    text_add(&id, "lunvm-%016" PRIx64, number);
    json_add_text(settings, SEED_INSTANCE, id.bytes);
}

bool seed_write(const char *directory, struct json_object *settings, const struct user_text *data,
                struct text *why)
{
    char scratch[] = SCRATCH, name[NAME_MAX + 1];
    choose_instance(settings);
    if (mkdtemp(scratch) == NULL) {
        text_fail(why, CODE_HOST_RESOURCES, SCRATCH ": %s", strerror(errno));
        return false;
    }
    CLEANUP_CLOSE int folder = open(scratch, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_done = folder >= 0 && put_content(folder, settings, data);
    if (!is_done)
        text_fail(why, CODE_HOST_RESOURCES, "%s: %s", scratch, strerror(errno));
    is_done = is_done && make_image(scratch, why) &&
              install(directory, scratch, data->bytes != NULL, why);
    CLEANUP_CLOSE int parent = path_named_parent(scratch, name);
    if (parent >= 0)
        path_beneath_remove_tree(parent, name, NULL);
    return is_done;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/cloud_init/cloud_init.h"

#include <ctype.h>
#include <fcntl.h>
#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/cloud_init/guest_network.h"
#include "hypervisor/storage/cloud_init/seed.h"
#include "hypervisor/storage/cloud_init/ssh_keys.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/files/vm_pending.h"
#include "hypervisor/vm/hardware/pci_places.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_parts.h"

#define BLANKS " \t\r\n"

enum { USER_BYTES_MAX = 32, LABEL_BYTES_MAX = 63, HOSTNAME_BYTES_MAX = 253 };

// --- values --------------------------------------------------------------------------------------

static bool is_user_name(const char *name)
{
    size_t length = 0;
    while (isalnum((unsigned char)name[length]) ||
           (name[length] != '\0' && strchr("_.-", name[length]) != NULL))
        length++;
    return name[length] == '\0' && length <= USER_BYTES_MAX && *name != '-' &&
           strspn(name, "0123456789") < length && strspn(name, ".") < length;
}

static bool is_hostname(const char *name)
{
    for (const char *label = name;; label++) {
        size_t length = 0;
        while (isalnum((unsigned char)label[length]) || label[length] == '-')
            length++;
        if (length == 0 || length > LABEL_BYTES_MAX || *label == '-' || label[length - 1] == '-')
            return false;
        label += length;
        if (*label != '.')
            return *label == '\0' && label - name <= HOSTNAME_BYTES_MAX;
    }
}

// A VM may have any name; what a host name cannot have becomes a hyphen.
static struct json_object *hostname_for(const char *directory)
{
    char copy[PATH_MAX];
    TEXT(host, LABEL_BYTES_MAX + 1);
    text_copy(copy, sizeof(copy), directory);
    for (size_t length = strlen(copy); length > 1 && copy[length - 1] == '/';)
        copy[--length] = '\0';
    const char *name = basename(copy);
    if (is_hostname(name))
        return json_object_new_string(name);
    for (size_t i = 0; name[i] != '\0' && host.length < LABEL_BYTES_MAX - 1; i++) {
        if (!isalnum((unsigned char)name[i]))
            continue;
        bool is_apart = host.length > 0 && !isalnum((unsigned char)name[i - 1]);
        text_add(&host, "%s%c", is_apart ? "-" : "", name[i]);
    }
    return json_object_new_string(host.length > 0 ? host.bytes : "vm");
}

// cloud-init ignores data that begins with none of these, and says so only in the guest's log.
static bool is_user_data(const struct user_text *data)
{
    static const char *const starts[] = {"#cloud-",       "#!",           "#include",
                                         "#part-handler", "## template:", "Content-Type:",
                                         "MIME-Version:", "From ",        "\x1f\x8b"};
    const char *first = data->bytes + strspn(data->bytes, BLANKS);
    for (size_t i = 0; i < sizeof(starts) / sizeof(starts[0]); i++) {
        if (strncasecmp(first, starts[i], strlen(starts[i])) == 0)
            return true;
    }
    return false;
}

// --- a wish --------------------------------------------------------------------------------------

static bool take_data(struct cloud_init_wish *wish, const char *file, struct text *why)
{
    struct user_text data = {.bytes = NULL};
    if (strcasecmp(file, "none") != 0 && !user_text_read(&data, file, why))
        return false;
    free(wish->data.bytes);
    wish->data = data;
    wish->changes_data = true;
    if (data.bytes == NULL || is_user_data(&data))
        return true;
    text_fail(why, CODE_CLOUD_INIT,
              "%s: cloud-init would ignore this file; its first line must be #cloud-config, or #! "
              "for a script",
              file);
    return false;
}

static bool take_list(struct json_object *changes, const char *option, const char *value,
                      struct text *why)
{
    bool is_ip = strcmp(option, "ip") == 0;
    if (strcasecmp(value, is_ip ? "dhcp" : "none") == 0) {
        json_object_object_add(changes, option, NULL);
        return true;
    }
    struct json_object *list = json_object_object_get(changes, option);
    if (list == NULL) {
        list = json_object_new_array();
        json_object_object_add(changes, option, list);
    }
    return strcmp(option, "ssh-key") == 0 ? ssh_keys_read(value, list, why)
                                          : guest_network_parse(option, value, is_ip, list, why);
}

// NULL if the value is valid.
static const char *take_word(struct cloud_init_wish *wish, const char *name, const char *word)
{
    if (strcmp(name, "cloud-init") == 0) {
        wish->is_off = strcasecmp(word, "off") == 0;
        return wish->is_off || strcasecmp(word, "on") == 0 ? NULL : "on or off";
    }
    json_add_text(wish->changes, name, word);
    if (strcmp(name, "user") == 0)
        return is_user_name(word) ? NULL : "up to 32 letters, digits and _.-, and not only digits";
    return is_hostname(word) ? NULL : "letters, digits and hyphens, with dots between the labels";
}

bool cloud_init_take(struct cloud_init_wish *wish, const char *name, const char *value,
                     struct text *why)
{
    bool is_host = strcmp(name, "hostname") == 0;
    if (wish->changes == NULL)
        wish->changes = json_object_new_object();
    if (strcmp(name, "user-data") == 0)
        return take_data(wish, value, why);
    CLEANUP_FREE char *word = memory_new(strlen(value) + 1);
    text_copy(word, strlen(value) + 1, value + strspn(value, BLANKS));
    const char *surplus = is_host ? BLANKS "." : BLANKS;
    for (size_t length = strlen(word); length > 0 && strchr(surplus, word[length - 1]) != NULL;)
        word[--length] = '\0';
    if (!is_host && strcmp(name, "user") != 0 && strcmp(name, "cloud-init") != 0)
        return take_list(wish->changes, name, word, why);
    const char *advice = take_word(wish, name, word);
    if (advice != NULL)
        text_fail(why, CODE_CLOUD_INIT, "invalid --%s '%.80s': use %s", name, word, advice);
    return advice == NULL;
}

void cloud_init_release(struct cloud_init_wish *wish)
{
    json_object_put(wish->changes);
    free(wish->data.bytes);
    *wish = (struct cloud_init_wish){.changes = NULL};
}

// --- the settings of a VM ------------------------------------------------------------------------

static bool has(struct json_object *settings, const char *name)
{
    return json_object_object_get_ex(settings, name, NULL);
}

static void merge(struct json_object *settings, struct json_object *changes)
{
    if (changes == NULL)
        return;
    if (has(changes, "ip") && json_object_object_get(changes, "ip") == NULL)
        json_object_object_del(settings, "gateway"); // DHCP brings its own
    json_object_object_foreach(changes, name, value)
    {
        if (value != NULL)
            json_object_object_add(settings, name, json_object_get(value));
        else
            json_object_object_del(settings, name);
    }
}

static bool complete(struct json_object *settings, const struct cloud_init_wish *wish,
                     const struct vm *vm, const char *target, struct text *why)
{
    TEXT(mac, NAME_MAX);
    merge(settings, wish->changes);
    if (!has(settings, "hostname"))
        json_object_object_add(settings, "hostname", hostname_for(target));
    json_object_object_del(settings, SEED_MAC);
    if (vm->machine.card_count > 0 && (has(settings, "ip") || has(settings, "dns"))) {
        card_add_mac(&mac, vm->machine.cards[0].mac);
        json_add_text(settings, SEED_MAC, mac.bytes);
    }
    return seed_check_settings(settings, why);
}

// As the last disk, the seed changes neither the names of the others nor which one boots.
static bool write_seed(struct vm *vm, const char *directory, struct json_object *settings,
                       const struct user_text *data, struct text *why)
{
    int index = seed_find_disk(vm);
    if (index < 0 && vm->disk_count == MACHINE_DISKS_MAX) {
        text_fail(why, CODE_LIMIT, "a VM can have at most %d disks, including the cloud-init seed",
                  MACHINE_DISKS_MAX);
        return false;
    }
    if (!seed_write(directory, settings, data, why))
        return false;
    const unsigned last_slot = MACHINE_CARD_SLOT - 1;
    if (index < 0 && pci_places_are_kept(&vm->machine) &&
        (pci_places_used(&vm->machine, vm->disk_count) >> last_slot & 1) == 0)
        vm->machine.disk_slots[vm->disk_count] = last_slot;
    vm->disks[index >= 0 ? (unsigned)index : vm->disk_count++] = VM_SEED_DISK;
    return true;
}

static void drop_seed(struct vm *vm)
{
    int index = seed_find_disk(vm);
    if (index >= 0)
        vm_remove_disk(vm, (unsigned)index);
}

bool cloud_init_create(const struct cloud_init_wish *wish, struct vm *vm, const char *partial,
                       const char *target, struct text *why)
{
    if (wish->changes == NULL || wish->is_off)
        return true;
    struct json_object *settings = json_object_new_object();
    bool is_done = complete(settings, wish, vm, target, why) &&
                   write_seed(vm, partial, settings, &wish->data, why);
    json_object_put(settings);
    return is_done;
}

// What is in a VM's directory.
struct stored {
    struct json_object *settings;
    struct user_text data;
};

static void release_stored(struct stored *stored)
{
    json_object_put(stored->settings);
    free(stored->data.bytes);
}

#define CLEANUP_STORED __attribute__((cleanup(release_stored)))

static bool load(struct stored *stored, const struct vm *vm, struct text *why)
{
    stored->settings = seed_load_settings(vm, why);
    return stored->settings != NULL && seed_load_user_data(vm, &stored->data, why);
}

bool cloud_init_clone(const struct cloud_init_wish *wish, struct vm *clone, const char *target,
                      const struct remarks *remarks, struct text *why)
{
    CLEANUP_STORED struct stored stored = {.settings = NULL};
    if (vm_disks_find_seed(clone, why) == VM_SEED_UNKNOWN)
        return false;
    if (wish->is_off) {
        drop_seed(clone);
        seed_remove_files(clone);
    }
    if (wish->is_off || (wish->changes == NULL && seed_find_disk(clone) < 0))
        return true;
    if (!load(&stored, clone, why))
        return false;
    bool loses_address = has(stored.settings, "ip") && !has(wish->changes, "ip");
    json_object_object_del(stored.settings, "hostname");
    if (loses_address) {
        json_object_object_del(stored.settings, "ip");
        json_object_object_del(stored.settings, "gateway");
    }
    if (clone->machine.card_count == 0)
        json_object_object_del(stored.settings, "dns");
    if (!complete(stored.settings, wish, clone, target, why) ||
        !write_seed(clone, clone->directory, stored.settings,
                    wish->changes_data ? &wish->data : &stored.data, why))
        return false;
    if (loses_address)
        remark_notice(
            remarks,
            "The original has a static address. The clone uses DHCP unless you give it its own "
            "with `lunvm set --ip`.");
    return true;
}

static bool is_same_data(const struct user_text *one, const struct user_text *other)
{
    return one->length == other->length &&
           (one->length == 0 || memcmp(one->bytes, other->bytes, one->length) == 0);
}

// cloud-init applies settings once for each instance ID, so only a real change gets a new one.
bool cloud_init_change(const struct cloud_init_wish *wish, struct vm *vm,
                       const struct remarks *remarks, struct text *why)
{
    CLEANUP_STORED struct stored stored = {.settings = NULL}, before = {.settings = NULL};
    if (wish->changes == NULL)
        return true;
    if (vm_is_saved(vm)) {
        text_fail(why, CODE_VM_SAVED,
                  "%s: the seed is a disk of the saved state; restore and stop the VM first",
                  vm->name);
        return false;
    }
    int index = vm_disks_find_seed(vm, why);
    if (index == VM_SEED_UNKNOWN)
        return false;
    if (index >= 0 &&
        !vm_uses_check_none(&(struct vm_uses_query){.path = vm->disks[index], .except = vm}, why))
        return false;
    if (wish->is_off) {
        drop_seed(vm);
        return true;
    }
    if (!load(&stored, vm, why) || !load(&before, vm, why) ||
        !complete(stored.settings, wish, vm, vm->directory, why))
        return false;
    const struct user_text *data = wish->changes_data ? &wish->data : &stored.data;
    if (index >= 0 && access(vm->disks[index], F_OK) == 0 && is_same_data(data, &before.data) &&
        json_object_equal(stored.settings, before.settings) != 0)
        return true;
    if (!write_seed(vm, vm->directory, stored.settings, data, why))
        return false;
    if (index >= 0)
        remark_notice(
            remarks,
            "At its next boot cloud-init sets %s up as a new instance, with new SSH host keys.",
            vm->name);
    return true;
}

void cloud_init_finish(const struct cloud_init_wish *wish, const struct vm *vm)
{
    if (wish->is_off)
        seed_remove_files(vm);
}

static struct json_object *copy_changes(struct json_object *pending)
{
    struct json_object *changes = json_object_object_get(pending, "changes"), *copy = NULL;
    if (json_object_is_type(changes, json_type_object))
        json_object_deep_copy(changes, &copy, NULL);
    return copy != NULL ? copy : json_object_new_object();
}

static bool stage_data(const struct vm *vm, const struct user_text *data, struct text *why)
{
    const struct draft_content content = {
        .bytes = data->bytes, .length = data->length, .mode = 0600};
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    int result = folder >= 0 ? draft_replace(folder, VM_PENDING_USER_DATA, &content) : folder;
    if (result != 0)
        text_fail(why, code_of_errno(result), "%s/" VM_PENDING_USER_DATA ": %s", vm->directory,
                  strerror(-result));
    return result == 0;
}

bool cloud_init_postpone(const struct cloud_init_wish *wish, struct vm *vm, struct text *why)
{
    CLEANUP_STORED struct stored stored = {.settings = NULL};
    CLEANUP_JSON struct json_object *pending = json_object_new_object();
    struct json_object *former = json_object_object_get(vm->pending, PENDING_CLOUD_INIT);
    if (wish->changes == NULL)
        return true;
    if (wish->is_off) {
        json_add_flag(pending, "off", true);
        vm_pending_set(vm, PENDING_CLOUD_INIT, json_object_get(pending));
        return true;
    }
    struct json_object *changes = copy_changes(former);
    json_object_object_add(pending, "changes", changes);
    if (has(wish->changes, "ip") && json_object_object_get(wish->changes, "ip") == NULL)
        json_object_object_del(changes, "gateway");
    json_object_object_foreach(wish->changes, name, value)
    {
        json_object_object_add(changes, name, json_object_get(value));
    }
    if (wish->changes_data || has(former, "user_data"))
        json_add_flag(pending, "user_data",
                      wish->changes_data ? wish->data.bytes != NULL
                                         : json_flag(former, "user_data"));
    if (!load(&stored, vm, why) ||
        !complete(stored.settings, &(struct cloud_init_wish){.changes = changes}, vm, vm->directory,
                  why) ||
        (wish->data.bytes != NULL && !stage_data(vm, &wish->data, why)))
        return false;
    vm_pending_set(vm, PENDING_CLOUD_INIT, json_object_get(pending));
    return true;
}

bool cloud_init_recall(struct cloud_init_wish *wish, const struct vm *vm, struct text *why)
{
    struct json_object *pending = json_object_object_get(vm->pending, PENDING_CLOUD_INIT);
    char path[VM_PATH_BYTES];
    *wish = (struct cloud_init_wish){.changes = pending != NULL ? copy_changes(pending) : NULL,
                                     .changes_data = has(pending, "user_data"),
                                     .is_off = json_flag(pending, "off")};
    vm_path(vm, VM_PENDING_USER_DATA, path);
    return !json_flag(pending, "user_data") || user_text_read(&wish->data, path, why);
}

bool cloud_init_foresee(const struct cloud_init_wish *wish, const struct vm *vm,
                        struct json_object **settings, struct text *why)
{
    CLEANUP_STORED struct stored stored = {.settings = NULL};
    CLOUD_INIT_WISH(pending);
    *settings = NULL;
    if (!cloud_init_recall(&pending, vm, why))
        return false;
    const struct cloud_init_wish *last = wish->changes != NULL ? wish : &pending;
    if (last->changes != NULL ? last->is_off : seed_find_disk(vm) < 0)
        return true;
    if (!load(&stored, vm, why))
        return false;
    merge(stored.settings, pending.changes);
    if (!has(stored.settings, "hostname"))
        json_object_object_add(stored.settings, "hostname", hostname_for(vm->directory));
    if (wish->changes != NULL && !complete(stored.settings, wish, vm, vm->directory, why))
        return false;
    const struct user_text *data = wish->changes_data     ? &wish->data
                                   : pending.changes_data ? &pending.data
                                                          : &stored.data;
    if (data->bytes != NULL)
        json_object_object_add(stored.settings, "user-data",
                               json_object_new_string_len(data->bytes, (int)data->length));
    *settings = json_object_get(stored.settings);
    return true;
}

void cloud_init_keep_last(struct vm *vm)
{
    int index = seed_find_disk(vm);
    if (index < 0 || (unsigned)index + 2 != vm->disk_count)
        return;
    const char *seed = vm->disks[index];
    vm->disks[index] = vm->disks[index + 1];
    vm->disks[index + 1] = seed;
    uint8_t *slots = vm->machine.disk_slots + index, slot = slots[0];
    slots[0] = slots[1];
    slots[1] = slot;
    vm_swap_disk_buses(vm, (unsigned)index);
}

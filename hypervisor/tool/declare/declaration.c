// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/declare/declaration.h"

#include <inttypes.h>
#include <string.h>

#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/storage/cloud_init/cloud_init.h"
#include "hypervisor/storage/cloud_init/seed.h"
#include "hypervisor/storage/disk_capacity.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/files/vm_changes.h"
#include "hypervisor/vm/vm_nics.h"
#include "hypervisor/vm/vm_settings.h"

// --- settings ------------------------------------------------------------------------------------

void declaration_add_size(struct text *to, uint64_t bytes)
{
    static const char *const units[] = {"", "K", "M", "G", "T", NULL};
    size_t unit = 0;
    for (; bytes != 0 && bytes % 1024 == 0 && units[unit + 1] != NULL; unit++)
        bytes /= 1024;
    text_add(to, "%" PRIu64 "%s", bytes, units[unit]);
}

static void add_memory(struct json_object *to, const char *member, uint64_t bytes)
{
    TEXT(size, 32);
    declaration_add_size(&size, bytes);
    json_add_text(to, member, bytes != 0 ? size.bytes : "none");
}

// Without these, writing an earlier declaration back would not undo a later change.
static void add_defaults(struct json_object *to)
{
    static const char *const texts[][2] = {{"disk_bus", "virtio"},      {"disk_shares", "normal"},
                                           {"boot", "disk,cdrom"},      {"cpu_limit", "none"},
                                           {"disk_rate_limit", "none"}, {"nic_rate_limit", "none"},
                                           {"passthrough", "none"}};
    json_add_number(to, "hardware", 1);
    for (const struct vm_setting *setting = vm_settings; setting->member != NULL; setting++) {
        if (setting->kind == VM_SETTING_SWITCH)
            json_add_flag(to, setting->member, false);
        else if (setting->kind == VM_SETTING_CHOICE)
            json_add_text(to, setting->member, setting->choices[0]);
        else if (setting->can_be_none)
            json_add_number(to, setting->member, 0);
    }
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
        json_add_text(to, texts[i][0], texts[i][1]);
}

void declaration_add_settings(struct json_object *to, const struct vm *vm)
{
    const struct machine_options *machine = &vm->machine;
    add_memory(to, "memory", vm_memory_bytes(vm));
    add_memory(to, "memory_max", machine->memory_max_bytes);
    add_memory(to, "reserve", vm->memory.reserved_bytes);
    add_memory(to, "limit", vm->memory.limit_bytes);
    json_add_number(to, "shares", vm->memory.shares);
    json_add_text(to, "pages", guest_pages_names[machine->pages]);
    json_add_number(to, "vcpus", machine->vcpu_count);
    if (machine->vsock_cid != 0)
        json_add_number(to, "vsock", machine->vsock_cid);
    else
        json_add_text(to, "vsock", "none");
    json_add_text(to, "append", machine->boot.command_line ?: "");
    json_add_text(to, "on_disk_loss", vm_loss_names[vm->on_disk_loss]);
    json_add_text(to, "on_host_shutdown", vm_host_shutdown_names[vm->on_host_shutdown]);
    add_defaults(to);
    vm_settings_describe(&machine->hardware, to);
    json_add_number(to, "physical_sector", json_number(to, "physical_sector") ?: 4096);
    json_object_object_del(to, "cpu_features"); // they follow from "cpu"
}

static void add_files(struct json_object *to, const struct vm *vm)
{
    for (const char *const *member = vm_file_members; *member != NULL; member++) {
        if (vm_file_setting(vm, *member) != NULL)
            json_add_text(to, *member, vm_file_setting(vm, *member));
    }
}

void declaration_add_labels(struct json_object *to, const struct vm_labels *labels)
{
    json_add_text(to, "folder", labels->folder[0] != '\0' ? labels->folder : "/");
    struct json_object *tags = json_add_array(to, "tag");
    for (unsigned i = 0; i < labels->tag_count; i++)
        json_append_text(tags, labels->tags[i]);
}

bool declaration_add_cloud_init(struct json_object *to, const struct vm *vm,
                                const struct cloud_init_wish *wish, struct text *why)
{
    static const struct {
        const char *member, *setting;
        bool is_list;
    } rows[] = {{"hostname", "hostname", false},  {"user", "user", false},
                {"ssh_key", "ssh-key", true},     {"ip", "ip", true},
                {"gateway", "gateway", true},     {"dns", "dns", true},
                {"user_data", "user-data", false}};
    CLEANUP_JSON struct json_object *settings = NULL;
    if (!cloud_init_foresee(wish, vm, &settings, why))
        return false;
    json_add_flag(to, "cloud_init", settings != NULL);
    for (size_t i = 0; settings != NULL && i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct json_object *value = json_object_object_get(settings, rows[i].setting);
        if (value != NULL)
            json_object_object_add(to, rows[i].member, json_object_get(value));
        else if (rows[i].is_list)
            json_add_array(to, rows[i].member);
    }
    return true;
}

// --- devices -------------------------------------------------------------------------------------

uint64_t declaration_disk_bytes(const struct vm_disk *disk)
{
    uint64_t bytes;
    return disk_capacity(disk->path, &bytes) == 0 ? bytes : 0;
}

// Never by its path, which the API might not accept from the user who reads this.
void declaration_add_disk(struct text *to, const struct vm_disks *disks, const struct vm_disk *disk,
                          uint64_t bytes)
{
    const char *name = basename(disk->path);
    bool is_clear = bytes != 0 || strchr(name, '=') == NULL;
    for (const struct vm_disk *other = disks->each; other < disks->each + disks->count; other++)
        is_clear = is_clear && (other == disk || strcmp(basename(other->path), name) != 0);
    text_add(to, "%s%s", is_clear ? name : disk->id, bytes != 0 ? "=" : "");
    if (bytes != 0)
        declaration_add_size(to, bytes);
}

void declaration_add_nic(struct text *to, const struct card_options *card)
{
    CLEANUP_JSON struct json_object *settings = vm_nic_describe(card);
    json_add_text(settings, "model", card_model_names[card->model]);
    json_object_object_del(settings, "tap");
    if (memory_is_zero(card->mac, sizeof(card->mac)))
        json_object_object_del(settings, "mac");
    text_add(to, "%s", card->tap ?: "");
    json_object_object_foreach(settings, name, value)
    {
        text_add(to, "%s%s=%s", to->length > 0 ? "," : "", name, json_object_get_string(value));
    }
}

static bool add_devices(struct json_object *to, const struct vm *vm, struct text *why)
{
    struct json_object *items = json_add_array(to, "disk"), *nics = json_add_array(to, "net");
    VM_DISKS(disks);
    if (!vm_disks_read(vm, &disks, why))
        return false;
    for (const struct vm_disk *disk = disks.each; disk < disks.each + disks.count; disk++) {
        TEXT(item, DECLARATION_ITEM_BYTES);
        if (disk->index < 0 || disk->index == seed_find_disk(vm))
            continue;
        declaration_add_disk(&item, &disks, disk, declaration_disk_bytes(disk));
        json_append_text(items, item.bytes);
    }
    for (unsigned i = 0; i < vm->machine.card_count; i++) {
        TEXT(item, DECLARATION_ITEM_BYTES);
        declaration_add_nic(&item, &vm->machine.cards[i]);
        json_append_text(nics, item.bytes);
    }
    return true;
}

// --- all of it -----------------------------------------------------------------------------------

struct json_object *declaration_read(const struct vm *next, struct text *why)
{
    CLEANUP_JSON struct json_object *all = json_object_new_object();
    struct vm_labels labels;
    if (!vm_labels_read(next, &labels, why))
        return NULL;
    json_add_text(all, "id", next->id);
    json_add_text(all, "name", next->name);
    declaration_add_labels(all, &labels);
    declaration_add_settings(all, next);
    add_files(all, next);
    if (!add_devices(all, next, why) ||
        !declaration_add_cloud_init(all, next, &(struct cloud_init_wish){.changes = NULL}, why))
        return NULL;
    json_object_object_del(all, "user_data");
    json_object_object_del(all, "passthrough"); // the API gives no VM a host's devices
    return json_object_get(all);
}

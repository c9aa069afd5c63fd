// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/manifest.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_settings.h"

// Each member is named once, for both directions.
struct passing {
    struct json_object *object;
    bool loads;
};

static void pass_text(const struct passing *p, const char *name, char *text, size_t capacity)
{
    const char *found = json_text_or(p->object, name, NULL);
    if (p->loads)
        text_copy(text, capacity, found != NULL ? found : "");
    else
        json_add_text(p->object, name, text);
}

// 0 is left out.
static uint64_t pass_number(const struct passing *p, const char *name, uint64_t number)
{
    if (!p->loads && number != 0)
        json_add_number(p->object, name, number);
    return json_number(p->object, name);
}

static uint64_t pass_of(const struct passing *p, const char *kind, unsigned index, uint64_t number)
{
    TEXT(name, 32);
    text_add(&name, "%s_%u", kind, index);
    return pass_number(p, name.bytes, number);
}

static void pass(const struct passing *p, struct manifest *manifest)
{
    struct machine_slots *slots = &manifest->slots;
    pass_text(p, "directory", manifest->directory, sizeof(manifest->directory));
    pass_text(p, "group", manifest->group, sizeof(manifest->group));
    manifest->protocol = pass_number(p, "protocol", manifest->protocol);
    manifest->id = pass_number(p, "id", manifest->id);
    manifest->is_linked = pass_number(p, "linked", manifest->is_linked) != 0;
    manifest->lost_slots = (uint32_t)pass_number(p, "lost_slots", manifest->lost_slots);
    manifest->resident_bytes = pass_number(p, "resident_bytes", manifest->resident_bytes);
    manifest->lent_bytes = pass_number(p, "lent_bytes", manifest->lent_bytes);
    manifest->plugged_bytes = pass_number(p, "plugged_bytes", manifest->plugged_bytes);
    manifest->ejecting_slots = (uint32_t)pass_number(p, "ejecting_slots", manifest->ejecting_slots);
    manifest->owes_thaw = pass_number(p, "owes_thaw", manifest->owes_thaw) != 0;
    manifest->is_kept_frozen = pass_number(p, "kept_frozen", manifest->is_kept_frozen) != 0;
    slots->video_address = (uint32_t)pass_number(p, "video_address", slots->video_address);
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        slots->disks[i] = (uint8_t)pass_of(p, "disk_slot", i, slots->disks[i]);
        manifest->generations[i] = pass_of(p, "disk_generation", i, manifest->generations[i]);
    }
    for (unsigned i = 0; i < MACHINE_CARDS_MAX; i++) {
        slots->cards[i] = (uint8_t)pass_of(p, "card_slot", i, slots->cards[i]);
        slots->card_mtus[i] = (uint16_t)pass_of(p, "card_mtu", i, slots->card_mtus[i]);
    }
}

bool manifest_put(const struct manifest *manifest, const struct vm *vm, struct section_stream *to)
{
    const struct passing p = {json_object_new_object(), false};
    struct manifest copy = *manifest;
    pass(&p, &copy);
    json_object_object_add(p.object, "description", vm_describe(vm));
    if (manifest->facts != NULL)
        json_object_object_add(p.object, "facts", json_object_get(manifest->facts));
    const char *text = json_record_encode(p.object, JSON_C_TO_STRING_NOSLASHESCAPE, NULL);
    bool is_put = text != NULL ? section_put(to, "machine", text, strlen(text))
                               : section_stream_fail(to, "the VM's description cannot be encoded");
    json_object_put(p.object);
    return is_put;
}

bool manifest_take(struct manifest *manifest, struct section_stream *from)
{
    *manifest = (struct manifest){.description = NULL};
    if (!section_require(from, "machine"))
        return false;
    const struct passing p = {json_tokener_parse((const char *)from->bytes), true};
    pass(&p, manifest);
    manifest->description = json_object_get(json_object_object_get(p.object, "description"));
    manifest->facts = json_object_get(json_object_object_get(p.object, "facts"));
    json_object_put(p.object);
    return manifest->description != NULL ||
           section_stream_refuse(from, CODE_STREAM,
                                 "the stream does not contain a valid VM description");
}

void manifest_deinit(struct manifest *manifest)
{
    json_object_put(manifest->description);
    json_object_put(manifest->facts);
    manifest->description = manifest->facts = NULL;
}

static bool are_apart(const uint8_t *slots, unsigned count, unsigned first, unsigned end)
{
    for (unsigned i = 0; i < count; i++) {
        if (slots[i] < first || slots[i] >= end || memchr(slots, slots[i], i) != NULL)
            return false;
    }
    return true;
}

static bool has_devices(const struct manifest *manifest, const struct vm *vm)
{
    for (unsigned i = 0; i < vm->disk_count; i++) {
        if (manifest->generations[i] == 0)
            return false;
    }
    return are_apart(manifest->slots.disks, vm->disk_count, MACHINE_DISK_SLOT, MACHINE_CARD_SLOT) &&
           are_apart(manifest->slots.cards, vm->machine.card_count, MACHINE_CARD_SLOT,
                     MACHINE_SLOTS_END);
}

static bool is_unchanged(const struct manifest *manifest, const struct vm *vm,
                         struct json_object *now, const char *name, struct text *why)
{
    struct json_object *was = json_object_object_get(manifest->description, name);
    if (json_object_equal(was, json_object_object_get(now, name)) != 0)
        return true;
    text_fail(why, CODE_STATE_OUTDATED,
              "%s/vm.json: %s was %s when the VM was running, and has changed since", vm->directory,
              name, was != NULL ? json_object_to_json_string(was) : "not set");
    return false;
}

// A cable may be plugged in or pulled out while the VM is saved.
static void ignore_links(struct json_object *description)
{
    struct json_object *cards = json_object_object_get(description, "cards");
    for (size_t i = 0;
         json_object_is_type(cards, json_type_array) && i < json_object_array_length(cards); i++) {
        struct json_object *card = json_object_array_get_idx(cards, i);
        if (json_object_is_type(card, json_type_object))
            json_object_object_del(card, "link");
    }
}

bool manifest_fits(const struct manifest *manifest, const struct vm *vm, struct text *why)
{
    static const char *const names[] = {
        "memory_bytes", "memory_max_bytes", "vcpus", "vsock", "kernel", "disks", "cards"};
    struct json_object *now = vm_describe(vm);
    bool fits = true;
    ignore_links(now);
    ignore_links(manifest->description);
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]) && fits; i++)
        fits = is_unchanged(manifest, vm, now, names[i], why);
    // Another medium is a media change for the guest.
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX && fits; i++)
        fits = json_object_object_get_ex(manifest->description, vm_cdrom_members[i], NULL) ==
                   vm->machine.cdroms[i].is_present ||
               is_unchanged(manifest, vm, now, vm_cdrom_members[i], why);
    for (const struct vm_setting *setting = vm_settings; setting->member != NULL && fits; setting++)
        fits = setting->is_free_to_change || is_unchanged(manifest, vm, now, setting->member, why);
    // After the settings, so that another hardware level is named as such.
    fits = fits && is_unchanged(manifest, vm, now, "disk_slots", why);
    json_object_put(now);
    if (fits && !(fits = has_devices(manifest, vm)))
        text_fail(why, CODE_STREAM,
                  "the VM description in the stream does not give the slots of all disks and NICs");
    return fits;
}

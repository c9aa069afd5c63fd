// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/linked_clone.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/moving/hand_over.h"

bool linked_original_open(struct linked_original *original, const struct vm *vm, struct text *why)
{
    struct section_stream *state = &original->state;
    *original = (struct linked_original){.path = ""};
    vm_path(vm, VM_STATE, original->path);
    if (!state_file_open(state, original->path, why) ||
        !state_file_get_head(state, &original->manifest, &original->places) ||
        !manifest_fits(&original->manifest, vm, why))
        return false;
    if (le64_get(original->places.state) == 0)
        return section_stream_refuse(
            state, CODE_STREAM,
            "the saved state is damaged or from an older lunvm; restore the VM and save it again");
    if (vm->machine.vsock_cid != 0)
        return section_stream_refuse(state, CODE_UNSUPPORTED,
                                     "a VM with a vsock device (--vsock) cannot have linked "
                                     "clones, because its context ID must be unique");
    for (unsigned i = 0; i < vm->disk_count; i++) {
        if (disk_exports_find_claim(vm->disks[i]) != original->manifest.generations[i])
            return section_stream_refuse(
                state, CODE_STATE_OUTDATED,
                "the VM's disks have been used since it was saved; boot it "
                "with `lunvm start --force` and save it again");
    }
    for (unsigned i = 0; i < vm->machine.card_count; i++)
        original->manifest.lost_slots |= 1u << original->manifest.slots.cards[i];
    return true;
}

void linked_original_close(struct linked_original *original)
{
    section_stream_close(&original->state);
    manifest_deinit(&original->manifest);
}

// As a save leaves them: nobody writes to them unnoticed.
static bool offer_disks(struct vm *clone, uint64_t *generations, struct text *why)
{
    struct disk_exports exports;
    struct hand_over hand_over = {.count = 0};
    bool is_done =
        disk_exports_begin(&exports, clone, why) && hand_over_prepare(&exports, generations, why);
    if (is_done) {
        hand_over_init(&hand_over, &exports, generations, 0);
        is_done = hand_over_offer(&hand_over, why);
    }
    hand_over_deinit(&hand_over);
    if (!is_done)
        disk_exports_end(&exports);
    return is_done;
}

static bool share(int from, struct section_stream *to)
{
    ssize_t count;
    for (off_t at = 0; (count = copy_file_range(from, &at, to->file, NULL, 1 << 30, 0)) > 0;)
        continue;
    return count == 0 || section_stream_refuse(to, code_of_errno(errno), "%s", strerror(errno));
}

static bool put_own_head(struct section_stream *to, const struct manifest *manifest,
                         const struct vm *clone, struct state_places places)
{
    places.machine = state_file_tell(to);
    return manifest_put(manifest, clone, to) && section_put(to, "places", &places, sizeof(places));
}

bool linked_clone_make(struct linked_original *original, struct vm *clone)
{
    struct text *why = original->state.why;
    struct manifest manifest = original->manifest;
    struct section_stream to;
    manifest.is_linked = true;
    bool is_made = state_file_create(&to, clone, why) && share(original->state.file, &to) &&
                   vm_settle_here(clone, why) && offer_disks(clone, manifest.generations, why) &&
                   put_own_head(&to, &manifest, clone, original->places) && state_file_sync(&to) &&
                   state_file_name(&to, clone->directory, VM_STATE);
    section_stream_close(&to);
    return is_made;
}

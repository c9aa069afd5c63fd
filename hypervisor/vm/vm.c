// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/vm.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/pci_places.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/record/disk_records.h"
#include "hypervisor/vm/vm_glance.h"
#include "hypervisor/vm/vm_nics.h"
#include "hypervisor/vm/vm_original.h"
#include "hypervisor/vm/vm_settings.h"

enum { FILE_BYTES_MAX = 1 << 20 };

// --- its members ---------------------------------------------------------------------------------

const char *vm_keep(struct vm *vm, const char *text)
{
    char *copy = strdup(text);
    CHECK(copy != NULL && vm->string_count < VM_STRINGS_MAX);
    return vm->strings[vm->string_count++] = copy;
}

const char *vm_keep_path(struct vm *vm, const char *name)
{
    TEXT(path, 2 * PATH_MAX);
    text_add(&path, "%s%s%s", *name == '/' ? "" : vm->directory, *name == '/' ? "" : "/", name);
    return vm_keep(vm, path.bytes);
}

void vm_forget(struct vm *vm, const char *text)
{
    for (unsigned i = 0; i < vm->string_count; i++) {
        if (vm->strings[i] != text)
            continue;
        free(vm->strings[i]);
        vm->strings[i] = vm->strings[--vm->string_count];
        return;
    }
}

// NULL: it is none.
static const char *text_of(struct json_object *value)
{
    if (!json_object_is_type(value, json_type_string))
        return NULL;
    const char *text = json_object_get_string(value);
    return strlen(text) == (size_t)json_object_get_string_len(value) ? text : NULL;
}

static uint64_t number_of(struct json_object *value)
{
    bool is_one = json_object_is_type(value, json_type_int) && json_object_get_int64(value) > 0;
    return is_one ? (uint64_t)json_object_get_int64(value) : 0;
}

// A number of bytes, or a string such as "4G"; 0 if it is neither.
static uint64_t memory_of(struct json_object *value)
{
    static const struct value_rule rule = {.step = MACHINE_MEMORY_BYTES_STEP};
    const char *text = text_of(value);
    uint64_t bytes;
    return text != NULL && value_parse_size(text, &rule, &bytes, NULL) ? bytes : number_of(value);
}

static bool read_version(struct vm *vm, struct json_object *value)
{
    (void)vm;
    return number_of(value) >= 1 && number_of(value) <= VM_VERSION;
}

static bool read_memory(struct vm *vm, struct json_object *value)
{
    vm->machine.memory_bytes = memory_of(value);
    return machine_can_have_memory(vm->machine.memory_bytes);
}

static bool read_memory_max(struct vm *vm, struct json_object *value)
{
    vm->machine.memory_max_bytes = memory_of(value);
    return machine_can_have_memory(vm->machine.memory_max_bytes);
}

static bool read_reserved(struct vm *vm, struct json_object *value)
{
    vm->memory.reserved_bytes = memory_of(value);
    return machine_can_have_memory(vm->memory.reserved_bytes);
}

static bool read_limit(struct vm *vm, struct json_object *value)
{
    vm->memory.limit_bytes = memory_of(value);
    return machine_can_have_memory(vm->memory.limit_bytes);
}

static bool read_shares(struct vm *vm, struct json_object *value)
{
    vm->memory.shares = number_of(value);
    return vm->memory.shares >= 1 && vm->memory.shares <= VM_SHARES_MAX;
}

static bool read_added(struct vm *vm, struct json_object *value)
{
    uint64_t bytes = vm->memory.added_bytes = memory_of(value);
    return bytes > 0 && bytes <= MACHINE_MEMORY_BYTES_MAX && bytes % MACHINE_MEMORY_BYTES_STEP == 0;
}

static bool has_pinned_memory(const struct vm *vm)
{
    return vm->machine.pages == GUEST_PAGES_HUGETLB || vm->machine.hardware.passed_count > 0;
}

uint64_t vm_limit_bytes(const struct vm *vm)
{
    uint64_t said = vm->memory.limit_bytes, all = vm_memory_bytes(vm);
    return said != 0 && said < all && !has_pinned_memory(vm) ? said : all;
}

uint64_t vm_present_demand_bytes(const struct vm *vm)
{
    return vm_reserved_bytes(vm) != 0 ? vm_reserved_bytes(vm) : vm_limit_bytes(vm);
}

uint64_t vm_demand_bytes(const struct vm *vm)
{
    if (vm->pending == NULL)
        return vm_present_demand_bytes(vm);
    struct vm next = {.machine = vm->machine, .memory = vm->memory};
    uint64_t bytes = memory_of(json_object_object_get(vm->pending, "memory_bytes"));
    next.machine.memory_bytes = bytes != 0 ? bytes : vm_memory_bytes(vm);
    next.memory.added_bytes = 0;
    if (strcmp(json_text(vm->pending, "pages"), guest_pages_names[GUEST_PAGES_HUGETLB]) == 0)
        next.machine.pages = GUEST_PAGES_HUGETLB;
    next.machine.hardware.passed_count += *json_text(vm->pending, "passthrough") != '\0';
    return MAX(vm_present_demand_bytes(vm), vm_present_demand_bytes(&next));
}

uint64_t vm_reserved_bytes(const struct vm *vm)
{
    uint64_t said = vm->memory.reserved_bytes, limit = vm_limit_bytes(vm);
    return said < limit && !has_pinned_memory(vm) ? said : limit;
}

static bool read_pages(struct vm *vm, struct json_object *value)
{
    return guest_pages_parse(text_of(value), &vm->machine.pages);
}

static bool read_vcpus(struct vm *vm, struct json_object *value)
{
    uint64_t count = number_of(value);
    vm->machine.vcpu_count = (unsigned)count;
    return count >= 1 && count <= MACHINE_VCPUS_MAX;
}

static bool read_vsock(struct vm *vm, struct json_object *value)
{
    int64_t cid = json_object_is_type(value, json_type_int) ? json_object_get_int64(value) : 0;
    vm->machine.vsock_cid = (uint32_t)cid;
    return cid >= VHOST_VSOCK_CID_MIN && cid <= VHOST_VSOCK_CID_MAX;
}

static bool read_kernel(struct vm *vm, struct json_object *value)
{
    const char *name = text_of(value);
    vm->machine.boot.kernel = name != NULL ? vm_keep_path(vm, name) : NULL;
    return name != NULL;
}

static bool read_firmware(struct vm *vm, struct json_object *value)
{
    const char *name = text_of(value);
    vm->machine.boot.firmware = name != NULL ? vm_keep_path(vm, name) : NULL;
    return name != NULL;
}

static bool read_initrd(struct vm *vm, struct json_object *value)
{
    const char *name = text_of(value);
    vm->machine.boot.initrd = name != NULL ? vm_keep_path(vm, name) : NULL;
    return name != NULL;
}

static bool read_command_line(struct vm *vm, struct json_object *value)
{
    vm->machine.boot.command_line = text_of(value);
    return vm->machine.boot.command_line != NULL;
}

static bool read_disks(struct vm *vm, struct json_object *value)
{
    bool is_list = json_object_is_type(value, json_type_array) &&
                   json_object_array_length(value) <= MACHINE_DISKS_MAX;
    size_t count = is_list ? json_object_array_length(value) : 0;
    for (size_t i = 0; i < count; i++) {
        const char *name = text_of(json_object_array_get_idx(value, i));
        if (name == NULL)
            return false;
        vm->disks[vm->disk_count++] = vm_keep_path(vm, name);
    }
    return is_list;
}

// vm_record.c reads them when they are needed.
static bool read_disk_records(struct vm *vm, struct json_object *value)
{
    (void)vm;
    return disk_records_are_valid(value);
}

static bool read_medium(struct vm *vm, struct machine_cdrom *drive, struct json_object *value)
{
    const char *name = text_of(value);
    drive->is_present = true;
    drive->file = name != NULL && *name != '\0' ? vm_keep_path(vm, name) : NULL;
    return name != NULL;
}

static bool read_cdrom(struct vm *vm, struct json_object *value)
{
    return read_medium(vm, &vm->machine.cdroms[0], value);
}

static bool read_second_cdrom(struct vm *vm, struct json_object *value)
{
    return read_medium(vm, &vm->machine.cdroms[1], value);
}

const char *const vm_loss_names[] = {
    [VM_LOSS_PAUSE] = "pause", [VM_LOSS_RUN] = "run", [VM_LOSS_STOP] = "stop"};

bool vm_loss_parse(const char *text, enum vm_loss *loss)
{
    for (int i = VM_LOSS_PAUSE; i <= VM_LOSS_STOP; i++) {
        if (text != NULL && strcasecmp(text, vm_loss_names[i]) == 0) {
            *loss = (enum vm_loss)i;
            return true;
        }
    }
    return false;
}

static bool read_loss(struct vm *vm, struct json_object *value)
{
    return vm_loss_parse(text_of(value), &vm->on_disk_loss);
}

const char *const vm_host_shutdown_names[] = {"migrate", "save", "shutdown", "power-off"};

bool vm_host_shutdown_parse(const char *text, enum vm_host_shutdown *policy)
{
    if (text != NULL && strcasecmp(text, "poweroff") == 0) // as systemctl spells it
        text = vm_host_shutdown_names[VM_HOST_SHUTDOWN_POWER_OFF];
    for (int i = VM_HOST_SHUTDOWN_MIGRATE; i <= VM_HOST_SHUTDOWN_POWER_OFF; i++) {
        if (text != NULL && strcasecmp(text, vm_host_shutdown_names[i]) == 0) {
            *policy = (enum vm_host_shutdown)i;
            return true;
        }
    }
    return false;
}

static bool read_host_shutdown(struct vm *vm, struct json_object *value)
{
    return vm_host_shutdown_parse(text_of(value), &vm->on_host_shutdown);
}

static bool read_cards(struct vm *vm, struct json_object *value)
{
    bool is_list = json_object_is_type(value, json_type_array) &&
                   json_object_array_length(value) <= MACHINE_CARDS_MAX;
    size_t count = is_list ? json_object_array_length(value) : 0;
    for (size_t i = 0; i < count; i++) {
        struct card_options *card = &vm->machine.cards[vm->machine.card_count++];
        TEXT(ignored, 1); // the caller names the invalid member
        struct json_object *one = json_object_array_get_idx(value, i);
        // Unknown members beside `tap` have always been ignored. Beside `bridge`, a misspelt `vlan`
        // would put the VM on the wrong network.
        if (!vm_nic_read(card, one, !json_object_object_get_ex(one, "tap", NULL), &ignored))
            return false;
    }
    return is_list;
}

static bool is_slot(struct json_object *value, unsigned first, unsigned end)
{
    return number_of(value) >= first && number_of(value) < end;
}

// They are applied when the disks are known. One for a disk that the VM lacks is dropped.
static bool read_disk_slots(struct vm *vm, struct json_object *value)
{
    (void)vm;
    if (!json_object_is_type(value, json_type_object))
        return false;
    json_object_object_foreach(value, name, slot)
    {
        (void)name;
        if (!is_slot(slot, MACHINE_DISK_SLOT, MACHINE_CARD_SLOT))
            return false;
    }
    return true;
}

static void apply_disk_slots(struct vm *vm)
{
    struct json_object *slots = json_object_object_get(vm->json, "disk_slots");
    for (unsigned i = 0; i < vm->disk_count; i++) {
        const char *name = json_object_get_string(json_element(vm->json, "disks", i));
        bool is_repeated = false; // which the start refuses
        for (unsigned k = 0; k < i; k++)
            is_repeated |= strcmp(vm->disks[k], vm->disks[i]) == 0;
        vm->machine.disk_slots[i] = is_repeated ? 0 : (uint8_t)json_number(slots, name);
    }
}

static bool read_former_cards(struct vm *vm, struct json_object *value)
{
    if (!json_object_is_type(value, json_type_object))
        return false;
    json_object_object_foreach(value, mac, slot)
    {
        if (!is_slot(slot, MACHINE_CARD_SLOT, MACHINE_SLOTS_END) ||
            !value_parse_mac(mac, vm->machine.former_cards[number_of(slot) - MACHINE_CARD_SLOT],
                             NULL))
            return false;
    }
    return true;
}

// Its members are checked at the boot, which does without them if one is invalid.
static bool read_pending(struct vm *vm, struct json_object *value)
{
    bool is_object = json_object_is_type(value, json_type_object);
    if (is_object)
        vm_pending_replace(vm, json_object_get(value));
    return is_object;
}

static bool read_pending_problem(struct vm *vm, struct json_object *value)
{
    text_copy(vm->pending_problem, sizeof(vm->pending_problem), text_of(value) ?: "");
    return text_of(value) != NULL;
}

static const char memory_rule[] = "must be 64 MiB to 1 TiB in steps of 2 MiB, such as \"4G\"";

// `rule` follows the name in a sentence, if its value is none.
static const struct member {
    const char *name;
    bool (*read)(struct vm *vm, struct json_object *value);
    const char *rule;
    bool is_needed;
} members[] = {
    {"version", read_version, "must be 1 to 5", true},
    {"memory_bytes", read_memory, memory_rule, true},
    {"memory_added_bytes", read_added, "must be at most 1 TiB, in steps of 2 MiB", false},
    {"memory_max_bytes", read_memory_max, memory_rule, false},
    {"memory_reserved_bytes", read_reserved, memory_rule, false},
    {"memory_limit_bytes", read_limit, memory_rule, false},
    {"memory_shares", read_shares, "must be 1 to 1048576", false},
    {"pages", read_pages, "must be 4k, ksm, thp or hugetlb", false},
    {"vcpus", read_vcpus, "must be 1 to 64", true},
    {"vsock", read_vsock, "must be 3 to 4294967294", false},
    {"kernel", read_kernel, "must be a file name", false},
    {"firmware", read_firmware, "must be a file name", false},
    {"initrd", read_initrd, "must be a file name", false},
    {"command_line", read_command_line, "must be a string", true},
    {"disks", read_disks, "must be a list of at most 16 file names", false},
    {"disk_slots", read_disk_slots, "must be an object with a number from 8 to 23 for each disk",
     false},
    {DISK_RECORDS_MEMBER, read_disk_records,
     "must be an object with vm and disks, a list of objects with id and file", false},
    {"cdrom", read_cdrom, "must be a file name, or \"\" for an empty drive", false},
    {"second_cdrom", read_second_cdrom, "must be a file name, or \"\" for an empty drive", false},
    {"on_disk_loss", read_loss, "must be pause, run or stop", false},
    {"on_host_shutdown", read_host_shutdown, "must be " VM_HOST_SHUTDOWN_CHOICES, false},
    {"cards", read_cards,
     "must be a list of at most 8 objects with tap and mac, such as 02:12:34:56:78:9a, or with "
     "other valid settings of --net",
     false},
    {"former_cards", read_former_cards,
     "must be an object with a number from 24 to 31 for each MAC address", false},
    {"pending", read_pending, "must be an object", false},
    {"pending_problem", read_pending_problem, "must be a string", false},
};

enum { MEMBERS = sizeof(members) / sizeof(members[0]) };

// --- reading -------------------------------------------------------------------------------------

static const struct member *find_member(const char *name)
{
    for (size_t i = 0; i < MEMBERS; i++) {
        if (strcmp(members[i].name, name) == 0)
            return &members[i];
    }
    return NULL;
}

static void take_setting(struct vm *vm, const char *name, struct json_object *value,
                         struct text *why)
{
    const struct vm_setting *setting = vm_setting_of_member(name);
    TEXT(expected, VALUE_WHY_BYTES);
    if (setting == NULL)
        text_fail(why, CODE_DESCRIPTION, "%s: unknown member", name);
    else if (!vm_setting_read(setting, &vm->machine.hardware, value, &expected))
        text_fail(why, CODE_DESCRIPTION, "invalid %s %.100s: %s", name,
                  json_object_to_json_string_ext(value, JSON_C_TO_STRING_NOSLASHESCAPE),
                  expected.bytes);
}

static bool take_members(struct vm *vm, struct text *why)
{
    if (!json_object_is_type(vm->json, json_type_object)) {
        text_fail(why, CODE_DESCRIPTION, "not a JSON object");
        return false;
    }
    json_object_object_foreach(vm->json, name, value)
    {
        const struct member *member = find_member(name);
        if (member == NULL)
            take_setting(vm, name, value, why);
        else if (!member->read(vm, value))
            text_fail(why, CODE_DESCRIPTION, "%s %s, not %.150s", name, member->rule,
                      json_object_to_json_string_ext(value, JSON_C_TO_STRING_NOSLASHESCAPE));
        if (why->length > 0)
            return false;
    }
    for (size_t i = 0; i < MEMBERS; i++) {
        if (!members[i].is_needed || json_object_object_get_ex(vm->json, members[i].name, NULL))
            continue;
        text_fail(why, CODE_DESCRIPTION, "%s is missing", members[i].name);
        return false;
    }
    apply_disk_slots(vm);
    return pci_places_check(&vm->machine, vm->disk_count, why);
}

static bool parse(struct vm *vm, const char *bytes, size_t count, struct text *why)
{
    struct json_parsed parsed = json_parse(bytes, count, JSON_TOKENER_DEFAULT_DEPTH, 0);
    vm->json = parsed.value;
    if (parsed.error == json_tokener_success)
        return take_members(vm, why);
    text_fail(why, CODE_DESCRIPTION, "line %u: %s", parsed.line,
              parsed.error == json_tokener_continue ? "unexpected end of file"
                                                    : json_tokener_error_desc(parsed.error));
    return false;
}

// 0 bytes with errno: it cannot be read.
static size_t read_all(int file, char *bytes)
{
    size_t count = 0;
    ssize_t got = file >= 0 ? 1 : -1;
    if (file >= 0)
        errno = 0;
    while (got > 0 && count < FILE_BYTES_MAX) {
        got = read(file, bytes + count, FILE_BYTES_MAX - count);
        count += got > 0 ? (size_t)got : 0;
    }
    return got < 0 ? 0 : count;
}

static bool read_description(struct vm *vm, int file, const char *path, struct text *why)
{
    CLEANUP_FREE char *bytes = memory_resize(NULL, FILE_BYTES_MAX, 1); // zeroing would touch 1 MiB
    TEXT(problem, 300);
    size_t count = read_all(file, bytes);
    bool is_read = count > 0 && parse(vm, bytes, count, &problem);
    if (!is_read) {
        text_fail(why, count <= 0 && errno != 0 ? code_of_errno(errno) : CODE_DESCRIPTION, "%s: %s",
                  path,
                  count > 0    ? problem.bytes
                  : errno != 0 ? path_beneath_error_text(-errno)
                               : "the file is empty");
        vm_unload(vm);
    }
    return is_read;
}

static void note_folder(struct vm *vm, const struct stat *found)
{
    vm->name = strrchr(vm->directory, '/') + 1;
    vm->inode = found->st_ino;
    vm->origin.is_user_writable = !path_is_root_only(found);
    vm->origin.directory_owner = found->st_uid;
}

// Returns a descriptor of the directory, or -1.
static int find_folder(struct vm *vm, const char *directory, struct text *why)
{
    struct stat found;
    *vm = (struct vm){.lock = -1, .here = -1};
    CLEANUP_CLOSE int named = path_named_find(directory, R_OK | W_OK);
    int folder = named >= 0 && path_of_found(named, vm->directory) == 0
                     ? path_beneath_open(named, ".", O_PATH | O_DIRECTORY, 0)
                     : -1;
    if (folder < 0 || fstat(folder, &found) != 0) {
        text_fail(why, code_of_errno(errno), "%s: %s", directory, path_beneath_error_text(-errno));
        cleanup_close_descriptor(&folder);
        return -1;
    }
    note_folder(vm, &found);
    if (vm_original_check_links(directory, vm->directory, why))
        return folder;
    close(folder);
    return -1;
}

bool vm_find(struct vm *vm, const char *directory, struct text *why)
{
    CLEANUP_CLOSE int folder = find_folder(vm, directory, why);
    return folder >= 0;
}

static void note_description(struct vm *vm, const struct stat *found)
{
    vm->origin.is_user_writable |= !path_is_root_only(found);
    vm->origin.owner = found->st_uid;
    vm->origin.group = found->st_gid;
    vm->origin.mode = found->st_mode & DEFFILEMODE;
}

static void note_origin(struct vm *vm, int description)
{
    struct stat found;
    if (description >= 0 && fstat(description, &found) == 0)
        note_description(vm, &found);
}

// A file in memory with all that comes through a pipe or from a terminal; -1 with errno.
static int buffer_stream(const char *file)
{
    CLEANUP_FREE char *bytes = memory_new(FILE_BYTES_MAX);
    CLEANUP_CLOSE int stream = open(file, O_RDONLY | O_CLOEXEC);
    size_t count = read_all(stream, bytes);
    int copy = count > 0 || errno == 0 ? memfd_create("description", MFD_CLOEXEC) : -1;
    if (copy < 0 || pwrite(copy, bytes, count, 0) == (ssize_t)count)
        return copy;
    close(copy);
    errno = ENOMEM;
    return -1;
}

int vm_open_input(const char *file, struct text *why)
{
    int input = path_named_open(file, O_RDONLY, 0);
    if (input == -ENXIO)
        input = buffer_stream(file);
    if (input < 0)
        text_fail(why, code_of_errno(errno), "%s: %s", file, path_beneath_error_text(-errno));
    return input >= 0 ? input : -1;
}

bool vm_read(struct vm *vm, int input, const char *file, const char *directory, struct text *why)
{
    if (!vm_find(vm, directory, why))
        return false;
    CLEANUP_CLOSE int replaced = vm_open(vm, VM_DESCRIPTION, O_PATH, 0);
    note_origin(vm, replaced);
    return read_description(vm, input, file, why);
}

static bool load_found(struct vm *vm, const char *name, struct text *why)
{
    char path[VM_PATH_BYTES];
    vm_path(vm, name, path);
    CLEANUP_CLOSE int file = vm_open(vm, name, O_RDONLY, 0);
    if (file == -ENOENT) {
        text_fail(why, CODE_NO_VM, "%s: not a VM: the directory has no vm.json", vm->directory);
        return false;
    }
    note_origin(vm, file);
    if (!read_description(vm, file, path, why))
        return false;
    pci_places_complete(&vm->machine, vm->disk_count, 0);
    return true;
}

bool vm_load_file(struct vm *vm, const char *directory, const char *name, struct text *why)
{
    return vm_find(vm, directory, why) && load_found(vm, name, why);
}

bool vm_load_briefly(struct vm *vm, const char *directory, struct text *why)
{
    int folder = find_folder(vm, directory, why);
    vm->folder = folder;
    vm->is_pinned = folder >= 0;
    if (vm->is_pinned && load_found(vm, VM_DESCRIPTION, why))
        return true;
    vm_unload(vm);
    return false;
}

bool vm_load_text(struct vm *vm, const char *directory, const struct stat *folder,
                  const struct stat *file, const char *bytes, size_t count)
{
    TEXT(ignored, 300); // the caller then loads the file, which says why
    *vm = (struct vm){.lock = -1, .here = -1};
    text_copy(vm->directory, sizeof(vm->directory), directory);
    note_folder(vm, folder);
    note_description(vm, file);
    if (parse(vm, bytes, count, &ignored)) {
        pci_places_complete(&vm->machine, vm->disk_count, 0);
        return true;
    }
    vm_unload(vm);
    return false;
}

bool vm_derive(struct vm *derived, const struct vm *vm, struct json_object *description,
               struct text *why)
{
    TEXT(problem, 300);
    *derived = (struct vm){.inode = vm->inode,
                           .origin = vm->origin,
                           .lock = -1,
                           .here = -1,
                           .runner = vm->runner,
                           .json = description};
    text_copy(derived->directory, sizeof(derived->directory), vm->directory);
    text_copy(derived->id, sizeof(derived->id), vm->id);
    derived->name = basename(derived->directory);
    if (take_members(derived, &problem)) {
        pci_places_complete(&derived->machine, derived->disk_count, 0);
        return true;
    }
    text_fail(why, code_or(&problem, CODE_DESCRIPTION), "%s", problem.bytes);
    vm_unload(derived);
    return false;
}

bool vm_load(struct vm *vm, const char *directory, struct text *why)
{
    return vm_load_file(vm, directory, VM_DESCRIPTION, why);
}

void vm_unload(struct vm *vm)
{
    for (unsigned i = 0; i < vm->string_count; i++)
        free(vm->strings[i]);
    json_object_put(vm->json);
    json_object_put(vm->pending);
    if (vm->lock >= 0)
        close(vm->lock);
    if (vm->here >= 0)
        close(vm->here);
    if (vm->is_pinned)
        close(vm->folder);
    *vm = (struct vm){.lock = -1, .here = -1};
}

void vm_adopt(struct vm *vm, struct vm *derived)
{
    while (vm->string_count > 0)
        free(vm->strings[--vm->string_count]);
    json_object_put(vm->json);
    vm->machine = derived->machine;
    memcpy((void *)vm->disks, (const void *)derived->disks, sizeof(vm->disks));
    vm->disk_count = derived->disk_count;
    vm->on_disk_loss = derived->on_disk_loss;
    vm->on_host_shutdown = derived->on_host_shutdown;
    vm->memory = derived->memory;
    vm_pending_replace(vm, json_object_get(derived->pending));
    text_copy(vm->pending_problem, sizeof(vm->pending_problem), derived->pending_problem);
    vm->json = json_object_get(derived->json);
    while (derived->string_count > 0)
        vm->strings[vm->string_count++] = derived->strings[--derived->string_count];
    vm_unload(derived);
}

// --- pending changes -----------------------------------------------------------------------------

void vm_pending_replace(struct vm *vm, struct json_object *pending)
{
    CLEANUP_JSON struct json_object *taken = pending, *former = vm->pending;
    (void)former;
    vm->pending =
        taken != NULL && json_object_object_length(taken) > 0 ? json_object_get(taken) : NULL;
}

static struct json_object *copy_pending(const struct vm *vm)
{
    struct json_object *copy = NULL;
    CHECK(vm->pending == NULL || json_object_deep_copy(vm->pending, &copy, NULL) == 0);
    return copy != NULL ? copy : json_object_new_object();
}

void vm_pending_set(struct vm *vm, const char *member, struct json_object *value)
{
    struct json_object *pending = copy_pending(vm);
    json_object_object_add(pending, member, value);
    vm_pending_replace(vm, pending);
}

void vm_pending_drop(struct vm *vm, const char *member)
{
    struct json_object *pending = copy_pending(vm);
    json_object_object_del(pending, member);
    vm_pending_replace(vm, pending);
}

const char *const vm_file_members[] = {"kernel", "initrd",       "firmware",
                                       "cdrom",  "second_cdrom", NULL};

bool vm_pending_find_file(const struct vm *vm, const char *member, char path[VM_PATH_BYTES])
{
    const char *name = text_of(json_object_object_get(vm->pending, member)) ?: "";
    if (*name == '/')
        text_copy(path, VM_PATH_BYTES, name);
    else if (*name != '\0')
        vm_path(vm, name, path);
    return *name != '\0';
}

// --- its files -----------------------------------------------------------------------------------

void vm_path(const struct vm *vm, const char *name, char path[VM_PATH_BYTES])
{
    snprintf(path, VM_PATH_BYTES, "%s/%s", vm->directory, name);
}

const char *vm_inside(const struct vm *vm, const char *path)
{
    size_t length = strlen(vm->directory);
    bool is_inside = length > 0 && strncmp(path, vm->directory, length) == 0 && path[length] == '/';
    return is_inside ? path + length + 1 : NULL;
}

// The directory is looked up each time: a descriptor would not survive a new mount of the volume.
int vm_open(const struct vm *vm, const char *name, int flags, mode_t mode)
{
    if (vm->is_pinned)
        return path_beneath_open(vm->folder, name, flags, mode);
    CLEANUP_CLOSE int directory = path_named_find(vm->directory, R_OK | W_OK);
    return directory >= 0 ? path_beneath_open(directory, name, flags, mode) : directory;
}

bool vm_holds(const struct vm *vm, const char *path)
{
    char real[PATH_MAX];
    struct stat file, directory;
    const char *name = path_named_resolve(path, R_OK, real) == 0 ? vm_inside(vm, real) : NULL;
    return name != NULL && strstr(name - 1, "/" MACHINE_SNAPSHOTS "/") == NULL &&
           stat(real, &file) == 0 && stat(vm->directory, &directory) == 0 &&
           S_ISREG(file.st_mode) && file.st_dev == directory.st_dev;
}

const char *vm_find_outside_disk(const struct vm *vm)
{
    for (unsigned i = 0; i < vm->disk_count; i++) {
        if (!vm_holds(vm, vm->disks[i]))
            return vm->disks[i];
    }
    return NULL;
}

// A state that cannot be read is still there: a boot would make it useless.
bool vm_is_saved(const struct vm *vm)
{
    char path[VM_PATH_BYTES];
    const struct peek_answer *seen = vm_glance_find(vm, PEEK_STATUS, VM_STATE, "");
    if (seen != NULL)
        return seen->error == 0;
    vm_path(vm, VM_STATE, path);
    return (vm->is_pinned ? faccessat(vm->folder, VM_STATE, F_OK, 0) : access(path, F_OK)) == 0 ||
           errno == EIO;
}

bool vm_sync(const struct vm *vm)
{
    CLEANUP_CLOSE int directory = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    return directory >= 0 && fsync(directory) == 0;
}

bool vm_remove_file(const struct vm *vm, const char *name)
{
    char path[VM_PATH_BYTES];
    vm_path(vm, name, path);
    return path_named_unlink(path) == 0 ? vm_sync(vm) : errno == ENOENT;
}

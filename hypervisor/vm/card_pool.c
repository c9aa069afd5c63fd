// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/card_pool.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/vm.h"

struct pool {
    char volume[PATH_MAX]; // where it is mounted here
    int directory, lock;
    struct persistent_id id; // of the VM that claims; empty if it cannot be read
    card_owner_finder *find;
};

// --- the pool of a volume ------------------------------------------------------------------------

// The highest directory above that is on the same volume.
static bool find_volume(const char *directory, char volume[PATH_MAX])
{
    struct stat here, above;
    text_copy(volume, PATH_MAX, directory);
    if (access(volume, F_OK) != 0 && errno == ENOENT)
        *strrchr(volume, '/') = '\0';
    if (stat(volume, &here) != 0)
        return false;
    for (char *slash = strrchr(volume, '/'); slash != NULL; slash = strrchr(volume, '/')) {
        char cut = *slash;
        *slash = '\0';
        if (stat(*volume != '\0' ? volume : "/", &above) != 0 || above.st_dev != here.st_dev) {
            *slash = cut;
            return true;
        }
    }
    return true;
}

static int make_and_open(int parent, const char *name)
{
    if (parent < 0 || (mkdirat(parent, name, 0755) != 0 && errno != EEXIST))
        return -1;
    return path_beneath_open(parent, name, O_RDONLY | O_DIRECTORY, 0);
}

static int open_directory(const char *volume)
{
    CLEANUP_CLOSE int root = path_named_find(volume, R_OK | W_OK);
    CLEANUP_CLOSE int ours = make_and_open(root, ".lunvm");
    return make_and_open(ours, "cards");
}

static void close_pool(const struct pool *pool)
{
    if (pool->lock >= 0)
        close(pool->lock);
    if (pool->directory >= 0)
        close(pool->directory);
}

static bool open_pool(struct pool *pool, const struct vm *vm)
{
    struct flock all = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    *pool = (struct pool){.directory = -1, .lock = -1};
    if (find_volume(vm->directory, pool->volume))
        pool->directory = open_directory(pool->volume);
    if (pool->directory >= 0)
        pool->lock = path_beneath_open(pool->directory, "lock", O_RDWR | O_CREAT, 0644);
    int result = -1;
    while (pool->lock >= 0 && (result = fcntl(pool->lock, F_OFD_SETLKW, &all)) != 0 &&
           errno == EINTR)
        continue;
    if (result == 0)
        return true;
    int error = errno;
    close_pool(pool);
    errno = error;
    return false;
}

// --- one address ---------------------------------------------------------------------------------

enum { CLAIM_BYTES = PATH_MAX + 32 + PERSISTENT_ID_BYTES };

struct owner {
    uint64_t inode; // 0: nobody
    char path[PATH_MAX];
    char id[PERSISTENT_ID_BYTES]; // empty from release 0.3.0
};

static void read_owner(const struct pool *pool, const char *mac, struct owner *owner)
{
    char *end, bytes[CLAIM_BYTES] = "";
    int file = path_beneath_open(pool->directory, mac, O_RDONLY, 0);
    ssize_t count = file >= 0 ? read(file, bytes, sizeof(bytes) - 2) : 0;
    if (file >= 0)
        close(file);
    bytes[count > 0 ? count : 0] = '\0';
    owner->inode = strtoull(bytes, &end, 10);
    snprintf(owner->path, sizeof(owner->path), "%s%s", pool->volume, *end == ' ' ? end + 1 : "");
    text_copy(owner->id, sizeof(owner->id), bytes + strlen(bytes) + 1);
}

static bool has_card(const struct vm *vm, const uint8_t mac[CARD_MAC_BYTES])
{
    for (unsigned i = 0; i < vm->machine.card_count; i++) {
        if (memcmp(vm->machine.cards[i].mac, mac, CARD_MAC_BYTES) == 0)
            return true;
    }
    return false;
}

// A machine whose description cannot be read may have any card.
static bool is_in_use(const struct pool *pool, struct owner *owner,
                      const uint8_t mac[CARD_MAC_BYTES])
{
    static struct vm vm;
    TEXT(description, PATH_MAX + 16);
    TEXT(ignored, 1); // a stale claim must not keep a VM down while a volume fails
    bool is_in_place =
        owner->inode != 0 && vm_find(&vm, owner->path, &ignored) && vm.inode == owner->inode;
    if (!is_in_place &&
        (owner->id[0] == '\0' || !pool->find(owner->id, NULL, owner->path, &ignored)))
        return false;
    text_add(&description, "%s/vm.json", owner->path);
    if (access(description.bytes, F_OK) != 0 && errno != EIO)
        return false;
    if (!vm_load(&vm, owner->path, &ignored))
        return true;
    bool is_there = has_card(&vm, mac);
    vm_unload(&vm);
    return is_there;
}

static bool write_owner(const struct pool *pool, const char *mac, const struct vm *vm)
{
    TEXT(line, CLAIM_BYTES);
    text_add(&line, "%" PRIu64 " %s%c%s", vm->inode, vm->directory + strlen(pool->volume), '\0',
             pool->id.text);
    int file = path_beneath_open(pool->directory, mac, O_WRONLY | O_CREAT | O_TRUNC, 0644);
    bool is_written = file >= 0 && write(file, line.bytes, line.length) == (ssize_t)line.length;
    if (file >= 0)
        close(file);
    return is_written;
}

static bool is_free(const struct pool *pool, const struct vm *vm, const uint8_t mac[CARD_MAC_BYTES],
                    struct text *why)
{
    struct owner owner;
    TEXT(name, 20);
    card_add_mac(&name, mac);
    read_owner(pool, name.bytes, &owner);
    bool is_own =
        owner.inode == vm->inode || (owner.id[0] != '\0' && strcmp(owner.id, pool->id.text) == 0);
    if (is_own || !is_in_use(pool, &owner, mac))
        return true;
    text_fail(why, CODE_MAC_IN_USE, "%s: this MAC address is already used by a NIC of %s",
              name.bytes, owner.path);
    return false;
}

static bool claim(const struct pool *pool, const struct vm *vm, const uint8_t mac[CARD_MAC_BYTES],
                  struct text *why)
{
    TEXT(name, 20);
    card_add_mac(&name, mac);
    if (is_free(pool, vm, mac, why) && !write_owner(pool, name.bytes, vm))
        text_fail(why, code_of_errno(errno), "%s/.lunvm/cards/%s: %s", pool->volume, name.bytes,
                  path_beneath_error_text(-errno));
    return why->length == 0;
}

// --- all of a machine ----------------------------------------------------------------------------

static bool is_twice(const struct machine_options *machine, unsigned index)
{
    for (unsigned i = 0; i < index; i++) {
        if (memcmp(machine->cards[i].mac, machine->cards[index].mac, CARD_MAC_BYTES) == 0)
            return true;
    }
    return false;
}

bool card_pool_claim(const struct vm *vm, card_owner_finder *find, struct text *why)
{
    struct pool pool;
    const struct machine_options *machine = &vm->machine;
    if (machine->card_count == 0)
        return true;
    if (!open_pool(&pool, vm)) {
        text_fail(why, code_of_errno(errno), "%s/.lunvm/cards: %s", pool.volume,
                  path_beneath_error_text(-errno));
        return false;
    }
    pool.find = find;
    (void)persistent_id_read_path(vm->directory, &pool.id);
    for (unsigned i = 0; i < machine->card_count && why->length == 0; i++) {
        if (is_twice(machine, i))
            text_fail(why, CODE_MAC_IN_USE, "%s: two of its NICs have the same MAC address",
                      vm->directory);
        else
            claim(&pool, vm, machine->cards[i].mac, why);
    }
    close_pool(&pool);
    return why->length == 0;
}

// A pool that cannot be opened has no claim that a running VM should be refused for.
bool card_pool_check(const struct vm *vm, card_owner_finder *find, struct text *why)
{
    struct pool pool = {.lock = -1, .find = find};
    bool are_free = true;
    if (vm->machine.card_count == 0 || !find_volume(vm->directory, pool.volume))
        return true;
    CLEANUP_CLOSE int root = path_named_find(pool.volume, R_OK);
    pool.directory =
        root >= 0 ? path_beneath_open(root, ".lunvm/cards", O_RDONLY | O_DIRECTORY, 0) : -1;
    (void)persistent_id_read_path(vm->directory, &pool.id);
    for (unsigned i = 0; i < vm->machine.card_count && are_free && pool.directory >= 0; i++)
        are_free = is_free(&pool, vm, vm->machine.cards[i].mac, why);
    close_pool(&pool);
    return are_free;
}

void card_pool_release(const struct vm *vm)
{
    struct pool pool;
    if (vm->machine.card_count == 0 || !open_pool(&pool, vm))
        return;
    for (unsigned i = 0; i < vm->machine.card_count; i++) {
        struct owner owner;
        TEXT(name, 20);
        card_add_mac(&name, vm->machine.cards[i].mac);
        read_owner(&pool, name.bytes, &owner);
        bool has_ids = owner.id[0] != '\0' && vm->id[0] != '\0';
        if (has_ids ? strcmp(owner.id, vm->id) == 0 : owner.inode == vm->inode)
            unlinkat(pool.directory, name.bytes, 0);
    }
    close_pool(&pool);
}

// SPDX-License-Identifier: Apache-2.0
// The hashes from 0 to 2^55 are divided into as many windows as there are places, and names of the
// right length are drawn until each window has one. Where few names are that short, or a name
// stays, that comes first, and the windows lie between these anchors.
#include "fs/check/dump/image_names.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/random.h"
#include "base/siphash.h"
#include "fs/format/acl.h"
#include "fs/format/format_decode.h"

static const uint64_t hash_end = (uint64_t)1 << FORMAT_NAME_HASH_BITS;

static const char *const prefixes[] = {"", "user.", "trusted.", "security.", "system."};
static const char *const fixed_names[] = {ACL_ACCESS_NAME, ACL_DEFAULT_NAME};
enum { PREFIX_COUNT = 5, FIXED_COUNT = 2 };

// --- names ---------------------------------------------------------------------------------------

enum {
    SHORT_BYTES = 3,     // names up to here are of all bytes that a name may have
    SHORT_LETTERS = 253, // but '.': there would be "." and ".."
    FEW_BYTES = 2,       // so few names are that short that each has to be looked at
};

static uint8_t short_letter(uint64_t number)
{
    uint8_t byte = (uint8_t)(number % SHORT_LETTERS + 1);
    return byte < '.' ? byte : (uint8_t)(byte + 2); // '.' and '/' follow each other
}

static void draw(uint64_t seed, uint8_t *bytes, size_t length)
{
    static const char letters[] =
        "abcdefghijklmnopqrstuvwxyz0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ-_";
    struct random random;
    uint64_t bits = seed;
    if (length > SHORT_BYTES)
        random_init(&random, seed);
    for (size_t i = 0; i < length; i++) {
        if (length > SHORT_BYTES && i % 10 == 0)
            bits = random_u64(&random);
        bytes[i] = length > SHORT_BYTES ? (uint8_t)letters[bits % 64] : short_letter(bits);
        bits /= length > SHORT_BYTES ? 64 : SHORT_LETTERS;
    }
}

static size_t put_name(const struct image_place *place, uint64_t seed, uint8_t *name)
{
    size_t prefix = strlen(prefixes[place->prefix]);
    memcpy(name, prefixes[place->prefix], prefix);
    draw(seed, name + prefix, place->length - prefix);
    return place->length;
}

static uint64_t hash_of(const struct image_names *names, const struct image_place *place,
                        uint64_t seed)
{
    uint8_t name[UINT8_MAX];
    return format_name_hash(names->keys->new, name, put_name(place, seed, name));
}

// --- what is there -------------------------------------------------------------------------------

static bool is_fixed(const uint8_t *name, size_t length)
{
    for (int i = 0; i < FIXED_COUNT; i++) {
        if (strlen(fixed_names[i]) == length && memcmp(fixed_names[i], name, length) == 0)
            return true;
    }
    return false;
}

static uint8_t prefix_of(const uint8_t *name, size_t length)
{
    for (uint8_t i = 1; i < (uint8_t)PREFIX_COUNT; i++) {
        if (strlen(prefixes[i]) < length && memcmp(prefixes[i], name, strlen(prefixes[i])) == 0)
            return i;
    }
    return 0;
}

void image_names_init(struct image_names *names, const struct image_keys *keys, bool are_attributes)
{
    *names = (struct image_names){.keys = keys, .are_attributes = are_attributes};
}

void image_names_deinit(struct image_names *names)
{
    free(names->places);
}

// A name in the wrong place has no say in where that is.
void image_names_add(struct image_names *names, uint64_t hash, const uint8_t *name, size_t length)
{
    struct image_place place = {.old_hash = hash};
    if (name != NULL && format_name_hash(names->keys->old, name, length) == hash) {
        place.is_fixed = names->are_attributes && is_fixed(name, length);
        place.prefix = names->are_attributes ? prefix_of(name, length) : 0;
        place.length = place.is_fixed ? 0 : (uint8_t)length;
        if (place.is_fixed)
            place.new_hash = format_name_hash(names->keys->new, name, length);
    }
    if (names->count == names->capacity) {
        names->capacity = names->capacity == 0 ? 16 : names->capacity * 2;
        names->places = memory_resize(names->places, names->capacity, sizeof(*names->places));
    }
    names->places[names->count++] = place;
}

static bool has_name(const struct image_place *place)
{
    return place->is_fixed || place->length > 0;
}

// Those with a name first.
static int compare_places(const void *a, const void *b)
{
    const struct image_place *x = a, *y = b;
    if (x->old_hash != y->old_hash)
        return x->old_hash < y->old_hash ? -1 : 1;
    return has_name(y) - has_name(x);
}

static void sort_places(struct image_names *names)
{
    size_t count = 0;
    if (names->count > 1)
        qsort(names->places, names->count, sizeof(*names->places), compare_places);
    for (size_t i = 0; i < names->count; i++) {
        if (count == 0 || names->places[i].old_hash != names->places[count - 1].old_hash)
            names->places[count++] = names->places[i];
    }
    names->count = count;
}

// --- anchors -------------------------------------------------------------------------------------

// Places between two anchors, and the windows that they have.
struct stretch {
    size_t first, count;
    uint64_t begin, width;
};

struct stretches {
    struct stretch *stretches;
    size_t count, capacity;
};

// Up to the anchor at `index`, whose hash is `end`.
static void end_stretch(struct stretches *all, size_t index, uint64_t end)
{
    struct stretch *last = &all->stretches[all->count - 1];
    last->count = index - last->first;
    last->width = last->count > 0 ? (end - last->begin) / last->count : 0;
}

static void begin_stretch(struct stretches *all, size_t first, uint64_t begin)
{
    if (all->count == all->capacity) {
        all->capacity = all->capacity == 0 ? 4 : all->capacity * 2;
        all->stretches = memory_resize(all->stretches, all->capacity, sizeof(*all->stretches));
    }
    all->stretches[all->count++] = (struct stretch){.first = first, .begin = begin};
}

static uint64_t name_count(const struct image_place *place)
{
    uint64_t count = 1;
    for (size_t i = strlen(prefixes[place->prefix]); i < place->length; i++)
        count *= SHORT_LETTERS;
    return count;
}

static bool has_few_names(const struct image_names *names, const struct image_place *place)
{
    return place->length > 0 && place->length <= strlen(prefixes[place->prefix]) + FEW_BYTES &&
           name_count(place) / 16 < names->count;
}

// The name whose hash is nearest to `wanted`, from `begin` to before `end`.
static bool find_nearest(const struct image_names *names, struct image_place *place, uint64_t begin,
                         uint64_t end, uint64_t wanted)
{
    uint64_t least = UINT64_MAX, count = name_count(place);
    for (uint64_t seed = 0; seed < count; seed++) {
        uint64_t hash = hash_of(names, place, seed);
        uint64_t distance = hash < wanted ? wanted - hash : hash - wanted;
        if (hash < begin || hash >= end || distance >= least)
            continue;
        least = distance;
        place->seed = seed;
        place->new_hash = hash;
    }
    return least != UINT64_MAX;
}

static size_t next_fixed(const struct image_names *names, size_t index)
{
    while (index < names->count && !names->places[index].is_fixed)
        index++;
    return index;
}

// Each place between needs one hash at least. Spread out, names come where they would be among
// evenly spread ones; else as early as they can, which leaves most for those behind.
static bool put_anchor(struct image_names *names, const struct stretch *last, size_t index,
                       size_t fixed, bool is_spread)
{
    struct image_place *place = &names->places[index];
    uint64_t limit = fixed < names->count ? names->places[fixed].new_hash : hash_end;
    uint64_t begin = last->begin + (index - last->first);
    uint64_t end = limit - (fixed - 1 - index);
    size_t step_count = fixed - last->first + 1;
    CHECK(step_count > 0);
    uint64_t step = (limit - last->begin) / step_count;
    uint64_t wanted = is_spread ? last->begin + step * (index - last->first) : begin;
    return find_nearest(names, place, begin, end, wanted);
}

// False: one of them found no name.
static bool put_anchors(struct image_names *names, struct stretches *all, bool is_spread)
{
    bool is_whole = true;
    size_t fixed = next_fixed(names, 0);
    all->count = 0;
    begin_stretch(all, 0, 0);
    for (size_t i = 0; i < names->count; i++) {
        struct image_place *place = &names->places[i];
        place->is_named = false;
        if (place->is_fixed)
            fixed = next_fixed(names, i + 1);
        else if (!has_few_names(names, place))
            continue;
        else if (!put_anchor(names, &all->stretches[all->count - 1], i, fixed, is_spread)) {
            is_whole = false;
            continue;
        }
        place->is_named = true;
        end_stretch(all, i, place->new_hash);
        begin_stretch(all, i + 1, place->new_hash + 1);
    }
    end_stretch(all, names->count, hash_end);
    return is_whole;
}

// --- windows -------------------------------------------------------------------------------------

static void open_windows(struct image_names *names, const struct stretches *all)
{
    for (size_t i = 0; i < all->count; i++) {
        const struct stretch *stretch = &all->stretches[i];
        for (size_t k = 0; k < stretch->count; k++)
            names->places[stretch->first + k].new_hash = stretch->begin + k * stretch->width;
    }
}

// Whose window it is; NULL: an anchor's, or nobody's.
static struct image_place *place_at(const struct image_names *names, const struct stretches *all,
                                    uint64_t hash)
{
    size_t low = 0, high = all->count;
    while (high - low > 1) {
        size_t middle = low + (high - low) / 2;
        if (all->stretches[middle].begin <= hash)
            low = middle;
        else
            high = middle;
    }
    const struct stretch *stretch = &all->stretches[low];
    if (stretch->count == 0 || (hash - stretch->begin) / stretch->width >= stretch->count)
        return NULL;
    return &names->places[stretch->first + (hash - stretch->begin) / stretch->width];
}

// All of one length and prefix: some ln(n) draws for each place are expected.
static void draw_names(struct image_names *names, const struct stretches *all,
                       const struct image_place *like, size_t count, struct random *random)
{
    for (uint64_t left = 256 * (uint64_t)(names->count + 16); count > 0 && left > 0; left--) {
        uint64_t seed = random_u64(random);
        uint64_t hash = hash_of(names, like, seed);
        struct image_place *place = place_at(names, all, hash);
        if (place == NULL || place->is_named || place->length != like->length ||
            place->prefix != like->prefix)
            continue;
        place->seed = seed;
        place->new_hash = hash;
        place->is_named = true;
        count--;
    }
    names->misplaced_count += count;
}

static void fill_windows(struct image_names *names, const struct stretches *all)
{
    size_t(*counts)[UINT8_MAX + 1] = calloc(PREFIX_COUNT, sizeof(*counts));
    struct random random;
    uint64_t seed;
    CHECK(counts != NULL);
    memcpy(&seed, names->keys->secret, sizeof(seed));
    random_init(&random, seed);
    for (size_t i = 0; i < names->count; i++) {
        const struct image_place *place = &names->places[i];
        if (place->length > 0 && !place->is_named)
            counts[place->prefix][place->length]++;
    }
    for (uint8_t prefix = 0; prefix < (uint8_t)PREFIX_COUNT; prefix++) {
        for (unsigned length = 1; length <= UINT8_MAX; length++) {
            struct image_place like = {.prefix = prefix, .length = (uint8_t)length};
            draw_names(names, all, &like, counts[prefix][length], &random);
        }
    }
    free(counts);
}

void image_names_choose(struct image_names *names)
{
    struct stretches all = {.count = 0};
    sort_places(names);
    if (names->count == 0)
        return;
    if (!put_anchors(names, &all, true))
        put_anchors(names, &all, false);
    open_windows(names, &all);
    fill_windows(names, &all);
    free(all.stretches);
}

// --- in the image --------------------------------------------------------------------------------

// NULL: a volume in use has changed since its names were gathered.
static const struct image_place *find(const struct image_names *names, uint64_t old_hash)
{
    size_t low = 0, high = names->count;
    while (high - low > 1) {
        size_t middle = low + (high - low) / 2;
        if (names->places[middle].old_hash <= old_hash)
            low = middle;
        else
            high = middle;
    }
    return low < names->count && names->places[low].old_hash == old_hash ? &names->places[low]
                                                                         : NULL;
}

uint64_t image_names_hash(const struct image_names *names, uint64_t old_hash)
{
    const struct image_place *place = find(names, old_hash);
    return place != NULL ? place->new_hash : old_hash;
}

bool image_names_stays(const struct image_names *names, uint64_t old_hash)
{
    const struct image_place *place = find(names, old_hash);
    return place != NULL && place->is_fixed;
}

void image_names_replace(const struct image_names *names, uint64_t old_hash, uint8_t *name,
                         size_t length)
{
    const struct image_place *place = find(names, old_hash);
    bool is_right = place != NULL && format_name_hash(names->keys->old, name, length) == old_hash;
    if (is_right && place->is_fixed)
        return;
    if (is_right && place->is_named && place->length == length) {
        put_name(place, place->seed, name);
        return;
    }
    struct image_place misplaced = {
        .length = (uint8_t)length,
        .prefix = names->are_attributes ? prefix_of(name, length) : 0,
    };
    put_name(&misplaced, siphash24(names->keys->secret, name, length), name);
}

bool image_keys_fit(const struct image_keys *keys)
{
    const uint64_t room = hash_end / 8;
    uint64_t old[FIXED_COUNT], new[FIXED_COUNT];
    for (int i = 0; i < FIXED_COUNT; i++) {
        old[i] = format_name_hash(keys->old, fixed_names[i], strlen(fixed_names[i]));
        new[i] = format_name_hash(keys->new, fixed_names[i], strlen(fixed_names[i]));
        if (new[i] < room || new[i] > hash_end - room)
            return false;
    }
    return old[0] < old[1] ? new[0] + room < new[1] : new[1] + room < new[0];
}

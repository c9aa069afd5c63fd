// SPDX-License-Identifier: Apache-2.0
// Other names for the entries of a directory, or for the attributes of an inode, in an image whose
// names are scrambled. Each has the length of the one that it stands for, and under the image's
// hash key the new ones come in the order in which the old ones did under the volume's. So every
// item stays where it is in its tree, with another key: fsck.lunfs finds on the image what it
// finds on the volume, and a mount of it finds its files.
//
//   hash, old key    17       203          204 (of an inner node)        9811
//   old names        "web"    "database"                                 "mail"
//   new names        "qX7"    "k0-fWz3a"                                 "Pm9u"
//   hash, new key    905      1240         1241                          7002
//
// Names are drawn until there is one for each place. A name of up to three bytes may be of any
// bytes, or there would be too few. Pure.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct image_keys {
    uint8_t old[16], new[16]; // of name hashes
    uint8_t secret[16];       // of what is drawn: forgotten with the image
};

// Whether `new` can be the image's key: the names that every volume has keep their order.
bool image_keys_fit(const struct image_keys *keys);

struct image_place {
    uint64_t old_hash, new_hash;
    uint64_t seed; // of the new name
    uint8_t
        length; // of the name, prefix included; 0: no name has this hash, or none that may change
    uint8_t prefix; // which one stays in front ("user.")
    bool is_fixed;  // its name stays, and new_hash with it
    bool is_named;
};

struct image_names {
    const struct image_keys *keys;
    bool are_attributes;        // else entries, which have no prefixes
    struct image_place *places; // by old_hash, once they are chosen
    size_t count, capacity;
    size_t misplaced_count; // for which there was no name
};

void image_names_init(struct image_names *names, const struct image_keys *keys,
                      bool are_attributes);
void image_names_deinit(struct image_names *names);

// A key of the tree, and the name that stands there; NULL: none, or one that cannot be read.
void image_names_add(struct image_names *names, uint64_t hash, const uint8_t *name, size_t length);
// When all were added.
void image_names_choose(struct image_names *names);

// Of one that was added; any other stays.
uint64_t image_names_hash(const struct image_names *names, uint64_t old_hash);
// Whether the name there stays: that of an access control list.
bool image_names_stays(const struct image_names *names, uint64_t old_hash);
// Puts the new name in place of the old one. A name that stood in the wrong place does so again.
void image_names_replace(const struct image_names *names, uint64_t old_hash, uint8_t *name,
                         size_t length);

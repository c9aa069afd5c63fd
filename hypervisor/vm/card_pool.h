// SPDX-License-Identifier: Apache-2.0
// The addresses of network cards: each belongs to one machine of the volume, whichever node asks.
//
//   VOLUME/.lunvm/cards/lock                 held while one of these is looked at or changed
//                       02:12:34:56:78:9a    whose it is: the inode of the machine's directory, and
//                                            where that was; after a zero byte, its ID
//
// A claim is good as long as the machine has the card: what was removed without asking us is free.
#pragma once

#include <limits.h>
#include <stdbool.h>

struct text;
struct vm;

// vm_id_find of the layer above, for an owner that is no longer where it has made its claim.
typedef bool card_owner_finder(const char *id, const char *hint, char directory[PATH_MAX],
                               struct text *why);

// All its cards' addresses are its own from now on. False: another machine has one, and `why` says
// which.
bool card_pool_claim(const struct vm *vm, card_owner_finder *find, struct text *why);
// Whether a claim would find them free or its own. It takes no lock and writes nothing.
bool card_pool_check(const struct vm *vm, card_owner_finder *find, struct text *why);
// It has none of them any more. Its directory may be gone.
void card_pool_release(const struct vm *vm);

// SPDX-License-Identifier: Apache-2.0
// The addresses of network cards: each belongs to one machine of the volume, whichever node asks.
//
//   VOLUME/.lunvm/cards/lock                 held while one of these is looked at or changed
//                       02:12:34:56:78:9a    whose it is: the inode of the machine's directory, and
//                                            where that was
//
// A claim is good as long as the machine has the card: what was removed without asking us is free.
#pragma once

#include <stdbool.h>

struct text;
struct vm;

// All its cards' addresses are its own from now on. False: another machine has one, and `why` says
// which.
bool card_pool_claim(const struct vm *vm, struct text *why);
// It has none of them any more.
void card_pool_release(const struct vm *vm);

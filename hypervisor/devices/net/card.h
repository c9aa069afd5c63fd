// SPDX-License-Identifier: Apache-2.0
// A network card's address, and what it is plugged into on the host: a tap device, or passt, which
// turns its frames into sockets of an ordinary user.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct text;

enum { CARD_MAC_BYTES = 6, CARD_PCI_CLASS = 0x020000 };

#define CARD_USER "user" // in the place of a tap device

struct card_options {
    const char *tap; // the name of a device that is there, or CARD_USER
    uint8_t mac[CARD_MAC_BYTES];
};

// Only who has the host's rights can open these; the process whose guest has the card need not.
struct card_files {
    int tap;   // or the socket of passt; -1: not open
    int vhost; // -1: the machine's own thread carries the frames
};

void card_add_mac(struct text *text, const uint8_t mac[CARD_MAC_BYTES]);
// False with one sentence in `why`, and nothing is open. passt ends when its socket is closed.
bool card_open(struct card_files *files, const char *tap, struct text *why);
void card_close(struct card_files *files);
bool card_is_on_tap(const struct card_files *files);
// Switches learn where the card is now: a broadcast in its name, a request of RARP (RFC 903).
void card_announce(const struct card_files *files, const uint8_t mac[CARD_MAC_BYTES]);

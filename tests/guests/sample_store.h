// SPDX-License-Identifier: Apache-2.0
// Builds small stores of UEFI variables in OVMF's format, in memory that has been filled with 0xff.
// Each function returns where the next variable goes.
#pragma once

#include <stdint.h>

enum { SAMPLE_STORE_FIRST = 100 }; // the offset of the first variable

uint8_t *sample_store_begin(uint8_t *bytes, uint32_t length);
// PK, KEK, db or dbx, or SecureBootEnable, with one byte of data.
uint8_t *sample_store_add(uint8_t *at, const char *name, uint8_t value);
// All five in that order, with the value 0.
uint8_t *sample_store_add_keys(uint8_t *at);

// SPDX-License-Identifier: Apache-2.0
// Figures in at most six characters, for tables. NAN, an unknown figure, is "-".
#pragma once

struct text;

// "0", "0.5", "12", "9999", "12.3k", "456M": powers of 1000.
void units_add_count(struct text *text, double count);
// "0", "512B", "4.00K", "12.3M", "456G": powers of 1024.
void units_add_bytes(struct text *text, double bytes);
// "85us", "1.25ms", "340ms", "2.50s", "12min".
void units_add_time(struct text *text, double us);

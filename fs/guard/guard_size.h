// SPDX-License-Identifier: Apache-2.0
// The helper's part of rule 157: it makes the kernel ask the worker for the size of an open file.
#pragma once

struct guard_message;

// In a child of the helper. Answers a GUARD_CORRECT_SIZE on `socket` as soon as the kernel's size
// is no longer too large, and returns after the worker has answered the file's page reads.
void guard_size_correct(const char *directory, const struct guard_message *question, int socket);

// SPDX-License-Identifier: Apache-2.0
// Recovery keys and passphrases, as people type and save them. What returns false or NULL has
// printed why.
#pragma once

#include "fs/encryption/luks.h"

struct cli_call;

// Both are for secret_free. A recovery key is 160 random bits, in eight groups of five digits.
char *passphrase_generate(void);
// From --key-file, or twice from the terminal.
char *passphrase_read_new(const struct cli_call *call);

// The host key of `lun`'s volume. If this host's own is missing or does not work, each line of
// --key-file is tried, or the terminal is asked. `*is_stored` says which it was.
bool passphrase_obtain_key(const struct cli_call *call, const struct luks_lun *lun,
                           struct host_key *key, bool *is_stored);

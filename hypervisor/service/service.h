// SPDX-License-Identifier: Apache-2.0
// The service of a host. Its main process only accepts connections and keeps its workers running.
// It never touches a volume, and nothing that it has started needs it to continue:
//
//   main ─┬─ a process for each connection (incoming.h); a migrated VM's supervisor stays
//         ├─ the watcher of high availability        ┐
//         ├─ the maker of standbys                   │ end with the main process, and
//         ├─ the monitor, for graphs and alerts      │ are started again if they end
//         ├─ the care of the settings                │
//         └─ the starter of jobs (job_starter.h)     ┘
#pragma once

#include <stdbool.h>

struct text;

struct service_config {
    // Runs no jobs, and fails unless it can listen at once. Otherwise it listens whenever this host
    // is in a cluster that has a key.
    bool is_listener_only;
    void (*execute_helper)(char **arguments); // returns only with errno
};

// Returns only after a failure at its start, with a sentence in `why`.
void service_run(const struct service_config *config, struct text *why);

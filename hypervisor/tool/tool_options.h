// SPDX-License-Identifier: Apache-2.0
// The options of lunvm: the sets that subcommands share, and the values that parsing yields.
#pragma once

#include "base/cli/cli.h"
#include "hypervisor/vm/hardware/topology.h"
#include "hypervisor/vm/vm.h"

// The ids of options whose value tool_parse() stores. Flags without an id are read with cli_has().
enum tool_option {
    TOOL_OPTION_KERNEL = 1,
    TOOL_OPTION_FIRMWARE,
    TOOL_OPTION_INITRD,
    TOOL_OPTION_APPEND,
    TOOL_OPTION_MEMORY,
    TOOL_OPTION_MEMORY_MAX,
    TOOL_OPTION_PAGES,
    TOOL_OPTION_VCPUS,
    TOOL_OPTION_VSOCK,
    TOOL_OPTION_DISK,
    TOOL_OPTION_CDROM,
    TOOL_OPTION_SECOND_CDROM,
    TOOL_OPTION_NET,
    TOOL_OPTION_PORT,
    TOOL_OPTION_RESERVE,
    TOOL_OPTION_LIMIT,
    TOOL_OPTION_SHARES,
    TOOL_OPTION_ON_DISK_LOSS,
    TOOL_OPTION_ON_HOST_SHUTDOWN,
    TOOL_OPTION_POOL,
    TOOL_OPTION_IMAGE,
    TOOL_OPTION_FROM,
    TOOL_OPTION_ALLOW_DIR,
    TOOL_OPTION_FORMAT,
    TOOL_OPTION_SINCE,
    TOOL_OPTION_DOWNTIME,
    TOOL_OPTION_BANDWIDTH,
    TOOL_OPTION_STREAMS,
    TOOL_OPTION_IF_BUSY,
    TOOL_OPTION_CANCEL_PENDING,
    TOOL_OPTION_OUTCOME, // --json of tool_outcome_options
};

struct remarks;
struct settings_wish;
struct tool_options;

// tool_hardware.c
extern const struct cli_option tool_setting_options[]; // hypervisor/vm/vm_settings.h
// Gives an empty wish the settings of the options, except for cloud-init.
void tool_settings_wish(const struct tool_options *options, struct settings_wish *wish);

// tool_cdrom.c
void tool_take_cdrom(struct machine_cdrom *cdrom, const char *value); // of --cdrom
extern const struct cli_command tool_cdrom_command;

// tool_option_sets.c
extern const struct cli_option tool_hardware_options[];  // boot files, memory, vCPUs, vsock
extern const struct cli_option tool_policy_options[];    // memory overcommit, loss of a disk
extern const struct cli_option tool_new_disk_options[];  // --disk SIZE|FILE
extern const struct cli_option tool_nic_options[];       // --net TAP[,MAC]
extern const struct cli_option tool_import_options[];    // how images are read
extern const struct cli_option tool_copy_options[];      // how the memory of a VM is copied
extern const struct cli_option tool_migration_options[]; // the rest of a live migration
extern const struct cli_option tool_restore_options[];   // how saved memory is read
extern const struct cli_option tool_event_options[];     // --json: progress events
extern const struct cli_option tool_salvage_options[];
extern const struct cli_option tool_revision_options[];
extern const struct cli_option tool_chain_options[];   // --ignore-time
extern const struct cli_option tool_outcome_options[]; // --json: see tool_outcome_keep()

struct tool_options {
    const struct cli_call *call;
    struct machine_options machine; // but for its disks
    const char *disks[MACHINE_DISKS_MAX];
    unsigned disk_count;
    int on_disk_loss;                                // enum vm_loss
    uint64_t downtime_ms, bytes_per_s, stream_count; // 0: not said
    enum vm_host_shutdown on_host_shutdown;
    struct vm_memory memory;
    uint64_t pool_bytes;
    const char *if_busy, *since, *format, *image;
    const char *from, *allowed; // of imported images: their format; where they may name files
    bool is_forced, json;
    bool has_completed_deletion;         // of the target, which an earlier command had begun
    const char *target, *second, *third; // the arguments that are no options; NULL: there is none
    char directories[2][PATH_MAX];       // of machines that these name
};

// Interprets the options and operands. Returns CLI_CONTINUE, or the exit status after it has
// reported the error. `options` refers to `call`.
int tool_parse(const struct cli_call *call, struct tool_options *options);
// The same for the options alone. False with one sentence in `why`.
bool tool_interpret(const struct cli_call *call, struct tool_options *options,
                    const struct remarks *remarks, struct text *why);
// tool_arguments.c, for tool_parse. Returns 0, or the exit status after it has reported the error.
int tool_take_arguments(const struct cli_call *call, struct tool_options *options);
// `name` is the option's long name.
bool tool_is_given(const struct tool_options *options, const char *name);

// SPDX-License-Identifier: Apache-2.0
// Sets of CPU features, by name. A set covers the feature bits of CPUID and of
// IA32_ARCH_CAPABILITIES. The names are those of /proc/cpuinfo where it has one. They are stored in
// vm.json and on the volume, so a name never changes.
#pragma once

#include "hypervisor/vm/hardware/hardware.h"

struct text;

// The names of enum hardware_cpu; ends with NULL.
extern const char *const cpu_baseline_names[];

// Lists of names, separated by spaces, for the functions below.
extern const char cpu_features_nested[], cpu_features_pmu[];
// These tell of a weakness, so a guest may have them where the host does not.
extern const char cpu_features_weaknesses[];

enum { PROCESSOR_NAMES_BYTES = 400 }; // for a list of features in a message

// Whether the processor follows AMD's manual, as Hygon's does too.
bool cpu_features_are_of_amd(const struct cpu_features *features);
// Removes what no VM of hardware level 2 gets.
void cpu_features_withhold(struct cpu_features *features);
// On AMD: removes Intel's name of each speculation control that the set has under AMD's name too.
// Hosts' records and baselines keep both, since release 0.4.0 compares them name by name.
void cpu_features_drop_aliases(struct cpu_features *features);

bool cpu_features_have(const struct cpu_features *features, const char *names); // all of them
bool cpu_features_have_any(const struct cpu_features *features, const char *names);
void cpu_features_add(struct cpu_features *features, const char *names);
void cpu_features_remove(struct cpu_features *features, const char *names);

// Appends the names, each after a space.
void cpu_features_list(const struct cpu_features *features, struct text *text);
// Whether `offered` has all of `wanted`. If not, appends the missing names to `missing`.
bool cpu_features_cover(const struct cpu_features *offered, const struct cpu_features *wanted,
                        struct text *missing);

// --- baselines -----------------------------------------------------------------------------------

// Whether a host can boot a VM with that baseline. False with a sentence in `why`.
bool cpu_features_meet(const struct cpu_features *offered, const struct cpu_features *baseline,
                       struct text *why);
// What a baseline can contain of the features that a host offers.
struct cpu_features cpu_features_portable(const struct cpu_features *offered);
// Whether the features reach an x86-64 level; true for the other baselines. As cpu_features_cover.
bool cpu_features_reach(const struct cpu_features *features, enum hardware_cpu baseline,
                        struct text *missing);
// Reduces `features` to what `other` has too.
void cpu_features_intersect(struct cpu_features *features, const struct cpu_features *other);
// Reduces portable features that reach `baseline` to that baseline.
void cpu_features_reduce(struct cpu_features *features, enum hardware_cpu baseline);
// A host's features become those of the baseline, except for what no baseline covers.
void cpu_features_impose(struct cpu_features *features, const struct cpu_features *baseline);

// "x86-64-v2 GenuineIntel 46 fpu vme ...": baseline, vendor, physical address bits and features.
void cpu_features_format(const struct cpu_features *features, struct text *text);
// `is_strict` refuses unknown names, which a newer version may have written; otherwise they are
// left out. False with what is expected in `why`.
bool cpu_features_parse(struct cpu_features *features, const char *text, bool is_strict,
                        struct text *why);

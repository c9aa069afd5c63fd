// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/hardware/cpu_features.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/cpu_words.h"

const char *const cpu_baseline_names[] = {"default",   "host",   "x86-64-v2", "x86-64-v3",
                                          "x86-64-v4", "common", NULL};

const char cpu_features_nested[] = "vmx svm skip_l1dfl_vmentry";
const char cpu_features_pmu[] = "pdcm dts dtes64 arch_lbr perfctr_core";

// Newer processors have dropped MPX and TSX, so a guest that saw them could not migrate there. The
// others have state that cannot be saved, or that lunvm does not save.
static const char withheld[] =
    "mpx xsave_bndregs xsave_bndcsr hle rtm tsxldtrk tsx_ctrl taa_no "
    "sgx sgx_lc intel_pt xsave_pt shstk ibt xsave_cet_u xsave_cet_s fred xfd";

// These follow from the topology or from the guest's CR4, whatever the host has.
static const char derived[] = "ht cmp_legacy topoext osxsave ospke";
const char cpu_features_weaknesses[] = "rsba rrsba";

// The levels of the x86-64 psABI. Each adds to the one before.
static const char *const levels[] = {
    [HARDWARE_CPU_V2] = "fpu cx8 cmov mmx fxsr sse sse2 syscall lm "
                        "cx16 lahf_lm popcnt pni sse4_1 sse4_2 ssse3",
    [HARDWARE_CPU_V3] = "avx avx2 bmi1 bmi2 f16c fma abm movbe xsave xsave_x87 xsave_sse xsave_avx",
    [HARDWARE_CPU_V4] = "avx512f avx512bw avx512cd avx512dq avx512vl "
                        "xsave_opmask xsave_zmm_hi256 xsave_hi16_zmm",
};

// The psABI is about applications. A level also keeps these, as far as all nodes have them: what
// kernels need, AES, and the speculation controls. So it does with KVM's paravirtual features and
// with the words that describe only vulnerabilities (is_kept_whole).
static const char kept[] =
    "vme de pse tsc msr pae mce apic sep mtrr pge mca pat pse36 clflush nx pdpe1gb rdtscp "
    "x2apic tsc_deadline_timer tsc_adjust invtsc arat hypervisor 3dnowprefetch "
    "aes pclmulqdq rdrand pcid invpcid fsgsbase smep smap umip erms "
    "md_clear spec_ctrl intel_stibp flush_l1d arch_capabilities spec_ctrl_ssbd "
    "amd_ibpb amd_ibrs amd_stibp amd_stibp_always_on amd_ibrs_same_mode amd_ssbd virt_ssbd "
    "amd_ssb_no amd_psfd btc_no amd_ibpb_ret xsaveerptr";

// --- names ---------------------------------------------------------------------------------------

struct name {
    const char *bytes;
    size_t length;
};

// Takes the next name from a list. False at its end.
static bool next_name(const char **list, struct name *name)
{
    name->bytes = *list + strspn(*list, " \t\r\n");
    name->length = strcspn(name->bytes, " \t\r\n");
    *list = name->bytes + name->length;
    return name->length > 0;
}

static bool are_equal(struct name a, struct name b)
{
    return a.length == b.length && memcmp(a.bytes, b.bytes, a.length) == 0;
}

// False if no feature has this name.
static bool add_name(struct cpu_features *features, struct name name)
{
    for (unsigned i = 0; i < CPU_FEATURE_WORDS && name.bytes[0] != '-'; i++) {
        const char *list = cpu_words[i].names;
        struct name known;
        if (memmem(list, strlen(list), name.bytes, name.length) == NULL)
            continue;
        for (unsigned bit = 0; next_name(&list, &known); bit++) {
            if (are_equal(known, name)) {
                features->words[i] |= 1u << bit;
                return true;
            }
        }
    }
    return false;
}

static uint32_t named_bits(const struct cpu_word *word)
{
    const char *list = word->names;
    struct name name;
    uint32_t bits = 0;
    for (unsigned bit = 0; next_name(&list, &name); bit++)
        bits |= name.bytes[0] != '-' ? 1u << bit : 0;
    return bits;
}

static void format_unnamed(const struct cpu_word *word, uint32_t bits, struct text *text)
{
    if (word->function == CPU_WORD_CAPABILITIES)
        text_add(text, " ARCH_CAPABILITIES.e%cx&%#x", word->letter, bits);
    else
        text_add(text, " CPUID.%#x.%u.e%cx&%#x", word->function, word->index, word->letter, bits);
}

void cpu_features_list(const struct cpu_features *features, struct text *text)
{
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++) {
        const char *list = cpu_words[i].names;
        uint32_t unnamed = features->words[i] & ~named_bits(&cpu_words[i]);
        struct name name;
        for (unsigned bit = 0; next_name(&list, &name); bit++) {
            if (((features->words[i] & ~unnamed) >> bit & 1) != 0)
                text_add(text, " %.*s", (int)name.length, name.bytes);
        }
        if (unnamed != 0)
            format_unnamed(&cpu_words[i], unnamed, text);
    }
}

// --- sets ----------------------------------------------------------------------------------------

void cpu_features_add(struct cpu_features *features, const char *names)
{
    struct name name;
    while (next_name(&names, &name))
        CHECK(add_name(features, name));
}

static struct cpu_features set_of(const char *names)
{
    struct cpu_features features = {0};
    cpu_features_add(&features, names);
    return features;
}

// Whether any is left.
static bool subtract(struct cpu_features *features, const struct cpu_features *other)
{
    uint32_t left = 0;
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++) {
        features->words[i] &= ~other->words[i];
        left |= features->words[i];
    }
    return left != 0;
}

void cpu_features_remove(struct cpu_features *features, const char *names)
{
    struct cpu_features named = set_of(names);
    subtract(features, &named);
}

bool cpu_features_have(const struct cpu_features *features, const char *names)
{
    struct cpu_features named = set_of(names);
    return !subtract(&named, features);
}

bool cpu_features_have_any(const struct cpu_features *features, const char *names)
{
    struct cpu_features named = set_of(names);
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++) {
        if ((named.words[i] & features->words[i]) != 0)
            return true;
    }
    return false;
}

// Kernels differ in whether they add Intel's bits: newer ones omit spec_ctrl where AMD's IBPB does
// not clear the predictions of returns. The MSRs are the same under both names.
void cpu_features_drop_aliases(struct cpu_features *features)
{
    static const struct {
        const char *intels, *amds;
    } aliases[] = {{"spec_ctrl", "amd_ibrs amd_ibpb"},
                   {"intel_stibp", "amd_stibp"},
                   {"spec_ctrl_ssbd", "amd_ssbd"}};
    for (size_t i = 0; i < sizeof(aliases) / sizeof(aliases[0]); i++) {
        if (cpu_features_are_of_amd(features) && cpu_features_have(features, aliases[i].amds))
            cpu_features_remove(features, aliases[i].intels);
    }
}

bool cpu_features_cover(const struct cpu_features *offered, const struct cpu_features *wanted,
                        struct text *missing)
{
    struct cpu_features rest = *wanted;
    cpu_features_drop_aliases(&rest);
    cpu_features_remove(&rest, derived);
    cpu_features_remove(&rest, cpu_features_weaknesses);
    if (!subtract(&rest, offered))
        return true;
    cpu_features_list(&rest, missing);
    return false;
}

bool cpu_features_are_of_amd(const struct cpu_features *features)
{
    return strcmp(features->vendor, "AuthenticAMD") == 0 ||
           strcmp(features->vendor, "HygonGenuine") == 0;
}

// KVM declares old processors immune to GDS and ITS, which their successors have; a guest that was
// told so could not migrate to those. KVM also emulates Intel's IA32_ARCH_CAPABILITIES on AMD,
// where no guest needs it, its bits differ between kernels, and Windows does not expect it.
void cpu_features_withhold(struct cpu_features *features)
{
    cpu_features_remove(features, withheld);
    if (!cpu_features_have(features, "ibrs_all")) // older than Cascade Lake
        cpu_features_remove(features, "gds_no its_no");
    if (!cpu_features_are_of_amd(features))
        return;
    cpu_features_remove(features, "arch_capabilities");
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++) {
        if (cpu_words[i].function == CPU_WORD_CAPABILITIES)
            features->words[i] = 0;
    }
}

// --- baselines -----------------------------------------------------------------------------------

bool cpu_features_meet(const struct cpu_features *offered, const struct cpu_features *baseline,
                       struct text *why)
{
    const char *name = cpu_baseline_names[baseline->baseline];
    TEXT(missing, PROCESSOR_NAMES_BYTES);
    if (strcmp(offered->vendor, baseline->vendor) != 0)
        text_fail(why, CODE_CPU,
                  "the VM's CPU baseline %s is for %s, but this host's CPU vendor is %s", name,
                  baseline->vendor, offered->vendor);
    else if (!cpu_features_cover(offered, baseline, &missing))
        text_fail(why, CODE_CPU, "this host lacks features of the VM's CPU baseline %s:%s%s", name,
                  missing.bytes, missing.truncated ? "..." : "");
    else if (offered->address_bits < baseline->address_bits)
        text_fail(why, CODE_CPU,
                  "this host has %u physical address bits, but the VM's CPU baseline %s has %u",
                  offered->address_bits, name, baseline->address_bits);
    else
        return true;
    text_add(why, "; use another node, or choose the baseline again with `lunvm set --cpu` or "
                  "`lunvm host cpu --default`");
    return false;
}

// What the VM's other settings decide, and the bits of leaf 1 that AMD repeats.
static struct cpu_features outside_baselines(void)
{
    enum { LEAF_1_REPEATED = 0x0183f3ff };
    struct cpu_features features = set_of(derived);
    cpu_features_add(&features, cpu_features_nested);
    cpu_features_add(&features, cpu_features_pmu);
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++) {
        uint32_t function = cpu_words[i].function;
        if (function == LEAF_SVM || function == LEAF_HYPERV_FEATURES ||
            function == LEAF_HYPERV_HINTS)
            features.words[i] = UINT32_MAX;
        if (function == LEAF_EXTENDED_FEATURES && cpu_words[i].letter == 'd')
            features.words[i] |= LEAF_1_REPEATED;
    }
    return features;
}

struct cpu_features cpu_features_portable(const struct cpu_features *offered)
{
    struct cpu_features features = *offered, outside = outside_baselines();
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++)
        features.words[i] &= named_bits(&cpu_words[i]) & ~outside.words[i];
    cpu_features_withhold(&features);
    return features;
}

static struct cpu_features required_by(enum hardware_cpu baseline)
{
    struct cpu_features features = {0};
    for (unsigned i = HARDWARE_CPU_V2; i <= baseline && baseline <= HARDWARE_CPU_V4; i++)
        cpu_features_add(&features, levels[i]);
    return features;
}

bool cpu_features_reach(const struct cpu_features *features, enum hardware_cpu baseline,
                        struct text *missing)
{
    struct cpu_features required = required_by(baseline);
    return cpu_features_cover(features, &required, missing);
}

void cpu_features_intersect(struct cpu_features *features, const struct cpu_features *other)
{
    struct cpu_features weak = set_of(cpu_features_weaknesses);
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++) {
        uint32_t either = features->words[i] | other->words[i];
        features->words[i] = (features->words[i] & other->words[i]) | (either & weak.words[i]);
    }
    if (other->address_bits < features->address_bits)
        features->address_bits = other->address_bits;
}

static bool is_kept_whole(const struct cpu_word *word)
{
    return word->function == CPU_WORD_CAPABILITIES || word->function == LEAF_HYPERVISOR + 1 ||
           word->function == LEAF_AMD_FEATURES ||
           (word->function == LEAF_MORE_FEATURES && word->index == 2);
}

void cpu_features_reduce(struct cpu_features *features, enum hardware_cpu baseline)
{
    struct cpu_features allowed = required_by(baseline);
    cpu_features_add(&allowed, kept);
    if (baseline != HARDWARE_CPU_V2)
        cpu_features_add(&allowed, "xsaveopt");
    features->baseline = baseline;
    for (unsigned i = 0; i < CPU_FEATURE_WORDS && baseline != HARDWARE_CPU_COMMON; i++)
        features->words[i] &= is_kept_whole(&cpu_words[i]) ? UINT32_MAX : allowed.words[i];
}

void cpu_features_impose(struct cpu_features *features, const struct cpu_features *baseline)
{
    struct cpu_features outside = outside_baselines(), weak = set_of(cpu_features_weaknesses);
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++) {
        features->words[i] &= outside.words[i] | weak.words[i];
        features->words[i] |= baseline->words[i] & ~outside.words[i];
    }
}

// --- text ----------------------------------------------------------------------------------------

void cpu_features_format(const struct cpu_features *features, struct text *text)
{
    text_add(text, "%s %s %u", cpu_baseline_names[features->baseline], features->vendor,
             features->address_bits);
    cpu_features_list(features, text);
}

static bool parse_head(struct cpu_features *features, const char **text)
{
    enum { ADDRESS_BITS_MIN = 32, ADDRESS_BITS_MAX = 64 };
    struct name baseline, vendor, bits;
    char *end;
    if (!next_name(text, &baseline) || !next_name(text, &vendor) || !next_name(text, &bits) ||
        vendor.length != sizeof(features->vendor) - 1)
        return false;
    for (unsigned i = HARDWARE_CPU_HOST; cpu_baseline_names[i] != NULL; i++) {
        if (are_equal(baseline,
                      (struct name){cpu_baseline_names[i], strlen(cpu_baseline_names[i])}))
            features->baseline = i;
    }
    for (size_t i = 0; i < vendor.length; i++)
        features->vendor[i] = isalnum((unsigned char)vendor.bytes[i]) ? vendor.bytes[i] : '_';
    unsigned long number = strtoul(bits.bytes, &end, 10);
    features->address_bits = (unsigned)number;
    return features->baseline != HARDWARE_CPU_DEFAULT && end == *text &&
           number >= ADDRESS_BITS_MIN && number <= ADDRESS_BITS_MAX;
}

bool cpu_features_parse(struct cpu_features *features, const char *text, bool is_strict,
                        struct text *why)
{
    struct name name;
    *features = (struct cpu_features){0};
    if (!parse_head(features, &text)) {
        text_add(why, "use a baseline, a vendor, the physical address bits and feature names");
        return false;
    }
    while (next_name(&text, &name)) {
        if (!add_name(features, name) && is_strict) {
            text_add(why, "use only features that this version of lunvm knows, not '%.*s'",
                     name.length < 40 ? (int)name.length : 40, name.bytes);
            return false;
        }
    }
    return true;
}

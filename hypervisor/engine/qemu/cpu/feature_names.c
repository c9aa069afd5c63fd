// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/cpu/feature_names.h"

#include <string.h>

#include "base/text.h"
#include "hypervisor/vm/hardware/cpu_features.h"

// OURS or OURS=QEMU'S; QEMU writes '-' for '_'. It derives the XSAVE components, kvmclock2 and the
// flags of the topology. These are left out although it knows them:
//
//   invtsc             QEMU refuses to migrate a guest that has it
//   rsba               a host without this weakness could not take the guest
//   monitor, waitpkg   they let a guest halt the host's core
//   amx_*, dts, dtes64, arch_lbr, and what cpu_features_withhold removes
static const char known[] =
    "fpu vme de pse tsc msr pae mce cx8 apic sep mtrr pge mca cmov pat pse36 clflush mmx fxsr sse "
    "sse2 ss pni pclmulqdq vmx ssse3 fma cx16 pdcm pcid sse4_1=sse4.1 sse4_2=sse4.2 x2apic movbe "
    "popcnt tsc_deadline_timer=tsc-deadline aes xsave avx f16c rdrand hypervisor arat "

    "fsgsbase tsc_adjust bmi1 avx2 smep bmi2 erms invpcid avx512f avx512dq rdseed adx smap "
    "avx512ifma clflushopt clwb avx512pf avx512er avx512cd sha_ni avx512bw avx512vl avx512vbmi "
    "umip pku avx512_vbmi2=avx512vbmi2 gfni vaes vpclmulqdq avx512_vnni=avx512vnni "
    "avx512_bitalg=avx512bitalg avx512_vpopcntdq la57 rdpid bus_lock_detect cldemote movdiri "
    "movdir64b avx512_4vnniw avx512_4fmaps fsrm avx512_vp2intersect md_clear serialize avx512_fp16 "
    "spec_ctrl intel_stibp=stibp arch_capabilities spec_ctrl_ssbd=ssbd avx_vnni avx512_bf16 "
    "xsaveopt xsavec xgetbv1 xsaves "

    "kvmclock kvm_nopiodelay kvm_asyncpf kvm_steal_time kvm_pv_eoi kvm_pv_unhalt kvm_pv_tlb_flush "
    "kvm_pv_ipi kvm_poll_control kvm_pv_sched_yield kvm_asyncpf_int "
    "kvmclock_stable=kvmclock-stable-bit "

    "lahf_lm svm cr8_legacy=cr8legacy abm sse4a misalignsse 3dnowprefetch osvw xop fma4 tbm "
    "perfctr_core syscall nx mmxext fxsr_opt pdpe1gb rdtscp lm 3dnowext 3dnow clzero xsaveerptr "
    "wbnoinvd amd_ibpb=ibpb amd_ibrs=ibrs amd_stibp amd_ssbd virt_ssbd amd_ssb_no=amd-no-ssb "
    "npt lbrv nrip_save tsc_scale vmcb_clean flushbyasid decodeassists pausefilter=pause-filter "
    "pfthreshold v_vmsave_vmload vgif svme_addr_chk "

    "rdcl_no=rdctl-no ibrs_all skip_l1dfl_vmentry ssb_no mds_no pschange_mc_no ";

struct feature {
    char ours[48], qemus[48];
};

// False at the end of the list.
static bool take_feature(const char **list, struct feature *feature)
{
    size_t length = strcspn(*list, " ");
    if (length == 0)
        return false;
    text_copy(feature->ours, length + 1, *list);
    *list += length + 1;
    char *other = strchr(feature->ours, '=');
    if (other != NULL)
        *other++ = '\0';
    text_copy(feature->qemus, sizeof(feature->qemus), other != NULL ? other : feature->ours);
    for (char *at = feature->qemus; (at = strchr(at, '_')) != NULL;)
        *at = '-';
    return true;
}

void feature_names_keep_known(struct cpu_features *features)
{
    struct cpu_features all = {0};
    struct feature feature;
    for (const char *list = known; take_feature(&list, &feature);)
        cpu_features_add(&all, feature.ours);
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++)
        features->words[i] &= all.words[i];
}

void feature_names_format(const struct cpu_features *features, bool names_absent, struct text *text)
{
    struct feature feature;
    for (const char *list = known; take_feature(&list, &feature);) {
        bool has = cpu_features_have(features, feature.ours);
        if (has || names_absent)
            text_add(text, ",%s=%s", feature.qemus, has ? "on" : "off");
    }
}

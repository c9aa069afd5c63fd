// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/hardware/cpu_words.h"

// Each line of names is one byte of its word.
const struct cpu_word cpu_words[CPU_FEATURE_WORDS] = {
    {1, 0, 'd',
     "fpu vme de pse tsc msr pae mce "
     "cx8 apic - sep mtrr pge mca cmov "
     "pat pse36 - clflush - dts - mmx "
     "fxsr sse sse2 ss ht"},
    {1, 0, 'c',
     "pni pclmulqdq dtes64 monitor - vmx - - "
     "- ssse3 - - fma cx16 - pdcm "
     "- pcid - sse4_1 sse4_2 x2apic movbe popcnt "
     "tsc_deadline_timer aes xsave osxsave avx f16c rdrand hypervisor"},
    {6, 0, 'a', "- - arat"},
    {7, 0, 'b',
     "fsgsbase tsc_adjust sgx bmi1 hle avx2 fdp_excptn_only smep "
     "bmi2 erms invpcid rtm - zero_fcs_fds mpx - "
     "avx512f avx512dq rdseed adx smap avx512ifma - clflushopt "
     "clwb intel_pt avx512pf avx512er avx512cd sha_ni avx512bw avx512vl"},
    {7, 0, 'c',
     "- avx512vbmi umip pku ospke waitpkg avx512_vbmi2 shstk "
     "gfni vaes vpclmulqdq avx512_vnni avx512_bitalg - avx512_vpopcntdq - "
     "la57 - - - - - rdpid - "
     "bus_lock_detect cldemote - movdiri movdir64b - sgx_lc"},
    {7, 0, 'd',
     "- - avx512_4vnniw avx512_4fmaps fsrm - - - "
     "avx512_vp2intersect - md_clear - - - serialize - "
     "tsxldtrk - - arch_lbr ibt - amx_bf16 avx512_fp16 "
     "amx_tile amx_int8 spec_ctrl intel_stibp flush_l1d arch_capabilities - spec_ctrl_ssbd"},
    {7, 1, 'a',
     "sha512 sm3 sm4 - avx_vnni avx512_bf16 - cmpccxadd "
     "- - fzrm fsrs fsrc - - - "
     "- fred lkgs wrmsrns - amx_fp16 - avx_ifma "
     "- - lam"},
    {7, 1, 'c', "-"},
    {7, 1, 'd',
     "- - - - avx_vnni_int8 avx_ne_convert - - "
     "amx_complex - avx_vnni_int16 - - - prefetchiti"},
    {7, 2, 'd', "intel_psfd ipred_ctrl rrsba_ctrl ddpd_u bhi_ctrl mcdt_no"},
    {0xd, 0, 'a',
     "xsave_x87 xsave_sse xsave_avx xsave_bndregs xsave_bndcsr xsave_opmask xsave_zmm_hi256 "
     "xsave_hi16_zmm "
     "- xsave_pkru - - - - - - "
     "- xsave_tilecfg xsave_tiledata"},
    {0xd, 0, 'd', "-"},
    {0xd, 1, 'a', "xsaveopt xsavec xgetbv1 xsaves xfd"},
    {0xd, 1, 'c',
     "- - - - - - - - "
     "xsave_pt - - xsave_cet_u xsave_cet_s"},
    {0xd, 1, 'd', "-"},
    {0x40000001, 0, 'a',
     "kvmclock kvm_nopiodelay - kvmclock2 kvm_asyncpf kvm_steal_time kvm_pv_eoi kvm_pv_unhalt "
     "- kvm_pv_tlb_flush kvm_asyncpf_vmexit kvm_pv_ipi kvm_poll_control kvm_pv_sched_yield "
     "kvm_asyncpf_int - "
     "- - - - - - - - "
     "kvmclock_stable"},
    {0x40000003, 0, 'a',
     "hv_runtime hv_time hv_synic hv_stimer hv_vapic hv_hypercall hv_vpindex - "
     "- hv_reference_tsc - hv_frequencies"},
    {0x40000003, 0, 'd',
     "- - - - - - - - "
     "hv_frequency_msrs - - - - - - - "
     "- - - hv_stimer_direct"},
    {0x40000004, 0, 'a',
     "- - hv_tlbflush hv_apic_msrs - hv_relaxed - - "
     "- - hv_ipi hv_processor_masks"},
    {0x80000001, 0, 'c',
     "lahf_lm cmp_legacy svm - cr8_legacy abm sse4a misalignsse "
     "3dnowprefetch osvw - xop - - - - "
     "fma4 - - - - tbm topoext perfctr_core"},
    {0x80000001, 0, 'd',
     "- - - - - - - - "
     "- - - syscall - - - - "
     "- - - - nx - mmxext - "
     "- fxsr_opt pdpe1gb rdtscp - lm 3dnowext 3dnow"},
    {0x80000007, 0, 'd', "- - - - - - - - invtsc"},
    {0x80000008, 0, 'b',
     "clzero - xsaveerptr - - - - - "
     "- wbnoinvd - - amd_ibpb - amd_ibrs amd_stibp "
     "- amd_stibp_always_on - amd_ibrs_same_mode - - - - "
     "amd_ssbd virt_ssbd amd_ssb_no - amd_psfd btc_no amd_ibpb_ret"},
    {0x8000000a, 0, 'd',
     "npt lbrv - nrip_save tsc_scale vmcb_clean flushbyasid decodeassists "
     "- - pausefilter - pfthreshold - - v_vmsave_vmload "
     "vgif - - - - - - - "
     "- vnmi - - svme_addr_chk"},
    {0x80000021, 0, 'a',
     "no_nested_data_bp wrmsr_xx_base_ns lfence_rdtsc - - verw_clear null_sel_clr_base - "
     "autoibrs no_smm_ctl_msr - - - - - - "
     "- - - - - - - - "
     "- - - sbpb ibpb_brtype srso_no srso_user_kernel_no"},
    {0x80000021, 0, 'c', "- tsa_sq_no tsa_l1_no"},
    {CPU_WORD_CAPABILITIES, 0, 'a',
     "rdcl_no ibrs_all rsba skip_l1dfl_vmentry ssb_no mds_no pschange_mc_no tsx_ctrl "
     "taa_no - - - - sbdr_ssdp_no fbsdp_no psdp_no "
     "- fb_clear - rrsba bhi_no - - - "
     "pbrsb_no - gds_no rfds_no rfds_clear"},
    {CPU_WORD_CAPABILITIES, 0, 'd',
     "- - - - - - - - "
     "- - - - - - - - "
     "- - - - - - - - "
     "- - - - - - its_no"},
};

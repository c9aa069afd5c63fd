# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# What makes Debian's kernel boot sooner under emulation: source this file.

# Words for its command line. They leave out tracing, BPF's type information, self-tests, security modules and hardening,
# which is a quarter of the boot's CPU time. A busy host must not make the kernel distrust its timers either.
QUICK_BOOT="quiet nokaslr cryptomgr.notests rodata=off mitigations=off init_on_alloc=0 lsm=capability noreplace-smp \
no_timer_check initcall_blacklist=trace_eval_init,tracer_init_tracefs,init_kprobe_trace,init_blk_tracer,\
cubictcp_register,kfunc_init,bpf_rstat_kfunc_init,bpf_key_sig_kfuncs_init,bpf_prog_test_run_init,bpf_tcp_ca_kfunc_init,\
btf_module_init,crypto_kdf108_init,blake2s_mod_init,slab_sysfs_init,init_ima,init_encrypted,load_system_certificate_list"

# quick_boot_strip FOLDER: removes the type information of its modules, and with it their signatures, which a kernel with these
# words would refuse.
quick_boot_strip() { find "$1" -name '*.ko' -exec objcopy --remove-section .BTF {} \; ; }

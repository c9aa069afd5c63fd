# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2016,SC2317 # scripts for other shells; ways are called by their names
# A scenario of tests/hosts/run: the same Linux guest boots under lunvm and under QEMU, by turns. Medians of BESIDE_RUNS (10).
. "$REPOSITORY/tests/bench/measure.sh"

line="console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests"
qemu=(qemu-system-x86_64 -accel kvm -cpu host -m 192M -nodefaults -display none -no-reboot -kernel "$GUEST/vmlinuz" -initrd "$GUEST/initramfs")

# compare WHAT WAY...: each prints a number.
compare() {
    local way
    for _ in $(seq "${BESIDE_RUNS:-10}"); do
        for way in "${@:2}"; do "$way" >> "$RUN_DIR/$way"; done
    done
    for way in "${@:2}"; do echo "| $1 | ${way#*_} | $(middle < "$RUN_DIR/$way" | awk '{ print $1, "(" $2 "-" $3 ")" }') | $(ratio "$RUN_DIR/$2" "$RUN_DIR/$way") |"; done
}

# --- from exec to the first word of its first process --------------------------------------------------

first_word="$line reboot=t rdinit=/bin/busybox -- echo awake"
until_awake() {
    on n3 bash -c 'begin=${EPOCHREALTIME/.}; timeout 120 "$@" 2>&1 | { grep -q ^awake && echo $(((${EPOCHREALTIME/.} - begin) / 1000)) && cat > /dev/null; }' bash "$@"
}
boot_lunvm() { until_awake lunvm run --no-reset --memory 192M --kernel "$GUEST/vmlinuz" --initrd "$GUEST/initramfs" --append "$first_word"; }
boot_microvm() { until_awake "${qemu[@]}" -machine microvm,rtc=on -serial stdio -append "$first_word"; }
boot_q35() { until_awake "${qemu[@]}" -machine q35 -serial stdio -append "$first_word"; }

step "boot" compare "ms to the first process" boot_lunvm boot_microvm boot_q35

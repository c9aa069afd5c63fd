# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Intel hosts in Bochs, with the disks `boot` and `lun` of the working directory: source this file.
. "$REPOSITORY/tests/vm/modules.sh"
. "$REPOSITORY/tests/guests/intel/guest.sh"

CYLINDER_BYTES=516096 # of Bochs's disks: 16 heads, 63 sectors

# All hosts get one TSC frequency, because Bochs cannot scale it.
# make_boot_disk KERNEL INIT "MODULE..." PROGRAM...
make_boot_disk() {
    local program kernel=$1 modules
    read -ra modules <<< "$3"
    rm -rf root boot
    root_begin root "$2"
    mkdir -p root/{modules,usr/sbin,vm,etc}
    put_modules "$kernel/modules" root/modules "${modules[@]}"
    for program in "${@:4}"; do
        strip -o "root/usr/sbin/${program##*/}" "$BUILD/$program"
        ldd "$BUILD/$program" | grep -o '/[^ ]*' | xargs cp --parents --dereference -t root
    done
    root_pack root host-initramfs
    "$REPOSITORY/tests/vm/make-boot-disk" boot "$kernel/vmlinuz" host-initramfs \
        "console=ttyS0,115200 quiet panic=-1 clearcpuid=pku,xsaves,xsavec no_timer_check cryptomgr.notests mitigations=off scsi_mod.scan=sync tsc_early_khz=200000 tsc=reliable"
    truncate --size "%$CYLINDER_BYTES" boot
}

# run_host MODEL: leaves its console in the file `console`.
run_host() {
    echo "0x1a0 0 0 1 0 0 0 0" > msrs # fast strings are on, as firmware leaves them
    echo c > debugger
    cat > bochsrc << END
cpu: model=$1, ips=200000000, ignore_bad_msrs=1, msrs=msrs, reset_on_triple_fault=0
memory: guest=640, host=640
romimage: file=/usr/share/bochs/BIOS-bochs-latest, options=fastboot
vgaromimage: file=/usr/share/bochs/VGABIOS-lgpl-latest
display_library: term
ata0-master: type=disk, path=boot, mode=flat
ata0-slave: type=disk, path=lun, mode=flat
boot: disk
com1: enabled=1, mode=file, dev=serial
clock: sync=none, time0=utc
speaker: enabled=0
sound: driver=dummy
log: /dev/null
panic: action=fatal
END
    rm -f serial ./*.lock
    TERM=vt100 timeout 3000 script --quiet --command "bochs-bin -q -f bochsrc -rc debugger" /dev/null \
        < /dev/null > screen || true
    tr -d '\r' < serial | tee console
    said "HOST ends" || { tail -c 2000 screen; return 1; }
}

said() { grep -q -- "^$1" console || { echo "missing: $1"; return 1; }; }

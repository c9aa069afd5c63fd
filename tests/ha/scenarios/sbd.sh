# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# sbd with a watchdog and a disk of its own as the first level of fencing, and the volume as the second.

SBD_DISK=/dev/vdb

# sbd starts only together with corosync, so the hosts reboot. The time-outs allow for emulation.
sbd_set_up() {
    local host levels=
    on h1 sbd -d "$SBD_DISK" -1 30 -4 60 create
    for host in "${HOSTS[@]}"; do
        on "$host" sh -ec "echo SBD_DEVICE=$SBD_DISK >> /etc/default/sbd; echo softdog > /etc/modules-load.d/sbd.conf; touch /etc/san/sbd; sync"
    done
    cold_start
    pacemakers_await
    for host in "${HOSTS[@]}"; do
        on "$host" systemctl is-active sbd
        levels+="<fencing-level id='$host.1' target='$host' index='1' devices='sbd'/>"
        levels+="<fencing-level id='$host.2' target='$host' index='2' devices='lunfs-fence'/>"
    done
    on h1 cibadmin --create --scope resources --xml-text '<primitive id="sbd" class="stonith" type="external/sbd"/>'
    on h1 cibadmin --create --scope configuration --xml-text "<fencing-topology>$levels</fencing-topology>"
    on h1 crm_attribute --name stonith-timeout --update 120s
    on h1 crm_resource --wait
}

# A fencer that has waited in vain for Pacemaker's slow start knows no levels. Pacemaker replaces one that ends.
_knows_levels() {
    awk '/Starting Pacemaker fencer/ { state = "starts" } /pacemaker-fenced.*Could not connect to the CIB/ { state = "deaf" }
        /Pacemaker fencer successfully started/ && state == "starts" { state = "ready" } END { print state }' "$LOGS/$1.console" | {
        read -r state
        [ "$state" != deaf ] || on "$1" pkill -x pacemaker-fence
        [ "$state" = ready ]
    }
}

# Unlike the volume's fence, sbd resets the host, which ends its QEMU here.
sbd_isolation() {
    local host
    for host in "${HOSTS[@]}"; do await "$PATIENCE" "the fencer of $host" _knows_levels "$host"; done
    bring "vm$1" "$1"
    fails_over sbd "vm$1" link_cut "$1"
    not vm_is_on "$1" || fail "sbd has not reset $1"
    rm -f "$RUN_DIR/$1/qemu.pid"
    link_heal "$1"
    on "$(others_than "$1" | head -n 1)" sbd -d "$SBD_DISK" message "$1" clear
    host_power_on "$1"
}

drill sbd_set_up
drill sbd_isolation h3

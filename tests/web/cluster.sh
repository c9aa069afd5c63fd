# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The cluster for tests of lunvm-web and the web console: source this file inside tests/lib/contain.
# It needs the programs and `make web-cluster`. tests/web/serve keeps such a cluster for a developer.
#
#   web_cluster_start            nodes n1, n2 and n3, the volume $MOUNT, `lunvm listen`, and the accounts; without KVM, the
#                                volume's default engine is QEMU
#   web_sites_start NODE NODE    instead of that: two clusters of one node, with tests/replication/sites.sh sourced
#   web_start NODE [OPTION...]   starts lunvm-web and waits until it listens; its log is $RUN_DIR/NODE/log/web
#   web_stop NODE [SIGNAL]       stops its main process and waits for the end
#   web_restart NODE [OPTION...]
#   web_url NODE                 https://127.0.0.1:PORT, relayed to 127.0.0.1:7443 of the node
#   web_password USER            for viewer, $WEB_OPERATOR, admin, and guest, which has no role
#   web_vm_create NODE NAME [OPTION...]   a VM in $VMS with a screen, which runs tests/ha/guest/idle_rom.c
#   web_vm_start NODE NAME
#   web_lun_stall NODE           the node's requests to the LUN hang, until web_lun_resume NODE
#   web_host_return NODE         boots the node after node_kill, without lunvm-web
#   web_functions_save           writes $RUN_DIR/functions, which gives another shell these functions
#   web_mount_plainly            before web_cluster_start: the volume is /mnt/vm, which only this mount namespace sees
#   on NODE COMMAND...           runs a command on a node
#
# The functions of tests/linux/linux.sh give a real guest. A caller may define web_node_prepare NODE, which runs at each boot.
#
# Settings, made before this file is sourced:
#   WEB_PACEMAKER=1   also start Pacemaker, and offer the functions of tests/ha/pacemaker.sh; HA is not enabled
#   WEB_MOCK_KVM=1    lunvm is the one with the mock of KVM (mock_kvm/guest.h), and VMs run on the compact engine;
#                     this ends if $BUILD/lunvm is built again meanwhile
#   WEB_SERVICE=service  the nodes run `lunvm host service`, which also starts the jobs that are due
#   WEB_STALLABLE     the nodes that web_lun_stall works on (default: n3); their I/O is slower
#   WEB_OPERATOR      the account with the role operator (default: jörg müller)
#   WEB_PASSWORD_START   what each password begins with (default: "süß ")
#   WEB_PORT          n1's port, followed by those of n2 and n3 (default: free ports)
#   LUN_MIB           the size of the volume (default: 1024)
#
# /etc and /var/lib are overlays in the test's mount namespace, so the host keeps its accounts and files.
# Each node has its own /run and /var/lib/lunvm-web; the latter survives node_kill.
# shellcheck disable=SC2016 # scripts for a node's shell
if [ -n "${WEB_PACEMAKER:-}" ]; then
    . "$REPOSITORY/tests/ha/pacemaker.sh"
else
    . "$REPOSITORY/tests/cluster/prologue.sh"
    . "$REPOSITORY/tests/payload/payload.sh"
fi
. "$REPOSITORY/tests/linux/linux.sh"

HOSTS=(n1 n2 n3)
VMS=$MOUNT/vms
WEB_STALLABLE=${WEB_STALLABLE-n3}
export WEB_OPERATOR=${WEB_OPERATOR:-jörg müller}
WEB_ROM=$TESTS/idle.rom
[ -z "${WEB_MOCK_KVM:-}" ] || WEB_ROM=$TESTS/ledger.rom # any file will do

on() { node_exec "$@"; }

# A shell's background jobs ignore SIGINT, which a service of systemd does not.
_web_daemon() {
    on "$1" setsid --fork env --default-signal "${@:3}" >> "$RUN_DIR/$1/log/$2" 2>&1 < /dev/null
}

# --- accounts ------------------------------------------------------------------------------------

_web_overlay() {
    local layer=$RUN_DIR/overlays$1
    mkdir -p "$layer/upper" "$layer/work"
    mount -t overlay -o "lowerdir=$1,upperdir=$layer/upper,workdir=$layer/work" lunfs-test "$1"
}

_web_private_files() {
    local hosts
    mkdir "$RUN_DIR/overlays"
    mount -t tmpfs -o mode=0700 lunfs-test "$RUN_DIR/overlays"
    hosts=$(cat /etc/hosts) # in a container it is a mount, which an overlay hides
    _web_overlay /etc
    _web_overlay /var/lib
    echo "$hosts" > /etc/hosts
    . "$REPOSITORY/tests/lib/hide-libvirt.sh"
    mkdir -p /var/lib/lunvm{,-web}
    mount -t tmpfs -o mode=0755 lunfs-test /var/lib/lunvm # or `lunvm host start` would restore the VMs of the host
    install -m 644 "$REPOSITORY/hypervisor/system/lunvm-web.pam" /etc/pam.d/lunvm-web
}

_web_account() {
    # Without userdel, which would also remove the mail and cron files of a real user of this name.
    sed -i "/^$1:/d" /etc/passwd /etc/shadow
    useradd --badname --system --no-log-init --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin "${@:2}" "$1"
}

_web_accounts() {
    local user
    for user in web viewer operator admin; do groupadd --force --system "lunvm-$user"; done
    _web_account lunvm-web --gid lunvm-web
    for user in viewer admin; do _web_account "$user" --gid nogroup --groups "lunvm-$user"; done
    _web_account "$WEB_OPERATOR" --gid nogroup --groups lunvm-operator
    _web_account guest --gid nogroup
    for user in viewer "$WEB_OPERATOR" admin guest; do
        echo "$user:${WEB_PASSWORD_START-süß }$(head -c 12 /dev/urandom | base64 | tr '+/' 'xy')"
    done | install -m 600 /dev/stdin "$RUN_DIR/passwords"
    chpasswd --crypt-method SHA512 < "$RUN_DIR/passwords"
}

web_password() { sed -n "s/^$1://p" "$RUN_DIR/passwords"; }

# --- nodes ---------------------------------------------------------------------------------------

_web_listens() { [ -n "$(on "$1" ss -H --listening --tcp sport = "$2")" ]; }

_web_node_attach() {
    mkdir -p "$RUN_DIR/$1/lunvm-web"
    on "$1" mount --bind "$RUN_DIR/$1/lunvm-web" /var/lib/lunvm-web
    ln -sfn "/proc/$(node_pid "$1")/ns/net" "$RUN_DIR/$1/network"
}

_web_node_start() {
    local node=$1
    _web_node_attach "$node"
    [[ " $WEB_STALLABLE " != *" $node "* ]] || lun_path_watch "$node"
    lunfs_mount "$node"
    ! declare -F web_node_prepare > /dev/null || web_node_prepare "$node"
    [ -z "${WEB_PACEMAKER:-}" ] || node_prepare "$node"
    _web_daemon "$node" listen lunvm host "${WEB_SERVICE:-listen}"
    wait_until 30 "lunvm listen on $node" _web_listens "$node" 7712
    [ -z "${WEB_PACEMAKER:-}" ] || pacemaker_start "$node"
}

_web_port_of() { ss -H --listening --tcp --numeric --processes | grep -F "pid=$1," | grep -oP '127\.0\.0\.1:\K\d+'; }

# Every cluster has the same addresses, so a route from here to the nodes would allow only one at a time.
_web_relay_start() {
    local node=$1 port=${WEB_PORT:+$((WEB_PORT + NODE_ID[$1] - 1))} relay
    env --chdir "$RUN_DIR/$node" socat "TCP4-LISTEN:${port:-0},bind=127.0.0.1,reuseaddr,fork,nodelay,backlog=512" \
        'EXEC:nsenter --net=network socat -b 131072 STDIO TCP4\:127.0.0.1\:7443\,nodelay,nofork' \
        > "$RUN_DIR/$node/log/relay" 2>&1 < /dev/null &
    relay=$!
    disown "$relay"
    wait_until 10 "the relay to $node on port ${port:-0}" _web_port_of "$relay"
    echo "https://127.0.0.1:$(_web_port_of "$relay")" > "$RUN_DIR/$node/url"
}

web_url() { cat "$RUN_DIR/$1/url"; }

web_mount_plainly() {
    [[ $REPOSITORY != /mnt/* && $BUILD != /mnt/* ]] || return 0
    mount -t tmpfs lunfs-test /mnt
    MOUNT=/mnt/vm VMS=/mnt/vm/vms
    mkdir "$MOUNT"
}

web_cluster_start() {
    local node
    _web_private_files
    _web_accounts
    [ -z "${WEB_MOCK_KVM:-}" ] || mount --bind "$TESTS/mock-kvm/lunvm" "$BUILD/lunvm"
    [ -z "${WEB_PACEMAKER:-}" ] || stage_agents
    lun_make "${LUN_MIB:-1024}"
    lunfs_format -L web
    cluster_start main "${HOSTS[@]}"
    for node in "${HOSTS[@]}"; do
        _web_node_start "$node"
        _web_relay_start "$node"
    done
    [ -n "${WEB_MOCK_KVM:-}" ] || has_kvm || on n1 lunvm engines "$MOUNT" --default qemu > /dev/null
    [ -n "${WEB_PACEMAKER:-}" ] || return 0
    wait_until 60 "Pacemaker's configuration" _hurry n1
    for node in "${HOSTS[@]}"; do pacemaker_await "$node" n1; done
}

web_sites_start() {
    local node
    _web_private_files
    _web_accounts
    sites_start "$1" "$2"
    for node; do
        _web_node_attach "$node"
        _web_relay_start "$node"
    done
}

web_host_return() {
    node_start "$1"
    _web_node_start "$1"
    [ -z "${WEB_PACEMAKER:-}" ] || pacemaker_await "$1"
}

web_functions_save() {
    {
        declare -p REPOSITORY BUILD RUN_DIR PATH TESTS LUN MOUNT MOUNT_OPTIONS VMS HOSTS "${!WEB_@}" "${!NODE_@}" \
            "${!COROSYNC_@}" "${!ROUTER_@}" SWITCH_PID CLUSTER_NODES LINUX QUICK_BOOT
        declare -f
    } > "$RUN_DIR/functions"
}

web_lun_stall() { lun_path_set "$1" hang; }
web_lun_resume() { lun_path_set "$1" pass; }

web_vm_create() {
    on "$1" lunvm create "$2" --firmware "$WEB_ROM" --memory 64M --disk 4G --display vga "${@:3}"
}

web_vm_start() { on "$1" lunvm start "$2"; }

# --- lunvm-web -----------------------------------------------------------------------------------

_web_runs() { on "$1" sh -c 'ps -o stat= -p "$(cat /run/test-web.pid)" | grep -qv Z' 2> /dev/null; }
_web_is_ready() { tail -n "+$2" "$RUN_DIR/$1/log/web" | matches 'listening on'; }
_web_is_ready_or_gone() { _web_is_ready "$@" || { [ -s "/proc/$(node_pid "$1")/root/run/test-web.pid" ] && ! _web_runs "$1"; }; }

web_start() {
    local node=$1 log=$RUN_DIR/$1/log/web first
    touch "$log"
    first=$(($(wc -l < "$log") + 1))
    on "$node" rm -f /run/test-web.pid
    _web_daemon "$node" web sh -c 'echo $$ > /run/test-web.pid && exec lunvm-web "$@"' sh "${@:2}"
    wait_until 60 "lunvm-web on $node" _web_is_ready_or_gone "$node" "$first" &&
        _web_is_ready "$node" "$first" && return
    tail -n "+$first" "$log" >&2
    return 1
}

web_stop() {
    _web_runs "$1" || return 0
    on "$1" sh -c 'kill "-$1" "$(cat /run/test-web.pid)"' sh "${2:-TERM}"
    wait_until 30 "lunvm-web on $1 to end" not _web_runs "$1"
    wait_until 30 "lunvm-web on $1 to release its port" not _web_listens "$1" 7443
}

web_restart() {
    web_stop "$1"
    web_start "$@"
}

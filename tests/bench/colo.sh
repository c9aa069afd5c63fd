# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# shellcheck disable=SC2016,SC2054 # scripts for a host's shell; QEMU's options have commas
# For the benchmark `tolerance`: its guest, as number 2, on the hosts' QEMU. The primary is on n1 and the secondary on n2,
# set up as QEMU's docs/COLO-FT.txt describes. Each has its own copy of the disk on the volume. All that passes between the hosts
# is encrypted as lunvm's link is: TLS 1.3 with a shared key and AES-128-GCM.

COLO_PRIMARY=10.77.1.1 COLO_SECONDARY=10.77.1.2

# credentials server|client
credentials() { echo "tls-creds-psk,id=$1,endpoint=$1,dir=$RUN_DIR/keys,priority=NORMAL:-VERS-ALL:+VERS-TLS1.3:-CIPHER-ALL:+AES-128-GCM"; }

# qemu_start HOST OPTION...
qemu_start() {
    on "$1" sh -c 'rm -f /run/monitor; "$@" > /run/qemu.log 2>&1 & echo $! > /run/qemu.pid' sh \
        qemu-system-x86_64 -accel kvm -cpu qemu64,kvmclock=on -m 256M -nodefaults -display none -serial null -no-reboot \
        -kernel "$GUEST/vmlinuz" -initrd "$GUEST/initramfs" -qmp unix:/run/monitor,server=on,wait=off \
        -append "console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests address=10.77.1.102" \
        -netdev tap,id=net,ifname=tap2,script=no,downscript=no,vhost=off -device virtio-net-pci,netdev=net,romfile= \
        -object "$(credentials server)" -object "$(credentials client)" -device virtio-blk-pci,drive=disk "${@:2}"
    wait_until 120 "QEMU on $1" qemu_ask "$1" query-status
}

# qemu_ask HOST COMMAND [ARGUMENTS]: prints the result.
qemu_ask() {
    local request="{\"execute\": \"qmp_capabilities\"} {\"execute\": \"$2\", \"arguments\": ${3:-"{}"}, \"id\": \"answer\"}"
    on "$1" sh -c 'echo "$1" > /run/request; timeout 120 socat UNIX-CONNECT:/run/monitor "SYSTEM:cat /run/request; grep -m 1 answer >&2,nofork"' sh "$request" |
        jq -ce '.return // error(.error.desc)'
}

qemu_runs_alone() {
    qemu_start n1 -drive "if=none,id=disk,format=raw,cache=none,file=$VOLUME/n1.raw"
    wait_until 300 "QEMU's guest to answer" in_guest 2 true
    warm_up 2
    for _ in $(seq "$RUNS"); do run_loads 2 qemu; done
    on n1 sh -c 'kill "$(cat /run/qemu.pid)"; tail --pid "$(cat /run/qemu.pid)" -f /dev/null'
}

colo_start_primary() {
    local server=server=on,wait=off
    qemu_start n1 -S \
        -chardev "socket,id=mirror,host=$COLO_PRIMARY,port=9003,$server,tls-creds=server" \
        -chardev "socket,id=theirs,host=$COLO_PRIMARY,port=9004,$server,tls-creds=server" \
        -chardev "socket,id=ours-to,host=127.0.0.1,port=9001,$server" -chardev socket,id=ours,host=127.0.0.1,port=9001 \
        -chardev "socket,id=agreed,host=127.0.0.1,port=9005,$server" -chardev socket,id=agreed-to,host=127.0.0.1,port=9005 \
        -object filter-mirror,id=f1,netdev=net,queue=tx,outdev=mirror \
        -object filter-redirector,id=f2,netdev=net,queue=rx,indev=agreed \
        -object filter-redirector,id=f3,netdev=net,queue=rx,outdev=ours-to \
        -object iothread,id=thread -object colo-compare,id=compare,primary_in=ours,secondary_in=theirs,outdev=agreed-to,iothread=thread \
        -drive "if=none,id=disk,driver=quorum,read-pattern=fifo,vote-threshold=1,cache=none,children.0.driver=raw,children.0.file.filename=$VOLUME/n1.raw"
}

colo_start_secondary() {
    local overlays=file.driver=qcow2,file.file.filename=/run/active.qcow2
    overlays+=,file.backing.driver=qcow2,file.backing.file.filename=/run/hidden.qcow2,file.backing.backing=copy
    on n2 sh -c 'for name in active hidden; do qemu-img create -q -f qcow2 "/run/$name.qcow2" 160M; done'
    qemu_start n2 -incoming "tcp:$COLO_SECONDARY:9998" \
        -chardev "socket,id=mirror,host=$COLO_PRIMARY,port=9003,reconnect=1,tls-creds=client" \
        -chardev "socket,id=ours,host=$COLO_PRIMARY,port=9004,reconnect=1,tls-creds=client" \
        -object filter-redirector,id=f1,netdev=net,queue=tx,indev=mirror \
        -object filter-redirector,id=f2,netdev=net,queue=rx,outdev=ours \
        -object filter-rewriter,id=f3,netdev=net,queue=all \
        -drive "if=none,id=copy,format=raw,cache=none,file=$VOLUME/n2.raw" \
        -drive "if=none,id=replica,driver=replication,mode=secondary,top-id=disk,$overlays" \
        -drive if=none,id=disk,driver=quorum,read-pattern=fifo,vote-threshold=1,children.0=replica
}

colo_is_on() { [ "$(qemu_ask n1 query-migrate | jq -r .status)" = colo ]; }

colo_connect() {
    local capability='{"capabilities": [{"capability": "x-colo", "state": true}]}'
    local replica=driver=replication,mode=primary,node-name=replica,file.driver=nbd,file.host=$COLO_SECONDARY,file.port=9999,file.export=copy
    replica+=,file.tls-creds=client
    qemu_ask n1 migrate-set-parameters '{"tls-creds": "client"}'
    qemu_ask n2 migrate-set-parameters '{"tls-creds": "server"}'
    qemu_ask n2 migrate-set-capabilities "$capability"
    qemu_ask n2 nbd-server-start "{\"tls-creds\": \"server\", \"addr\": {\"type\": \"inet\", \"data\": {\"host\": \"$COLO_SECONDARY\", \"port\": \"9999\"}}}"
    qemu_ask n2 nbd-server-add '{"device": "copy", "writable": true}'
    qemu_ask n1 human-monitor-command "{\"command-line\": \"drive_add -n buddy $replica\"}"
    qemu_ask n1 x-blockdev-change '{"parent": "disk", "node": "replica"}'
    qemu_ask n1 migrate-set-capabilities "$capability"
    qemu_ask n1 migrate "{\"uri\": \"tcp:$COLO_SECONDARY:9998\"}"
    wait_until 300 "COLO to begin" colo_is_on
}

fresh_disks() {
    on n1 sh -c 'for host in n1 n2; do rm -f "$1/$host.raw" && lunfs clone "$1/root.raw" "$1/$host.raw"; done' sh "$VOLUME"
}

colo_runs() {
    mkdir "$RUN_DIR/keys"
    echo "qemu:$(od -An -N 32 -t x8 /dev/urandom | tr -d ' \n')" > "$RUN_DIR/keys/keys.psk"
    fresh_disks
    qemu_runs_alone
    fresh_disks
    colo_start_primary
    colo_start_secondary
    colo_connect
    wait_until 300 "COLO's guest to answer" in_guest 2 true
    warm_up 2
    for _ in $(seq "$RUNS"); do
        run_loads 2 colo
        colo_is_on
    done
}

colo_messages() {
    local host
    for host in n1 n2; do on "$host" tail -n 10 /run/qemu.log | sed "s/^/    $host: /"; done
}

# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# For test-stored: the formats that releases store from 5ac02559 on.
# shellcheck disable=SC2016 # scripts for a node's shell, Perl and jq
MANAGEMENT_FORMATS=(level_3_vms qemu_states labels users places backup_jobs alerts warm_imports graphs)

# --- VMs -------------------------------------------------------------------------------------------

write_level_3_vms() {
    lunvm create level-3 --firmware "$ROM" --memory 64M --disk 1M --disk 1M --net tap0 --net tap1
    lunvm detach level-3 --disk disk0.raw --net tap0 # the others keep their PCI slots
    lunvm ft enable level-3 --standby n3 --timeout 3s --compress
    lunvm create emulated --engine qemu --vcpus-max 4 --memory 64M --disk 1M --disk-bus pvscsi --net bridge=front,model=vmxnet3 --display vga
    lunvm engines "$MOUNT" --default compact
    expect_equal "the versions" "$(on n1 jq .version "$VMS"/{level-3,emulated}/vm.json | xargs)" "3 3"
}
show_level_3_vms() {
    lunvm show level-3 --json
    lunvm show emulated --json
    lunvm ft status level-3 --json
}
read_level_3_vms() {
    local name
    for name in level-3 emulated; do
        on n1 cat "$VMS/$name/vm.json" > "$WORK/before"
        lunvm set "$name" --memory 128M
        lunvm set "$name" --memory 64M
        on n1 diff "$WORK/before" "$VMS/$name/vm.json"
    done
}

# These run the real lunvm, because the mock would tell QEMU of a KVM that the host may lack.
qemu_memory() { # the QEMU of the last run may not be reaped yet
    on n1 sh -c 'find "/proc/$(pgrep --newest "^qemu-system")/fd" -lname "*memory-backend-memfd*" -print -quit -o -lname "*guest memory*" -print -quit'
}
# The pattern lies above the memory that the guest fills while it boots.
qemu_memory_is_kept() {
    on n1 cmp -n 256K "$WORK/qemu-memory" "$(qemu_memory)" 0 40M ||
        fail "the memory begins with$(on n1 od -An -tx1 -j40M -N16 "$(qemu_memory)"); $(on n1 sh -c 'cat /run/lunvm/on-qemu-*/log')"
}

write_qemu_states() {
    head -c 256K /dev/urandom > "$WORK/qemu-memory"
    on n1 "$OLD/lunvm" create on-qemu --engine qemu --firmware "$TESTS/idle.rom" --memory 64M --disk 1M --display vga --net bridge=front
    on n1 "$OLD/lunvm" start on-qemu
    on n1 dd if="$WORK/qemu-memory" of="$(qemu_memory)" bs=1M seek=40 conv=notrunc status=none
    on n1 "$OLD/lunvm" snapshot create on-qemu running --memory
    qemu_memory_is_kept
    on n1 "$OLD/lunvm" save on-qemu
}
show_qemu_states() { lunvm show on-qemu --json && lunvm snapshot list on-qemu --json; }
read_qemu_states() {
    on n1 "$BUILD/lunvm" restore on-qemu
    qemu_memory_is_kept
    on n1 "$BUILD/lunvm" stop on-qemu --force
    on n1 "$BUILD/lunvm" snapshot revert on-qemu running
    qemu_memory_is_kept
    on n1 "$BUILD/lunvm" stop on-qemu --force
}

write_labels() {
    lunvm create filed --firmware "$ROM" --memory 64M --disk 4M
    lunvm label filed --folder prod/shop --tag debian --tag nightly
    lunvm snapshot create filed described
    lunvm snapshot describe filed described "keep until March"
    lunvm create pattern --firmware "$ROM" --memory 64M --disk 1M
    lunvm template pattern
}
show_labels() {
    lunvm label filed --json | jq -e 'select(.folder == "prod/shop")'
    lunvm snapshot list filed --json | jq -e '.[] | select(.description == "keep until March")'
    lunvm show pattern --json
}
read_labels() { refuses template lunvm start pattern; }

# --- users -----------------------------------------------------------------------------------------

PASSWORD='correct horse battery staple'

# request METHOD PATH [BODY]: prints the status. The reply is in $WORK/reply, and the session lasts until the next login.
request() {
    on n1 curl --silent --noproxy '*' --output "$WORK/reply" --write-out '%{http_code}' --insecure \
        --cookie "$WORK/cookies" --cookie-jar "$WORK/cookies" --header "X-CSRF-Token: $(cat "$WORK/csrf" 2> /dev/null)" \
        --request "$1" ${3:+--json "$3"} "https://localhost:7443/api/v1$2"
}
# log_in USER [CODE]: prints the status.
log_in() {
    request POST /session "$(jq -n --arg user "$1" --arg password "$PASSWORD" --arg code "${2:-}" '$ARGS.named | map_values(select(. != ""))')"
    jq -r .csrf_token "$WORK/reply" > "$WORK/csrf"
}
# totp_code STEPS_FROM_NOW: by RFC 6238. A step's code is accepted only once.
totp_code() {
    base32 --decode "$WORK/totp-key" | perl -MDigest::SHA=hmac_sha1 -0777 -e '
        my $hash = hmac_sha1(pack("Q>", time / 30 + $ARGV[0]), <STDIN>);
        printf "%06d", (unpack("N", substr $hash, ord(substr $hash, -1) & 15) & 0x7fffffff) % 1e6' -- "$1"
}

write_users() {
    local user
    for user in alice bob carol; do on n1 lunvm-web user create "$user" <<< "$PASSWORD"; done
    on n1 lunvm-web permission grant alice operator --folder prod
    on n1 lunvm-web permission grant bob viewer --tag nightly
    on n1 lunvm-web permission grant carol administrator
    on n1 lunvm-web user disable carol
    web_start n1 --console "$WORK"
    expect_equal "a login" "$(log_in bob)" 200
    expect_equal "a new key" "$(request POST /account/totp "{\"password\": \"$PASSWORD\"}")" 200
    jq -r .key "$WORK/reply" > "$WORK/totp-key"
    expect_equal "its first code" "$(request PUT /account/totp "{\"code\": \"$(totp_code 0)\"}")" 200
    web_stop n1
}
show_users() { on n1 lunvm-web user list --json && on n1 lunvm-web permission list --json; }
read_users() {
    web_start n1 --console "$WORK"
    expect_equal "a login" "$(log_in alice)" 200
    expect_equal "a VM of her folder" "$(request GET /vms/filed)" 200
    expect_equal "another VM" "$(request GET /vms/pattern)" 404
    expect_equal "a login with the second factor" "$(log_in bob "$(totp_code 1)")" 200
    expect_equal "a login without it" "$(log_in bob)" 401
    expect_equal "a disabled user" "$(log_in carol)" 403
    web_stop n1
}

# --- backup jobs and alerts ------------------------------------------------------------------------

# A place for backups must be a mount. Nodes see only what was mounted before their boot.
places_mount() {
    mkdir "$WORK/nas" "$WORK/esx"
    mount -t tmpfs nas "$WORK/nas"
}

write_places() {
    lunvm place add nas --backup "$WORK/nas"
    lunvm place add esx --datastore "$WORK/esx"
}
show_places() { lunvm place list --json | jq -e 'select(length >= 2) | map(del(.available_bytes))'; }

write_backup_jobs() {
    lunvm backup-job add nightly --place nas --tag nightly --interval 1w --at 'sat 02:30' --keep 5 --full-every 4
    scribble "$VMS/filed/disk0.raw" 1
    lunvm backup-job run nightly
    scribble "$VMS/filed/disk0.raw" 30
    lunvm backup-job run nightly
}
show_backup_jobs() {
    lunvm backup-job list --json
    lunvm catalog list nas --json | jq .series
    lunvm catalog show nas filed --json
}
# restores_newest NAME: as that VM.
restores_newest() {
    lunvm catalog restore nas "$(lunvm catalog show nas filed --json | jq -r '.[-1].id')" "$1" --copy
    expect_equal "the restored disk" "$(sums "$VMS/$1" disk0.raw)" "$(sums "$VMS/filed" disk0.raw)"
}
read_backup_jobs() {
    restores_newest second
    scribble "$VMS/filed/disk0.raw" 50
    lunvm backup-job run nightly
    expect_equal "the chain" "$(lunvm catalog show nas filed --json | jq -c 'map(.full)')" "[true,false,false]"
    restores_newest third
}

# The node has its own loopback interface. A URL is never shown, so only a delivery proves that it was kept.
write_alerts() {
    lunvm alert add chat --level error --url-file - <<< http://user:secret@127.0.0.1:8099/hook
    lunvm alert add mail --to ops@example.org --server 127.0.0.1:8025 --user lunvm --verify off --password-file - <<< secret
}
show_alerts() { lunvm alert list --json | jq -e '.destinations | select(length == 2)'; }
read_alerts() {
    printf 'HTTP/1.1 204 No Content\r\n\r\n' > "$WORK/answer"
    node_spawn n1 "$WORK/hook" socat -t 10 TCP4-LISTEN:8099,bind=127.0.0.1 "OPEN:$WORK/answer!!STDOUT"
    wait_until 60 "the receiver" _web_listens n1 8099
    lunvm alert test chat
    wait "$SPAWNED_PID"
    grep '^POST /hook ' "$WORK/hook"
    grep -F "Basic $(printf user:secret | base64)" "$WORK/hook"
}

# --- imports and graphs ----------------------------------------------------------------------------

write_warm_imports() {
    cd "$WORK/esx" || return
    esx_disk web 8 0 1 7
    esx_start web 1
    esx_describe web-000001
    lunvm import "$PWD/tree/web/web.vmx" --warm
}
read_warm_imports() {
    cd "$WORK/esx" || return
    esx_run web 1 sesparse 4 1 64
    esx_stop
    expect_equal "the bytes left to copy" "$(lunvm import "$PWD/tree/web/web.vmx" --finish --json | jq '[.warm[].bytes] | add')" $((4 * 65536))
    on n1 cmp "$PWD/web.raw" "$VMS/web/disk0.raw"
}

# The points that have a sample, by their time.
show_graphs() {
    lunvm history graphed --json | jq -e '. as $all | [.times | keys[] as $at | select($all.memory_bytes[$at])
        | {key: .[$at] | tostring, value: $all | del(.problems) | map_values(arrays[$at])}] | select(length > 0) | from_entries'
}
has_samples() { on n1 sh -c 'ls /run/lunvm-monitor/samples' | matches '^[0-9]'; }
# In 0.3.0, the commands of an alert round outlive the monitor, and keep the volume busy.
has_commands() { on n1 pgrep -x 'lunfs|lunvm|lunvm-monitor'; }
# A sample is taken every 20 s, and stored at the first after its VM has stopped.
write_graphs() {
    lunvm create graphed --firmware "$ROM" --memory 64M --disk 1M
    lunvm start graphed
    node_spawn n1 "$RUN_DIR/n1/log/monitor" lunvm-monitor monitor
    wait_until 120 "a point of the graph" show_graphs
    lunvm stop graphed --force
    wait_until 120 "the samples to be stored" not has_samples
    on n1 pkill -x lunvm-monitor
    wait_until 120 "the monitor's commands to end" not has_commands
}

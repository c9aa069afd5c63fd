# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# One host with a volume, and an /etc and a network of its own, in which the services' names mean the
# loopback address. Source this file first, inside tests/lib/contain.
[ -n "${HAS_OWN_NETWORK:-}" ] || HAS_OWN_NETWORK=1 exec unshare --net --uts "$0" "$@"
. "$REPOSITORY/tests/lib/wait.sh"
. "$REPOSITORY/tests/lib/tap.sh"

PATH=$BUILD:$PATH:/usr/sbin
VOLUME=$RUN_DIR/vm
cd "$RUN_DIR" || exit 1
ip link set lo up
hostname h1
for folder in /run /var/lib /var/spool; do mount -t tmpfs -o mode=755 lunfs-test "$folder"; done
mkdir /run/etc /run/etc-work "$VOLUME"
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc-work lunfs-test /etc
echo "127.0.0.1 localhost discord.com events.pagerduty.com" > /etc/hosts
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=receiver -keyout /run/key.pem -out /run/certificate.pem \
    -addext subjectAltName=IP:127.0.0.1,DNS:discord.com,DNS:events.pagerduty.com 2> /dev/null
cp /run/certificate.pem /etc/ssl/certs/ca-certificates.crt
truncate --size 512M lun
mkfs.lunfs -q -N 2 -J 8M lun
mount.lunfs lun "$VOLUME" -o "local,log=$RUN_DIR/lunfs.log"
LUNVM_ALERT_SPEED=100 lunvm host monitor > monitor.log 2>&1 &

listens() { ss -Hltn sport = "$1" | matches .; }
refuses() { { not "${@:2}"; } 2>&1 | grep -E "$1"; } # pattern, command
state_is() { lunvm alert list --json | jq -e --arg name "$1" ".destinations[] | select(.name == \$name) | $2"; }

# post LEVEL: records an event for each line of the input.
post() {
    jq -cR --arg level "$1" '{verb: "event-post", arguments: {kind: "test.\($level)", $level, message: .}}' |
        python3 -c 'import socket, sys
peer = socket.socket(socket.AF_UNIX)
peer.connect(sys.argv[1])
replies = peer.makefile()
for line in sys.stdin.buffer:
    peer.sendall(line)
    replies.readline()' /run/lunfs/*.sock
}

receiver_start() {
    "$REPOSITORY/tests/alerts/receiver.py" 2> receiver.log &
    wait_until 60 "the receiver" listens 443
}
got() { jq -es "$2" "$1.got"; } # receiver, condition on the array of its messages

# On port 3128, with the login bot:s3cret.
proxy_start() {
    printf '%s\n' "Port 3128" "Listen 127.0.0.1" "Timeout 60" "BasicAuth bot s3cret" "LogFile \"$RUN_DIR/proxy.log\"" > proxy.conf
    tinyproxy -d -c proxy.conf > /dev/null 2>&1 &
    wait_until 60 "the proxy" listens 3128
}

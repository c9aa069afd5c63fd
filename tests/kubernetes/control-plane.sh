# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# etcd, the API server, the controller manager and the scheduler, in the network namespace of the switch: part of kubernetes.sh.

KUBE=$RUN_DIR/kubernetes
KUBE_LOGS=$RUN_DIR/control/log
# It is also the first service address, so that pods reach the API server without kube-proxy.
KUBE_API=10.77.1.249

kubectl() {
    _switch_exec main env -i "$BUILD/kubernetes/bin/kubectl" --kubeconfig "$KUBE/admin.conf" --cache-dir "$KUBE/cache" "$@"
}

# _kube_add_user NAME USER GROUP: writes $KUBE/NAME.conf.
_kube_add_user() {
    local token
    token=$(openssl rand -hex 16)
    echo "$token,$2,$2,$3" >> "$KUBE/tokens"
    cat > "$KUBE/$1.conf" << END
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://$KUBE_API", certificate-authority: "$KUBE/certificate"}}]
users: [{name: test, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test
END
}

_kube_make_credentials() {
    local node
    openssl ecparam -genkey -noout -name prime256v1 -out "$KUBE/key"
    openssl req -x509 -key "$KUBE/key" -subj /CN=kubernetes -addext "subjectAltName=IP:$KUBE_API" -out "$KUBE/certificate"
    _kube_add_user admin admin system:masters
    for node in ${CLUSTER_NODES[main]}; do _kube_add_user "$node" "system:node:$node" system:nodes; done
}

# Fewer garbage collections save CPU time.
_kube_spawn() {
    _switch_exec main env -i GOGC=400 "$@" > "$KUBE_LOGS/${1##*/}" 2>&1 < /dev/null &
    disown $!
}

_kube_api_is_ready() {
    _switch_exec main curl --fail --noproxy '*' --max-time 5 --cacert "$KUBE/certificate" "https://$KUBE_API/readyz"
}

# A silent node is not ready after KUBE_GRACE_SECONDS.
kube_control_plane_start() {
    local bin=$BUILD/kubernetes/bin client=(--kubeconfig "$KUBE/admin.conf" --leader-elect=false --secure-port 0)
    mkdir -p "$KUBE_LOGS"
    mount --mkdir -t tmpfs -o mode=0700 etcd "$KUBE/etcd"
    _kube_make_credentials
    # A bridge's address would otherwise change with its ports.
    _switch_exec main ip -batch - << END
link set lo up
link set br0 address 02:00:00:00:00:fe
link set br1 address 02:00:00:00:00:fe
address add $KUBE_API/24 dev br0
END
    _kube_spawn "$BUILD/unpacked/etcd-server/usr/bin/etcd" --data-dir "$KUBE/etcd"
    _kube_spawn "$bin/kube-apiserver" --etcd-servers http://127.0.0.1:2379 --advertise-address "$KUBE_API" --secure-port 443 \
        --service-cluster-ip-range 10.77.1.248/29 --tls-cert-file "$KUBE/certificate" --tls-private-key-file "$KUBE/key" \
        --token-auth-file "$KUBE/tokens" --authorization-mode Node,RBAC --allow-privileged --kubelet-preferred-address-types InternalIP \
        --service-account-issuer "https://$KUBE_API" --service-account-key-file "$KUBE/key" --service-account-signing-key-file "$KUBE/key"
    wait_until 180 "the API server to be ready" _kube_api_is_ready
    _kube_spawn "$bin/kube-controller-manager" "${client[@]}" --root-ca-file "$KUBE/certificate" --service-account-private-key-file "$KUBE/key" \
        --flex-volume-plugin-dir "$KUBE/volume-plugins" --node-monitor-grace-period "${KUBE_GRACE_SECONDS:-30}s"
    _kube_spawn "$bin/kube-scheduler" "${client[@]}"
}

# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The driver, its claims and their pods, for the scenarios: source this file after tests/cluster/prologue.sh.
# shellcheck disable=SC2016 # scripts for another shell, and for jq
. "$REPOSITORY/tests/kubernetes/kubernetes.sh"

if [ ! -x "$BUILD/kubernetes/bin/kubelet" ]; then
    echo "skip kubernetes # needs micromamba, which installs Kubernetes"
    exit 0
fi

CSI_SOCKET=/var/lib/kubelet/plugins/csi.lunfs/csi.sock
REPORT_PORT=7001

# step NAME COMMAND...: a test case that the next ones build on.
step() {
    test_case "kubernetes: $1" "${@:2}"
    [ "$TEST_STATUS" -ne 0 ] || return 0
    {
        kubectl get nodes,pods,pvc --all-namespaces -o wide
        kubectl events --all-namespaces --types Warning
        kubectl -n lunfs-csi logs daemonset/lunfs-csi-node --all-pods --tail 20 --request-timeout 20s
    } 2>&1 | as_comments
    exit 1
}

# scenario_start NODE...: volumes are created on the last one.
scenario_start() {
    CSI_NODE=${*: -1}
    kube_define "$@"
    kube_add_image "$BUILD/lunfs-csi.tar"
    _reports_listen
    step "$# nodes are ready" kube_start
    step "kubectl apply -k installs the driver" driver_install
}

scenario_stop() { step "no mount is left, the volume is clean, and the test host is unchanged" _scenario_end; }

_scenario_end() {
    pod_delete --all
    kube_stop
}

# --- reports: a pod's output reaches the test even if its node loses power or the API server --------------

_reports_listen() {
    mkdir -p "$KUBE_LOGS"
    _switch_exec main env -C "$KUBE_LOGS" socat -u "TCP-LISTEN:$REPORT_PORT,fork" 'SYSTEM:read name; exec cat >> $name.out' &
    disown $!
}

# report_to NAME: prints the start of a bash script whose output goes to that report.
report_to() { echo "exec &> /dev/tcp/$KUBE_API/$REPORT_PORT; echo $1"; }
report_of() { cat "$KUBE_LOGS/$1.out" 2> /dev/null || true; }
has_reported() { report_of "$1" | matches -E "$2"; }

# report_wait NAME PATTERN
report_wait() {
    wait_until "$KUBE_WAIT_SECONDS" "$1 to print '$2'" has_reported "$@" || fail "it printed: $(report_of "$1" | tail -n 5)"
}

# --- the driver ------------------------------------------------------------------------------------------

driver_is_registered() { kube_wait --for 'jsonpath={.spec.drivers[0].name}=csi.lunfs' "csinode/$1"; }
driver_is_rolled_out() { kubectl -n lunfs-csi rollout status --timeout "${KUBE_WAIT_SECONDS}s" daemonset/lunfs-csi-node; }

# The tests lack the images of the sidecars, so the controller gets no pod.
driver_install() {
    local node
    kubectl create -f "$REPOSITORY/tests/kubernetes/definitions.yaml"
    kube_wait --for condition=Established customresourcedefinitions --all
    kubectl apply -k "$REPOSITORY/fs/system/kubernetes"
    kubectl -n lunfs-csi delete --cascade=foreground deployment/lunfs-csi-controller
    kubectl label nodes --all csi.lunfs/member=true
    for node in ${CLUSTER_NODES[main]}; do driver_is_registered "$node"; done
}

_driver_pods() { kubectl -n lunfs-csi get pods -o name | sort; }

driver_replace() {
    local old
    old=$(_driver_pods)
    kubectl -n lunfs-csi rollout restart daemonset/lunfs-csi-node
    driver_is_rolled_out
    expect_equal "pods of the driver that were not replaced" "$(comm -12 <(echo "$old") <(_driver_pods))" ""
}

daemon_restart() {
    local old
    old=$(kube_node_exec "$1" pgrep -x lunfsd-worker)
    kube_node_exec "$1" lunfs restart "$MOUNT"
    expect "a new worker on $1" test "$(kube_node_exec "$1" pgrep -x lunfsd-worker)" != "$old"
}

# csi_call METHOD JSON
csi_call() { node_exec "$CSI_NODE" "$REPOSITORY/tests/csi/call" "$CSI_SOCKET" "$@"; }

# --- claims ----------------------------------------------------------------------------------------------

# claim_create NAME directory|ext4|xfs|block|vm MIB: does the provisioner's work, with the parameters of the installed class.
claim_create() {
    local class=lunfs access=ReadWriteOnce mode=SINGLE_NODE_WRITER kind=Filesystem type='' parameters
    case $2 in directory | vm) access=ReadWriteMany mode=MULTI_NODE_MULTI_WRITER ;; esac
    case $2 in block) kind=Block ;; vm) kind=Block class=lunfs-vm ;; ext4 | xfs) type=$2 ;; esac
    parameters=$(kubectl get "storageclass/$class" -o json | jq '.parameters // {} | with_entries(select(.key | startswith("csi.storage") | not))')
    csi_call CreateVolume "$(jq -n --arg name "$1" --arg mode $mode --arg kind $kind --arg fs_type "$type" \
        --argjson required_bytes $(($3 << 20)) --argjson parameters "$parameters" \
        '{$name, $parameters, capacity_range: {$required_bytes},
          volume_capabilities: [{access_mode: {$mode}} + if $kind == "Block" then {block: {}} else {mount: {$fs_type}} end]}')" > "$KUBE/$1.volume"
    kubectl create -f - << END
apiVersion: v1
kind: PersistentVolume
metadata: {name: $1}
spec:
  storageClassName: $class
  accessModes: [$access]
  volumeMode: $kind
  capacity: {storage: $3Mi}
  claimRef: {namespace: default, name: $1}
  csi: $(jq -c --arg fsType "$type" '.volume | {driver: "csi.lunfs", $fsType, volumeHandle: .volume_id, volumeAttributes: .volume_context}' "$KUBE/$1.volume")
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: $1}
spec: {storageClassName: $class, accessModes: [$access], volumeMode: $kind, resources: {requests: {storage: $3Mi}}}
END
    kube_wait --for 'jsonpath={.status.phase}=Bound' "pvc/$1"
}

claim_id() { jq -r .volume.volume_id "$KUBE/$1.volume"; }

# --- pods ------------------------------------------------------------------------------------------------

# pod_spec NAME "CLAIM..." SCRIPT: the script runs in bash, with each claim at /CLAIM, the test programs in /tests, and on a native
# node a folder of the test at /notes. Its report ends with "ended STATUS". Without a block claim it has user 107 and fsGroup 2000.
# With the default fsGroupChangePolicy, kubelet walks the claim at each start, and fails if another pod deletes a file meanwhile.
pod_spec() {
    install -d -m 1777 "$KUBE/notes"
    kubectl get pvc -o json | jq --arg claims "$2" --arg tests "$TESTS" --arg notes "$KUBE/notes" \
        --arg script "$(report_to "$1"); trap exit TERM; (set -e; $3) & wait \$!; echo ended \$?; sleep inf & wait" '
        {usr: "/usr", $tests, $notes} as $folders | ($claims / " ") as $claims |
        ($claims - [.items[] | select(.spec.volumeMode != "Block").metadata.name]) as $devices |
        {hostNetwork: true, automountServiceAccountToken: false,
         securityContext: (if $devices == [] then {runAsUser: 107, runAsGroup: 107, fsGroup: 2000, fsGroupChangePolicy: "OnRootMismatch"} else {} end),
         volumes: [($claims[] | {name: ., persistentVolumeClaim: {claimName: .}}),
                   ($folders | to_entries[] | {name: .key, hostPath: {path: .value, type: "DirectoryOrCreate"}})],
         containers: [{name: "main", image: "localhost/shell:1", command: ["bash", "-c", $script],
                       volumeDevices: [$devices[] | {name: ., devicePath: "/\(.)"}],
                       volumeMounts: [($claims - $devices + ($folders | keys))[] | {name: ., mountPath: "/\(.)", readOnly: IN("usr", "tests")}]}]}'
}

# pod_start NODE NAME "CLAIM..." SCRIPT
pod_start() {
    pod_spec "${@:2}" | jq --arg node "$1" --arg name "$2" \
        '{apiVersion: "v1", kind: "Pod", metadata: {$name}, spec: (.nodeSelector["kubernetes.io/hostname"] = $node)}' | kubectl create -f -
}

# pod_run NODE NAME "CLAIM..." SCRIPT: the script must succeed.
pod_run() {
    pod_start "$@"
    report_wait "$2" '^ended'
    report_of "$2"
    expect "the script of $2" has_reported "$2" '^ended 0$'
    pod_delete "$2"
}

pod_delete() { kubectl delete pods --timeout "${KUBE_WAIT_SECONDS}s" "$@"; }

# in_pod POD SCRIPT
in_pod() { kubectl exec "$1" -- sh -ec "$2"; }

_pod_warnings() { kubectl events --for "pod/$1" --types Warning; }
_pod_is_warned() { _pod_warnings "$1" | matches -E "$2"; }

# pod_is_refused POD PATTERN: it has not started, and an event has this cause.
pod_is_refused() {
    wait_until "$KUBE_WAIT_SECONDS" "a warning '$2' for $1" _pod_is_warned "$@"
    _pod_warnings "$1"
    expect "$1 has not started" test ! -e "$KUBE_LOGS/$1.out"
}

# --- faults ----------------------------------------------------------------------------------------------

node_is_lost() { kube_wait --for condition=Ready=Unknown "node/$1"; }

volume_fill() {
    local mib offset=0
    for mib in 256 16 1; do
        while node_exec "$CSI_NODE" fallocate --offset ${offset}M --length ${mib}M "$MOUNT/filler"; do offset=$((offset + mib)); done
    done
    expect_status 1 node_exec "$CSI_NODE" dd if=/dev/zero "of=$MOUNT/filler" bs=4k oflag=append,direct conv=notrunc
}

volume_free() { node_exec "$CSI_NODE" rm "$MOUNT/filler"; }

// SPDX-License-Identifier: Apache-2.0
// The members of the API's replies that the console uses. docs/reference/openapi.json has all of them.

import type { Labels, Permission } from "./people";

export type Role = "viewer" | "operator" | "administrator";

export interface Session {
    user: string;
    /** In the whole cluster. */
    role: Role | "none";
    permissions?: Permission[];
    node: string;
    csrf_token: string;
    must_set_up_totp?: boolean;
}

export interface VolumeStatus {
    mount: string;
    state: "running" | "waiting" | "stalled" | "joining" | "dead";
    reason: string | null;
}

export interface Progress {
    what: string;
    done: number;
    /** 0 if it is not known. */
    total: number;
    unit: string;
}

export interface Task extends Labels {
    id: string;
    operation: string;
    title: string;
    vm: string | null;
    user: string;
    /** The least role that may cancel it. */
    role: Role;
    state: "running" | "succeeded" | "failed" | "cancelled";
    started_ms: number;
    ended_ms: number | null;
    progress: Progress | null;
    cancellable: boolean;
    result: unknown;
    error: string | null;
    warnings?: string[];
}

export interface ClusterEvent {
    id: string;
    time_ms: number;
    node: string;
    level: "info" | "warning" | "error";
    kind: string;
    message: string;
    vm: string | null;
    user: string | null;
    origin: string | null;
}

export interface Token {
    id: string;
    name: string;
    user: string;
    role: Role;
    created_ms: number;
    expires_ms: number | null;
}

export interface Host {
    bridges?: { name: string }[] | null;
    name: string;
    address: string;
    local: boolean;
    online: boolean;
    listening: boolean;
    shutting_down?: boolean | null;
    missing_volumes?: string[];
    maintenance?: boolean | null;
    problem: string | null;
    cpus?: number | null;
    memory_bytes?: number | null;
    vms?: number | null;
    vm_memory_bytes?: number | null;
    standby_memory_bytes?: number;
    vm_vcpus?: number | null;
}

export interface BalancePlan {
    hosts: { name: string; cpu_percent: number; memory_percent: number; disk_percent: number }[];
    moves: { vm: string; directory: string; from: string; to: string; reason: string }[];
}

export interface HaVm {
    id?: string | null;
    directory: string;
    revision?: string;
    protected: boolean;
    never: boolean;
    priority?: string;
    at_boot?: boolean;
    after?: string[];
    with?: string[];
    apart?: string[];
    hosts?: string[];
    on_isolation?: string;
    on_watchdog?: string;
    on_panic?: string;
    lun_loss_timeout?: string;
    max_restarts?: string;
    restart_period?: string;
}

export interface HaStatus {
    vms: HaVm[];
    problems: string[];
    tolerate?: number;
    tolerates_now?: number;
}

/** What the list and the details of a VM have in common. */
export interface VmState extends Labels {
    /** For life. Null until an upgrade is complete. */
    id?: string | null;
    template?: boolean;
    delete_protection?: boolean;
    autostart?: { order: number; delay_ms: number };
    directory: string;
    status: string;
    node?: string | null;
    reason?: string | null;
    memory_bytes?: number;
    vcpus?: number;
    disk_capacity_bytes?: (number | null)[];
    /** Absent for the compact engine. */
    engine?: string;
    fault_tolerant?: boolean;
    /** The host of a standby that is ready. */
    standby?: string | null;
    /** What its engine cannot do with it. */
    lacks?: string[];
}

export interface VmRow extends VmState {
    name: string;
    problem?: string;
    summary?: string | null;
    pending_settings?: string[];
    cpu_percent?: number;
}

/** The part of the stream's event `vms` that the console uses. */
export interface VmChanges {
    version: number;
    changed: VmRow[];
}

export interface Nic {
    mac: string;
    bridge?: string;
    tap?: string;
    vlan?: number;
    model?: string;
    link?: string;
}

export interface Vm extends VmState {
    notes?: string | null;
    revision?: string;
    notes_revision?: string;
    disks: string[];
    cards: Nic[];
    /** Absent without a drive, and empty without a medium. */
    cdrom?: string;
    second_cdrom?: string;
    machine_type?: string;
    emulated?: boolean;
    vcpus_max?: number;
    passthrough?: string;
    kernel?: string;
    uefi?: string;
    tpm?: boolean;
    display?: string;
    boot?: string;
    cpu?: string;
    clock?: string;
    hyperv?: boolean;
    nested?: boolean;
    uuid?: string;
    disk_bus?: string;
    disk_shares?: string;
    cpu_limit?: string;
    disk_iops_limit?: number;
    disk_rate_limit?: string;
    nic_rate_limit?: string;
    on_disk_loss?: string;
    on_host_shutdown?: string;
    memory_max_bytes?: number;
    memory_reserved_bytes?: number;
    memory_limit_bytes?: number;
    memory_shares?: number;
    /** What waits for the next boot: members of this, with null for the default, and actions. */
    pending?: Record<string, unknown>;
    pending_problem?: string;
}

export interface Disk {
    id: string;
    file: string;
    attached: boolean;
    outside: boolean;
    capacity_bytes: number | null;
}

export interface Snapshot {
    name: string;
    made: string;
    memory: boolean;
    description: string;
    parent: string | null;
    current: boolean;
}

export interface VolumeNodes {
    fenced_by?: string;
    why: string[];
    nodes: { name: string; state: string; heartbeat_age_ms?: number }[];
    fenced?: { name: string; method: string; time: number }[];
}

export interface Space {
    size_bytes: number;
    available_bytes: number;
    free_bytes: number;
}

export interface Devices {
    devices: { device: string; size_bytes: number }[];
}

export interface VolumeMap {
    size_bytes: number;
    used_bytes: number;
    shared_bytes: number;
    free_bytes: number;
    regions: { offset_bytes: number; size_bytes: number; used_bytes: number; shared_bytes: number; lun: number }[];
}

export interface Holder {
    file: string | null;
    inode: number;
    node: string;
    how: string;
    vm: string | null;
}

export interface FileEntry {
    name: string;
    type: "file" | "directory" | "link" | "other";
    size_bytes: number;
    allocated_bytes: number;
    modified_ms: number;
}

export interface Listing {
    path: string;
    entries: FileEntry[];
    truncated: boolean;
}

export interface Rate {
    requests_per_s: number;
    bytes_per_s: number;
    latency_us: number | null;
    latency_p99_us: number | null;
}

export interface History {
    nodes: {
        node: string;
        problem: string | null;
        history?: { time_ms: number; luns: { index: number; read: Rate; write: Rate }[] }[] | null;
    }[];
}

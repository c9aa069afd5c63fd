// SPDX-License-Identifier: Apache-2.0
// The members of schemas/protection.json that the console uses. Times are seconds since 1970.

export interface Place {
    name: string;
    kind: "backup" | "restic" | "datastore" | "vmfs" | "site";
    address: string;
    path: string;
    hosts?: string[];
    user?: string | null;
    ssh_config?: string | null;
}

export interface BackupJobVm {
    id?: string | null;
    directory: string;
    named: boolean;
    missing: boolean;
    series: string;
    last_success: number | null;
    last_duration_ms?: number | null;
    last_bytes?: number | null;
    good_backups?: number | null;
    damaged_backups?: number | null;
    error: string | null;
}

export interface BackupExclusion {
    vm_id: string;
    directory: string;
    missing: boolean;
    disk_id?: string;
    file?: string;
}

export interface BackupJob {
    name: string;
    place: string;
    enabled: boolean;
    interval_seconds: number;
    offset_seconds: number | null;
    keep: number;
    keep_daily: number;
    keep_weekly: number;
    keep_monthly: number;
    compress: boolean;
    excluded_vms: BackupExclusion[];
    excluded_disks: BackupExclusion[];
    full_every: number;
    verify: boolean;
    state: string;
    last_success: number | null;
    next_run: number | null;
    node: string | null;
    revision?: string;
    all?: boolean;
    tags?: string[];
    folders?: string[];
    error?: string | null;
    vms: BackupJobVm[];
}

export interface BackupSeries {
    id: string;
    vm: string;
    directory: string;
    job: string;
    count: number;
    good_count: number;
    bytes: number;
    newest: number | null;
    problem: string | null;
}

export interface Catalog {
    /** 0 if it is not known. */
    size_bytes: number;
    available_bytes: number;
    series: BackupSeries[];
}

export interface Backup {
    id: string;
    time: number;
    full: boolean;
    bytes: number;
    excluded?: string | null;
    crash_consistent: boolean;
    verified: number | null;
    problem: string | null;
}

export interface GuestFile {
    name: string;
    type: "filesystem" | "directory" | "file" | "link" | "other";
    size_bytes: number;
    format?: string | null;
    label?: string | null;
    modified?: number;
    target?: string | null;
}

export interface GuestListing {
    warning: string | null;
    entries: GuestFile[];
}

export interface Schedule {
    directory: string;
    vm_id?: string | null;
    name: string;
    interval_seconds: number;
    keep: number;
    state: string;
    last_success: number;
    message: string;
    snapshots: string[];
}

export interface Replication {
    directory: string;
    id?: string;
    role: string;
    target?: string;
    interval_seconds?: number;
    keep?: number;
    bandwidth?: number;
    age_seconds?: number;
    error?: string;
    handover?: string;
}

export type Side = "protected" | "recovery";

export interface Plan {
    name: string;
    site: Side;
    vm_count: number;
    directory_count: number;
    test: string | null;
}

export interface PlanCopy extends Replication {
    name: string;
    group: string;
    node?: string | null;
    conflict?: string;
    changes?: { bytes: number; file_count: number };
}

export interface PlanStatus extends Plan, Record<Side, PlanCopy[] | null> {
    diverged: boolean;
    problem: string | null;
}

export interface PlanSite {
    hosts: string[];
    volume: string;
    user?: string;
    ssh_config?: string;
}

export interface PlanFile extends Record<Side, PlanSite> {
    interval?: string | number;
    groups: { name?: string; vms?: string[]; directories?: string[]; delay?: string | number }[];
    networks?: { protected: string; recovery: string }[];
}

export interface Quota {
    kind: "user" | "group" | "project";
    id: number;
    name: string;
    bytes: number;
    bytes_soft: number;
    bytes_hard: number;
    bytes_until_s: number;
    inodes: number;
    inodes_soft: number;
    inodes_hard: number;
}

// SPDX-License-Identifier: Apache-2.0
// The replies of the routes in routes_monitor.c and routes_alerts.c.
import type { Task } from "../../api/types";

export type Series =
    | "cpu_percent"
    | "memory_bytes"
    | "memory_size_bytes"
    | "disk_read_bytes_per_s"
    | "disk_write_bytes_per_s"
    | "network_receive_bytes_per_s"
    | "network_send_bytes_per_s";

export interface LoadHistory extends Record<Series, (number | null)[]> {
    step_s: number;
    problems: string[];
    times: number[];
}

export interface LogLine {
    time_ms: number | null;
    source: string | null;
    level: "info" | "warning" | "error" | null;
    text: string;
}

export interface Log {
    host: string | null;
    lines: LogLine[];
}

export interface ClusterTask extends Omit<Task, "state" | "result"> {
    node: string;
    state: Task["state"] | "interrupted";
}

export interface ClusterTasks {
    tasks: ClusterTask[];
    problems: string[];
}

export interface Destination {
    name: string;
    type: "mail" | "webhook" | "teams" | "pagerduty" | "apprise";
    level: "info" | "warning" | "error";
    verify: boolean;
    to: string[] | null;
    from: string | null;
    server: string;
    security: string | null;
    user: string | null;
    ehlo: string | null;
    proxy: string | null;
    has_proxy_login: boolean;
    waiting: number;
    sent_ms: number | null;
    error: string | null;
}

export interface Alerts {
    sender: string | null;
    destinations: Destination[];
}

export interface Condition {
    kind: string;
    level: "note" | "warning" | "error";
    message: string;
    detail?: string | null;
    remedy: string | null;
    check: string | null;
    hosts: string[] | null;
    vm_id: string | null;
}

export interface ClusterHealth {
    state: "ok" | "warning" | "error" | "unknown";
    age_ms: number;
    host: string;
    passed?: Record<string, string> | null;
    conditions: Condition[];
}

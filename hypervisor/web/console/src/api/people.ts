// SPDX-License-Identifier: Apache-2.0
// Users and permissions. The console only dims what a user may not do; the server decides.
import type { Role, Session } from "./types";

export const ROLES: Role[] = ["viewer", "operator", "administrator"];

/** Without a folder and a tag it is for the whole cluster. */
export interface Permission {
    role: Role;
    folder: string | null;
    tag: string | null;
}

export interface User {
    name: string;
    stored: boolean;
    disabled: boolean;
    totp: boolean;
    group_role: Role | null;
    groups?: Group[];
    permissions: Permission[];
}

export interface Group {
    name: string;
    known: boolean;
    permissions: Permission[];
}

export interface Policy {
    second_factor: "required" | "optional";
}

export interface Certificate {
    source: "self-signed" | "installed" | "option";
    subject: string;
    issuer: string;
    names: string[];
    expires_ms: number;
    fingerprint: string;
    warnings: string[];
}

export interface TotpKey {
    key: string;
    qr_rows: string[];
}

export interface Labels {
    folder?: string | null;
    tags?: string[];
}

/** Where a role is needed: on a VM or a task, or on any VM. Undefined stands for the whole cluster. */
export type Place = Labels | "any";

export function isWithin(folder: string, top: string): boolean {
    return `${folder}/`.startsWith(`${top}/`);
}

function covers({ folder, tag }: Permission, place: Place): boolean {
    if (place === "any") return true;
    return folder !== null ? isWithin(place.folder ?? "", folder) : (place.tags ?? []).includes(tag ?? "");
}

export function hasRole({ role: everywhere, permissions = [] }: Session, role: Role, place?: Place): boolean {
    const roles = [everywhere, ...permissions.filter((each) => place && covers(each, place)).map(({ role }) => role)];
    return roles.some((held) => held !== "none" && ROLES.indexOf(held) >= ROLES.indexOf(role));
}

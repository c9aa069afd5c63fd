// SPDX-License-Identifier: Apache-2.0
// Users and permissions. The console only dims what a user may not do; the server decides.
import type { Permission, Role, Session, Task } from "./types";

export type { Certificate, Group, Permission, Policy, TotpKey, User } from "./types";

export const ROLES: Role[] = ["viewer", "operator", "administrator"];

export type Labels = Pick<Task, "folder" | "tags">;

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

// SPDX-License-Identifier: Apache-2.0
// useInventory(): one page of the VMs, which the server filters, sorts and counts.
import { useRef } from "preact/hooks";

import { type Query, useQuery } from "./query";
import { useStore } from "./store";
import type { Inventory } from "./types";

/** Empty and absent members do not filter. */
export interface VmFilter {
    search?: string;
    status?: string;
    host?: string;
    /** With the folders below it. "/": the VMs that are in none. */
    folder?: string;
    /** Separated by commas; a VM must have all. */
    tag?: string;
    template?: "true" | "false" | "";
    troubled?: boolean;
}

export type VmSortKey = "name" | "status" | "host" | "folder" | "cpu" | "vcpus" | "memory" | "disks";

export interface VmPaging {
    sort?: VmSortKey;
    descending?: boolean;
    offset?: number;
    /** At most 1000. */
    limit: number;
}

/** Names the VM in a route, a link or a selection. Unlike its name and its directory, the ID never means another VM. */
export function keyOf({ id, directory }: { id?: string | null; directory: string }): string {
    return id && !directory.includes("/.") ? id : directory; // no ID finds a hidden directory
}

export function inventoryRoute(wish: VmFilter & VmPaging): string {
    const given = Object.entries(wish).filter(([name, value]) => value || name === "limit");
    return `/inventory?${given.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`).join("&")}`;
}

/**
 * A row changes as soon as the stream has its change; the order and the counts follow with the next reply. Until
 * another page has arrived, the last one stays.
 */
export function useInventory(wish: VmFilter & VmPaging, everyMs = 60000): Query<Inventory> {
    const { vmChanges } = useStore();
    const query = useQuery<Inventory>(inventoryRoute(wish), { everyMs, follows: "inventory" });
    const held = useRef<{ reply?: Inventory; page?: Inventory }>({}).current;
    if (query.data && query.data !== held.reply) held.reply = held.page = query.data;
    if (held.page && vmChanges && vmChanges.version > held.page.version) {
        const changed = new Map(vmChanges.changed.map((vm) => [keyOf(vm), vm]));
        const vms = held.page.vms.map((vm) => changed.get(keyOf(vm)) ?? vm);
        held.page = { ...held.page, version: vmChanges.version, vms };
    }
    return { ...query, data: held.page };
}

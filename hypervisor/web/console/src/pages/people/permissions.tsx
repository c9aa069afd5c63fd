// SPDX-License-Identifier: Apache-2.0
// Giving, showing and revoking the permissions of a user or a group. `route` is that of the user or the group.
import { useState } from "preact/hooks";

import type { Method } from "../../api/client";
import { type Group, type Permission, ROLES, type User } from "../../api/people";
import { type Store, useStore } from "../../api/store";
import { CloseButton } from "../../ui/controls";
import { filled, FormDialog, type Values } from "../../ui/dialog";
import { SelectField, TextField } from "../../ui/fields";
import { capitalized } from "../../ui/format";
import { useKnownLabels } from "../vms/labels";

export function describePermission({ role, folder, tag }: Permission): string {
    const place = folder !== null ? `folder ${folder}` : tag !== null ? `tag ${tag}` : "the cluster";
    return `${capitalized(role)} of ${place}`;
}

export async function change(store: Store, method: Method, route: string, body?: object): Promise<void> {
    await store.request(method, route, { body });
    store.refresh();
}

export function PermissionFields() {
    const [place, setPlace] = useState("folder");
    const { folders, tags } = useKnownLabels();
    const places = [
        ["folder", "The VMs of a folder"],
        ["tag", "The VMs with a tag"],
        ["cluster", "The whole cluster"],
    ] as const;
    return (
        <>
            <SelectField name="role" label="Role" options={ROLES.map((role) => [role, capitalized(role)])} />
            <div onChange={(event) => setPlace((event.target as HTMLSelectElement).value)}>
                <SelectField name="place" label="Applies to" options={places} />
            </div>
            {place === "folder" && (
                <TextField name="folder" label="Folder" hint="With its subfolders." suggestions={folders} isRequired />
            )}
            {place === "tag" && <TextField name="tag" label="Tag" suggestions={tags} isRequired />}
        </>
    );
}

// An empty folder or tag is sent and refused. Left out, it would stand for the whole cluster.
export function grant(store: Store, route: string, { role, folder, tag }: Values): Promise<void> {
    return change(store, "PUT", `${route}/permissions`, { role, folder, tag });
}

export function PermissionChips({ holder, route }: { holder: User | Group; route: string }) {
    const store = useStore();
    const revoking = (permission: Permission) => {
        const query = new URLSearchParams(
            filled({ folder: permission.folder ?? "", tag: permission.tag ?? "" }) as Record<string, string>,
        );
        const revoke = () => change(store, "DELETE", `${route}/permissions?${query.toString()}`);
        return (
            <FormDialog title={`Revoke a permission of ${holder.name}`} verb="Revoke" isDangerous submit={revoke}>
                <p>{describePermission(permission)}. Screens and consoles that depend on it close within seconds.</p>
            </FormDialog>
        );
    };
    return (
        <>
            {" "}
            {holder.permissions.map((permission) => (
                <li key={describePermission(permission)} class="chip">
                    {describePermission(permission)}
                    <CloseButton
                        label={`Revoke ${describePermission(permission)}`}
                        onClick={() => store.show(revoking(permission))}
                    />
                </li>
            ))}
        </>
    );
}

// SPDX-License-Identifier: Apache-2.0
// Giving, showing and revoking the permissions of a user or a group. `route` is that of the user or the group.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";

import type { Method } from "../../api/client";
import { type Group, type Permission, ROLES, type User } from "../../api/people";
import { type Store, useStore } from "../../api/store";
import { CloseButton } from "../../ui/controls";
import { filled, FormDialog, type Submission, type Values } from "../../ui/dialog";
import { SelectField, TextField } from "../../ui/fields";
import { capitalized } from "../../ui/format";
import { useKnownLabels, useLabelWarning } from "../vms/labels";

export function describePermission({ role, folder, tag }: Permission): string {
    const place = folder !== null ? `folder ${folder}` : tag !== null ? `tag ${tag}` : "the cluster";
    return `${capitalized(role)} of ${place}`;
}

export async function change(store: Store, method: Method, route: string, body?: object): Promise<void> {
    await store.request(method, route, { body });
    store.refresh();
}

function PermissionFields() {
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

interface PermissionDialogProps {
    title: string;
    /** The request, to whose body the permission is added. */
    request: (values: Values) => [Method, string, object?];
    /** The permissions that the user or group has. */
    held?: (values: Values) => Permission[] | undefined;
    children?: ComponentChildren;
}

export function PermissionDialog({ title, request, held, children }: PermissionDialogProps) {
    const store = useStore();
    const warnOfLabels = useLabelWarning();
    // An empty folder or tag is sent and refused. Left out, it would stand for the whole cluster.
    function submit({ values }: Submission) {
        const [method, route, body] = request(values);
        return change(store, method, route, { ...body, role: values.role, folder: values.folder, tag: values.tag });
    }
    function warn(values: Values) {
        const textOf = (name: string) => (values.place === name ? String(values[name] ?? "").toLowerCase() : null);
        const [folder, tag] = [textOf("folder"), textOf("tag")];
        const before = held?.(values)?.find((each) => each.folder === folder && each.tag === tag);
        if (before && ROLES.indexOf(before.role) > ROLES.findIndex((role) => role === values.role))
            return `This replaces the higher permission “${describePermission(before)}”.`;
        return warnOfLabels(folder ? [folder] : [], tag ? [tag] : []);
    }
    return (
        <FormDialog title={title} verb="Add" submit={submit} warn={warn}>
            {children}
            <PermissionFields />
        </FormDialog>
    );
}

/** What the user loses who revokes a permission by which they administer the cluster. */
function warnOfLockout(store: Store, holder: User | Group, { role, folder, tag }: Permission): string | false {
    if (!("stored" in holder) || holder.name !== store.session?.user) return false;
    if (holder.permissions.length === 1 && !holder.group_role && !holder.groups)
        return "This is your only permission. You will be locked out.";
    const isKept = holder.group_role === "administrator";
    return role === "administrator" && !folder && !tag && !isKept && "You may no longer be able to manage users.";
}

export function PermissionChips({ holder, route }: { holder: User | Group; route: string }) {
    const store = useStore();
    const revoking = (permission: Permission) => {
        const query = new URLSearchParams(
            filled({ folder: permission.folder ?? "", tag: permission.tag ?? "" }) as Record<string, string>,
        );
        const revoke = () => change(store, "DELETE", `${route}/permissions?${query.toString()}`);
        return (
            <FormDialog
                title={`Revoke a permission of ${holder.name}`}
                verb="Revoke"
                isDangerous
                submit={revoke}
                warn={() => warnOfLockout(store, holder, permission)}
            >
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

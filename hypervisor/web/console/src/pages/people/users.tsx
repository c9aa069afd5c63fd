// SPDX-License-Identifier: Apache-2.0
// The users of the cluster and their permissions, for administrators.
import { type Method, messageOf, path } from "../../api/client";
import type { User } from "../../api/people";
import { useQuery } from "../../api/query";
import { type Store, useStore } from "../../api/store";
import { type Action, Button, Menu } from "../../ui/controls";
import { FormDialog, type Values } from "../../ui/dialog";
import { PasswordField, TextField } from "../../ui/fields";
import { capitalized } from "../../ui/format";
import { Badge, Loaded, PageHead } from "../../ui/layout";
import { type Column, Table } from "../../ui/table";
import { CertificateCard } from "./certificate";
import { GroupsCard } from "./groups";
import { change, PermissionChips, PermissionDialog } from "./permissions";
import { PolicyCard } from "./policy";

function CreateDialog() {
    return (
        <PermissionDialog title="Add a user" request={({ name, password }) => ["POST", "/users", { name, password }]}>
            <p>The user can log in on every host, without an account there.</p>
            <TextField name="name" label="User name" isRequired />
            <PasswordField name="password" label="Password" isNew />
        </PermissionDialog>
    );
}

function GrantDialog({ user }: { user?: string }) {
    const users = useQuery<User[]>("/users").data;
    const nameOf = (values: Values) => user ?? String(values.name);
    return (
        <PermissionDialog
            title={user ? `Add a permission for ${user}` : "Add a permission"}
            request={(values) => ["PUT", path`/users/${nameOf(values)}/permissions`]}
            held={(values) => users?.find(({ name }) => name === nameOf(values))?.permissions}
        >
            {!user && (
                <TextField name="name" label="User" hint="A stored user, or an account of this host." isRequired />
            )}
        </PermissionDialog>
    );
}

function Permissions({ user }: { user: User }) {
    if (!user.group_role && !user.groups && user.permissions.length === 0) return <small>None: cannot log in</small>;
    return (
        <ul class="chips">
            {user.group_role && <li class="chip">{capitalized(user.group_role)} by this host’s groups</li>}
            {user.groups?.map(({ name }) => (
                <li key={name} class="chip">
                    Member of {name}
                </li>
            ))}
            <PermissionChips holder={user} route={path`/users/${user.name}`} />
        </ul>
    );
}

function actionsOf(store: Store, { name, stored, disabled, totp }: User): Action[] {
    const route = path`/users/${name}`;
    const confirmed = (label: string, text: string, method: Method, rest: string): Action => ({
        label,
        run: () =>
            store.show(
                <FormDialog
                    title={`${label}: ${name}`}
                    verb={label}
                    isDangerous
                    submit={() => change(store, method, route + rest)}
                >
                    <p>{text}</p>
                </FormDialog>,
            ),
    });
    const password = (
        <FormDialog
            title={`Set the password of ${name}`}
            verb="Set password"
            submit={({ values }) => change(store, "PUT", `${route}/password`, values)}
        >
            <PasswordField name="password" label="New password" isNew />
        </FormDialog>
    );
    const enable = () =>
        void change(store, "POST", `${route}/enable`).catch((error: unknown) => store.notify(messageOf(error), true));
    const unlessOther = name === store.session?.user && "That is you";
    const removal = stored
        ? confirmed("Delete", "The user is deleted with their permissions and tokens.", "DELETE", "")
        : confirmed(
              "Forget",
              "The account loses its permissions, second factor and tokens. Its groups still count, unless it is disabled.",
              "DELETE",
              "",
          );
    return [
        { label: "Add permission", run: () => store.show(<GrantDialog user={name} />) },
        { label: "Set password", unless: !stored && "The host has the password", run: () => store.show(password) },
        {
            ...confirmed(
                "Reset second factor",
                "The user’s sessions end, and the password alone logs in again.",
                "DELETE",
                "/totp",
            ),
            unless: !totp && "There is none",
        },
        disabled
            ? { label: "Enable", run: enable }
            : {
                  ...confirmed(
                      "Disable",
                      "The user’s sessions end, and their logins and tokens are refused.",
                      "POST",
                      "/disable",
                  ),
                  unless: unlessOther,
              },
        { ...removal, kind: "danger", unless: unlessOther },
    ];
}

export function UsersPage() {
    const store = useStore();
    const users = useQuery<User[]>("/users");
    const columns: Column<User>[] = [
        {
            title: "Name",
            width: "22%",
            cell: ({ name, disabled }) => (
                <span class="badges">
                    <span>{name}</span>
                    {disabled && <Badge tone="warning" text="disabled" />}
                </span>
            ),
        },
        { title: "Kind", width: "130px", cell: ({ stored }) => (stored ? "Stored" : "Host account") },
        {
            title: "Second factor",
            width: "120px",
            cell: ({ totp }) => <Badge tone={totp ? "ok" : undefined} text={totp ? "on" : "off"} />,
        },
        { title: "Permissions", cell: (user) => <Permissions user={user} /> },
        {
            title: "",
            width: "52px",
            cell: (user) => <Menu label={`Actions for ${user.name}`} isCompact actions={actionsOf(store, user)} />,
        },
    ];
    return (
        <>
            <PageHead title="Users">
                <Button
                    label="Add user"
                    kind="primary"
                    icon="plus"
                    role="administrator"
                    run={() => store.show(<CreateDialog />)}
                />
                <Button label="Add permission" role="administrator" run={() => store.show(<GrantDialog />)} />
            </PageHead>
            <div class="card">
                <Loaded query={users}>
                    {(rows) => (
                        <Table
                            label="Users"
                            columns={columns}
                            rows={rows}
                            keyOf={({ name }) => name}
                            empty="No users."
                        />
                    )}
                </Loaded>
            </div>
            <GroupsCard />
            <PolicyCard />
            <CertificateCard />
        </>
    );
}

// SPDX-License-Identifier: Apache-2.0
// The groups of the hosts that have permissions.
import { path } from "../../api/client";
import type { Group } from "../../api/people";
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import { Button } from "../../ui/controls";
import { TextField } from "../../ui/fields";
import { Badge, Card, Loaded } from "../../ui/layout";
import { type Column, Table } from "../../ui/table";
import { PermissionChips, PermissionDialog } from "./permissions";

const COLUMNS: Column<Group>[] = [
    {
        title: "Name",
        width: "22%",
        cell: ({ name, known }) => (
            <span class="badges">
                <span>{name}</span>
                {!known && <Badge tone="warning" text="unknown here" />}
            </span>
        ),
    },
    {
        title: "Permissions",
        cell: (group) => (
            <ul class="chips">
                <PermissionChips holder={group} route={path`/groups/${group.name}`} />
            </ul>
        ),
    },
];

export function GroupsCard() {
    const store = useStore();
    const groups = useQuery<Group[]>("/groups");
    const granting = (
        <PermissionDialog
            title="Add a permission for a group"
            request={({ name }) => ["PUT", path`/groups/${String(name)}/permissions`]}
            held={(values) => groups.data?.find(({ name }) => name === values.name)?.permissions}
        >
            <TextField name="name" label="Group" hint="Of this host, or of its LDAP or Active Directory." isRequired />
        </PermissionDialog>
    );
    return (
        <Card title="Groups" actions={<Button label="Add group permission" run={() => store.show(granting)} />}>
            <Loaded query={groups}>
                {(rows) => (
                    <Table
                        label="Groups"
                        columns={COLUMNS}
                        rows={rows}
                        keyOf={({ name }) => name}
                        empty="No permission names a group."
                    />
                )}
            </Loaded>
        </Card>
    );
}

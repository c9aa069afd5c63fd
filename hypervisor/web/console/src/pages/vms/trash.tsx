// SPDX-License-Identifier: Apache-2.0
// The deleted VMs that can be restored.
import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { DeletedVm } from "../../api/types";
import { Button } from "../../ui/controls";
import { FormDialog } from "../../ui/dialog";
import { TextField } from "../../ui/fields";
import { size, time } from "../../ui/format";
import { Loaded, PageHead } from "../../ui/layout";
import { type Column, Table } from "../../ui/table";

function DeletedVmButtons({ id, name }: DeletedVm) {
    const store = useStore();
    const route = path`/trash/${id}`;
    const restoring = (
        <FormDialog
            title={`Restore ${name}`}
            verb="Restore"
            submit={({ task, values }) => task("POST", `${route}/restore`, { name: values.name })}
        >
            <p>The VM returns to its former folder with its snapshots and settings, and stays off.</p>
            <TextField name="name" label="Name" value={name} isRequired />
        </FormDialog>
    );
    const deleting = (
        <FormDialog
            title={`Delete ${name} for good`}
            verb="Delete"
            isDangerous
            submit={({ task }) => task("DELETE", route)}
        >
            <p>Its disks and snapshots are removed. This cannot be undone.</p>
        </FormDialog>
    );
    return (
        <div class="buttons">
            <Button label="Restore" role="administrator" run={() => store.show(restoring)} />
            <Button label="Delete" role="administrator" run={() => store.show(deleting)} />
        </div>
    );
}

const COLUMNS: Column<DeletedVm>[] = [
    { title: "Name", cell: ({ name }) => name },
    { title: "Directory", class: "wide", cell: ({ directory }) => directory },
    { title: "Size", class: "number wide", cell: ({ allocated_bytes }) => size(allocated_bytes) },
    { title: "Deleted", class: "time", cell: ({ deleted_ms }) => time(deleted_ms) },
    { title: "Kept until", class: "time wide", cell: ({ expires_ms }) => time(expires_ms) },
    { title: "", cell: (vm) => <DeletedVmButtons {...vm} /> },
];

export function TrashPage() {
    const trash = useQuery<DeletedVm[]>("/trash");
    const empty = "The trash is empty. A deleted VM stays here for 7 days, unless its volume needs the space.";
    return (
        <>
            <PageHead title="Trash" />
            <div class="card">
                <Loaded query={trash}>
                    {(rows) => (
                        <Table label="Deleted VMs" columns={COLUMNS} rows={rows} keyOf={({ id }) => id} empty={empty} />
                    )}
                </Loaded>
            </div>
        </>
    );
}

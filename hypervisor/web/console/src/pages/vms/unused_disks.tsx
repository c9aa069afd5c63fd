// SPDX-License-Identifier: Apache-2.0
// The disks that a VM owns but has not attached.
import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { Disk, Vm } from "../../api/types";
import { Button } from "../../ui/controls";
import { FormDialog } from "../../ui/dialog";
import { baseName, size } from "../../ui/format";
import { Card } from "../../ui/layout";
import { Table } from "../../ui/table";
import { routeOf, unlessDeletable } from "./state";

function DiskButtons({ vm, disk: { id, file, outside } }: { vm: Vm; disk: Disk }) {
    const store = useStore();
    const route = routeOf(vm, path`/disks/${id}`);
    const deleting = (
        <FormDialog
            title={`Delete ${baseName(file)}`}
            verb="Delete"
            isDangerous
            submit={({ task }) => task("DELETE", route)}
        >
            <p>{file} is deleted. Snapshots keep their copies of it. This cannot be undone.</p>
        </FormDialog>
    );
    const releasing = (
        <FormDialog
            title={`Release ${baseName(file)}`}
            verb="Release"
            submit={({ task }) => task("POST", `${route}/release`)}
        >
            <p>The file stays, but later snapshots, backups and clones of the VM lack it.</p>
        </FormDialog>
    );
    return (
        <div class="buttons">
            {outside && (
                <Button
                    label="Release"
                    role="operator"
                    unless={unlessDeletable(vm)}
                    run={() => store.show(releasing)}
                />
            )}
            <Button label="Delete" role="administrator" unless={unlessDeletable(vm)} run={() => store.show(deleting)} />
        </div>
    );
}

/** Shows nothing if there are none. */
export function UnusedDisks({ vm }: { vm: Vm }) {
    const disks = useQuery<Disk[]>(routeOf(vm, "/disks"), { needs: vm.directory }).data ?? [];
    const unused = disks.filter(({ attached }) => !attached);
    if (unused.length === 0) return null;
    return (
        <Card title="Unused disks">
            <Table
                label="Unused disks"
                rows={unused}
                keyOf={({ file }) => file}
                empty="No unused disks."
                columns={[
                    { title: "File", cell: ({ file, outside }) => (outside ? file : baseName(file)) },
                    { title: "Size", cell: ({ capacity_bytes }) => size(capacity_bytes ?? undefined) },
                    { title: "", cell: (disk) => <DiskButtons vm={vm} disk={disk} /> },
                ]}
            />
        </Card>
    );
}

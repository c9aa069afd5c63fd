// SPDX-License-Identifier: Apache-2.0
// A VM's snapshots, and backups of them.
import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { Snapshot, Vm } from "../../api/types";
import { Button } from "../../ui/controls";
import { filled, FormDialog } from "../../ui/dialog";
import { CheckField, SelectField, TextField } from "../../ui/fields";
import { time } from "../../ui/format";
import { Card, Loaded } from "../../ui/layout";
import { Table } from "../../ui/table";
import { can, nameOf, routeOf, unlessOff } from "./state";

function SnapshotButtons({ vm, name, earlier }: { vm: Vm; name: string; earlier: Snapshot[] }) {
    const store = useStore();
    const route = routeOf(vm, path`/snapshots/${name}`);
    const volume = store.volumes?.find(({ mount }) => vm.directory.startsWith(`${mount}/`))?.mount ?? "";
    const backingUp = (
        <FormDialog
            title={`Back up ${name}`}
            verb="Back up"
            submit={({ values, task }) => task("POST", `${route}/backup`, filled(values))}
        >
            <div class="full">
                <TextField
                    name="output"
                    label="Backup file"
                    value={`${volume}/${nameOf(vm)}-${name}.backup`}
                    hint="A new file on a volume, ending in .backup. Download it under Storage to keep a copy off the LUN."
                    isRequired
                />
            </div>
            <SelectField
                name="since"
                label="Contents"
                options={[
                    ["", "Everything"],
                    ...earlier.map((other) => [other.name, `Changes since ${other.name}`] as const),
                ]}
            />
        </FormDialog>
    );
    const reverting = (
        <FormDialog
            title={`Revert to ${name}`}
            verb="Revert"
            isDangerous
            submit={({ task }) => task("POST", `${route}/revert`)}
        >
            <p>Everything that {nameOf(vm)} has written since this snapshot is lost.</p>
        </FormDialog>
    );
    const deleting = (
        <FormDialog
            title={`Delete the snapshot ${name}`}
            verb="Delete"
            isDangerous
            submit={({ task }) => task("DELETE", route)}
        >
            <p>You can no longer revert to it. The VM and its other snapshots do not change.</p>
        </FormDialog>
    );
    return (
        <div class="buttons">
            <Button label="Back up" role="operator" run={() => store.show(backingUp)} />
            <Button label="Revert" role="operator" unless={unlessOff(vm)} run={() => store.show(reverting)} />
            <Button label="Delete" role="operator" run={() => store.show(deleting)} />
        </div>
    );
}

export function SnapshotsTab({ vm }: { vm: Vm }) {
    const store = useStore();
    const route = routeOf(vm, "/snapshots");
    const snapshots = useQuery<Snapshot[]>(route, { needs: vm.directory });
    const taking = () => (
        <FormDialog
            title={`Take a snapshot of ${nameOf(vm)}`}
            verb="Take snapshot"
            submit={({ values, task }) => task("POST", route, filled(values))}
        >
            <TextField
                name="name"
                label="Name"
                value={time(Date.now()).replace(" ", "-").replaceAll(":", "")}
                isRequired
            />
            {vm.node && can(vm, "migration") && (
                <CheckField
                    name="memory"
                    label="Include the memory"
                    hint="A revert then continues the guest instead of booting it."
                />
            )}
        </FormDialog>
    );
    return (
        <Card
            title="Snapshots"
            actions={<Button label="Take snapshot" icon="plus" role="operator" run={() => store.show(taking())} />}
        >
            <Loaded query={snapshots}>
                {(rows) => (
                    <Table
                        label="Snapshots"
                        rows={[...rows].sort((a, b) => b.made.localeCompare(a.made))}
                        keyOf={({ name }) => name}
                        empty="No snapshots. A snapshot copies no data, and is what a backup is made from."
                        columns={[
                            { title: "Name", cell: ({ name }) => name },
                            { title: "Taken", class: "time", cell: ({ made }) => time(Date.parse(made)) },
                            { title: "Contents", cell: ({ memory }) => (memory ? "Disks and memory" : "Disks") },
                            {
                                title: "",
                                cell: ({ name, made }) => (
                                    <SnapshotButtons
                                        vm={vm}
                                        name={name}
                                        earlier={rows.filter((other) => other.name !== name && other.made <= made)}
                                    />
                                ),
                            },
                        ]}
                    />
                )}
            </Loaded>
        </Card>
    );
}

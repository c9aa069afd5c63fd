// SPDX-License-Identifier: Apache-2.0
// The limits of a VM's CPU time, disks and NICs.
import { useStore } from "../../api/store";
import type { Vm } from "../../api/types";
import { Button } from "../../ui/controls";
import { FormDialog, type Submission } from "../../ui/dialog";
import { TextField } from "../../ui/fields";
import { Card, Facts } from "../../ui/layout";
import { Fresh, useRevision } from "../../ui/revision";
import { nameOf, routeOf, useCurrent } from "./state";

const LIMITS = [
    ["cpu_limit", "CPU time", "In CPUs of the host, such as 1.5.", " CPUs"],
    ["disk_iops_limit", "Disk requests", "Per second, for each disk.", " per second"],
    ["disk_rate_limit", "Disk rate", "For each disk, such as 200 MiB/s.", ""],
    ["nic_rate_limit", "NIC rate", "For each NIC in each direction, such as 100 Mbit/s.", ""],
] as const;

function LimitsDialog({ vm }: { vm: Vm }) {
    const { if_revision, conflict } = useRevision(vm.revision, useCurrent(vm)?.revision);
    async function submit({ changes, task }: Submission) {
        const limits = Object.entries(changes).map(([name, value]) => [name, value === "" ? "none" : value] as const);
        if (limits.length > 0) await task("PATCH", routeOf(vm), { ...Object.fromEntries(limits), if_revision });
    }
    return (
        <FormDialog title={`Limits of ${nameOf(vm)}`} verb="Save" submit={submit} note={conflict}>
            {LIMITS.map(([name, label, hint]) => (
                <TextField
                    key={name}
                    name={name}
                    label={label}
                    value={vm[name]?.toString()}
                    placeholder="None"
                    hint={hint}
                />
            ))}
        </FormDialog>
    );
}

export function Limits({ vm }: { vm: Vm }) {
    const store = useStore();
    const editing = (
        <Fresh<Vm> route={routeOf(vm)} needs={vm.directory} dialog={(now) => <LimitsDialog vm={now ?? vm} />} />
    );
    return (
        <Card title="Limits" actions={<Button label="Edit limits" role="operator" run={() => store.show(editing)} />}>
            <div class="two-facts">
                <Facts
                    rows={LIMITS.map(([name, label, , unit]) => [label, vm[name] ? `${vm[name]}${unit}` : "None"])}
                />
            </div>
        </Card>
    );
}

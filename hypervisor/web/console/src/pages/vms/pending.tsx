// SPDX-License-Identifier: Apache-2.0
// The changes that wait for a VM's next boot.
import { useStore } from "../../api/store";
import type { Vm } from "../../api/types";
import { Button } from "../../ui/controls";
import { size } from "../../ui/format";
import { Alert, Card } from "../../ui/layout";
import { Table } from "../../ui/table";
import { busesInUse, labelOfBus } from "./devices";
import { routeOf } from "./state";

const LABELS: Partial<Record<string, string>> = {
    memory_bytes: "Memory",
    memory_max_bytes: "Growth limit",
    vcpus: "vCPUs",
    vcpus_max: "Hot-add limit",
    engine: "Engine",
    machine_type: "Machine type",
    cpu: "CPU baseline",
    uefi: "UEFI",
    boot: "Boot order",
    display: "Display",
    clock: "Clock",
    tpm: "TPM 2.0",
    hyperv: "Hyper-V interface",
    nested: "Nested virtualization",
    disk_bus: "Buses of the disks",
    cdrom: "CD-ROM drive",
    second_cdrom: "Second CD-ROM drive",
    command_line: "Kernel command line",
    cloud_init: "cloud-init",
};

/** The VM as it will be after its next boot. */
export function withPending(vm: Vm): Vm {
    const members = Object.entries({ ...vm, ...vm.pending }).filter(([name]) => vm.pending?.[name] !== null);
    return Object.fromEntries(members) as unknown as Vm;
}

function describe(vm: Vm, member: string): string {
    const value = ({ ...vm } as Record<string, unknown>)[member];
    if (member === "disk_bus") return busesInUse(vm).map(labelOfBus).join(", ");
    if (typeof value === "number") return member.endsWith("_bytes") ? size(value) : String(value);
    if (typeof value === "string") return value || "Empty";
    if (typeof value === "boolean") return value ? "Yes" : "No";
    if (value) return "New settings";
    return member.endsWith("cdrom") ? "No drive" : "Default";
}

export function PendingAlert({ vm }: { vm: Vm }) {
    if (!vm.pending) return null;
    return vm.pending_problem ? (
        <Alert tone="warning">This VM has booted without its pending changes: {vm.pending_problem}</Alert>
    ) : (
        <Alert tone="note">Changes are waiting for the next boot of this VM. The tab Hardware lists them.</Alert>
    );
}

export function PendingChanges({ vm }: { vm: Vm }) {
    const store = useStore();
    const withdraw = (name: string) => () => store.perform("PATCH", routeOf(vm), { cancel_pending: [name] });
    if (!vm.pending) return null;
    return (
        <Card title="Pending changes" actions={<Button label="Withdraw all" role="operator" run={withdraw("all")} />}>
            <Table
                label="Pending changes"
                rows={Object.entries(vm.pending)}
                keyOf={([member]) => member}
                empty="None."
                columns={[
                    { title: "Setting", cell: ([member]) => LABELS[member] ?? member.replaceAll("_", "-") },
                    { title: "Now", cell: ([member]) => describe(vm, member) },
                    { title: "After the next boot", cell: ([member]) => describe(withPending(vm), member) },
                    {
                        title: "",
                        cell: ([member]) => (
                            <div class="buttons">
                                <Button label="Withdraw" role="operator" run={withdraw(member)} />
                            </div>
                        ),
                    },
                ]}
            />
        </Card>
    );
}

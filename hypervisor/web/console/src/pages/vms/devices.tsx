// SPDX-License-Identifier: Apache-2.0
// Changing a device that a VM has: a NIC's network and a disk's bus.
import { useState } from "preact/hooks";

import type { Nic, Vm } from "../../api/types";
import { FormDialog, type Submission } from "../../ui/dialog";
import { SelectField } from "../../ui/fields";
import { baseName } from "../../ui/format";
import { BridgeFields } from "./bridges";
import { busesOf, labelOf, nicOf, QEMU_BUSES } from "./hardware_fields";
import { routeOf } from "./state";

export function NetworkDialog({ vm, nic }: { vm: Vm; nic: Nic }) {
    const [network, setNetwork] = useState(nic.tap === "user" ? "user" : "bridge");
    const submit = ({ values, task }: Submission) =>
        task("POST", routeOf(vm, "/nic"), { nic: nic.mac, network: nicOf({ network, ...values }) });
    return (
        <FormDialog title={`Change the network of ${nic.mac}`} verb="Change" submit={submit}>
            <p>
                The NIC keeps its MAC address and its PCI slot.
                {vm.node && " The guest is not told, and may have to renew its IP address."}
            </p>
            {!vm.node && (
                <div onChange={(event) => setNetwork((event.target as HTMLSelectElement).value)}>
                    <SelectField
                        name="network"
                        label="Network"
                        value={network}
                        options={[
                            ["bridge", "Bridge"],
                            ["user", "NAT through the host"],
                        ]}
                    />
                </div>
            )}
            {network === "bridge" && <BridgeFields bridge={nic.bridge} vlan={nic.vlan} />}
        </FormDialog>
    );
}

/** One for each disk. */
export function busesInUse(vm: Vm): string[] {
    const buses = (vm.disk_bus ?? "virtio").split(",");
    return vm.disks.map((_, index) => buses[index] ?? buses.at(-1) ?? "virtio");
}

export function labelOfBus(bus: string): string {
    return labelOf([["virtio", "VirtIO"], ["ahci", "SATA"], ...QEMU_BUSES], bus);
}

export function BusDialog({ vm, file }: { vm: Vm; file: string }) {
    const buses = busesInUse(vm);
    const index = vm.disks.indexOf(file);
    const submit = ({ values, task }: Submission) =>
        task("PATCH", routeOf(vm), {
            disk_bus: buses.map((bus, at) => (at === index ? values.bus : bus)).join(","),
            allow_pending: true,
            if_revision: vm.revision,
        });
    return (
        <FormDialog title={`Change the bus of ${baseName(file)}`} verb="Change" submit={submit}>
            <p>
                The guest needs a driver for the new bus. Without one it cannot boot from this disk.
                {vm.node && " The change waits for its next boot."}
            </p>
            <SelectField name="bus" label="Bus" value={buses[index]} options={busesOf(vm.engine)} />
        </FormDialog>
    );
}

// SPDX-License-Identifier: Apache-2.0
// Choices and fields that the dialogs for new and for existing VMs share.
import { useState } from "preact/hooks";

import type { Values } from "../../ui/dialog";
import { SelectField } from "../../ui/fields";
import { BridgeFields } from "./bridges";

export const FIRMWARES = [
    ["off", "BIOS"],
    ["on", "UEFI"],
    ["secure", "UEFI with Secure Boot"],
] as const;

export const DISPLAYS = [
    ["vga", "VGA"],
    ["none", "None"],
] as const;

export const ENGINES = [
    ["compact", "Compact"],
    ["qemu", "QEMU"],
] as const;

type Choices = readonly (readonly [string, string])[];

const BUSES: Choices = [
    ["virtio", "VirtIO"],
    ["ahci", "SATA (needs no driver)"],
];
export const QEMU_BUSES: Choices = [
    ["virtio-scsi", "VirtIO SCSI"],
    ["pvscsi", "VMware Paravirtual"],
    ["lsi-sas", "LSI Logic SAS"],
    ["lsi", "LSI 53C895A (no live migration)"],
    ["nvme", "NVMe (no live migration)"],
];

const MODELS: Choices = [
    ["virtio", "VirtIO"],
    ["e1000", "Intel e1000 (needs no driver)"],
];
const QEMU_MODELS: Choices = [
    ["e1000e", "Intel e1000e"],
    ["vmxnet3", "VMware vmxnet3"],
];

export function busesOf(engine?: string): Choices {
    return engine === "qemu" ? [...BUSES, ...QEMU_BUSES] : BUSES;
}

export function labelOf(options: Choices, value: string): string {
    return options.find(([candidate]) => candidate === value)?.[1] ?? value;
}

/** Begins the choices with one that sends nothing, and names what the command then chooses, if that is known. */
export function withDefault(options: Choices, chosen?: string | null): Choices {
    return [["", chosen ? `Default: ${labelOf(options, chosen)}` : "Default"], ...options];
}

interface NicProps {
    engine?: string;
    isOptional?: boolean;
    defaultModel?: string | null;
}

export function NicFields({ engine, isOptional, defaultModel }: NicProps) {
    const [network, setNetwork] = useState(isOptional ? "auto" : "bridge");
    const networks = [
        ...(isOptional ? [["auto", "The hosts' bridge, or else NAT"] as const] : []),
        ["bridge", "Bridge"],
        ["user", "NAT through the host"],
        ...(isOptional ? [["", "None"] as const] : []),
    ] as const;
    return (
        <>
            <div onChange={(event) => setNetwork((event.target as HTMLSelectElement).value)}>
                <SelectField name="network" label="Network" options={networks} />
            </div>
            {network === "bridge" && <BridgeFields />}
            {network !== "" && (
                <SelectField
                    name="model"
                    label="NIC model"
                    options={withDefault(engine === "qemu" ? [...MODELS, ...QEMU_MODELS] : MODELS, defaultModel)}
                />
            )}
        </>
    );
}

/** The value of --net for the fields above. */
export function nicOf({ network, bridge, vlan, model }: Values): string | undefined {
    if (!network) return undefined;
    const parts = [
        bridge ? `bridge=${String(bridge)}` : String(network),
        vlan && `vlan=${String(vlan)}`,
        model && `model=${String(model)}`,
    ];
    return parts.filter(Boolean).join(",");
}

// SPDX-License-Identifier: Apache-2.0
// Choices and fields that the dialogs for new and for existing VMs share.
import { useState } from "preact/hooks";

import type { Values } from "../../ui/dialog";
import { SelectField, TextField } from "../../ui/fields";

export const FIRMWARES = [
    ["off", "BIOS"],
    ["on", "UEFI"],
    ["secure", "UEFI with Secure Boot"],
] as const;

export const BUSES = [
    ["virtio", "VirtIO"],
    ["ahci", "SATA (needs no driver)"],
] as const;

export function labelOf(options: readonly (readonly [string, string])[], value: string): string {
    return options.find(([candidate]) => candidate === value)?.[1] ?? value;
}

export function NicFields({ isOptional }: { isOptional?: boolean }) {
    const [network, setNetwork] = useState("bridge");
    const networks = [
        ["bridge", "Bridge"],
        ["user", "NAT through the host"],
        ...(isOptional ? [["", "None"] as const] : []),
    ] as const;
    return (
        <>
            <div onChange={(event) => setNetwork((event.target as HTMLSelectElement).value)}>
                <SelectField name="network" label="Network" options={networks} />
            </div>
            {network === "bridge" && <TextField name="bridge" label="Bridge" value="br0" isRequired />}
            {network === "bridge" && <TextField name="vlan" label="VLAN" placeholder="Untagged" isNumber />}
            {network !== "" && (
                <SelectField
                    name="model"
                    label="NIC model"
                    options={[
                        ["virtio", "VirtIO"],
                        ["e1000", "Intel e1000 (needs no driver)"],
                    ]}
                />
            )}
        </>
    );
}

/** The value of --net for the fields above. */
export function nicOf({ network, bridge, vlan, model }: Values): string | undefined {
    if (!network) return undefined;
    const parts = [
        bridge ? `bridge=${String(bridge)}` : "user",
        vlan && `vlan=${String(vlan)}`,
        `model=${String(model)}`,
    ];
    return parts.filter(Boolean).join(",");
}

// SPDX-License-Identifier: Apache-2.0
// The fields of cloud-init, for a new VM and for a clone.
import { filled, type Values } from "../../ui/dialog";
import { TextArea, TextField } from "../../ui/fields";

/** A clone inherits what is left empty, except its host name and its address. */
export function CloudInitFields({ isClone }: { isClone?: boolean }) {
    const inherited = isClone ? "As the original" : undefined;
    return (
        <>
            <TextField name="hostname" label="Host name" placeholder="From the VM's name" />
            <TextField name="user" label="User" placeholder={inherited} />
            <TextField name="ssh_key" label="Public SSH key" placeholder={inherited ?? "ssh-ed25519 …"} />
            <TextField name="ip" label="IP address and prefix" placeholder="DHCP" />
            <TextField name="gateway" label="Gateway" />
            <TextField name="dns" label="DNS servers" placeholder={inherited} />
            <TextArea
                name="user_data"
                label="User data"
                placeholder={inherited}
                hint="A #cloud-config file or a script."
            />
        </>
    );
}

/** The members of a request for those fields. */
export function cloudInitOf({ hostname, user, user_data, ssh_key, ip, gateway, dns }: Values): object {
    const lists = Object.entries(filled({ ssh_key, ip, gateway, dns })).map(
        ([name, value]) => [name, [value]] as const,
    );
    return { ...filled({ hostname, user, user_data }), ...Object.fromEntries(lists) };
}

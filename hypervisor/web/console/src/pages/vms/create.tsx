// SPDX-License-Identifier: Apache-2.0
// The three ways to a new VM: create, import, and restore from a backup.
import { useState } from "preact/hooks";

import { useStore } from "../../api/store";
import { Button } from "../../ui/controls";
import { filled, FormDialog, type Submission, type Values } from "../../ui/dialog";
import { CheckField, FileField, Group, SelectField, TextField } from "../../ui/fields";
import { sizeInput } from "../../ui/format";
import { go } from "../../ui/route";
import { CloudInitFields, cloudInitOf } from "./cloud_init";
import { type Defaults, useDefaults } from "./defaults";
import { busesOf, DISPLAYS, ENGINES, FIRMWARES, NicFields, nicOf, withDefault } from "./hardware_fields";
import { labelChanges, NewLabelFields, ownFolder } from "./labels";

// A bare name is enough if the host has only one volume.
function idOf({ volume, name }: Values): string {
    return volume ? `${String(volume)}/vms/${String(name)}` : String(name);
}

function NameFields() {
    const mounts = (useStore().volumes ?? []).map(({ mount }) => mount);
    return (
        <>
            <TextField name="name" label="Name" isRequired />
            {mounts.length > 1 && <SelectField name="volume" label="Volume" options={mounts} />}
        </>
    );
}

function CommonFields({ defaults: { engine, vcpus, memory_bytes } = {} }: { defaults?: Defaults }) {
    return (
        <>
            <NameFields />
            <SelectField
                name="system"
                label="Guest system"
                options={[
                    ["", "Detect"],
                    ["linux", "Linux or other"],
                    ["windows", "Windows"],
                ]}
            />
            <SelectField
                name="engine"
                label="Engine"
                options={withDefault(ENGINES, engine)}
                hint="QEMU has more kinds of devices."
            />
            <TextField name="vcpus" label="vCPUs" placeholder={vcpus ? `Default: ${vcpus}` : "Default"} isNumber />
            <TextField
                name="memory"
                label="Memory"
                placeholder={memory_bytes ? `Default: ${sizeInput(memory_bytes)}` : "Default"}
            />
        </>
    );
}

// The command gives a VM from a cloud image only a serial console. A user of the console expects a screen.
function BoardFields({ engine, defaults = {}, hasImage }: { engine: string; defaults?: Defaults; hasImage?: boolean }) {
    const display = hasImage ? "vga" : undefined;
    return (
        <Group title="Firmware, disk bus and display">
            <SelectField name="uefi" label="Firmware" options={withDefault(FIRMWARES, defaults.uefi)} />
            <SelectField name="disk_bus" label="Disk bus" options={withDefault(busesOf(engine), defaults.disk_bus)} />
            <SelectField
                key={display}
                name="display"
                label="Display"
                value={display}
                options={withDefault(DISPLAYS, defaults.display)}
            />
            <CheckField name="tpm" label="TPM 2.0" hint="Windows 11 needs it, and Secure Boot." />
        </Group>
    );
}

function commonOptions(values: Values): object {
    const { system, engine, vcpus, memory, uefi, disk_bus, display, tpm } = values;
    const nic = nicOf(values);
    return {
        name: idOf(values),
        ...filled({ os: system, engine, memory, uefi, disk_bus, display, tpm }),
        ...(vcpus && { vcpus: Number(vcpus) }),
        ...(nic && { net: [nic] }),
    };
}

const open = (values: Values) => go("vms", idOf(values));

export function CreateDialog() {
    const [chosen, setChosen] = useState<Values>({});
    const store = useStore();
    const mounts = (store.volumes ?? []).map(({ mount }) => mount);
    // Only what other defaults depend on. The disk and the NIC stand for those of the form.
    const { defaults, engine } = useDefaults({
        name: idOf({ volume: chosen.volume ?? (mounts.length > 1 && mounts[0]), name: "new-vm" }),
        ...{ os: chosen.system, engine: chosen.engine, uefi: chosen.uefi, cdrom: chosen.cdrom, image: chosen.image },
        ...{ disk: "1G", net: "user", folder: ownFolder(store) },
    });
    function submit({ values, task }: Submission) {
        const { disk, image, cdrom, second_cdrom } = values;
        return task("POST", "/vms", {
            ...commonOptions(values),
            ...labelChanges(values),
            ...filled({ cdrom, second_cdrom }),
            ...cloudInitOf(values),
            ...(image ? filled({ image, image_size: disk }) : disk && { disk: [disk] }),
        });
    }
    return (
        <FormDialog title="Create a VM" verb="Create" isWide submit={submit} onDone={open} onChange={setChosen}>
            <CommonFields defaults={defaults} />
            <TextField name="disk" label="Disk size" value="32G" hint="Thin: it takes space as the guest writes." />
            <NicFields engine={engine} isOptional defaultModel={defaults.nic_model} />
            <FileField name="cdrom" label="Installation ISO" placeholder="None" />
            {engine === "qemu" && <FileField name="second_cdrom" label="Driver ISO" placeholder="None" />}
            <NewLabelFields />
            <BoardFields engine={engine} defaults={defaults} hasImage={!!chosen.image} />
            <Group title="Cloud image">
                <FileField
                    name="image"
                    label="Image"
                    hint="A copy of it becomes the first disk, grown to the disk size."
                />
                <CloudInitFields />
            </Group>
        </FormDialog>
    );
}

export function ImportDialog() {
    const store = useStore();
    const [engine, setEngine] = useState("");
    const [diskCount, setDiskCount] = useState(1);
    const names = Array.from({ length: diskCount }, (_, index) => `disk${index}`);
    const openWizard = () => {
        store.show(null);
        go("import");
    };
    const submit = ({ values, task }: Submission) =>
        task("POST", "/vms/import", {
            ...commonOptions(values),
            disk: names.map((name) => values[name]).filter(Boolean),
            ...filled({ boot_disk: values[String(values.boot)], allow_stale: values.allow_stale }),
        });
    return (
        <FormDialog
            title="Import a VM"
            verb="Import"
            isWide
            submit={submit}
            onDone={open}
            onChange={(values) => setEngine(String(values.engine))}
        >
            <div class="full offer">
                <span>From an OVA, a datastore or a VMFS LUN, VMs keep their hardware and addresses.</span>
                <Button label="Import whole VMs" role="operator" run={openWizard} />
            </div>
            <p>
                Or import disks from a volume: VMDK, VHD, VHDX, qcow2, VDI or raw. They are copied and stay as they are.
            </p>
            <CommonFields />
            {names.map((name, index) => (
                <FileField key={name} name={name} label={`Disk ${index + 1}`} isRequired={index === 0} />
            ))}
            <div class="full">
                <Button label="Add a disk" icon="plus" run={() => setDiskCount(diskCount + 1)} />
            </div>
            {diskCount > 1 && (
                <SelectField
                    name="boot"
                    label="Boot disk"
                    options={[["", "Automatic"], ...names.map((name, index) => [name, `Disk ${index + 1}`] as const)]}
                />
            )}
            <div class="full">
                <CheckField
                    name="allow_stale"
                    label="Accept a disk that has newer snapshots"
                    hint="They are left out. A disk that seems to be in use is accepted too."
                />
            </div>
            <NicFields engine={engine} isOptional />
            <BoardFields engine={engine} />
        </FormDialog>
    );
}

export function UnpackDialog() {
    const submit = ({ values, task }: Submission) =>
        task("POST", "/vms/unpack", { name: idOf(values), input: values.input });
    return (
        <FormDialog title="Restore a backup" verb="Restore" submit={submit} onDone={open}>
            <p>A full backup creates a new VM. For an incremental one, name the VM that holds the earlier backup.</p>
            <NameFields />
            <FileField name="input" label="Backup file" isRequired />
        </FormDialog>
    );
}

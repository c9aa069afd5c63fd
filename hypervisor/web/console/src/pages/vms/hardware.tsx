// SPDX-License-Identifier: Apache-2.0
// A VM's settings, disks, NICs and CD-ROM drive.
import { useStore } from "../../api/store";
import type { Nic, Vm } from "../../api/types";
import { Button, Scope } from "../../ui/controls";
import { filled, FormDialog, type Submission } from "../../ui/dialog";
import { CheckField, FileField, SelectField, TextField } from "../../ui/fields";
import { size, sizeInput } from "../../ui/format";
import { Alert, Badge, Card, Empty, Facts } from "../../ui/layout";
import { Fresh, useRevision } from "../../ui/revision";
import { Table } from "../../ui/table";
import { BusDialog, busesInUse, labelOfBus, NetworkDialog } from "./devices";
import { busesOf, DISPLAYS, ENGINES, FIRMWARES, labelOf, NicFields, nicOf } from "./hardware_fields";
import { Limits } from "./limits";
import { PendingChanges, withPending } from "./pending";
import { can, nameOf, routeOf, unlessOff, unlessVm, useCurrent } from "./state";
import { UnusedDisks } from "./unused_disks";

const BOOT_ORDERS = [
    ["disk,cdrom", "Disk, then CD"],
    ["cdrom,disk", "CD, then disk"],
] as const;
const HOST_SHUTDOWNS = [
    ["migrate", "Migrate"],
    ["save", "Save"],
    ["shutdown", "Shut down"],
    ["power-off", "Power off"],
] as const;
const DISK_LOSSES = [
    ["pause", "Pause"],
    ["run", "Keep running"],
    ["stop", "Power off"],
] as const;
const CLOCKS = [
    ["utc", "UTC"],
    ["local", "Local time"],
] as const;
const SHARES = [
    ["500", "Low"],
    ["1000", "Normal"],
    ["2000", "High"],
] as const;
const SIZES = [
    ["memory_max", "memory_max_bytes", "Growth limit", "Memory up to this size is added while the guest runs."],
    ["reserve", "memory_reserved_bytes", "RAM reservation", "The host never takes this much back."],
    ["limit", "memory_limit_bytes", "RAM limit", "The host takes back what exceeds this."],
] as const;
const CPUS = [["default", "Default of the volume"], "host", "x86-64-v2", "x86-64-v3", "x86-64-v4"] as const;

// `lunvm show` leaves out what has its default value.
function withDefaults(vm: Vm) {
    const defaults = {
        engine: "compact",
        uefi: "off",
        display: "none",
        boot: "disk,cdrom",
        cpu: "default",
        clock: "utc",
    };
    return { ...defaults, disk_shares: "1000", on_host_shutdown: "migrate", ...vm };
}

function SettingsDialog({ vm: given }: { vm: Vm }) {
    const vm = withDefaults(withPending(given));
    const { if_revision, conflict } = useRevision(vm.revision, useCurrent(vm)?.revision);
    async function submit({ changes, task }: Submission) {
        const options = Object.entries(changes).map(([name, value]) => {
            if (typeof value === "boolean") return [name, value ? "on" : "off"] as const;
            if (SIZES.some(([field]) => field === name) && value === "") return [name, "none"] as const;
            return [name, name.startsWith("vcpus") || name === "shares" ? Number(value) : value] as const;
        });
        if (options.length > 0)
            await task("PATCH", routeOf(vm), { ...Object.fromEntries(options), allow_pending: true, if_revision });
    }
    return (
        <FormDialog title={`Settings of ${nameOf(vm)}`} verb="Save" isWide submit={submit} note={conflict}>
            {(!!vm.node || vm.status === "saved") && (
                <Alert tone="note">What cannot change while the guest runs waits for its next boot.</Alert>
            )}
            <TextField name="vcpus" label="vCPUs" value={String(vm.vcpus)} isNumber isRequired />
            <TextField name="memory" label="Memory" value={sizeInput(vm.memory_bytes)} isRequired />
            {SIZES.map(([name, member, label, hint]) => (
                <TextField
                    key={name}
                    name={name}
                    label={label}
                    value={vm[member] ? sizeInput(vm[member]) : undefined}
                    placeholder="None"
                    hint={hint}
                />
            ))}
            <TextField
                name="shares"
                label="RAM shares"
                value={vm.memory_shares?.toString()}
                placeholder="One for each MiB"
                hint="Its weight when the host is short of memory."
                isNumber
            />
            <SelectField
                name="engine"
                label="Engine"
                value={vm.engine}
                options={ENGINES}
                hint="Another engine is a new board for the guest."
                isDisabled={vm.status === "saved"}
            />
            {vm.engine === "qemu" && (
                <>
                    <TextField
                        name="machine_type"
                        label="Machine type"
                        value={vm.machine_type}
                        hint="Every host's QEMU must have it."
                        isRequired
                        isDisabled={vm.status === "saved"}
                    />
                    <TextField
                        name="vcpus_max"
                        label="Hot-add limit"
                        value={vm.vcpus_max?.toString()}
                        placeholder="None"
                        hint="The most vCPUs that it can get while it runs."
                        isNumber
                    />
                </>
            )}
            <SelectField name="cpu" label="CPU baseline" value={vm.cpu} options={CPUS} />
            <SelectField name="uefi" label="Firmware" value={vm.uefi} options={FIRMWARES} />
            <SelectField name="boot" label="Boot order" value={vm.boot} options={BOOT_ORDERS} />
            <SelectField name="display" label="Display" value={vm.display} options={DISPLAYS} />
            <SelectField name="clock" label="Clock" value={vm.clock} options={CLOCKS} />
            <SelectField
                name="on_disk_loss"
                label="If a disk is unavailable"
                value={vm.on_disk_loss}
                options={DISK_LOSSES}
            />
            <SelectField
                name="on_host_shutdown"
                label="At host shutdown"
                value={vm.on_host_shutdown}
                options={HOST_SHUTDOWNS}
            />
            <SelectField name="disk_shares" label="Disk shares" value={vm.disk_shares} options={SHARES} />
            <CheckField name="tpm" label="TPM 2.0" isChecked={vm.tpm} />
            <CheckField name="hyperv" label="Hyper-V interface, for Windows" isChecked={vm.hyperv} />
            <CheckField name="nested" label="Nested virtualization" isChecked={vm.nested} />
        </FormDialog>
    );
}

function Settings({ vm: given }: { vm: Vm }) {
    const store = useStore();
    const vm = withDefaults(given);
    const features = [
        vm.tpm && "TPM 2.0",
        vm.hyperv && "Hyper-V interface",
        vm.nested && "nested virtualization",
        vm.passthrough && `pass-through of ${vm.passthrough}`,
    ];
    return (
        <Card
            title="Settings"
            actions={
                <Button
                    label="Edit settings"
                    role="operator"
                    run={() =>
                        store.show(
                            <Fresh<Vm>
                                route={routeOf(vm)}
                                needs={vm.directory}
                                dialog={(now) => <SettingsDialog vm={now ?? vm} />}
                            />,
                        )
                    }
                />
            }
        >
            <div class="two-facts">
                <Facts
                    rows={[
                        ["Engine", [labelOf(ENGINES, vm.engine), vm.machine_type].filter(Boolean).join(", ")],
                        ["vCPUs", vm.vcpus_max ? `${vm.vcpus} of at most ${vm.vcpus_max}` : vm.vcpus],
                        [
                            "Memory",
                            vm.memory_max_bytes
                                ? `${size(vm.memory_bytes)}, can grow to ${size(vm.memory_max_bytes)}`
                                : size(vm.memory_bytes),
                        ],
                        ["CPU baseline", labelOf([CPUS[0]], vm.cpu)],
                        ["Firmware", vm.kernel ? "Direct kernel boot" : labelOf(FIRMWARES, vm.uefi)],
                        ["Boot order", labelOf(BOOT_ORDERS, vm.boot)],
                        ["Display", labelOf(DISPLAYS, vm.display)],
                        ["Clock", labelOf(CLOCKS, vm.clock)],
                        ["Disk unavailable", labelOf(DISK_LOSSES, vm.on_disk_loss)],
                        ["Host shutdown", labelOf(HOST_SHUTDOWNS, vm.on_host_shutdown)],
                        ["Disk shares", labelOf(SHARES, vm.disk_shares)],
                        ["Features", features.filter(Boolean).join(", ")],
                    ]}
                />
            </div>
        </Card>
    );
}

function warnOfSaved(vm: Vm): string | false {
    return vm.status === "saved" && "The VM is saved. With other devices it cannot be restored, but only booted anew.";
}

function DetachDialog({ vm, title, text, device }: { vm: Vm; title: string; text: string; device: object }) {
    return (
        <FormDialog
            title={title}
            verb="Remove"
            isDangerous
            submit={({ values, task }) => task("POST", routeOf(vm, "/detach"), { ...device, ...filled(values) })}
            warn={() => warnOfSaved(vm)}
        >
            <p>{text}</p>
            {vm.node && can(vm, "forced_detach") && (
                <CheckField name="force" label="Do not ask the guest to release it" />
            )}
        </FormDialog>
    );
}

function Disks({ vm }: { vm: Vm }) {
    const store = useStore();
    const buses = busesInUse(vm);
    const rows = vm.disks.map((file, index) => ({
        file,
        bytes: vm.disk_capacity_bytes[index],
        bus: buses[index] ?? "virtio",
    }));
    // The guest has a driver for the bus that it uses. Windows may have none for another.
    const usual = buses[rows.length] ?? buses.at(-1);
    const needsStop = (bus?: string) => !!vm.node && bus === "ahci";
    const choices = busesOf(vm.engine).filter(([bus]) => !needsStop(bus) || (vm.hyperv && bus === usual));
    const attach = ({ values: { file, bytes, disk_bus }, task }: Submission) =>
        task("POST", routeOf(vm, "/attach"), { disk: [file === "" ? bytes : file], disk_bus });
    const adding = (
        <FormDialog title="Add a disk" verb="Add" submit={attach} warn={() => warnOfSaved(vm)}>
            <TextField name="bytes" label="Size" value="32G" />
            <SelectField
                name="disk_bus"
                label="Bus"
                options={choices}
                value={choices.find(([bus]) => bus === usual)?.[0]}
                hint={
                    vm.hyperv && needsStop(usual)
                        ? "SATA needs a stopped VM. For VirtIO, Windows needs the drivers of virtio-win."
                        : undefined
                }
            />
            <FileField name="file" label="Existing image" placeholder="None: create a new thin disk" />
        </FormDialog>
    );
    // A bare name could also mean a disk of that name in another directory.
    const exactly = (file: string) =>
        vm.disks.some((other) => other.endsWith(`/${file}`)) ? `${vm.directory}/${file}` : file;
    const growing = (disk: string) => (
        <FormDialog
            title={`Grow ${disk}`}
            verb="Grow"
            submit={({ values, task }) => task("POST", routeOf(vm, "/resize"), { disk: exactly(disk), ...values })}
        >
            <TextField
                name="size"
                label="New size"
                hint="For example 80G, or +20G. Then grow the partitions in the guest."
                isRequired
            />
        </FormDialog>
    );
    const removing = (file: string) => (
        <DetachDialog
            vm={vm}
            title={`Remove ${file}`}
            text="The guest loses the disk. The VM keeps it as an unused disk."
            device={{ disk: [exactly(file)] }}
        />
    );
    return (
        <Card
            title="Disks"
            actions={<Button label="Add disk" icon="plus" role="operator" run={() => store.show(adding)} />}
        >
            <Table
                label="Disks"
                rows={rows}
                keyOf={({ file }) => file}
                empty="No disks."
                columns={[
                    { title: "File", width: "35%", cell: ({ file }) => file },
                    {
                        title: "Bus",
                        cell: ({ bus }) => labelOfBus(bus),
                    },
                    {
                        title: "Size",
                        cell: ({ bytes }) => (bytes == null ? <Badge tone="error" text="unreadable" /> : size(bytes)),
                    },
                    {
                        title: "",
                        cell: ({ file }) => (
                            <div class="buttons">
                                <Button
                                    label="Change bus"
                                    role="operator"
                                    run={() => store.show(<BusDialog vm={withPending(vm)} file={file} />)}
                                />
                                <Button label="Grow" role="operator" run={() => store.show(growing(file))} />
                                <Button label="Remove" role="operator" run={() => store.show(removing(file))} />
                            </div>
                        ),
                    },
                ]}
            />
        </Card>
    );
}

export function networkOf({ bridge, vlan, tap = "" }: Nic): string {
    if (bridge) return vlan ? `${bridge}, VLAN ${vlan}` : bridge;
    return tap === "user" ? "NAT through the host" : tap;
}

function NicButtons({ vm, nic }: { vm: Vm; nic: Nic }) {
    const { mac, link } = nic;
    const store = useStore();
    const route = routeOf(vm, "/link");
    const disconnecting = (
        <FormDialog
            title={`Disconnect ${mac}`}
            verb="Disconnect"
            isDangerous
            submit={({ task }) => task("POST", route, { nic: mac, state: "down" })}
        >
            <p>The guest loses this network, as if the cable were pulled.</p>
        </FormDialog>
    );
    const removing = (
        <DetachDialog vm={vm} title={`Remove ${mac}`} text="The guest loses the NIC." device={{ net: [mac] }} />
    );
    return (
        <div class="buttons">
            <Button
                label="Change network"
                role="operator"
                unless={!nic.bridge && unlessOff(vm)}
                run={() => store.show(<NetworkDialog vm={vm} nic={nic} />)}
            />
            {link === "down" ? (
                <Button
                    label="Connect"
                    role="operator"
                    run={() => store.perform("POST", route, { nic: mac, state: "up" })}
                />
            ) : (
                <Button label="Disconnect" role="operator" run={() => store.show(disconnecting)} />
            )}
            <Button label="Remove" role="operator" run={() => store.show(removing)} />
        </div>
    );
}

function Nics({ vm }: { vm: Vm }) {
    const store = useStore();
    const adding = (
        <FormDialog
            title="Add a NIC"
            verb="Add"
            submit={({ values, task }) => task("POST", routeOf(vm, "/attach"), { net: [nicOf(values)] })}
            warn={() => warnOfSaved(vm)}
        >
            <NicFields engine={vm.engine} />
        </FormDialog>
    );
    return (
        <Card
            title="NICs"
            actions={<Button label="Add NIC" icon="plus" role="operator" run={() => store.show(adding)} />}
        >
            <Table
                label="NICs"
                rows={vm.cards}
                keyOf={({ mac }) => mac}
                empty="No NICs."
                columns={[
                    { title: "Network", cell: networkOf },
                    { title: "MAC address", cell: ({ mac }) => mac },
                    { title: "Model", cell: ({ model }) => model ?? "VirtIO" },
                    {
                        title: "Link",
                        cell: ({ link }) =>
                            link === "down" ? <Badge text="disconnected" /> : <Badge tone="ok" text="connected" />,
                    },
                    { title: "", cell: (nic) => <NicButtons vm={vm} nic={nic} /> },
                ]}
            />
        </Card>
    );
}

function Cdrom({ vm, second }: { vm: Vm; second?: true }) {
    const store = useStore();
    const route = routeOf(vm, "/cdrom");
    const [member, title] = second
        ? (["second_cdrom", "Second drive for CDs"] as const)
        : (["cdrom", "CD-ROM drive"] as const);
    const medium = vm[member];
    const setDrive = (value: string) => () =>
        store.perform("PATCH", routeOf(vm), { [member]: value, allow_pending: true });
    if (medium === undefined) {
        return (
            <Card
                title={title}
                actions={<Button label="Add drive" icon="plus" role="operator" run={setDrive("empty")} />}
            >
                <Empty>No drive.</Empty>
            </Card>
        );
    }
    const inserting = (
        <FormDialog
            title="Insert a CD"
            verb="Insert"
            submit={({ values, task }) => task("POST", route, { ...filled(values), second })}
        >
            <FileField name="file" label="ISO image" isRequired />
            {vm.node && <CheckField name="force" label="Even if the guest has locked the tray" />}
        </FormDialog>
    );
    const actions = (
        <>
            <Button label="Insert" role="operator" run={() => store.show(inserting)} />
            <Button
                label="Eject"
                role="operator"
                unless={!medium && "The drive is empty"}
                run={() => store.perform("POST", route, { eject: true, second })}
            />
            <Button label="Remove drive" role="operator" run={setDrive("none")} />
        </>
    );
    return (
        <Card title={title} actions={actions}>
            {medium ? <Facts rows={[["Medium", medium]]} /> : <Empty>The drive is empty.</Empty>}
        </Card>
    );
}

export function HardwareTab({ vm }: { vm: Vm }) {
    return (
        <Scope.Provider value={{ on: vm, unless: unlessVm(vm) }}>
            <PendingChanges vm={vm} />
            <Settings vm={vm} />
            <Limits vm={vm} />
            <Disks vm={vm} />
            <UnusedDisks vm={vm} />
            <Nics vm={vm} />
            <Cdrom vm={vm} />
            {vm.engine === "qemu" && vm.cdrom !== undefined && <Cdrom vm={vm} second />}
        </Scope.Provider>
    );
}

// SPDX-License-Identifier: Apache-2.0
// What can be done to a VM as a whole, in the list and on its own page.
import type { ComponentChildren, VNode } from "preact";

import { keyOf } from "../../api/inventory";
import type { Store } from "../../api/store";
import type { VmState } from "../../api/types";
import type { Action, Option } from "../../ui/controls";
import { filled, FormDialog } from "../../ui/dialog";
import { CheckField, Group, SelectField, TextField } from "../../ui/fields";
import { count, directoryName, size } from "../../ui/format";
import { Loaded } from "../../ui/layout";
import { go, link } from "../../ui/route";
import { canTake, useHosts } from "../hosts";
import { AutostartDialog } from "./autostart";
import { CloudInitFields, cloudInitOf } from "./cloud_init";
import { ExportDialog } from "./export";
import { labelChanges, LabelDialog, NewLabelFields } from "./labels";
import { MoveStorageDialog, RelocateDialog } from "./moving";
import {
    can,
    nameOf,
    routeOf,
    unlessAlone,
    unlessDeletable,
    unlessMovable,
    unlessOff,
    unlessRunning,
    unlessVm,
} from "./state";

interface Props {
    vm: VmState;
}

/** The hosts that can take the VM, the one with the most free memory first. */
export function HostOptions({ vm, children }: Partial<Props> & { children: (options: Option[]) => ComponentChildren }) {
    return (
        <Loaded query={useHosts()}>
            {(hosts) => {
                const options = hosts
                    .filter((host) => canTake(host, vm?.directory ?? "") && host.name !== vm?.node)
                    .map((host) => ({
                        ...host,
                        free: Math.max(
                            0,
                            (host.memory_bytes ?? 0) - (host.vm_memory_bytes ?? 0) - (host.standby_memory_bytes ?? 0),
                        ),
                    }))
                    .sort((a, b) => b.free - a.free)
                    .map(
                        ({ name, vms, free }) =>
                            [name, `${name} (${count(vms ?? 0, "VM")}, ${size(free)} free)`] as const,
                    );
                return children(options);
            }}
        </Loaded>
    );
}

export function HostField({ vm }: Partial<Props>) {
    const none = "No other host is online, has the volume and is out of maintenance mode.";
    return (
        <HostOptions vm={vm}>
            {(options) => (
                <SelectField
                    name="host"
                    label="Host"
                    options={options}
                    hint={options.length === 0 ? none : undefined}
                    isRequired
                />
            )}
        </HostOptions>
    );
}

function OnHostDialog({ vm, verb, route }: Props & { verb: string; route: string }) {
    return (
        <FormDialog
            title={`${verb} ${nameOf(vm)}`}
            verb={verb}
            submit={({ values, task }) => task("POST", routeOf(vm, route), values)}
        >
            <HostField vm={vm} />
        </FormDialog>
    );
}

function MigrateDialog({ vm }: Props) {
    return (
        <FormDialog
            title={`Migrate ${nameOf(vm)}`}
            verb="Migrate"
            submit={({ values, task }) => task("POST", routeOf(vm, "/migrate"), filled(values))}
        >
            <p>
                The VM keeps running while its memory is copied from {vm.node}. If you cancel the task, it stays there.
            </p>
            <HostField vm={vm} />
            <Group title="Options">
                <TextField
                    name="bandwidth"
                    label="Bandwidth limit"
                    placeholder="No limit"
                    hint="For example 500M or 5Gbit"
                />
                <SelectField
                    name="if_busy"
                    label="If the guest is too busy"
                    options={[
                        ["", "Cancel the migration"],
                        ["force", "Pause the guest for longer"],
                    ]}
                />
                {can(vm, "compression") && <CheckField name="compress" label="Compress the memory" />}
            </Group>
        </FormDialog>
    );
}

function CloneDialog({ vm }: Props) {
    const directoryOf = (name: unknown) => `${directoryName(vm.directory)}/${String(name)}`;
    return (
        <FormDialog
            title={`Clone ${nameOf(vm)}`}
            verb="Clone"
            submit={({ values, task }) =>
                task("POST", routeOf(vm, "/clone"), {
                    name: directoryOf(values.name),
                    ...labelChanges(values, vm),
                    ...cloudInitOf(values),
                })
            }
            onDone={({ name }) => go("vms", directoryOf(name))}
        >
            <p>
                The clone shares its disk blocks with the original, and gets new MAC addresses.
                {vm.node && " The original is running, so the clone boots as after a power failure."}
            </p>
            <TextField name="name" label="Name of the clone" value={`${nameOf(vm)}-clone`} isName isRequired />
            <NewLabelFields from={vm} />
            <Group title="cloud-init">
                <CloudInitFields isClone />
            </Group>
        </FormDialog>
    );
}

function TemplateDialog({ vm }: Props) {
    return (
        <FormDialog
            title={`Make ${nameOf(vm)} a template`}
            verb="Make a template"
            submit={({ task }) => task("PUT", routeOf(vm, "/template"))}
        >
            <p>A template is cloned, but cannot be started or changed. Only an administrator can make it a VM again.</p>
        </FormDialog>
    );
}

function isOnPageOf(vm: VmState): boolean {
    return `${location.hash}/`.startsWith(`${link("vms", keyOf(vm))}/`);
}

function RenameDialog({ vm }: Props) {
    return (
        <FormDialog
            title={`Rename ${nameOf(vm)}`}
            verb="Rename"
            submit={({ values, task }) => task("POST", routeOf(vm, "/rename"), values)}
            onDone={({ name }) => {
                if (!vm.id && isOnPageOf(vm)) go("vms", `${directoryName(vm.directory)}/${String(name)}`);
            }}
        >
            <TextField name="name" label="New name" value={nameOf(vm)} isRequired />
        </FormDialog>
    );
}

function DeleteDialog({ vm }: Props) {
    return (
        <FormDialog
            title={`Delete ${nameOf(vm)}`}
            verb="Delete"
            isDangerous
            submit={({ task, values }) => task("DELETE", routeOf(vm, values.now ? "?now=true" : ""))}
            onDone={() => {
                if (isOnPageOf(vm)) go("vms");
            }}
        >
            <p>
                Everything in {vm.directory} is deleted, with the disks and snapshots. Where possible, the trash keeps
                it for 7 days, or until its volume is short of space.
            </p>
            <CheckField name="now" label="Free its space at once; this cannot be undone" />
        </FormDialog>
    );
}

/** `main` are the buttons of the VM's page, and `more` its menu. */
export function actionsOf(store: Store, vm: VmState): { main: Action[]; more: Action[] } {
    const direct = (label: string, route: string, body?: object): Action => ({
        label,
        role: "operator",
        on: vm,
        run: () => store.perform("POST", routeOf(vm, route), body),
    });
    const asking = (label: string, dialog: VNode): Action => ({
        label,
        role: "operator",
        on: vm,
        run: () => store.show(dialog),
    });
    const confirmed = (label: string, warning: string, route: string, body?: object): Action =>
        asking(
            label,
            <FormDialog
                title={`${label} ${nameOf(vm)}`}
                verb={label}
                isDangerous
                submit={({ task }) => task("POST", routeOf(vm, route), body)}
            >
                <p>{warning}</p>
            </FormDialog>,
        );
    const loss = "Data that the guest has not written to its disks is lost.";
    const isPaused = vm.status === "paused";
    const clone = asking("Clone", <CloneDialog vm={vm} />);
    const template: Action = vm.template
        ? {
              label: "Make a VM again",
              role: "administrator",
              on: vm,
              run: () => store.perform("DELETE", routeOf(vm, "/template")),
          }
        : {
              ...asking("Make a template", <TemplateDialog vm={vm} />),
              role: store.may("operator") ? "operator" : "administrator",
              unless: unlessOff(vm),
          };
    const protectionRoute = routeOf(vm, "/delete-protection");
    const protection: Action = vm.delete_protection
        ? {
              label: "Allow deletion",
              role: "administrator",
              on: vm,
              run: () => store.perform("DELETE", protectionRoute),
          }
        : {
              label: "Protect from deletion",
              role: "operator",
              on: vm,
              run: () => store.perform("PUT", protectionRoute),
          };
    const always: Action[] = [
        clone,
        asking("Folder and tags", <LabelDialog vm={vm} />),
        { ...asking("Start at boot", <AutostartDialog vm={vm} />), unless: unlessVm(vm) },
        { label: "Snapshots and backups", run: () => go("vms", keyOf(vm), "snapshots") },
        { ...asking("Export as OVA", <ExportDialog vm={vm} />), on: "cluster" },
        { ...asking("Move to another volume", <RelocateDialog vm={vm} />), on: "cluster" },
        { ...asking("Move disks", <MoveStorageDialog vm={vm} />), on: "cluster", unless: unlessVm(vm) },
        template,
        asking("Rename", <RenameDialog vm={vm} />),
        protection,
        {
            ...asking("Delete", <DeleteDialog vm={vm} />),
            role: "administrator",
            kind: "danger",
            unless: unlessDeletable(vm) || unlessOff(vm),
        },
    ];
    if (vm.template) return { main: [{ ...clone, icon: "plus", kind: "primary" }], more: always.slice(1) };
    if (vm.status === "saved") {
        return {
            main: [{ ...direct("Restore", "/restore", { any: true }), icon: "play", kind: "primary" }],
            more: [
                asking("Restore on a host", <OnHostDialog vm={vm} verb="Restore" route="/restore" />),
                confirmed("Boot", `The saved memory is discarded. ${loss}`, "/start", { force: true, any: true }),
                ...always,
            ],
        };
    }
    if (unlessRunning(vm)) {
        return {
            main: [{ ...direct("Start", "/start", { any: true }), icon: "play", kind: "primary" }],
            more: [asking("Start on a host", <OnHostDialog vm={vm} verb="Start" route="/start" />), ...always],
        };
    }
    const shutDown = confirmed("Shut down", "The guest is asked to shut down, as by its power button.", "/stop");
    return {
        main: [
            isPaused
                ? { ...direct("Resume", "/resume"), icon: "play", kind: "primary" }
                : { ...shutDown, icon: "power" },
            { ...asking("Migrate", <MigrateDialog vm={vm} />), icon: "migrate", unless: unlessMovable(vm) },
        ],
        more: [
            ...(isPaused
                ? []
                : [
                      confirmed("Reboot", "The guest is asked to restart its system.", "/reboot"),
                      direct("Pause", "/pause"),
                  ]),
            { ...direct("Save and stop", "/save"), unless: unlessMovable(vm) || unlessAlone(vm) },
            confirmed("Reset", `The VM restarts at once. ${loss}`, "/reset"),
            confirmed("Power off", `The VM stops at once. ${loss}`, "/stop", { force: true }),
            ...always,
        ],
    };
}

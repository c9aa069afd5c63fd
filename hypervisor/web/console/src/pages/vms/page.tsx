// SPDX-License-Identifier: Apache-2.0
// One VM: its actions, its tabs, and the first of these.
import { useLayoutEffect } from "preact/hooks";

import { path } from "../../api/client";
import { keyOf } from "../../api/inventory";
import { type Query, useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { Vm } from "../../api/types";
import { Button, Menu, Scope } from "../../ui/controls";
import { FormDialog } from "../../ui/dialog";
import { TextArea } from "../../ui/fields";
import { baseName, count, size } from "../../ui/format";
import { Alert, Card, Empty, Facts, Loaded, PageHead, Tabs } from "../../ui/layout";
import { Fresh, useRevision } from "../../ui/revision";
import { link, redirect } from "../../ui/route";
import { EventList } from "../events";
import { Addresses } from "../monitor/addresses";
import { GraphsTab } from "../monitor/graphs";
import { VmLogTab } from "../monitor/log";
import { VmProtectionTab } from "../protection/page";
import { actionsOf } from "./actions";
import { describeAutostart } from "./autostart";
import { ScreenTab, SerialTab } from "./consoles";
import { HaTab } from "./ha";
import { HardwareTab, networkOf } from "./hardware";
import { ENGINES, labelOf } from "./hardware_fields";
import { LabelDialog, Tags } from "./labels";
import { PendingAlert } from "./pending";
import { SnapshotsTab } from "./snapshots";
import { diskBytesOf, nameOf, routeOf, StatusBadge, useCurrent } from "./state";
import { ToleranceMark } from "./tolerance";

function NotesDialog({ vm }: { vm: Vm }) {
    const now = useCurrent(vm);
    const theirs = <p class="notes">{now?.notes ? `The notes are now:\n${now.notes}` : "The notes are now empty."}</p>;
    const { if_revision, conflict } = useRevision(vm.notes_revision, now?.notes_revision, theirs);
    return (
        <FormDialog
            title={`Notes of ${nameOf(vm)}`}
            verb="Save"
            submit={({ values, task }) => task("PUT", routeOf(vm, "/notes"), { ...values, if_revision })}
            note={conflict}
        >
            <TextArea name="notes" label="Notes" value={vm.notes} hint="The first line is shown in the list of VMs." />
        </FormDialog>
    );
}

function SummaryTab({ vm }: { vm: Vm }) {
    const store = useStore();
    return (
        <>
            <div class="columns">
                <Card
                    title="Details"
                    actions={
                        <Button
                            label="Edit folder and tags"
                            role="operator"
                            run={() => store.show(<LabelDialog vm={vm} />)}
                        />
                    }
                >
                    <Facts
                        rows={[
                            [
                                "Host",
                                vm.node && store.may("viewer") ? (
                                    <a href={link("hosts", vm.node)}>{vm.node}</a>
                                ) : (
                                    vm.node
                                ),
                            ],
                            ["Standby", vm.standby],
                            ["Folder", vm.folder],
                            ["Tags", !!vm.tags?.length && <Tags tags={vm.tags} />],
                            ["Start at boot", describeAutostart(vm)],
                            ["Deletion", vm.delete_protection && "Protected"],
                            ["Engine", labelOf(ENGINES, vm.engine ?? "compact")],
                            ["vCPUs", vm.vcpus],
                            ["Memory", size(vm.memory_bytes)],
                            ["Storage", `${size(diskBytesOf(vm))} on ${count(vm.disks.length, "disk")}`],
                            ["Networks", vm.cards.map(networkOf).join("; ") || "None"],
                            ["IP addresses", vm.status === "running" && <Addresses vm={vm} />],
                            ["Directory", vm.directory],
                            ["ID", vm.id],
                            ["UUID", vm.uuid],
                        ]}
                    />
                </Card>
                <Card
                    title="Notes"
                    actions={
                        <Button
                            label="Edit notes"
                            role="operator"
                            run={() =>
                                store.show(
                                    <Fresh<Vm>
                                        route={routeOf(vm)}
                                        needs={vm.directory}
                                        dialog={(now) => <NotesDialog vm={now ?? vm} />}
                                    />,
                                )
                            }
                        />
                    }
                >
                    {vm.notes ? <p class="notes">{vm.notes}</p> : <Empty>No notes.</Empty>}
                </Card>
            </div>
            <Card title="Recent events">
                <EventList last={20} vm={nameOf(vm)} vmId={vm.id} />
            </Card>
        </>
    );
}

const TABS = [
    { name: "summary", label: "Summary", Tab: SummaryTab },
    { name: "graphs", label: "Graphs", Tab: GraphsTab },
    { name: "screen", label: "Screen", Tab: ScreenTab },
    { name: "serial", label: "Serial console", Tab: SerialTab },
    { name: "hardware", label: "Hardware", Tab: HardwareTab },
    { name: "snapshots", label: "Snapshots", Tab: SnapshotsTab },
    { name: "protection", label: "Protection", Tab: VmProtectionTab },
    { name: "ha", label: "HA", Tab: HaTab },
    { name: "log", label: "Log", Tab: VmLogTab },
] as const;

/** A link with a name or a directory is replaced by one with the ID, so that the page stays with its VM. */
function useVm(named: string, tab?: string): Query<Vm> {
    const store = useStore();
    const route = path`/vms/${named}`;
    const last = store.replies.get(route) as Vm | undefined;
    const needs = last?.directory ?? (named.startsWith("/") ? named : store.volumes?.[0]?.mount);
    const query = useQuery<Vm>(route, { needs, isFresh: last?.id !== named });
    const vm = query.data;
    const isLeaving = !!vm?.id && !query.error && keyOf(vm) !== named;
    useLayoutEffect(() => {
        if (!isLeaving) return;
        store.replies.delete(route);
        store.replies.set(routeOf(vm), vm);
        redirect("vms", keyOf(vm), ...(tab ? [tab] : []));
    }, [store, route, tab, vm, isLeaving]);
    return isLeaving ? {} : query;
}

/** `id` is the VM's ID, name or directory. */
export function VmPage({ id, tab }: { id: string; tab?: string }) {
    const store = useStore();
    const query = useVm(id, tab);
    const vm = query.data;
    const actions = vm && actionsOf(store, vm);
    const { name: current, Tab } = TABS.find(({ name }) => name === tab) ?? TABS[0];
    return (
        <Scope.Provider value={{ on: vm }}>
            <PageHead
                title={vm ? nameOf(vm) : baseName(id)}
                detail={
                    vm && (
                        <>
                            <StatusBadge vm={vm} />
                            <ToleranceMark vm={vm} />
                        </>
                    )
                }
            >
                {actions?.main.map((action) => (
                    <Button key={action.label} {...action} />
                ))}
                {actions && <Menu label="More" actions={actions.more} />}
            </PageHead>
            {vm?.reason && <Alert tone="warning">{vm.reason}</Alert>}
            {vm && <PendingAlert vm={vm} />}
            {vm?.emulated && (
                <Alert tone="warning">
                    This VM was booted on a host without KVM. Its vCPUs are emulated, so it is slow.
                </Alert>
            )}
            {vm && (
                <Tabs
                    tabs={TABS.map(({ name, label }) => [label, link("vms", id, name)])}
                    current={link("vms", id, current)}
                />
            )}
            <Loaded query={query}>{(data) => <Tab vm={data} />}</Loaded>
        </Scope.Provider>
    );
}

// SPDX-License-Identifier: Apache-2.0
// Hosts, their maintenance mode, load balancing, and the cluster's part of high availability.
import { useState } from "preact/hooks";

import { messageOf, path } from "../api/client";
import { useInventory } from "../api/inventory";
import { type Query, useQuery } from "../api/query";
import { useStore } from "../api/store";
import type { BalancePlan, Ha, Host } from "../api/types";
import { Button } from "../ui/controls";
import { FormDialog } from "../ui/dialog";
import { TextField } from "../ui/fields";
import { count, NONE } from "../ui/format";
import { Alert, Badge, Card, Empty, Facts, Loaded, Meter, PageHead } from "../ui/layout";
import { link } from "../ui/route";
import { type Column, Table } from "../ui/table";

/** The VMs of each host are counted from the inventory, because `lunvm hosts` would read them all. */
export function useHosts(): Query<Host[]> {
    const hosts = useQuery<Host[]>("/hosts?no_vms", { everyMs: 30000, follows: "hosts" });
    const inventory = useInventory({ limit: 0 }).data;
    const withVms = (host: Host): Host => {
        const {
            vms = 0,
            vcpus = 0,
            memory_bytes = 0,
        } = inventory?.counts.hosts.find(({ name }) => name === host.name) ?? {};
        return { ...host, vms, vm_vcpus: vcpus, vm_memory_bytes: memory_bytes };
    };
    return { ...hosts, data: inventory?.complete ? hosts.data?.map(withVms) : hosts.data };
}

/** Whether it can be asked to run a VM whose directory this is. */
export function canTake(host: Host, directory: string): boolean {
    const lacksVolume = host.missing_volumes?.some((mount) => directory.startsWith(`${mount}/`));
    return host.online && (host.listening || host.local) && !host.maintenance && !host.shutting_down && !lacksVolume;
}

export function HostState({ online, maintenance, vms, problem, missing_volumes: missing = [] }: Host) {
    if (!online) return <Badge tone="error" text="offline" />;
    return (
        <>
            {maintenance && <Badge tone="warning" text="maintenance" />}
            {maintenance && !!vms && <small class="line">Unfinished: it still runs {count(vms, "VM")}</small>}
            {!maintenance && missing.length > 0 && <Badge tone="error" text="degraded" />}
            {!maintenance && missing.length === 0 && <Badge tone="ok" text="online" />}
            {missing.length > 0 && <small class="line">Without {missing.join(", ")}</small>}
            {problem && <small class="line">{problem}</small>}
        </>
    );
}

export function MaintenanceButton({ name, maintenance, vms }: Host) {
    const store = useStore();
    const route = path`/hosts/${name}/maintenance`;
    if (maintenance)
        return (
            <>
                {!!vms && <Button label="Move its VMs" role="administrator" run={() => store.perform("POST", route)} />}
                <Button label="Leave maintenance" role="administrator" run={() => store.perform("DELETE", route)} />
            </>
        );
    const dialog = (
        <FormDialog
            title={`Put ${name} into maintenance mode`}
            verb="Enter maintenance"
            submit={({ task }) => task("POST", route)}
        >
            <p>
                All VMs of {name} are live-migrated to the other hosts, and none starts there until it leaves
                maintenance mode. No VM is stopped.
            </p>
        </FormDialog>
    );
    return <Button label="Enter maintenance" role="administrator" run={() => store.show(dialog)} />;
}

export function HostTable({ hosts, hasActions }: { hosts: Host[]; hasActions?: boolean }) {
    const columns: Column<Host>[] = [
        { title: "Host", cell: ({ name }) => <a href={link("hosts", name)}>{name}</a> },
        { title: "State", cell: (host) => <HostState {...host} /> },
        { title: "Address", class: "wide", cell: ({ address }) => address },
        { title: "VMs", class: "number", cell: ({ vms }) => vms ?? NONE },
        {
            title: "vCPUs / CPUs",
            class: "number",
            cell: (host) => (host.cpus ? `${host.vm_vcpus ?? NONE} / ${host.cpus}` : NONE),
        },
        {
            title: "VM memory",
            width: "28%",
            cell: ({ name, memory_bytes: total, vm_memory_bytes: used }) =>
                total && used != null ? <Meter label={`Memory of ${name}`} used={used} total={total} /> : NONE,
        },
    ];
    if (hasActions) columns.push({ title: "", cell: (host) => <MaintenanceButton {...host} /> });
    return (
        <Table label="Hosts" columns={columns} rows={hosts} keyOf={({ name }) => name} empty="No host is configured." />
    );
}

function Plan({ hosts, moves }: BalancePlan) {
    return (
        <>
            <Table
                label="Load"
                rows={hosts}
                keyOf={({ name }) => name}
                empty="No host has reported its load."
                columns={[
                    { title: "Host", cell: ({ name }) => name },
                    { title: "CPU", class: "number", cell: (host) => `${host.cpu_percent}%` },
                    { title: "Memory", class: "number", cell: (host) => `${host.memory_percent}%` },
                    { title: "Disk", class: "number", cell: (host) => `${host.disk_percent}%` },
                ]}
            />
            <Table
                label="Proposed migrations"
                rows={moves}
                keyOf={({ directory }) => directory}
                empty="No migration is proposed. Only a host that is at least half loaded gives VMs away."
                columns={[
                    { title: "VM", cell: ({ vm, directory }) => <a href={link("vms", directory)}>{vm}</a> },
                    { title: "From", cell: ({ from }) => from },
                    { title: "To", cell: ({ to }) => to },
                    { title: "Reason", cell: ({ reason }) => reason },
                ]}
            />
        </>
    );
}

function Balancing() {
    const store = useStore();
    const [state, setState] = useState<{ isBusy?: boolean; error?: string | null; plan?: BalancePlan }>({});
    const [includesRecent, setIncludesRecent] = useState(false);
    const options = includesRecent ? { include_recent: true } : {};

    function propose() {
        setState({ isBusy: true });
        store.runTask("POST", "/rebalance/proposal", options).then(
            (task) =>
                setState(task.state === "succeeded" ? { plan: task.result as BalancePlan } : { error: task.error }),
            (error: unknown) => setState({ error: messageOf(error) }),
        );
    }

    const confirmation = (
        <FormDialog
            title="Balance the hosts"
            verb="Apply"
            submit={({ task }) => task("POST", "/rebalance", options)}
            onDone={() => setState({})}
        >
            <p>
                The load is measured again, and VMs are live-migrated. If the load has changed, the migrations differ
                from the proposal.
            </p>
        </FormDialog>
    );
    const actions = (
        <>
            <Button
                label="Propose migrations"
                role="operator"
                unless={state.isBusy && "The load is being measured"}
                run={propose}
            />
            <Button
                label="Apply"
                kind="primary"
                role="administrator"
                unless={!state.plan?.moves.length && "No migration is proposed"}
                run={() => store.show(confirmation)}
            />
        </>
    );
    return (
        <Card title="Load balancing" actions={actions}>
            <label class="option">
                <input
                    type="checkbox"
                    checked={includesRecent}
                    disabled={state.isBusy}
                    onChange={() => {
                        setIncludesRecent(!includesRecent);
                        setState({});
                    }}
                />
                Include VMs that started or moved in the last 10 minutes
            </label>
            {state.error && <Alert tone="error">{state.error}</Alert>}
            {state.isBusy && <Empty>Measuring the load…</Empty>}
            {state.plan && <Plan {...state.plan} />}
        </Card>
    );
}

function HighAvailability() {
    const store = useStore();
    const query = useQuery<Ha>("/ha");
    const ha = query.error ? undefined : query.data;
    const enabling = (
        <FormDialog
            title="High availability"
            verb={ha ? "Save" : "Enable"}
            submit={({ values, task }) => task("POST", "/ha/enable", { tolerate: Number(values.tolerate) })}
        >
            <p>Pacemaker restarts the VMs of a failed host on the others. It must be running on all hosts.</p>
            <TextField
                name="tolerate"
                label="Host failures to tolerate"
                hint="A start is refused if the protected VMs would not fit after so many failures. 0 turns this check off."
                value={String(ha?.tolerate ?? 0)}
                isNumber
                isRequired
            />
        </FormDialog>
    );
    const disabling = (
        <FormDialog
            title="Disable high availability"
            verb="Disable"
            isDangerous
            submit={({ task }) => task("POST", "/ha/disable")}
        >
            <p>
                The VMs keep running, but are no longer restarted after a failure. Their HA settings return when it is
                enabled again.
            </p>
        </FormDialog>
    );
    const actions = (
        <>
            <Button label={ha ? "Configure" : "Enable"} role="administrator" run={() => store.show(enabling)} />
            {ha && <Button label="Disable" role="administrator" run={() => store.show(disabling)} />}
        </>
    );
    return (
        <Card title="High availability" actions={actions}>
            {!ha && <Empty>{query.error ?? "Loading…"}</Empty>}
            {ha?.problems.map((problem) => (
                <Alert key={problem} tone="warning">
                    {problem}
                </Alert>
            ))}
            {ha && (
                <Facts
                    rows={[
                        ["Protected", count(ha.vms.filter((vm) => vm.protected).length, "VM")],
                        ["Tolerates now", ha.tolerates_now !== undefined && count(ha.tolerates_now, "host failure")],
                        ["Admission control", ha.tolerate ? count(ha.tolerate, "host failure") : "Off"],
                    ]}
                />
            )}
        </Card>
    );
}

export function HostsPage() {
    const hosts = useHosts();
    return (
        <>
            <PageHead title="Hosts" />
            <div class="card">
                <Loaded query={hosts}>{(rows) => <HostTable hosts={rows} hasActions />}</Loaded>
            </div>
            <Balancing />
            <HighAvailability />
        </>
    );
}

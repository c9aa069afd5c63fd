// SPDX-License-Identifier: Apache-2.0
// Recovery plans: their list, and one plan with its copies at both sites, its test and its fail-over.
import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import { type Store, useStore } from "../../api/store";
import type { Outcome, Plan, PlanCopy, PlanFile, PlanStatus, Side, Task } from "../../api/types";
import { type Action, Button, Menu } from "../../ui/controls";
import { CheckField } from "../../ui/fields";
import { capitalized, count, size, time } from "../../ui/format";
import { Alert, Badge, Card, Loaded } from "../../ui/layout";
import { go, link } from "../../ui/route";
import { type Column, Table } from "../../ui/table";
import { confirmed, RegisterHint, usePlaces } from "./parts";
import { PlanDialog } from "./plan_dialog";
import { AgeCell } from "./replication";

function CopyCell({ copy }: { copy?: PlanCopy }) {
    if (!copy) return <Badge text="Unknown" />;
    if (copy.role === "replica") {
        return (
            <>
                Replica <AgeCell copy={copy} />
            </>
        );
    }
    const changes =
        copy.changes && `Has changed ${size(copy.changes.bytes)} in ${count(copy.changes.file_count, "file")}`;
    return (
        <>
            {copy.role === "none" ? "No copy" : capitalized(copy.role)}
            {copy.node && `, running on ${copy.node}`}
            {(changes ?? copy.error) && <small class="detail">{changes ?? copy.error}</small>}
            {copy.conflict && <Alert tone="warning">{copy.conflict}</Alert>}
        </>
    );
}

/** The first two are buttons. */
function actionsOf(store: Store, status: PlanStatus): Action[] {
    const { name, site } = status;
    const post = (label: string, step: string, isDangerous = false) =>
        ({
            label,
            title: `${label}: ${name}`,
            method: "POST",
            route: path`/plans/${name}/` + step,
            isDangerous,
        }) as const;
    const [move, step] = site === "recovery" ? ["Fail over", "failover"] : ["Fail back", "failback"];
    const copies = status[site] ?? [];
    const unlessReplica = !copies.some(({ role }) => role === "replica") && "This site has no replicas";
    const unlessPrimary = !copies.some(({ role }) => role === "primary") && "The VMs are at the other site";
    const direct = (label: string, to: string, unless: string | false, body?: object): Action => ({
        ...{ label, role: "administrator", unless },
        run: () => store.perform("POST", post(label, to).route, body),
    });
    const test = confirmed(
        store,
        post("Test", "test"),
        <>
            <p>Clones of the replicas start on isolated networks. Replication and the production VMs continue.</p>
            <CheckField name="keep" label="Leave the clones running" />
        </>,
    );
    // It stays available when all is here, because an interrupted move is completed by repeating it.
    const moving = confirmed(
        store,
        post(move, step, true),
        <>
            <p>The VMs shut down at the other site, their last changes are sent, and they start here.</p>
            <CheckField
                name="force"
                label="The other site is lost"
                hint="The newest replicas start. Later changes are lost, and the VMs may still run there."
            />
        </>,
    );
    const stopping = confirmed(
        store,
        post("Stop the VMs", "stop", true),
        <>
            <p>The plan's VMs at this site shut down, from the last group to the first.</p>
            <CheckField name="force" label="Power them off" />
        </>,
    );
    const overwriting = confirmed(
        store,
        { ...post("Keep this site's data", "sync", true), body: { overwrite: true } },
        <p>The other site's copies are replaced, and kept there as snapshots. Stop its VMs first.</p>,
    );
    const deletion = confirmed(
        store,
        {
            ...{ label: "Delete", title: `Delete the plan ${name}`, method: "DELETE", isDangerous: true },
            route: path`/plans/${name}` + (status.problem ? "?local" : ""),
            onDone: () => go("protection", "plans"),
        },
        <p>The plan is deleted at {status.problem ? "this site only" : "both sites"}. Replication continues.</p>,
    );
    return [
        { ...test, unless: unlessReplica },
        moving,
        direct("Check a planned move", step, unlessReplica, { dry_run: true }),
        direct("Clean up the test", "cleanup", !status.test && "No test is running"),
        direct("Replicate now", "sync", unlessPrimary),
        direct("Start the VMs", "start", unlessPrimary),
        { ...stopping, unless: unlessPrimary },
        ...(status.diverged ? [overwriting] : []),
        deletion,
    ];
}

// What the last command through this host has said: the steps of a test or a fail-over.
function LastStep({ task }: { task: Task }) {
    const { notes = [] } = (task.result ?? {}) as Partial<Outcome>;
    return (
        <Card title={`${task.title}, ${time(task.started_ms)}`}>
            {task.error && <Alert tone="error">{task.error}</Alert>}
            <p class="notes">{notes.join("\n") || capitalized(task.state)}</p>
        </Card>
    );
}

function PlanDetails({ name }: { name: string }) {
    const store = useStore();
    const route = path`/plans/${name}`;
    // A site that is lost takes long to not answer, and that is when this page is needed.
    const local = useQuery<PlanStatus>(`${route}/status?local`);
    const both = useQuery<PlanStatus>(`${route}/status`, { everyMs: 15000 });
    const file = useQuery<PlanFile>(route, { everyMs: 60000 }).data;
    const sites = usePlaces("site").data ?? [];
    const [last] = [...store.tasks.values()]
        .filter(({ operation, title }) => /^(testPlan|fail(Over|Back))$/.test(operation) && title.endsWith(` ${name}`))
        .sort((a, b) => b.started_ms - a.started_ms);

    function details(here: PlanStatus) {
        const problem = both.error ?? both.data?.problem ?? null;
        const status = { ...here, ...(!both.error && both.data), test: here.test, problem };
        const [test, move, ...more] = actionsOf(store, status);
        const editing: Action = {
            ...{ label: "Edit", role: "administrator", unless: !file && "The plan is being loaded" },
            run: () => store.show(<PlanDialog name={name} file={file} sites={sites} />),
        };
        const column = (side: Side): Column<PlanCopy> => ({
            title: side === status.site ? "This site" : "Other site",
            cell: (member) => <CopyCell copy={status[side]?.find((copy) => copy.name === member.name)} />,
        });
        const buttons = [test, move].map((action) => action && <Button key={action.label} {...action} />);
        return (
            <Card
                title={`Plan ${name}, at the ${status.site} site`}
                actions={[buttons, <Menu key="more" label="More" actions={[editing, ...more]} />]}
            >
                {problem && <Alert tone="warning">{problem}</Alert>}
                {status.diverged && (
                    <Alert tone="error">
                        Both sites have primary copies, so nothing is replicated. Stop the VMs at one site, and choose
                        “Keep this site's data” at the other.
                    </Alert>
                )}
                {status.test && <Alert tone="note">The clones of a test are in {status.test}.</Alert>}
                <Table
                    label="Members"
                    rows={here[here.site] ?? []}
                    keyOf={(member) => member.name}
                    empty="The plan has no members."
                    columns={[
                        { title: "Member", cell: (member) => member.name },
                        { title: "Group", cell: (member) => member.group },
                        column("protected"),
                        column("recovery"),
                    ]}
                />
            </Card>
        );
    }

    return (
        <>
            <Loaded query={local}>{details}</Loaded>
            {last && last.state !== "running" && <LastStep task={last} />}
        </>
    );
}

function PlanList() {
    const store = useStore();
    const plans = useQuery<Plan[]>("/plans");
    const sites = usePlaces("site").data;
    const lacksSites = (sites?.length ?? 0) < 2;
    const columns: Column<Plan>[] = [
        { title: "Plan", cell: ({ name }) => <a href={link("protection", "plans", name)}>{name}</a> },
        { title: "This site is", cell: ({ site }) => (site === "protected" ? "Protected" : "The recovery site") },
        { title: "VMs", class: "number", cell: (plan) => plan.vm_count },
        { title: "Test", cell: ({ test }) => test && <Badge tone="note" text="Running" /> },
    ];
    const creating = (
        <Button
            label="Create plan"
            icon="plus"
            role="administrator"
            unless={lacksSites && "Both sites must be registered"}
            run={() => store.show(<PlanDialog sites={sites ?? []} />)}
        />
    );
    const empty = "No plans. A plan moves VMs to another site, in order and onto the right networks.";
    return (
        <Card title="Recovery plans" actions={creating}>
            <Loaded query={plans}>
                {(rows) =>
                    rows.length === 0 && sites && lacksSites ? (
                        <RegisterHint command="NAME --site HOST[,HOST...]:/VOLUME">
                            A plan moves VMs between two sites. Register both of them as root, this one too:
                        </RegisterHint>
                    ) : (
                        <Table label="Plans" columns={columns} rows={rows} keyOf={({ name }) => name} empty={empty} />
                    )
                }
            </Loaded>
        </Card>
    );
}

export function PlansTab({ first: name }: { first?: string }) {
    return name === undefined ? <PlanList /> : <PlanDetails key={name} name={name} />;
}

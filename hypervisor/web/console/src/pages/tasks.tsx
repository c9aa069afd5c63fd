// SPDX-License-Identifier: Apache-2.0
// The tasks of all hosts. The store knows those of this host sooner, and also while the volume is away.
import { useState } from "preact/hooks";

import { withWizardTerms } from "../api/import_advice";
import { useQuery } from "../api/query";
import { type Store, useStore } from "../api/store";
import type { ClusterTask, ClusterTasks } from "../api/types";
import { Button, Filter, Search } from "../ui/controls";
import { duration, matches, NONE, time } from "../ui/format";
import { Alert, Badge, PageHead, ProgressBar, Warnings } from "../ui/layout";
import { type Column, Table } from "../ui/table";

const PAGE_TASKS = 100;
const TONES = {
    running: "note",
    succeeded: "ok",
    failed: "error",
    interrupted: "error",
    cancelled: undefined,
} as const;
const SELECTIONS: Record<string, (task: ClusterTask) => boolean> = {
    running: ({ state }) => state === "running",
    troubled: ({ state, warnings }) => TONES[state] === "error" || warnings.length > 0,
};

function allTasks(store: Store, listed: ClusterTask[]): ClusterTask[] {
    const tasks = new Map(listed.map((task) => [task.id, withWizardTerms(task)]));
    for (const own of store.tasks.values()) {
        const state = tasks.get(own.id)?.state ?? "running";
        if (state === "running") tasks.set(own.id, { warnings: [], ...own });
    }
    return [...tasks.values()].sort((a, b) => b.started_ms - a.started_ms);
}

function CancelButton({ id, role, node, folder, tags }: ClusterTask) {
    const store = useStore();
    const own = store.tasks.get(id);
    return (
        <Button
            label="Cancel"
            role={role}
            on={{ folder, tags }}
            unless={!own && `Only the console of ${node} can cancel it`}
            run={() => own && store.cancelTask(own)}
        />
    );
}

const COLUMNS: Column<ClusterTask>[] = [
    {
        title: "Task",
        width: "38%",
        cell: (task) => (
            <>
                {task.title}
                {TONES[task.state] === "error" && <small class="line">{task.error}</small>}
                <Warnings task={task} />
                {task.state === "running" && <ProgressBar label={task.title} progress={task.progress} />}
            </>
        ),
    },
    {
        title: "State",
        cell: ({ state, warnings }) =>
            state === "succeeded" && warnings.length > 0 ? (
                <Badge tone="warning" text="with warnings" />
            ) : (
                <Badge tone={TONES[state]} text={state} />
            ),
    },
    { title: "User", cell: ({ user }) => user },
    { title: "Host", cell: ({ node }) => node },
    { title: "Started", class: "time", cell: (task) => time(task.started_ms) },
    {
        title: "Duration",
        class: "number wide",
        cell: (task) => (task.ended_ms ? duration(task.ended_ms - task.started_ms) : NONE),
    },
    { title: "", cell: (task) => task.state === "running" && task.cancellable && <CancelButton {...task} /> },
];

export function TasksPage() {
    const store = useStore();
    const [search, setSearch] = useState("");
    const [selection, setSelection] = useState("");
    const [shownCount, setShownCount] = useState(PAGE_TASKS);
    const { data, error } = useQuery<ClusterTasks>("/cluster-tasks", { everyMs: 4000 });
    const all = allTasks(store, data?.tasks ?? []);
    const found = all
        .filter(SELECTIONS[selection] ?? (() => true))
        .filter((task) => matches(search, task.title, task.user, task.node, task.error));
    const empty = all.length ? "No task matches." : data || error ? "No task has been started yet." : "Loading…";
    return (
        <>
            <PageHead title="Tasks" />
            <div class="toolbar">
                <Search label="Search tasks" value={search} onChange={setSearch} />
                <Filter
                    label="Show"
                    value={selection}
                    onChange={setSelection}
                    options={[
                        ["", "All tasks"],
                        ["running", "Those that run"],
                        ["troubled", "Those with problems"],
                    ]}
                />
            </div>
            {(error ? [`Only the tasks of this host are current: ${error}`] : data?.problems)?.map((problem) => (
                <Alert key={problem} tone="warning">
                    {problem}
                </Alert>
            ))}
            <div class="card">
                <Table
                    label="Tasks"
                    columns={COLUMNS}
                    rows={found.slice(0, shownCount)}
                    keyOf={({ id }) => id}
                    empty={empty}
                />
            </div>
            <div class="buttons">
                {found.length > shownCount && (
                    <Button label="Show older tasks" run={() => setShownCount(shownCount + PAGE_TASKS)} />
                )}
            </div>
        </>
    );
}

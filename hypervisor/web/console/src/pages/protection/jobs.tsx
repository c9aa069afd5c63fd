// SPDX-License-Identifier: Apache-2.0
// The backup jobs, and the VMs of one.
import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import { type Store, useStore } from "../../api/store";
import type { BackupJob, BackupJobVm, Place } from "../../api/types";
import { type Action, Button, Menu } from "../../ui/controls";
import { baseName, count, duration, NONE, size } from "../../ui/format";
import { Alert, Card, Empty, Facts, Loaded } from "../../ui/layout";
import { go, link } from "../../ui/route";
import { Fresh } from "../../ui/revision";
import { type Column, LongTable, Table } from "../../ui/table";
import { JobDialog, startOf } from "./job_dialog";
import { confirmed, exclusionName, interval, RegisterHint, StateCell, timeOrNever, usePlaces } from "./parts";

export function scheduleOf(job: BackupJob): string {
    return `Every ${interval(job.interval_seconds)}${job.offset_seconds === null ? "" : ` at ${startOf(job)} UTC`}`;
}

export function NoBackupPlace() {
    return (
        <RegisterHint command="NAME --backup DIRECTORY">
            Backups need a place outside the volume. As root, register a file system that the hosts mount, or with
            --restic a repository of restic:
        </RegisterHint>
    );
}

function retentionOf(job: BackupJob): string {
    const periods = Object.entries({ daily: job.keep_daily, weekly: job.keep_weekly, monthly: job.keep_monthly });
    return [
        `the last ${job.keep}`,
        ...periods.filter(([, kept]) => kept > 0).map(([name, kept]) => `${kept} ${name}`),
    ].join(", ");
}

function actionsOf(store: Store, job: BackupJob, places: Place[]): Action[] {
    const route = path`/backup-jobs/${job.name}`;
    const role = "administrator";
    const unless = job.state === "running" && "The job is running";
    const removal = confirmed(
        store,
        {
            ...{ label: "Remove", title: `Remove the job ${job.name}`, method: "DELETE", route, isDangerous: true },
            onDone: () => go("protection", "jobs"),
        },
        <p>Its VMs are no longer backed up. The backups stay in {job.place} until you delete them.</p>,
    );
    const pruning = confirmed(
        store,
        {
            label: "Prune",
            title: `Prune the backups of ${job.name}`,
            method: "POST",
            route: `${route}/prune`,
            isDangerous: true,
        },
        <p>The backups that the job no longer keeps are deleted now. It keeps at least {retentionOf(job)}.</p>,
    );
    return [
        { label: "Run now", role, unless, run: () => store.perform("POST", `${route}/run`) },
        {
            label: "Run with full backups",
            role,
            unless,
            run: () => store.perform("POST", `${route}/run`, { full: true }),
        },
        {
            label: "Edit",
            role,
            run: () =>
                store.show(
                    <Fresh<BackupJob[]>
                        route="/backup-jobs"
                        dialog={(now) => (
                            <JobDialog job={now?.find(({ name }) => name === job.name) ?? job} places={places} />
                        )}
                    />,
                ),
        },
        {
            label: job.enabled ? "Disable" : "Enable",
            role,
            run: () => store.perform("PATCH", route, { enabled: !job.enabled }),
        },
        { ...pruning, unless },
        { ...removal, unless },
    ];
}

function problemOf({ state, error, node }: BackupJob): string | null | undefined {
    if (state === "overdue") return "No host has run it. Is lunvm-listen.service running?";
    return state === "running" ? node && `On ${node}` : error;
}

function figure(
    title: string,
    valueOf: (vm: BackupJobVm) => number | null | undefined,
    show: (value: number) => string,
): Column<BackupJobVm> {
    function cell(vm: BackupJobVm) {
        const value = valueOf(vm);
        return value == null ? NONE : show(value);
    }
    return { title, class: "number wide", width: "10%", sortBy: (vm) => valueOf(vm) ?? -1, cell };
}

function JobDetails({ job, places }: { job: BackupJob; places: Place[] }) {
    const store = useStore();
    const columns: Column<BackupJobVm>[] = [
        {
            title: "VM",
            sortBy: (vm) => baseName(vm.directory),
            cell: (vm) => (
                <>
                    <a href={link("protection", "backups", job.place, vm.series)}>{baseName(vm.directory)}</a>
                    <small class="aside wide" title={vm.problem ?? ""}>
                        {vm.problem}
                    </small>
                </>
            ),
        },
        {
            title: "State",
            width: "108px",
            sortBy: (vm) => vm.state,
            cell: (vm) => <StateCell state={vm.state} />,
        },
        {
            title: "Last backup",
            class: "time wide",
            width: "200px",
            sortBy: (vm) => vm.last_success ?? 0,
            cell: (vm) => timeOrNever(vm.last_success),
        },
        figure("Size", (vm) => vm.last_bytes, size),
        figure("Took", (vm) => vm.last_duration_ms, duration),
        figure("Good", (vm) => vm.good_backups, String),
        figure("Damaged", (vm) => vm.damaged_backups, String),
    ];
    const isRestic = places.some(({ name, kind }) => name === job.place && kind === "restic");
    const choice = [
        job.all && "All VMs",
        job.vms.some((vm) => vm.named) && `${count(job.vms.filter((vm) => vm.named).length, "VM")} by name`,
        ...(job.tags ?? []).map((tag) => `the tag ${tag}`),
        ...(job.folders ?? []).map((folder) => `the folder ${folder}`),
    ];
    return (
        <>
            <Card title={`Job ${job.name}`} actions={<Menu label="Actions" actions={actionsOf(store, job, places)} />}>
                {job.error && <Alert tone="error">{job.error}</Alert>}
                <div class="two-facts">
                    <Facts
                        rows={[
                            ["State", <StateCell state={job.state} detail={!job.error && problemOf(job)} />],
                            ["Backs up", choice.filter(Boolean).join(", ")],
                            [
                                "Leaves out",
                                [...job.excluded_vms, ...job.excluded_disks]
                                    .map((each) => exclusionName(store, each))
                                    .join(", "),
                            ],
                            ["Place", <a href={link("protection", "backups", job.place)}>{job.place}</a>],
                            ["Keeps", `At least ${retentionOf(job)}`],
                            [
                                "Format",
                                isRestic
                                    ? "restic"
                                    : `A full backup every ${count(job.full_every, "run")}${job.compress ? ", compressed" : ""}`,
                            ],
                            ["Schedule", scheduleOf(job)],
                            ["Last success", timeOrNever(job.last_success)],
                            ["Next run", job.next_run && timeOrNever(job.next_run)],
                        ]}
                    />
                </div>
            </Card>
            <LongTable
                label="VMs of the job"
                columns={columns}
                rows={job.vms}
                keyOf={(vm) => vm.series}
                empty="No VM has the job's tags or is in its folders."
            />
        </>
    );
}

export function JobsTab({ first: name }: { first?: string }) {
    const store = useStore();
    const jobs = useQuery<BackupJob[]>("/backup-jobs");
    const places = usePlaces("backup", "restic").data;
    const columns: Column<BackupJob>[] = [
        { title: "Job", width: "16%", cell: (job) => <a href={link("protection", "jobs", job.name)}>{job.name}</a> },
        { title: "VMs", class: "number", cell: (job) => job.vms.length },
        { title: "Place", class: "wide", cell: (job) => job.place },
        { title: "Schedule", cell: scheduleOf },
        { title: "Last success", class: "time", cell: (job) => timeOrNever(job.last_success) },
        { title: "State", cell: (job) => <StateCell state={job.state} detail={problemOf(job)} /> },
        {
            title: "",
            cell: (job) => (
                <Menu label={`Actions for ${job.name}`} isCompact actions={actionsOf(store, job, places ?? [])} />
            ),
        },
    ];
    if (name !== undefined) {
        const job = jobs.data?.find((each) => each.name === name);
        return (
            <Loaded query={jobs}>
                {() => (job ? <JobDetails job={job} places={places ?? []} /> : <Empty>There is no such job.</Empty>)}
            </Loaded>
        );
    }
    const creating = (
        <Button
            label="Create job"
            icon="plus"
            role="administrator"
            unless={!places?.length && "No place for backups is registered"}
            run={() => store.show(<JobDialog places={places ?? []} />)}
        />
    );
    const empty = "No jobs. A job backs VMs up on a schedule, and deletes old backups.";
    return (
        <Card title="Backup jobs" actions={creating}>
            <Loaded query={jobs}>
                {(rows) =>
                    rows.length === 0 && places?.length === 0 ? (
                        <NoBackupPlace />
                    ) : (
                        <Table
                            label="Backup jobs"
                            columns={columns}
                            rows={rows}
                            keyOf={(job) => job.name}
                            empty={empty}
                        />
                    )
                }
            </Loaded>
        </Card>
    );
}

// SPDX-License-Identifier: Apache-2.0
// The section Protection, and the tab of that name on a VM's page.
import { path } from "../../api/client";
import { keyOf } from "../../api/inventory";
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { BackupJob, BackupJobVm, Vm } from "../../api/types";
import { Menu } from "../../ui/controls";
import { Card, Loaded, PageHead, Tabs } from "../../ui/layout";
import { link } from "../../ui/route";
import { type Column, Table } from "../../ui/table";
import { CatalogTab } from "./catalog";
import { JobsTab, scheduleOf } from "./jobs";
import { StateCell, timeOrNever } from "./parts";
import { PlansTab } from "./plans";
import { ReplicationCard } from "./replication";
import { SchedulesCard } from "./schedules";

const TABS = [
    { name: "jobs", label: "Backup jobs", Tab: JobsTab },
    { name: "backups", label: "Backups", Tab: CatalogTab },
    { name: "snapshots", label: "Snapshots", Tab: () => <SchedulesCard /> },
    { name: "replication", label: "Replication", Tab: () => <ReplicationCard /> },
    { name: "plans", label: "Plans", Tab: PlansTab },
] as const;

export function ProtectionPage({ route: [tab, first, second, ...rest] }: { route: string[] }) {
    const { name: current, Tab } = TABS.find(({ name }) => name === tab) ?? TABS[0];
    return (
        <>
            <PageHead title="Protection" />
            <Tabs
                tabs={TABS.map(({ name, label }) => [label, link("protection", name)])}
                current={link("protection", current)}
            />
            <Tab first={first} second={second} rest={rest} />
        </>
    );
}

type Membership = BackupJobVm & { job: BackupJob };

/** The catalog has the VMs of all folders, so it needs a role on the whole cluster. */
function CatalogLink({ place, series }: { place: string; series: string }) {
    return useStore().may("viewer") ? <a href={link("protection", "backups", place, series)}>Show backups</a> : null;
}

function MembershipMenu({ job, directory }: Membership) {
    const store = useStore();
    const unless = job.state === "running" && "The job is running";
    const run = () => store.perform("POST", path`/backup-jobs/${job.name}/run`, { vm: directory });
    return (
        <Menu
            label={`Actions for the job ${job.name}`}
            isCompact
            actions={[{ label: "Back up now", role: "administrator", unless, run }]}
        />
    );
}

const BACKUP_COLUMNS: Column<Membership>[] = [
    { title: "Job", cell: ({ job }) => job.name },
    { title: "Schedule", cell: ({ job }) => scheduleOf(job) },
    { title: "Last backup", class: "time", cell: (row) => timeOrNever(row.last_success) },
    { title: "State", cell: (row) => <StateCell state={row.state} detail={row.problem} /> },
    {
        title: "",
        cell: (row) => (
            <>
                {row.last_success && <CatalogLink place={row.job.place} series={row.series} />}
                <MembershipMenu {...row} />
            </>
        ),
    },
];

export function VmProtectionTab({ vm }: { vm: Vm }) {
    const jobs = useQuery<BackupJob[]>(path`/vms/${keyOf(vm)}/backup-jobs`, { needs: vm.directory });
    return (
        <>
            <Card title="Backups">
                <Loaded query={jobs}>
                    {(rows) => (
                        <Table
                            label="Backup jobs"
                            columns={BACKUP_COLUMNS}
                            rows={rows.flatMap((job) => job.vms.map((member) => ({ ...member, job })))}
                            keyOf={({ series }) => series}
                            empty="No backup job includes this VM."
                        />
                    )}
                </Loaded>
            </Card>
            <SchedulesCard vm={vm} />
            <ReplicationCard vm={vm} />
        </>
    );
}

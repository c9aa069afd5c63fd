// SPDX-License-Identifier: Apache-2.0
// Scheduled snapshots: all of them, or those of one VM.
import { path } from "../../api/client";
import { keyOf } from "../../api/inventory";
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { Schedule, Vm } from "../../api/types";
import { Button, Menu } from "../../ui/controls";
import { FormDialog, type Submission, type Values } from "../../ui/dialog";
import { TextField } from "../../ui/fields";
import { baseName, count } from "../../ui/format";
import { Card, Loaded } from "../../ui/layout";
import { type Column, Table } from "../../ui/table";
import { confirmed, interval, shortName, StateCell, timeOrNever, withNumbers } from "./parts";

function ScheduleDialog({ vm, schedule }: { vm?: string; schedule?: Schedule }) {
    const store = useStore();
    function warn(values: Values) {
        const keep = Number(values.keep);
        const excess = schedule && keep > 0 && keep < schedule.keep ? schedule.snapshots.length - keep : 0;
        return excess > 0 && `${count(excess, "snapshot")} will be deleted, the oldest first.`;
    }
    async function submit({ values, changes, task }: Submission) {
        const { vm: typed, ...settings } = values;
        const route = path`/vms/${vm ?? String(typed)}/schedules`;
        if (schedule) return task("PUT", route, { name: schedule.name, ...withNumbers(changes, "keep") });
        // The command would change that schedule, and a smaller number to keep would delete its snapshots.
        const existing = await store.request<Schedule[]>("GET", route);
        if (existing.some(({ name }) => name === settings.name))
            throw new Error(`The VM already has a schedule ${String(settings.name)}. Choose another name.`);
        return task("PUT", route, withNumbers(settings, "keep"));
    }
    return (
        <FormDialog
            title={schedule ? `Change the schedule ${schedule.name}` : "Schedule snapshots"}
            verb={schedule ? "Save" : "Schedule"}
            submit={submit}
            warn={warn}
        >
            {vm === undefined && <TextField name="vm" label="VM" isRequired />}
            {!schedule && (
                <TextField
                    name="name"
                    label="Name"
                    value="hourly"
                    hint="The snapshots' names begin with it."
                    isRequired
                />
            )}
            <TextField
                name="interval"
                label="Interval"
                value={schedule ? interval(schedule.interval_seconds) : "1h"}
                isRequired
            />
            <TextField name="keep" label="Snapshots to keep" value={String(schedule?.keep ?? 24)} isNumber isRequired />
        </FormDialog>
    );
}

function problemOf({ state, message }: Schedule): string | false {
    return state === "overdue"
        ? "No host has taken it. Is lunfs-schedule.timer enabled?"
        : state === "failed" && message;
}

export function SchedulesCard({ vm }: { vm?: Vm }) {
    const store = useStore();
    const route = vm === undefined ? "/schedules" : path`/vms/${keyOf(vm)}/schedules`;
    const schedules = useQuery<Schedule[]>(route, { needs: vm?.directory });
    function menu(schedule: Schedule) {
        const { directory, name, vm_id: id } = schedule;
        const owner = path`&directory=${directory}` + (id ? path`&id=${id}` : "");
        const query = path`?name=${name}` + (vm === undefined ? owner : "");
        // On a copy of a volume, the ID is that of the original's VM.
        const target = vm ?? { directory, id: schedule.state === "copy" ? null : id };
        const editing = <ScheduleDialog vm={keyOf(target)} schedule={schedule} />;
        const removal = confirmed(
            store,
            {
                ...{ label: "Remove", title: `Remove the schedule ${name}`, method: "DELETE", route: route + query },
                ...{ role: "operator", isDangerous: true },
            },
            <p>No further snapshots of {baseName(directory)} are taken. Those that exist stay.</p>,
        );
        return (
            <Menu
                label={`Actions for ${name} of ${baseName(directory)}`}
                isCompact
                actions={[{ label: "Edit", role: "operator", run: () => store.show(editing) }, removal]}
            />
        );
    }
    const columns: Column<Schedule>[] = [
        { title: "VM or directory", cell: ({ directory }) => shortName(store, directory) },
        { title: "Schedule", cell: ({ name }) => name },
        { title: "Interval", cell: (schedule) => interval(schedule.interval_seconds) },
        { title: "Kept", cell: ({ snapshots, keep }) => `${snapshots.length} of ${keep}` },
        { title: "Last snapshot", class: "time", cell: (schedule) => timeOrNever(schedule.last_success) },
        { title: "State", cell: (schedule) => <StateCell state={schedule.state} detail={problemOf(schedule)} /> },
        { title: "", cell: menu },
    ];
    const adding = () => store.show(<ScheduleDialog vm={vm && keyOf(vm)} />);
    return (
        <Card
            title="Scheduled snapshots"
            actions={<Button label="Add schedule" icon="plus" role="operator" run={adding} />}
        >
            <Loaded query={schedules}>
                {(rows) => (
                    <Table
                        label="Schedules"
                        columns={columns.slice(vm === undefined ? 0 : 1)}
                        rows={rows}
                        keyOf={({ directory, name, vm_id }) => `${name}/${vm_id}/${directory}`}
                        empty="No schedules. Snapshots undo mistakes, but are lost with the volume."
                    />
                )}
            </Loaded>
        </Card>
    );
}

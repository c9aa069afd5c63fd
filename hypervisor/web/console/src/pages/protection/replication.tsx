// SPDX-License-Identifier: Apache-2.0
// Replication to and from another site, with the age of each copy: all of it, or that of one VM.
import { path } from "../../api/client";
import { keyOf } from "../../api/inventory";
import { useQuery } from "../../api/query";
import { type Store, useStore } from "../../api/store";
import type { Place, Replication, Vm } from "../../api/types";
import { type Action, Button, Menu } from "../../ui/controls";
import { FormDialog, type Submission } from "../../ui/dialog";
import { SelectField, TextField } from "../../ui/fields";
import { baseName, capitalized, NONE } from "../../ui/format";
import { Badge, Card, Loaded } from "../../ui/layout";
import { type Column, Table } from "../../ui/table";
import { age, confirmed, interval, RegisterHint, shortName, usePlaces, withNumbers } from "./parts";

/** As the alert LunfsReplicationLate. */
const LATE_INTERVALS = 2;

export function AgeCell({ copy }: { copy: Replication }) {
    const { age_seconds: seconds, interval_seconds: length = Infinity, error } = copy;
    const isLate = seconds !== undefined && seconds > LATE_INTERVALS * length;
    return (
        <>
            <Badge
                tone={error ? "error" : isLate || seconds === undefined ? "warning" : "ok"}
                text={seconds === undefined ? "No copy yet" : `${age(seconds)} old${isLate ? ", late" : ""}`}
            />
            {error && <small class="detail">{error}</small>}
        </>
    );
}

function NoSite() {
    return (
        <RegisterHint command="NAME --site HOST[,HOST...]:/VOLUME">
            Replication needs a second cluster that root can reach with ssh. Register it as root:
        </RegisterHint>
    );
}

function siteOf(sites: Place[], job?: Replication): Place | undefined {
    return sites.find(({ address }) => job?.target?.startsWith(`${address}/`));
}

type Target = Pick<Vm, "id" | "directory">;

function ReplicationDialog({ vm, job, sites }: { vm?: Target; job?: Replication; sites: Place[] }) {
    function submit({ values, changes, task }: Submission) {
        const { vm: typed, ...settings } = job ? { ...changes, place: values.place } : values;
        return task("PUT", path`/vms/${vm ? keyOf(vm) : String(typed)}/replication`, withNumbers(settings, "keep"));
    }
    return (
        <FormDialog
            title={`Replicate ${vm ? baseName(vm.directory) : "a VM"}`}
            verb={job ? "Save" : "Replicate"}
            submit={submit}
        >
            {vm === undefined && <TextField name="vm" label="VM" isRequired />}
            <SelectField
                name="place"
                label="Site"
                value={siteOf(sites, job)?.name}
                options={sites.map(({ name, address }) => [name, `${name} (${address})`])}
            />
            <TextField
                name="interval"
                label="Interval"
                value={job?.interval_seconds ? interval(job.interval_seconds) : undefined}
                placeholder="15min"
            />
            <TextField
                name="keep"
                label="Older states to keep"
                value={job?.keep?.toString()}
                placeholder="4"
                isNumber
            />
            <TextField
                name="bandwidth"
                label="Bandwidth"
                value={job?.bandwidth ? String(job.bandwidth) : undefined}
                placeholder="No limit"
                hint="Such as 200Mbit; 0 lifts a limit."
            />
        </FormDialog>
    );
}

/** No route finds a replica, or a directory that is no VM, by its ID. So the command compares that. */
function actionsOf(store: Store, job: Replication, sites: Place[], vm?: Target): Action[] {
    const { directory, id, role, target } = job;
    const name = baseName(directory);
    const unlessSending = (role !== "primary" || !target) && "This site does not send it";
    const dangerous = { method: "POST", body: { directory, id }, isDangerous: true } as const;
    const handover = confirmed(
        store,
        { ...dangerous, label: "Hand over", title: `Hand ${name} over`, route: "/replication/handover" },
        <p>The last changes are sent, and the other site becomes primary. Stop the VM first.</p>,
    );
    const promotion = confirmed(
        store,
        { ...dangerous, label: "Promote", title: `Promote ${name}`, route: "/replication/promote" },
        <p>
            The newest state becomes the VM here. Later changes are lost, and nothing stops the other site from running
            it too. If that site works, hand the VM over there instead.
        </p>,
    );
    const removal = confirmed(
        store,
        {
            ...{ label: "End replication", title: `End the replication of ${name}`, isDangerous: true },
            ...{ method: "DELETE", route: path`/replication?directory=${directory}` + (id ? path`&id=${id}` : "") },
        },
        <p>This site forgets the job and the role. Its files and snapshots stay, and so do those of the other site.</p>,
    );
    return [
        {
            ...{ label: "Replicate now", role: "operator", unless: unlessSending },
            run: () => store.perform("POST", path`/vms/${vm ? keyOf(vm) : directory}/replication/run`, { id }),
        },
        {
            ...{ label: "Edit", role: "administrator" },
            unless:
                role !== "primary"
                    ? "It is a replica"
                    : !!target && !siteOf(sites, job) && "Its site is not registered",
            run: () => store.show(<ReplicationDialog vm={vm ?? job} job={job} sites={sites} />),
        },
        { ...handover, unless: !job.handover && unlessSending },
        { ...promotion, unless: role === "primary" && "It is primary" },
        removal,
    ];
}

export function ReplicationCard({ vm }: { vm?: Vm }) {
    const store = useStore();
    const route = vm === undefined ? "/replication" : path`/vms/${keyOf(vm)}/replication`;
    const query = useQuery<Replication[] | Replication>(route, { needs: vm?.directory });
    const sites = usePlaces("site").data;
    const rows = [query.data ?? []].flat().filter(({ role }) => role !== "none");
    const columns: Column<Replication>[] = [
        { title: "VM or directory", cell: ({ directory }) => shortName(store, directory) },
        { title: "Role", cell: ({ role }) => capitalized(role) },
        { title: "Target", class: "wide", cell: (job) => siteOf(sites ?? [], job)?.name ?? job.target ?? NONE },
        { title: "Interval", cell: (job) => (job.interval_seconds ? interval(job.interval_seconds) : NONE) },
        { title: "Copy", cell: (job) => <AgeCell copy={job} /> },
        {
            title: "",
            cell: (job) => (
                <Menu
                    label={`Actions for the replication of ${baseName(job.directory)}`}
                    isCompact
                    actions={actionsOf(store, job, sites ?? [], vm)}
                />
            ),
        },
    ];
    const adding = (vm === undefined || rows.length === 0) && (
        <Button
            label={vm === undefined ? "Replicate a VM" : "Replicate"}
            icon="plus"
            role="administrator"
            unless={!sites?.length && "No site is registered"}
            run={() => store.show(<ReplicationDialog vm={vm} sites={sites ?? []} />)}
        />
    );
    return (
        <Card title="Replication" actions={adding}>
            <Loaded query={query}>
                {() =>
                    rows.length === 0 && sites?.length === 0 && vm === undefined ? (
                        <NoSite />
                    ) : (
                        <Table
                            label="Replication"
                            columns={columns.slice(vm === undefined ? 0 : 1)}
                            rows={rows}
                            keyOf={({ directory, id }) => `${id}/${directory}`}
                            empty={vm === undefined ? "Nothing is replicated." : "No other site has a copy of this VM."}
                        />
                    )
                }
            </Loaded>
        </Card>
    );
}

// SPDX-License-Identifier: Apache-2.0
// The catalog of a place: a series for each job and VM, and the backups of one series.
import { useMemo, useState } from "preact/hooks";

import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import { type Store, useStore } from "../../api/store";
import type { Backup, BackupSeries, Catalog } from "../../api/types";
import { type Action, Button, Filter, Menu, Search } from "../../ui/controls";
import { filled, FormDialog, type Values } from "../../ui/dialog";
import { CheckField, SelectField, TextField } from "../../ui/fields";
import { count, matches, size } from "../../ui/format";
import { Alert, Badge, Card, Loaded, Meter } from "../../ui/layout";
import { go, link } from "../../ui/route";
import { type Column, LongTable, Table } from "../../ui/table";
import { GuestFiles } from "./guest_files";
import { NoBackupPlace } from "./jobs";
import { confirmed, timeOrNever, usePlaces } from "./parts";

const CATALOG_MS = 30000;

function RestoreDialog({ route, backup, vm }: { route: string; backup: Backup; vm: string }) {
    const mounts = (useStore().volumes ?? []).map(({ mount }) => mount);
    const idOf = ({ volume, name }: Values) => (volume ? `${String(volume)}/vms/${String(name)}` : String(name));
    return (
        <FormDialog
            title={`Restore ${vm}`}
            verb="Restore"
            submit={({ values, task }) =>
                task("POST", `${route}/restore`, {
                    name: idOf(values),
                    ...filled({ copy: values.copy, salvage: values.salvage }),
                })
            }
            onDone={(values) => go("vms", idOf(values))}
            warn={({ name, copy }) =>
                name !== vm && !copy && `It keeps the MAC addresses of ${vm}. To run both, tick “As a copy”.`
            }
        >
            <p>A new VM gets the state of {timeOrNever(backup.time)}. No existing VM is changed.</p>
            {backup.excluded && <Alert tone="note">The job has left out {backup.excluded}.</Alert>}
            <TextField name="name" label="Name" value={vm} isRequired />
            {mounts.length > 1 && <SelectField name="volume" label="Volume" options={mounts} />}
            <CheckField
                name="copy"
                label="As a copy"
                hint="It gets new MAC addresses and a new UUID, so that it can run beside the original."
            />
            <CheckField
                name="salvage"
                label="Salvage what is intact"
                hint="For a damaged backup. Lost ranges get zeroes or older data, and warnings say where."
            />
        </FormDialog>
    );
}

function Integrity({ problem, verified, deleted, kept_until }: Backup) {
    if (deleted)
        return (
            <Badge tone="warning" text={kept_until ? `Deleted, kept until ${timeOrNever(kept_until)}` : "Deleted"} />
        );
    if (problem) {
        return (
            <>
                <Badge tone="error" text="Damaged" />
                <small class="detail">{problem}</small>
            </>
        );
    }
    return verified ? <Badge tone="ok" text={`Verified ${timeOrNever(verified)}`} /> : <Badge text="Not verified" />;
}

/** `all` are the backups of the series, the oldest first. */
function deletionOf(store: Store, route: string, backup: Backup, all: Backup[]): Action {
    const later = all.slice(all.indexOf(backup) + 1);
    const nextFull = later.findIndex(({ full }) => full);
    const dependents = nextFull < 0 ? later.length : nextFull;
    return confirmed(
        store,
        {
            ...{ label: "Delete", title: "Delete a backup", method: "DELETE", isDangerous: true },
            route: dependents > 0 ? `${route}?with_increments` : route,
        },
        <p>
            The state of {timeOrNever(backup.time)} is removed after 7 days. Until then you can undelete it.
            {dependents > 0 && ` This also deletes what depends on it: ${count(dependents, "later backup")}.`}
        </p>,
    );
}

function SeriesCard({ place, id, series }: { place: string; id: string; series?: BackupSeries }) {
    const store = useStore();
    const seriesRoute = path`/places/${place}/catalog/${id}`;
    const backups = useQuery<Backup[]>(seriesRoute, { everyMs: CATALOG_MS });
    const vm = series?.vm ?? "the VM";
    function buttons(backup: Backup) {
        const route = path`/places/${place}/backups/${backup.id}`;
        const restoring = <RestoreDialog route={route} backup={backup} vm={series?.vm ?? ""} />;
        const others: Action[] = [
            confirmed(
                store,
                {
                    ...{
                        label: "Browse files",
                        title: `Browse the files of ${vm}`,
                        method: "POST",
                        route: `${route}/open`,
                    },
                    onDone: () => go("protection", "backups", place, id, backup.id),
                },
                <p>Opening a large backup can take minutes. The events record what you list and download.</p>,
            ),
            backup.deleted
                ? { label: "Undelete", role: "administrator", run: () => store.perform("POST", `${route}/undelete`) }
                : deletionOf(store, route, backup, backups.data ?? []),
        ];
        return (
            <div class="buttons">
                <Button label="Verify" role="operator" run={() => store.perform("POST", `${route}/verify`)} />
                <Button label="Restore" role="administrator" run={() => store.show(restoring)} />
                <Menu label={`Actions for backup ${backup.id}`} isCompact actions={others} />
            </div>
        );
    }
    const columns: Column<Backup>[] = [
        { title: "Taken", class: "time", cell: (backup) => timeOrNever(backup.time) },
        {
            title: "Kind",
            cell: ({ full, crash_consistent, excluded }) =>
                (full ? "Full" : "Incremental") +
                (crash_consistent ? ", crash-consistent" : "") +
                (excluded ? `, without ${excluded}` : ""),
        },
        { title: "Size", class: "number", cell: ({ bytes }) => size(bytes) },
        { title: "Integrity", cell: (backup) => <Integrity {...backup} /> },
        { title: "", cell: buttons },
    ];
    const deletion = confirmed(
        store,
        {
            ...{ label: "Delete all", title: `Delete the backups of ${vm}`, method: "DELETE", route: seriesRoute },
            isDangerous: true,
            onDone: () => go("protection", "backups", place),
        },
        <p>
            The {count(backups.data?.length ?? 0, "backup")} that the job {series?.job} has made of {vm} will be removed
            after 7 days. Until then you can undelete each.
        </p>,
    );
    return (
        <Card
            title={series ? `Backups of ${vm} by ${series.job}` : "Backups"}
            actions={backups.data && <Button {...deletion} />}
        >
            <Loaded query={backups}>
                {(rows) => (
                    <Table
                        label="Backups"
                        columns={columns}
                        rows={[...rows].reverse()}
                        keyOf={(backup) => backup.id}
                        empty="No backup has succeeded yet."
                    />
                )}
            </Loaded>
        </Card>
    );
}

function seriesColumns(place: string): Column<BackupSeries>[] {
    const damaged = (row: BackupSeries) => row.count - row.good_count;
    return [
        {
            title: "VM",
            sortBy: (row) => row.vm,
            cell: (row) => (
                <>
                    <a href={link("protection", "backups", place, row.id)} title={row.directory}>
                        {row.vm || row.id}
                    </a>{" "}
                    {row.problem && <Badge tone="error" text="Catalog damaged" />}
                    {damaged(row) > 0 && <Badge tone="error" text={`${damaged(row)} damaged`} />}
                    {!!row.deleted_count && <Badge tone="warning" text={`${row.deleted_count} deleted`} />}
                </>
            ),
        },
        { title: "Job", class: "wide", width: "18%", sortBy: (row) => row.job, cell: (row) => row.job },
        {
            title: "Backups",
            class: "number wide",
            width: "104px",
            sortBy: (row) => row.count,
            cell: (row) => row.count,
        },
        {
            title: "Size",
            class: "number wide",
            width: "104px",
            sortBy: (row) => row.bytes,
            cell: (row) => size(row.bytes),
        },
        {
            title: "Newest",
            class: "time",
            width: "200px",
            sortBy: (row) => row.newest ?? 0,
            cell: (row) => timeOrNever(row.newest),
        },
    ];
}

function PlaceCatalog({ place, names, id }: { place: string; names: string[]; id?: string }) {
    const [search, setSearch] = useState("");
    const catalog = useQuery<Catalog>(path`/places/${place}/catalog`, { everyMs: CATALOG_MS });
    const { data } = catalog;
    const rows = useMemo(() => (data?.series ?? []).filter(({ vm, job }) => matches(search, vm, job)), [data, search]);
    if (id !== undefined)
        return <SeriesCard place={place} id={id} series={data?.series.find((row) => row.id === id)} />;
    return (
        <>
            <div class="toolbar">
                <Search label="Search VMs and jobs" value={search} onChange={setSearch} />
                <Filter
                    label="Place"
                    value={place}
                    options={names}
                    onChange={(other) => go("protection", "backups", other)}
                />
                {data && data.size_bytes > 0 && (
                    <Meter label="Used space" used={data.size_bytes - data.available_bytes} total={data.size_bytes} />
                )}
            </div>
            <Loaded query={catalog}>
                {() => (
                    <LongTable
                        label="Catalog"
                        columns={seriesColumns(place)}
                        rows={rows}
                        keyOf={(row) => row.id}
                        empty={search ? "No VM matches." : "This place has no backups yet."}
                    />
                )}
            </Loaded>
        </>
    );
}

export function CatalogTab({ first, second, rest = [] }: { first?: string; second?: string; rest?: string[] }) {
    const places = usePlaces("backup", "restic");
    const names = places.data?.map(({ name }) => name) ?? [];
    const place = first ?? names[0];
    const [backup, ...folder] = rest;
    if (first && second && backup) return <GuestFiles place={first} series={second} backup={backup} names={folder} />;
    if (place !== undefined) return <PlaceCatalog place={place} names={names} id={second} />;
    return (
        <Card title="Backups">
            <Loaded query={places}>{() => <NoBackupPlace />}</Loaded>
        </Card>
    );
}

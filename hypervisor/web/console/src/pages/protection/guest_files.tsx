// SPDX-License-Identifier: Apache-2.0
// A guest's files in a backup. They never change and each listing is an event, so they are not polled.
import { useEffect, useMemo, useState } from "preact/hooks";

import { API, ApiError, messageOf, path } from "../../api/client";
import type { Query } from "../../api/query";
import { type Store, useStore } from "../../api/store";
import type { GuestFile, GuestListing } from "../../api/types";
import { Button, Menu, Search } from "../../ui/controls";
import { matches, NONE, size, time } from "../../ui/format";
import { Icon } from "../../ui/icon";
import { Alert, Loaded } from "../../ui/layout";
import { go, link } from "../../ui/route";
import { type Column, LongTable } from "../../ui/table";

const NOT_OPEN = 2223;

interface Folder {
    place: string;
    series: string;
    backup: string;
    /** The file system and the directories below it. */
    names: string[];
}

const routeOf = ({ place, backup }: Folder) => path`/places/${place}/backups/${backup}`;
const isFolder = ({ type }: GuestFile) => type === "directory" || type === "filesystem";

function linkTo({ place, series, backup }: Folder, names: string[]): string {
    return link("protection", "backups", place, series, backup, ...names);
}

/** Opens the backup if that is needed, as it is again after an idle time. */
async function list(store: Store, route: string, file: string): Promise<GuestListing> {
    const ask = () => store.request<GuestListing>("GET", route + path`/files?path=${file}`);
    try {
        return await ask();
    } catch (error) {
        if (!(error instanceof ApiError) || error.code !== NOT_OPEN) throw error;
    }
    const task = await store.runTask("POST", `${route}/open`);
    if (task.state !== "succeeded") throw new Error(task.error ?? "Cancelled.");
    return ask();
}

// A browser does not show why a download was refused, so a listing comes first; not that of a directory,
// which may be large.
function download(store: Store, folder: Folder, entry: GuestFile): void {
    const file = ["", ...folder.names, entry.name].join("/");
    const href = API + routeOf(folder) + path`/files/content?path=${file}&tar=${String(isFolder(entry))}`;
    list(store, routeOf(folder), entry.type === "directory" ? "/" : file).then(
        () => Object.assign(document.createElement("a"), { href, download: "" }).click(),
        (error: unknown) => store.notify(`Download ${entry.name}: ${messageOf(error)}`, true),
    );
}

function columnsOf(store: Store, folder: Folder): Column<GuestFile>[] {
    const hasSize = ({ type, size_bytes }: GuestFile) => type === "file" || (type === "filesystem" && size_bytes > 0);
    const downloading = (entry: GuestFile) => ({
        label: isFolder(entry) ? "Download as tar" : "Download",
        unless: !isFolder(entry) && entry.type !== "file" && "Only files and folders can be downloaded",
        run: () => download(store, folder, entry),
    });
    return [
        {
            title: "Name",
            sortBy: (entry) => `${isFolder(entry) ? "a" : "b"} ${entry.name}`,
            cell: (entry) => (
                <>
                    <Icon name={isFolder(entry) ? "folder" : "file"} />
                    {isFolder(entry) ? (
                        <a href={linkTo(folder, [...folder.names, entry.name])}>{entry.name}</a>
                    ) : (
                        <span>{entry.name}</span>
                    )}
                    <small class="aside">
                        {entry.target
                            ? `link to ${entry.target}`
                            : [entry.format, entry.label].filter(Boolean).join(", ")}
                    </small>
                </>
            ),
        },
        {
            title: "Size",
            class: "number",
            width: "104px",
            sortBy: (entry) => (hasSize(entry) ? entry.size_bytes : -1),
            cell: (entry) => (hasSize(entry) ? size(entry.size_bytes) : NONE),
        },
        {
            title: "Modified",
            class: "time wide",
            width: "200px",
            sortBy: ({ modified }) => modified ?? 0,
            // A guest can set a time that no Date holds.
            cell: ({ modified = NaN }) => (isNaN(new Date(modified * 1000).getTime()) ? NONE : time(modified * 1000)),
        },
        {
            title: "",
            width: "52px",
            cell: (entry) => <Menu label={`Actions for ${entry.name}`} isCompact actions={[downloading(entry)]} />,
        },
    ];
}

function Listing(folder: Folder) {
    const store = useStore();
    const { place, series, backup, names } = folder;
    const [route, directory] = [routeOf(folder), `/${names.join("/")}`];
    const [search, setSearch] = useState("");
    const [listing, setListing] = useState<Query<GuestListing>>({});
    useEffect(() => {
        list(store, route, directory).then(
            (data) => setListing({ data }),
            (error: unknown) => setListing({ error: messageOf(error) }),
        );
    }, [store, route, directory]);
    const rows = useMemo(
        () => (listing.data?.entries ?? []).filter(({ name }) => matches(search, name)),
        [listing, search],
    );
    function close() {
        store.perform("POST", `${route}/close`);
        go("protection", "backups", place, series);
    }
    const empty = names.length > 0 ? "This folder is empty." : "No file system was found on the disks.";
    return (
        <>
            <div class="toolbar">
                <nav class="breadcrumbs" aria-label="Folder">
                    {[`Backup ${backup}`, ...names].map((name, index) => (
                        <a key={index} href={linkTo(folder, names.slice(0, index))}>
                            {name}
                        </a>
                    ))}
                </nav>
                <Search label="Search this folder" value={search} onChange={setSearch} />
                <Button label="Close backup" role="administrator" run={close} />
            </div>
            {listing.data?.warning && <Alert tone="warning">{listing.data.warning}</Alert>}
            <Loaded query={listing}>
                {() => (
                    <LongTable
                        label="Files of the guest"
                        columns={columnsOf(store, folder)}
                        rows={rows}
                        keyOf={({ name }) => name}
                        empty={search ? "No file matches." : empty}
                    />
                )}
            </Loaded>
        </>
    );
}

export function GuestFiles(folder: Folder) {
    return <Listing key={linkTo(folder, folder.names)} {...folder} />;
}

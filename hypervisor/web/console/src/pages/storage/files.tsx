// SPDX-License-Identifier: Apache-2.0
// The file browser.
import { useMemo, useRef, useState } from "preact/hooks";

import { API, path } from "../../api/client";
import { useQuery } from "../../api/query";
import { type Store, useStore } from "../../api/store";
import type { FileEntry, Holder, Listing } from "../../api/types";
import { type Action, Button, Menu, Search } from "../../ui/controls";
import { FormDialog, type Submission } from "../../ui/dialog";
import { TextField } from "../../ui/fields";
import { baseName, matches, NONE, size, time } from "../../ui/format";
import { Icon } from "../../ui/icon";
import { Alert, Loaded } from "../../ui/layout";
import { link } from "../../ui/route";
import { type Column, LongTable } from "../../ui/table";

interface Place {
    mount: string;
    directory: string;
}

function Breadcrumbs({ mount, directory }: Place) {
    const names = directory.slice(mount.length).split("/").filter(Boolean);
    return (
        <nav class="breadcrumbs" aria-label="Folder">
            <a href={link("storage", mount, "files")}>{baseName(mount)}</a>
            {names.map((name, index) => (
                <a key={index} href={link("storage", mount, "files", [mount, ...names.slice(0, index + 1)].join("/"))}>
                    {name}
                </a>
            ))}
        </nav>
    );
}

function download(file: string): void {
    Object.assign(document.createElement("a"), {
        href: API + path`/files/content?path=${file}`,
        download: baseName(file),
    }).click();
}

function actionsOf(store: Store, file: string, entry: FileEntry, obstacle: string | false | undefined): Action[] {
    const remove = () => store.request("DELETE", path`/files?path=${file}`).then(() => store.refresh());
    const deleting = (
        <FormDialog title={`Delete ${entry.name}`} verb="Delete" isDangerous submit={remove}>
            <p>
                {file} is deleted{entry.type === "directory" ? " if it is empty." : ". This cannot be undone."}
            </p>
        </FormDialog>
    );
    return [
        {
            label: "Download",
            role: "administrator",
            unless: entry.type !== "file" && "It is not a file",
            run: () => download(file),
        },
        {
            label: "Delete",
            role: "administrator",
            kind: "danger",
            unless: obstacle,
            run: () => store.show(deleting),
        },
    ];
}

function columnsOf(
    store: Store,
    { mount, directory }: Place,
    users: Map<string | null, string>,
    isInSnapshots: boolean,
): Column<FileEntry>[] {
    const fileOf = ({ name }: FileEntry) => `${directory}/${name}`;
    const obstacleOf = (file: string) =>
        isInSnapshots ? "Snapshots are deleted as a whole" : users.has(file) && `In use by ${users.get(file)}`;
    const bytes = (title: string, member: "size_bytes" | "allocated_bytes", style: string): Column<FileEntry> => ({
        title,
        class: style,
        width: "104px",
        sortBy: (entry) => (entry.type === "file" ? entry[member] : -1),
        cell: (entry) => (entry.type === "file" ? size(entry[member]) : NONE),
    });
    return [
        {
            title: "Name",
            sortBy: ({ type, name }) => `${type === "directory" ? "a" : "b"} ${name}`,
            cell: (entry) => (
                <>
                    <Icon name={entry.type === "directory" ? "folder" : "file"} />
                    {entry.type === "directory" ? (
                        <a href={link("storage", mount, "files", fileOf(entry))}>{entry.name}</a>
                    ) : (
                        entry.name
                    )}
                </>
            ),
        },
        { title: "In use by", class: "wide", width: "18%", cell: (entry) => users.get(fileOf(entry)) },
        bytes("Size", "size_bytes", "number"),
        bytes("Allocated", "allocated_bytes", "number wide"),
        {
            title: "Modified",
            class: "time wide",
            width: "200px",
            sortBy: (entry) => entry.modified_ms,
            cell: (entry) => time(entry.modified_ms),
        },
        {
            title: "",
            width: "52px",
            cell: (entry) => (
                <Menu
                    label={`Actions for ${entry.name}`}
                    isCompact
                    actions={actionsOf(store, fileOf(entry), entry, obstacleOf(fileOf(entry)))}
                />
            ),
        },
    ];
}

function Folder({ mount, directory }: Place) {
    const store = useStore();
    const [search, setSearch] = useState("");
    const chooser = useRef<HTMLInputElement>(null);
    const listing = useQuery<Listing>(path`/files?path=${directory}`, { needs: mount });
    const holders = useQuery<Holder[]>(path`/volumes/${mount}/holders`, { needs: mount }).data;
    const users = useMemo(
        () => new Map(holders?.map(({ file, vm, node }) => [file, vm ? `${vm} on ${node}` : node])),
        [holders],
    );
    const rows = useMemo(
        () => (listing.data?.entries ?? []).filter(({ name }) => matches(search, name)),
        [listing.data, search],
    );

    async function makeFolder({ values }: Submission) {
        await store.request("POST", "/files/directories", { body: { path: `${directory}/${String(values.name)}` } });
        store.refresh();
    }

    function uploadChosen(input: HTMLInputElement) {
        const files = [...(input.files ?? [])];
        input.value = "";
        for (const file of files) {
            const exists = listing.data?.entries.some(({ name }) => name === file.name);
            if (exists) store.notify(`Upload ${file.name}: a file of this name already exists`, true);
            else void store.upload(file, `${directory}/${file.name}`);
        }
    }

    const making = (
        <FormDialog title="Create a folder" verb="Create" submit={makeFolder}>
            <TextField name="name" label="Name" isRequired />
        </FormDialog>
    );
    return (
        <>
            <div class="toolbar">
                <Breadcrumbs mount={mount} directory={directory} />
                <Search label="Search this folder" value={search} onChange={setSearch} />
                <Button label="New folder" icon="plus" role="operator" run={() => store.show(making)} />
                <Button
                    label="Upload ISO or image"
                    icon="upload"
                    kind="primary"
                    role="operator"
                    run={() => chooser.current?.click()}
                />
                <input
                    type="file"
                    multiple
                    hidden
                    ref={chooser}
                    onChange={(event) => uploadChosen(event.currentTarget)}
                />
            </div>
            {listing.data?.truncated && <Alert tone="note">This folder has more entries than are shown.</Alert>}
            <Loaded query={listing}>
                {({ in_snapshots }) => (
                    <LongTable
                        label="Files"
                        columns={columnsOf(store, { mount, directory }, users, in_snapshots)}
                        rows={rows}
                        keyOf={({ name }) => name}
                        empty={search ? "No file matches." : "This folder is empty."}
                    />
                )}
            </Loaded>
        </>
    );
}

export function FilesTab(place: Place) {
    return <Folder key={place.directory} {...place} />;
}

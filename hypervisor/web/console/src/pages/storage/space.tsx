// SPDX-License-Identifier: Apache-2.0
// What uses a volume's space. Finding out looks at every file, so the user asks for it.
import { useState } from "preact/hooks";

import { messageOf, path } from "../../api/client";
import { useStore } from "../../api/store";
import type { Largest, LargestEntry } from "../../api/types";
import { Button } from "../../ui/controls";
import { directoryName, size } from "../../ui/format";
import { Alert, Card, Empty } from "../../ui/layout";
import { link } from "../../ui/route";
import { type Column, Table } from "../../ui/table";

const TITLES: Record<LargestEntry["kind"], string> = {
    vm: "VMs, with their snapshots",
    snapshot: "Snapshots",
    trash: "Deleted VMs",
    folder: "Folders",
    file: "Files",
};

function linkOf(mount: string, { kind, path: file }: LargestEntry): string {
    if (kind === "vm") return link("vms", file);
    if (kind === "trash") return link("trash");
    return link("storage", mount, "files", kind === "file" ? directoryName(file) : file);
}

function Tables({ mount, rows }: { mount: string; rows: LargestEntry[] }) {
    const columns: Column<LargestEntry>[] = [
        { title: "Path", cell: (row) => <a href={linkOf(mount, row)}>{row.path.slice(mount.length + 1)}</a> },
        {
            title: "Allocated",
            class: "number",
            width: "120px",
            cell: ({ bytes, partial }) => (partial ? "> " : "") + size(bytes),
        },
        { title: "Deleting frees at least", class: "number", width: "180px", cell: (row) => size(row.exclusive_bytes) },
    ];
    return Object.entries(TITLES).map(([kind, title]) => (
        <Card key={kind} title={title}>
            <Table
                label={title}
                columns={columns}
                rows={rows.filter((row) => row.kind === kind)}
                keyOf={(row) => row.path}
                empty="None."
            />
        </Card>
    ));
}

function Space({ mount }: { mount: string }) {
    const store = useStore();
    const [state, setState] = useState<{ isBusy?: boolean; error?: string | null; rows?: LargestEntry[] }>({});
    function measure() {
        setState({ isBusy: true });
        store.runTask("POST", path`/volumes/${mount}/largest`).then(
            ({ state, result, error }) =>
                setState(state === "succeeded" ? { rows: (result as Largest).largest } : { error }),
            (error: unknown) => setState({ error: messageOf(error) }),
        );
    }
    const unless = state.isBusy && "The files are being measured";
    return (
        <>
            <Card
                title="What uses the space"
                actions={<Button label="Measure" role="operator" unless={unless} run={measure} />}
            >
                {state.error && <Alert tone="error">{state.error}</Alert>}
                <Empty>
                    {state.isBusy
                        ? "Measuring…"
                        : "Snapshots and clones share blocks, which count for each of them and are freed with the last."}
                </Empty>
            </Card>
            {state.rows && <Tables mount={mount} rows={state.rows} />}
        </>
    );
}

export function SpaceTab({ mount }: { mount: string }) {
    return <Space key={mount} mount={mount} />;
}

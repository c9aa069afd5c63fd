// SPDX-License-Identifier: Apache-2.0
// The wizard's first step: where the VMs are, and which of them to import.
import { useRef, useState } from "preact/hooks";

import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { Place, Source } from "../../api/types";
import { Button, Filter, Search } from "../../ui/controls";
import { FormDialog } from "../../ui/dialog";
import { FileField } from "../../ui/fields";
import { count, matches, size } from "../../ui/format";
import { Card, Empty, Loaded } from "../../ui/layout";
import { type Change, type Draft, EMPTY, SOURCES_MAX } from "./draft";

const SHOWN_MAX = 500;

interface StepProps {
    draft: Draft;
    change: Change;
}

function Checklist({ sources, draft, change }: StepProps & { sources: Source[] }) {
    const chosen = new Set(draft.sources);
    const toggle = (source: string) =>
        change({
            sources: chosen.has(source) ? draft.sources.filter((other) => other !== source) : [...chosen, source],
        });
    return (
        <ul class="checklist" aria-label="VMs">
            {sources.slice(0, SHOWN_MAX).map(({ path: source, name, bytes, problem }) => (
                <li key={source}>
                    <label>
                        <input type="checkbox" checked={chosen.has(source)} onChange={() => toggle(source)} />
                        <span>{source}</span>
                        <small>{[name, bytes !== undefined && size(bytes), problem].filter(Boolean).join(", ")}</small>
                    </label>
                </li>
            ))}
            {sources.length > SHOWN_MAX && <li class="empty">Search to see the other VMs.</li>}
        </ul>
    );
}

function PlaceSources(props: StepProps) {
    const { draft, change } = props;
    const [search, setSearch] = useState("");
    const sources = useQuery<Source[]>(path`/places/${draft.place}/vms`, { everyMs: 60000 });
    // One that was chosen and has gone since must stay visible, or it could not be taken out.
    const gone = draft.sources
        .filter((source) => !sources.data?.some((other) => other.path === source))
        .map((source): Source => ({ path: source, problem: "not found any more" }));
    const shown = [...gone, ...(sources.data ?? [])].filter((source) => matches(search, source.path, source.name));
    const selectShown = () => change({ sources: [...new Set([...draft.sources, ...shown.map((each) => each.path)])] });
    return (
        <Loaded query={sources}>
            {() => (
                <>
                    <div class="toolbar padded">
                        <Search label="Search the VMs" value={search} onChange={setSearch} />
                        <Button label="Select all" run={selectShown} />
                        <Button label="Select none" run={() => change({ sources: [] })} />
                        <small role="status">
                            {count(draft.sources.length, "VM")} selected, of at most {SOURCES_MAX} at once
                        </small>
                    </div>
                    {shown.length > 0 ? <Checklist sources={shown} {...props} /> : <Empty>No VM was found.</Empty>}
                </>
            )}
        </Loaded>
    );
}

function VolumeSources(props: StepProps) {
    const store = useStore();
    const chooser = useRef<HTMLInputElement>(null);
    const latest = useRef(props);
    latest.current = props;
    const add = (file: string) =>
        latest.current.change({ sources: [...new Set([...latest.current.draft.sources, file])] });
    const volume = props.draft.volume || store.volumes?.[0]?.mount;

    async function upload(input: HTMLInputElement) {
        const files = [...(input.files ?? [])];
        input.value = "";
        for (const file of files) {
            const target = `${volume ?? ""}/${file.name}`;
            if (await store.upload(file, target)) add(target);
        }
    }

    const choosing = (
        <FormDialog
            title="Choose a file on a volume"
            verb="Choose"
            submit={() => Promise.resolve()}
            onDone={({ file }) => add(String(file))}
        >
            <FileField name="file" label="File" hint="An .ova, .ovf, .vmx or .vmcx file." isRequired />
        </FormDialog>
    );
    return (
        <>
            <div class="toolbar padded">
                <Button label="Upload an OVA" icon="upload" role="operator" run={() => chooser.current?.click()} />
                <Button label="Choose a file" role="operator" run={() => store.show(choosing)} />
                <input
                    type="file"
                    accept=".ova"
                    multiple
                    hidden
                    ref={chooser}
                    onChange={(event) => void upload(event.currentTarget)}
                />
                <small>An upload stays in {volume} until you delete it under Storage.</small>
            </div>
            {props.draft.sources.length > 0 && (
                <Checklist sources={props.draft.sources.map((source) => ({ path: source }))} {...props} />
            )}
        </>
    );
}

export function SourceStep(props: StepProps) {
    const { draft, change } = props;
    const places = useQuery<Place[]>("/places", { everyMs: 60000 }).data;
    const options = (places ?? [])
        .filter(({ kind }) => kind === "datastore" || kind === "vmfs")
        .map(({ name, kind }) => [name, `${kind === "vmfs" ? "VMFS LUN" : "Datastore"} ${name}`] as const);
    return (
        <Card
            title="1. Choose the VMs"
            actions={
                <Filter
                    label="Source"
                    value={draft.place}
                    options={[["", "An OVA, or files on a volume"], ...options]}
                    onChange={(place) => change({ ...EMPTY, last: undefined, place })}
                />
            }
        >
            {draft.place ? <PlaceSources key={draft.place} {...props} /> : <VolumeSources {...props} />}
            {places && options.length === 0 && (
                <p class="padded remark">
                    To import from a datastore or a VMFS LUN, root registers it once:{" "}
                    <code>lunvm place add NAME --datastore DIRECTORY</code> or <code>--vmfs DEVICE</code>.
                </p>
            )}
        </Card>
    );
}

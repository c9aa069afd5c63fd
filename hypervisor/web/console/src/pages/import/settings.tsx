// SPDX-License-Identifier: Apache-2.0
// The wizard's second step: the stage, the names, and where the networks go.
import type { ComponentChildren } from "preact";
import { useId } from "preact/hooks";

import { LABELS } from "../../api/import_advice";
import type { ImportOfSource } from "../../api/types";
import { Filter, type Option, Options } from "../../ui/controls";
import { size } from "../../ui/format";
import { Card } from "../../ui/layout";
import { Table } from "../../ui/table";
import { useHosts } from "../hosts";
import { bridgeOptions } from "../vms/bridges";
import { busesOf, ENGINES } from "../vms/hardware_fields";
import { type Change, type Draft, type Mapping, networksOf, plansOf, proposedName, takesAll } from "./draft";

const STAGES = [
    ["", "They are shut down: import them"],
    ["warm", LABELS.warm],
    ["finish", LABELS.finish],
] as const;

const STAGE_HINTS = {
    "": "The source is not changed.",
    warm: "Take a snapshot of each VM in VMware first, without memory. After another one you can copy ahead again.",
    finish: "Only what the guests have written since the last copy is read.",
};

const TARGETS = [
    ["", "As in the plan"],
    ["bridge", "A bridge"],
    ["user", "NAT through the host"],
    ["none", LABELS.noNetwork],
] as const;

interface StepProps {
    draft: Draft;
    change: Change;
    imports: ImportOfSource[];
}

function Labelled({
    label,
    hint,
    control,
}: {
    label: string;
    hint?: string;
    control: (id: string) => ComponentChildren;
}) {
    const id = useId();
    return (
        <div class="field">
            <label for={id}>{label}</label>
            {control(id)}
            {hint && <small>{hint}</small>}
        </div>
    );
}

function select(options: readonly Option[], value: string, set: (value: string) => void) {
    return (id: string) => (
        <select id={id} onChange={(event) => set(event.currentTarget.value)}>
            <Options options={options} selected={value} />
        </select>
    );
}

function Check({ label, value, set }: { label: string; value: boolean; set: (value: boolean) => void }) {
    const id = useId();
    return (
        <div class="field check">
            <input id={id} type="checkbox" checked={value} onChange={() => set(!value)} />
            <label for={id}>{label}</label>
        </div>
    );
}

function Input(props: {
    label: string;
    value: string;
    placeholder?: string;
    list?: string;
    set: (value: string) => void;
}) {
    return (
        <input
            aria-label={props.label}
            value={props.value}
            placeholder={props.placeholder}
            list={props.list}
            spellcheck={false}
            autocapitalize="off"
            onInput={(event) => props.set(event.currentTarget.value)}
        />
    );
}

// The check finds the disks. A choice stays in the list, so that it can be undone after a check that has failed.
function BootDisk({ draft, change, imports, source }: StepProps & { source: string }) {
    const chosen = new Map(draft.bootDisks).get(source) ?? "";
    const [plan] = imports.filter((each) => each.source === source).flatMap(plansOf);
    const disks = new Map(plan?.disks.map(({ label, bytes }) => [label, `${label} (${size(bytes)})`]));
    if (chosen && !disks.has(chosen)) disks.set(chosen, chosen);
    return (
        <Filter
            label={`Boot disk of ${source}`}
            value={chosen}
            options={[["", "Automatic"], ...[...disks].sort()]}
            onChange={(disk) => change({ bootDisks: [...new Map(draft.bootDisks).set(source, disk)] })}
        />
    );
}

function Names(props: StepProps) {
    const { draft, change, imports } = props;
    const names = new Map(draft.names);
    const input = (source: string) => (
        <Input
            label={`Name of ${source}`}
            value={names.get(source) ?? ""}
            placeholder={imports.length > 0 ? proposedName(source, imports) : "As in the source"}
            set={(name) => change({ names: [...names.set(source, name)] })}
        />
    );
    return (
        <Table
            label="Names"
            rows={draft.sources}
            keyOf={(source) => source}
            empty="No VM is selected."
            columns={[
                { title: "VM", width: "40%", cell: (source) => source },
                { title: LABELS.name, cell: input },
                { title: LABELS.bootDisk, cell: (source) => <BootDisk {...props} source={source} /> },
            ]}
        />
    );
}

function Networks({ draft, change, imports }: StepProps) {
    const listId = useId();
    const bridges = bridgeOptions(useHosts().data ?? []);
    function controls([network, mapping]: [string, Mapping]) {
        const set = (part: Partial<Mapping>) =>
            change({ networks: [...new Map(draft.networks).set(network, { ...mapping, ...part })] });
        return (
            <div class="mapping">
                <Filter
                    label={`Connect ${network} to`}
                    value={mapping.to}
                    options={TARGETS}
                    onChange={(to) => set({ to: to as Mapping["to"] })}
                />
                {mapping.to === "bridge" && (
                    <>
                        <Input
                            label={`Bridge for ${network}`}
                            value={mapping.bridge}
                            placeholder="Bridge"
                            list={listId}
                            set={(bridge) => set({ bridge })}
                        />
                        <Input
                            label={`VLAN for ${network}`}
                            value={mapping.vlan}
                            placeholder="Untagged"
                            set={(vlan) => set({ vlan })}
                        />
                    </>
                )}
            </div>
        );
    }
    return (
        <>
            <datalist id={listId}>
                <Options options={bridges} />
            </datalist>
            <Table
                label="Networks"
                rows={[...networksOf(draft, imports)]}
                keyOf={([network]) => network}
                empty={imports.length > 0 ? "The VMs have no NICs." : "The check finds the networks of the VMs."}
                columns={[
                    { title: "Network at the source", width: "40%", cell: ([network]) => network },
                    { title: LABELS.network, cell: controls },
                ]}
            />
        </>
    );
}

export function SettingsStep(props: StepProps & { mounts: string[] }) {
    const { draft, change, mounts } = props;
    const hasPackage = draft.sources.some((source) => /\.ov[af]$/i.test(source));
    return (
        <Card title="2. Settings">
            <div class="settings padded">
                <Labelled
                    label={LABELS.stage}
                    hint={STAGE_HINTS[draft.stage]}
                    control={select(STAGES, draft.stage, (stage) => change({ stage: stage as Draft["stage"] }))}
                />
                {mounts.length > 1 && (
                    <Labelled
                        label="Volume"
                        control={select(mounts, draft.volume || (mounts[0] ?? ""), (volume) => change({ volume }))}
                    />
                )}
                <Labelled
                    label={LABELS.engine}
                    hint="QEMU keeps more of VMware's devices."
                    control={select([["", "Automatic"], ...ENGINES], draft.engine, (engine) => change({ engine }))}
                />
                <Labelled
                    label={LABELS.diskBus}
                    control={select([["", "Automatic"], ...busesOf(draft.engine)], draft.diskBus, (diskBus) =>
                        change({ diskBus }),
                    )}
                />
                {(hasPackage || draft.select) && (
                    <Labelled
                        label={LABELS.select}
                        hint="If an OVF has several: a name, a number, or all."
                        control={(id) => (
                            <input
                                id={id}
                                value={draft.select}
                                onInput={(event) => change({ select: event.currentTarget.value })}
                            />
                        )}
                    />
                )}
                {draft.stage !== "warm" && (
                    <div class="checks">
                        <Check label="Start each VM" value={draft.starts} set={(starts) => change({ starts })} />
                        {draft.stage === "" && (
                            <Check
                                label={LABELS.allowsStale}
                                value={draft.allowsStale}
                                set={(allowsStale) => change({ allowsStale })}
                            />
                        )}
                    </div>
                )}
            </div>
            {!takesAll(draft) && <Names {...props} />}
            <Networks {...props} />
        </Card>
    );
}

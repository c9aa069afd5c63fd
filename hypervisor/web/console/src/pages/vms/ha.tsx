// SPDX-License-Identifier: Apache-2.0
// A VM's protection by Pacemaker: its priority, placement rules and policies.
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { Ha, HaVm, Vm } from "../../api/types";
import { Button } from "../../ui/controls";
import { FormDialog, type Submission } from "../../ui/dialog";
import { SelectField, TextField } from "../../ui/fields";
import { capitalized } from "../../ui/format";
import { Badge, Card, Empty, Facts } from "../../ui/layout";
import { Fresh, useRevision } from "../../ui/revision";
import { link } from "../../ui/route";
import { nameOf, routeOf, unlessVm } from "./state";
import { ToleranceCard } from "./tolerance";

// In each list of choices the first is the default.
const CHOICES = [
    ["priority", "Restart priority", ["normal", "highest", "high", "low", "lowest"]],
    ["at_boot", "Start with the cluster", ["yes", "no"]],
    ["on_isolation", "If its host is isolated", ["run", "shutdown", "power-off"]],
    ["on_watchdog", "If its watchdog expires", ["restart", "reset", "stop"]],
    ["on_panic", "If its kernel panics", ["restart", "ignore", "stop"]],
] as const;
const LIMITS = [
    ["lun_loss_timeout", "Restart after LUN loss of", "60s"],
    ["max_restarts", "Most restarts", "3"],
    ["restart_period", "Within", "1h"],
] as const;
const RULES = [
    ["after", "Start after", "VMs, separated by commas"],
    ["with", "Keep with", "VMs, separated by commas"],
    ["apart", "Keep apart from", "VMs, separated by commas"],
    ["hosts", "Only on hosts", "Any host"],
    ["prefer_apart", "If possible, keep apart from", "VMs, separated by commas"],
    ["prefer_hosts", "If possible, on hosts", "Any host"],
] as const;

function choiceOf(ha: HaVm | undefined, name: (typeof CHOICES)[number][0]): string | undefined {
    const value = ha?.[name];
    return typeof value === "boolean" ? (value ? "yes" : "no") : value;
}

function isSame(row: HaVm, vm: Vm): boolean {
    return row.id && vm.id ? row.id === vm.id : row.directory === vm.directory;
}

function HaDialog({ vm, ha }: { vm: Vm; ha?: HaVm }) {
    const now = useQuery<Ha>("/ha").data?.vms.find((row) => isSame(row, vm));
    const { if_revision, conflict } = useRevision(ha?.revision, now?.revision);
    const mayNameOthers = useStore().may("operator");
    function submit({ changes, task }: Submission) {
        const options = Object.entries(changes).map(([name, value]): [string, unknown] => {
            if (name === "max_restarts") return [name, Number(value)];
            if (!RULES.some(([rule]) => rule === name)) return [name, value];
            const names = String(value)
                .split(/\s*,\s*/)
                .filter(Boolean);
            return [name, names.length > 0 ? names : ["none"]];
        });
        return task("PUT", routeOf(vm, "/ha"), { ...Object.fromEntries(options), if_revision });
    }
    return (
        <FormDialog title={`High availability of ${nameOf(vm)}`} verb="Save" isWide submit={submit} note={conflict}>
            {CHOICES.map(([name, label, choices]) => (
                <SelectField
                    key={name}
                    name={name}
                    label={label}
                    value={choiceOf(ha, name)}
                    options={choices.map((choice) => [choice, capitalized(choice)])}
                />
            ))}
            {LIMITS.map(([name, label, fallback]) => (
                <TextField
                    key={name}
                    name={name}
                    label={label}
                    value={ha?.[name] ?? fallback}
                    isNumber={name === "max_restarts"}
                    isRequired
                />
            ))}
            {RULES.filter(([name]) => name.endsWith("hosts") || mayNameOthers).map(([name, label, placeholder]) => (
                <TextField
                    key={name}
                    name={name}
                    label={label}
                    value={ha?.[name]?.join(", ")}
                    placeholder={placeholder}
                />
            ))}
            <p>If a new rule does not hold, VMs are live-migrated. None is stopped.</p>
        </FormDialog>
    );
}

function RestartCard({ vm }: { vm: Vm }) {
    const store = useStore();
    const { data, error } = useQuery<Ha>("/ha");
    if (!data || error) {
        return (
            <Card
                title="High availability"
                actions={error && store.may("administrator") && <a href={link("hosts")}>Set it up under Hosts</a>}
            >
                <Empty>{error ?? "Loading…"}</Empty>
            </Card>
        );
    }
    const ha = data.vms.find((row) => isSame(row, vm));
    const excluding = (
        <FormDialog
            title={`Never restart ${nameOf(vm)}`}
            verb="Never restart"
            isDangerous
            submit={({ task }) => task("PUT", routeOf(vm, "/ha"), { never: true, if_revision: ha?.revision })}
        >
            <p>The VM stays off after a failure. Its rules and policies are deleted.</p>
        </FormDialog>
    );
    const actions = (
        <>
            <Button
                label={ha?.protected ? "Edit HA settings" : "Protect"}
                unless={unlessVm(vm)}
                role="operator"
                run={() =>
                    store.show(
                        <Fresh<Ha>
                            route="/ha"
                            dialog={(now) => <HaDialog vm={vm} ha={now?.vms.find((row) => isSame(row, vm)) ?? ha} />}
                        />,
                    )
                }
            />
            {!ha?.never && <Button label="Never restart" role="operator" run={() => store.show(excluding)} />}
        </>
    );
    const state = ha?.protected ? (
        <Badge tone="ok" text="protected" />
    ) : (
        <Badge text={ha?.never ? "never restarted" : "not protected"} />
    );
    return (
        <Card title="High availability" actions={actions}>
            <Facts
                rows={[
                    ["State", state],
                    ...CHOICES.map(([name, label]): [string, string] => [label, capitalized(choiceOf(ha, name) ?? "")]),
                    ...LIMITS.map(([name, label]): [string, string] => [label, ha?.[name] ?? ""]),
                    ...RULES.map(([name, label]): [string, string] => [label, ha?.[name]?.join(", ") ?? ""]),
                ]}
            />
        </Card>
    );
}

export function HaTab({ vm }: { vm: Vm }) {
    return (
        <>
            <RestartCard vm={vm} />
            <ToleranceCard vm={vm} />
        </>
    );
}

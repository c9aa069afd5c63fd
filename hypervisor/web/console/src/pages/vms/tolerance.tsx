// SPDX-License-Identifier: Apache-2.0
// A VM's fault tolerance: its standby on another host, and the figures of its checkpoints.
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { FaultTolerance as Tolerance, Vm, VmState } from "../../api/types";
import { Button } from "../../ui/controls";
import { filled, FormDialog } from "../../ui/dialog";
import { CheckField, Group, SelectField, TextField } from "../../ui/fields";
import { capitalized, latency, size, time } from "../../ui/format";
import { Badge, Card, Empty, Facts, Loaded, type Tone } from "../../ui/layout";
import { HostOptions } from "./actions";
import { nameOf, routeOf, unlessVm } from "./state";

const ROUTE = "/fault-tolerance";
const REFRESH_MS = 2000;

const STATES: Record<Tolerance["state"], [Tone, string]> = {
    off: ["warning", "no standby"],
    copying: ["note", "copying the memory"],
    ready: ["ok", "standby ready"],
    deciding: ["warning", "standby does not answer"],
    unknown: ["warning", "unknown"],
};

function summaryOf({ standby, node }: VmState): string {
    if (standby) return `Fault tolerant, with a standby on ${standby}`;
    return node ? "Fault tolerant, but without a standby" : "Fault tolerant";
}

/** Beside a VM's name. */
export function ToleranceMark({ vm }: { vm: VmState }) {
    if (!vm.fault_tolerant) return null;
    const isExposed = !!vm.node && !vm.standby;
    return (
        <span class="tolerance-mark" role="img" title={summaryOf(vm)} aria-label={summaryOf(vm)}>
            <Badge
                tone={isExposed ? "warning" : vm.standby ? "ok" : undefined}
                text={isExposed ? "no standby" : "FT"}
            />
        </span>
    );
}

function EnableDialog({ vm, status }: { vm: Vm; status: Tolerance }) {
    return (
        <FormDialog
            title={`Fault tolerance of ${nameOf(vm)}`}
            verb={status.enabled ? "Save" : "Enable"}
            submit={({ values, task }) => task("PUT", routeOf(vm, ROUTE), filled(values))}
        >
            <p>
                A standby on another host takes {size(vm.memory_bytes)} of memory there. The guest becomes slower, and
                its devices cannot be changed while it has one.
            </p>
            <HostOptions vm={vm}>
                {(options) => (
                    <SelectField
                        name="standby"
                        label="Host of the standby"
                        value={status.preferred_standby === vm.node ? "" : (status.preferred_standby ?? "")}
                        options={[["", "Automatic"], ...options]}
                        hint="Another one is used while this host cannot take it."
                    />
                )}
            </HostOptions>
            <Group title="Options">
                <TextField
                    name="timeout"
                    label="Give up a silent standby after"
                    value={status.enabled ? `${status.timeout_ms}ms` : undefined}
                    placeholder="1s"
                    hint="100ms to 20s. The guest's output is held for so long."
                />
                <CheckField name="compress" label="Compress the checkpoints" isChecked={status.compress} />
            </Group>
        </FormDialog>
    );
}

function Actions({ vm, status }: { vm: Vm; status: Tolerance }) {
    const store = useStore();
    const testing = (
        <FormDialog
            title={`Test the standby of ${nameOf(vm)}`}
            verb="Fail over"
            isDangerous
            submit={({ task }) => task("POST", routeOf(vm, `${ROUTE}/test`))}
        >
            <p>
                Its process on {status.host} is killed, and the guest continues on {status.standby}. It has no standby
                until a new one is ready.
            </p>
        </FormDialog>
    );
    const disabling = (
        <FormDialog
            title={`Disable fault tolerance for ${nameOf(vm)}`}
            verb="Disable"
            isDangerous
            submit={({ task }) => task("DELETE", routeOf(vm, ROUTE))}
        >
            <p>The VM keeps running. If its host fails, it loses its memory.</p>
        </FormDialog>
    );
    return (
        <>
            <Button
                label={status.enabled ? "Edit fault tolerance" : "Enable fault tolerance"}
                role="operator"
                unless={unlessVm(vm) || (!!status.unsupported && capitalized(status.unsupported))}
                run={() => store.show(<EnableDialog vm={vm} status={status} />)}
            />
            {status.enabled && (
                <>
                    <Button
                        label="Test fail-over"
                        role="operator"
                        unless={status.state !== "ready" && "The VM has no standby that is ready"}
                        run={() => store.show(testing)}
                    />
                    <Button label="Disable" role="operator" run={() => store.show(disabling)} />
                </>
            )}
        </>
    );
}

function Details({ status }: { status: Tolerance }) {
    const [tone, text] = STATES[status.state];
    const hasFigures = status.state === "ready" && status.epochs > 0;
    return (
        <Facts
            rows={[
                ["State", status.host ? <Badge tone={tone} text={text} /> : <Badge text="enabled" />],
                ["Reason", status.reason && capitalized(status.reason)],
                ["Standby", status.standby],
                ["Preferred host", status.preferred_standby],
                ["Left to copy", status.state === "copying" && size(status.left_bytes)],
                ["Ready since", hasFigures && time(status.since_s * 1000)],
                ["Checkpoints", hasFigures && `${status.epochs.toLocaleString("en")}, with ${size(status.sent_bytes)}`],
                [
                    "Pause of the guest",
                    hasFigures && `${latency(status.pause_median_us)} median, ${latency(status.pause_max_us)} at most`,
                ],
                ["Commit time", hasFigures && `${latency(status.commit_us / status.epochs)} on average`],
                ["Timeout", latency(status.timeout_ms * 1000)],
                ["Compression", status.compress && "On"],
                ["Standbys lost", status.losses > 0 && `${status.losses}; the last: ${status.last_loss ?? ""}`],
            ]}
        />
    );
}

export function ToleranceCard({ vm }: { vm: Vm }) {
    const everyMs = vm.fault_tolerant ? REFRESH_MS : undefined;
    const query = useQuery<Tolerance>(routeOf(vm, ROUTE), { needs: vm.directory, everyMs });
    return (
        <Card title="Fault tolerance" actions={query.data && <Actions vm={vm} status={query.data} />}>
            <Loaded query={query}>
                {(status) =>
                    status.enabled ? (
                        <Details status={status} />
                    ) : (
                        <Empty>
                            {status.unsupported
                                ? `${capitalized(status.unsupported)}.`
                                : "With a standby on another host, the VM keeps its memory and its connections when its host fails."}
                        </Empty>
                    )
                }
            </Loaded>
        </Card>
    );
}

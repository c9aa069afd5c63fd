// SPDX-License-Identifier: Apache-2.0
// A volume's quotas: turning them on and off, and the use and limits of each owner.
import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { Quota, QuotaState } from "../../api/types";
import { Button } from "../../ui/controls";
import { filled, FormDialog, type Submission } from "../../ui/dialog";
import { Group, SelectField, TextField } from "../../ui/fields";
import { capitalized, NONE, size, time } from "../../ui/format";
import { Card, Empty, Loaded, Meter } from "../../ui/layout";
import { type Column, Table } from "../../ui/table";

const KINDS = ["project", "user", "group"] as const;

/** Exact, and empty for no limit. */
function limitInput(bytes = 0): string {
    const power = [4, 3, 2, 1].find((each) => bytes % 1024 ** each === 0) ?? 0;
    return bytes === 0 ? "" : `${bytes / 1024 ** power}${"BKMGT".charAt(power)}`;
}

function QuotaDialog({ route, quota }: { route: string; quota?: Quota }) {
    function submit({ values, changes, task }: Submission) {
        const { kind, owner, ...limits } = values;
        // A field that was emptied lifts its limit.
        const changed = Object.entries(changes).map(([name, value]) => [name, value || "0"] as const);
        const body = quota
            ? { [quota.kind]: String(quota.id), ...Object.fromEntries(changed) }
            : { [String(kind)]: owner, ...filled(limits) };
        return task("PATCH", route, body);
    }
    const files = (limit?: number) => ({
        value: limit ? String(limit) : undefined,
        placeholder: "None",
        isNumber: true,
    });
    return (
        <FormDialog
            title={quota ? `Limits of the ${quota.kind} ${quota.name}` : "Set a quota"}
            verb="Save"
            submit={submit}
        >
            {!quota && (
                <SelectField name="kind" label="For a" options={KINDS.map((kind) => [kind, capitalized(kind)])} />
            )}
            {!quota && (
                <TextField
                    name="owner"
                    label="Name or number"
                    hint="On a host, chattr -p NUMBER +P DIRECTORY puts its new files into a project."
                    isRequired
                />
            )}
            <TextField name="hard" label="Hard limit" value={limitInput(quota?.bytes_hard)} placeholder="None" />
            <TextField
                name="soft"
                label="Soft limit"
                value={limitInput(quota?.bytes_soft)}
                placeholder="None"
                hint="It can be exceeded for the grace period."
            />
            <TextField name="grace" label="Grace period" placeholder={quota ? "Unchanged" : "7d"} />
            <Group title="Number of files">
                <TextField name="inodes_hard" label="Hard limit of files" {...files(quota?.inodes_hard)} />
                <TextField name="inodes_soft" label="Soft limit of files" {...files(quota?.inodes_soft)} />
            </Group>
        </FormDialog>
    );
}

function Use({ name, bytes, bytes_hard, bytes_soft, bytes_until_s }: Quota) {
    const limit = bytes_hard || bytes_soft;
    return (
        <>
            {limit ? <Meter label={`Space of ${name}`} used={bytes} total={limit} /> : size(bytes)}
            {bytes_until_s > 0 && (
                <small class="detail">Over the soft limit; the grace ends {time(bytes_until_s * 1000)}</small>
            )}
        </>
    );
}

function QuotaTable({ mount, route }: { mount: string; route: string }) {
    const store = useStore();
    const report = useQuery<Record<"projects" | "users" | "groups", Quota[]>>(route, { needs: mount });
    const limit = (bytes: number) => (bytes ? size(bytes) : NONE);
    const columns: Column<Quota>[] = [
        { title: "Owner", cell: ({ kind, name }) => `${capitalized(kind)} ${name}` },
        { title: "Used", width: "34%", cell: (quota) => <Use {...quota} /> },
        { title: "Soft limit", class: "number", cell: (quota) => limit(quota.bytes_soft) },
        { title: "Hard limit", class: "number", cell: (quota) => limit(quota.bytes_hard) },
        {
            title: "Files",
            class: "number",
            cell: ({ inodes, inodes_hard, inodes_soft }) =>
                inodes_hard || inodes_soft ? `${inodes} of ${inodes_hard || inodes_soft}` : inodes,
        },
        {
            title: "",
            cell: (quota) => (
                <Button
                    label="Edit"
                    role="administrator"
                    unless={quota.id === 0 && `The ${quota.kind} 0 cannot have limits`}
                    run={() => store.show(<QuotaDialog route={route} quota={quota} />)}
                />
            ),
        },
    ];
    return (
        <Loaded query={report}>
            {({ projects, users, groups }) => (
                <Table
                    label="Quotas"
                    columns={columns}
                    rows={[...projects, ...users, ...groups]}
                    keyOf={({ kind, id }) => `${kind} ${id}`}
                    empty="No owner has files or limits."
                />
            )}
        </Loaded>
    );
}

export function QuotasTab({ mount }: { mount: string }) {
    const store = useStore();
    const route = path`/volumes/${mount}/quotas`;
    const state = useQuery<QuotaState>(`${route}/state`, { needs: mount });
    const isOn = state.data?.phase === "on";
    const verb = isOn ? "Turn off" : "Turn on";
    const switching = (
        <FormDialog
            title={`${verb} the quotas of ${mount}`}
            verb={verb}
            submit={({ task }) => task("POST", `${route}/${isOn ? "disable" : "enable"}`)}
        >
            <p>
                {isOn
                    ? "No limit applies any more. The limits are kept for the next time."
                    : "All files are counted while the VMs keep running. Then all writes pause briefly."}
            </p>
        </FormDialog>
    );
    const setting = () => store.show(<QuotaDialog route={route} />);
    const buttons = state.data && (
        <>
            {isOn && <Button label="Set a quota" icon="plus" role="administrator" run={setting} />}
            <Button label={verb} role="administrator" run={() => store.show(switching)} />
        </>
    );
    return (
        <Card title="Quotas" actions={buttons}>
            <Loaded query={state}>
                {({ phase }) =>
                    isOn ? (
                        <QuotaTable mount={mount} route={route} />
                    ) : (
                        <Empty>
                            Quotas are {phase.replace("turns", "being turned")}. They limit the space and the files of
                            projects, users and groups.
                        </Empty>
                    )
                }
            </Loaded>
        </Card>
    );
}

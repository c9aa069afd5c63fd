// SPDX-License-Identifier: Apache-2.0
// Creating and changing a backup job.
import { useState } from "preact/hooks";

import { path } from "../../api/client";
import { keyOf } from "../../api/inventory";
import { useQuery } from "../../api/query";
import { type Store, useStore } from "../../api/store";
import type { BackupExclusion, BackupJob, Place } from "../../api/types";
import { FormDialog, type Submission, type Values } from "../../ui/dialog";
import { CheckField, Group, SelectField, TextArea, TextField } from "../../ui/fields";
import { baseName } from "../../ui/format";
import { Alert } from "../../ui/layout";
import { useRevision } from "../../ui/revision";
import { useLabelWarning } from "../vms/labels";
import { exclusionName, interval, listOf, shortName, withNumbers } from "./parts";

const WEEK_S = 604800;

/** As --at takes it. */
export function startOf({ offset_seconds: offset, interval_seconds: length }: BackupJob): string {
    if (offset === null) return "";
    const start = new Date(offset * 1000).toUTCString(); // Thu, 01 Jan 1970 02:30:00 GMT
    return `${length % WEEK_S === 0 ? `${start.slice(0, 3)} ` : ""}${start.slice(17, 22)}`;
}

function choiceOf({ vms, tags, folders, all }: Values, keys: Map<string, string>): object {
    const choice = {
        vms: listOf(vms).map((name) => keys.get(name) ?? name),
        tags: listOf(tags, ","),
        folders: listOf(folders, ","),
    };
    if (all) return { ...choice, all };
    if (Object.values(choice).some((list) => list.length > 0)) return choice;
    throw new Error("Choose the VMs: by name, tag or folder, or all of them.");
}

/** The IDs of the exclusions, by the names that the dialog shows. */
function exclusionKeys(store: Store, all: BackupExclusion[] = []): Map<string, string> {
    const idOf = ({ vm_id, disk_id }: BackupExclusion) => (disk_id ? `${vm_id}:${disk_id}` : vm_id);
    return new Map(all.filter((each) => !each.missing).map((each) => [exclusionName(store, each), idOf(each)]));
}

export function JobDialog({ job, places }: { job?: BackupJob; places: Place[] }) {
    const store = useStore();
    const named = job?.vms.filter((vm) => vm.named) ?? [];
    const missing = named.filter((vm) => vm.missing).map(({ directory }) => baseName(directory));
    // A name that the dialog has filled in means the VM that had it then.
    const keys = new Map(named.filter((vm) => !vm.missing).map((vm) => [shortName(store, vm.directory), keyOf(vm)]));
    const [vmKeys, diskKeys] = [exclusionKeys(store, job?.excluded_vms), exclusionKeys(store, job?.excluded_disks)];
    const [place, setPlace] = useState<Values[string]>(job?.place ?? places[0]?.name);
    const isRestic = places.some(({ name, kind }) => name === place && kind === "restic");
    const warnOfLabels = useLabelWarning();
    const current = useQuery<BackupJob[]>("/backup-jobs").data?.find(({ name }) => name === job?.name);
    const { if_revision, conflict } = useRevision(job?.revision, current?.revision);

    async function submit({ values, changes, task }: Submission) {
        const { vms, tags, folders, all, verify, library, compress, excluded_vms, excluded_disks, ...others } = job
            ? changes
            : values;
        const hasChoice = missing.length > 0 || [vms, tags, folders, all].some((value) => value !== undefined);
        return task(job ? "PATCH" : "POST", job ? path`/backup-jobs/${job.name}` : "/backup-jobs", {
            ...withNumbers(others, "keep", "keep_daily", "keep_weekly", "keep_monthly", "full_every"),
            ...(job && changes.at === "" && { at: "none" }),
            ...("verify" in changes && { verify }),
            ...("library" in changes && { library }),
            ...("compress" in changes && { compress }),
            ...((excluded_vms ?? excluded_disks) !== undefined && {
                exclude_nothing: true,
                excluded_vms: listOf(values.excluded_vms).map((name) => vmKeys.get(name) ?? name),
                excluded_disks: listOf(values.excluded_disks).map((name) => diskKeys.get(name) ?? name),
            }),
            ...(hasChoice && choiceOf(values, keys)),
            ...(job && { if_revision }),
        });
    }

    const setting = (value: string | number | undefined, otherwise: string) =>
        job ? { value: String(value), isRequired: true } : { placeholder: otherwise };
    return (
        <FormDialog
            title={job ? `Change the job ${job.name}` : "Create a backup job"}
            verb={job ? "Save" : "Create"}
            isWide
            submit={submit}
            note={conflict}
            warn={({ folders, tags }) => warnOfLabels(listOf(folders, ","), listOf(tags, ","))}
            onChange={(values) => setPlace(values.place)}
        >
            {!job && <TextField name="name" label="Name" placeholder="nightly" isRequired />}
            <SelectField
                name="place"
                label="Place"
                value={job?.place}
                options={places.map(({ name, kind, address }) => [
                    name,
                    `${name} (${kind === "restic" ? "restic, " : ""}${address})`,
                ])}
            />
            {missing.length > 0 && (
                <Alert tone="warning">Saving takes these VMs out, which are gone: {missing.join(", ")}</Alert>
            )}
            <div class="full low">
                <TextArea
                    name="vms"
                    label="VMs"
                    hint="One name on each line. A VM stays in the job when it is renamed."
                    value={named
                        .filter((vm) => !vm.missing)
                        .map(({ directory }) => shortName(store, directory))
                        .join("\n")}
                />
            </div>
            <TextField name="tags" label="Tags" value={job?.tags?.join(", ")} hint="Separated by commas." />
            <TextField name="folders" label="Folders" value={job?.folders?.join(", ")} hint="Separated by commas." />
            <div class="full">
                <CheckField name="all" label="All VMs" isChecked={job?.all} />
            </div>
            <TextField name="interval" label="Interval" {...setting(job && interval(job.interval_seconds), "1d")} />
            <TextField
                name="at"
                label="Start time (UTC)"
                value={job && startOf(job)}
                hint="Such as 01:30, or Sat 01:30. Without one, a new job runs at once."
            />
            <TextField
                name="keep"
                label="Backups to keep"
                hint="At least this many of each VM."
                isNumber
                {...setting(job?.keep, "7")}
            />
            <TextField
                name="full_every"
                label={isRestic ? "Read back whole every" : "Full backup every"}
                hint={`A number of runs. The others ${isRestic ? "read back what is new" : "are incremental"}.`}
                isNumber
                {...setting(job?.full_every, "7")}
            />
            <CheckField name="verify" label="Read each backup back" isChecked={job?.verify ?? true} />
            <CheckField name="library" label="Include the library of ISO images" isChecked={job?.library} />
            {!isRestic && <CheckField name="compress" label="Compress with zstd" isChecked={job?.compress} />}
            <Group title="Keep older backups">
                <TextField
                    name="keep_daily"
                    label="Daily"
                    hint="The last backup of so many days."
                    isNumber
                    {...setting(job?.keep_daily, "0")}
                />
                <TextField
                    name="keep_weekly"
                    label="Weekly"
                    hint="The last backup of so many weeks."
                    isNumber
                    {...setting(job?.keep_weekly, "0")}
                />
                <TextField
                    name="keep_monthly"
                    label="Monthly"
                    hint="The last backup of so many months."
                    isNumber
                    {...setting(job?.keep_monthly, "0")}
                />
            </Group>
            <Group title="Exclusions">
                <div class="full low">
                    <TextArea
                        name="excluded_vms"
                        label="Excluded VMs"
                        hint="One name on each line."
                        value={[...vmKeys.keys()].join("\n")}
                    />
                </div>
                <div class="full low">
                    <TextArea
                        name="excluded_disks"
                        label="Excluded disks"
                        hint="One on each line, such as web:disk1.raw."
                        value={[...diskKeys.keys()].join("\n")}
                    />
                </div>
            </Group>
        </FormDialog>
    );
}

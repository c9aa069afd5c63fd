// SPDX-License-Identifier: Apache-2.0
// Moving a whole VM, or only its disks.
import { useState } from "preact/hooks";

import { useStore } from "../../api/store";
import type { VmState } from "../../api/types";
import { filled, FormDialog } from "../../ui/dialog";
import { SelectField, TextField } from "../../ui/fields";
import { Alert } from "../../ui/layout";
import { nameOf, routeOf } from "./state";

export function RelocateDialog({ vm }: { vm: VmState }) {
    const others = (useStore().volumes ?? [])
        .map(({ mount }) => mount)
        .filter((mount) => !vm.directory.startsWith(`${mount}/`));
    return (
        <FormDialog
            title={`Move ${nameOf(vm)} to another volume`}
            verb="Move"
            submit={({ values, task }) => task("POST", routeOf(vm, "/relocate"), values)}
        >
            <p>
                The VM moves with its disks and snapshots, and keeps its jobs and its protection.
                {vm.node && " It keeps running."}
            </p>
            <SelectField
                name="target"
                label="Volume"
                options={others}
                hint={others.length === 0 ? "This host has no other volume." : undefined}
                isRequired
            />
        </FormDialog>
    );
}

export function MoveStorageDialog({ vm }: { vm: VmState }) {
    const [target, setTarget] = useState("");
    const warning = target.replace(/\/+$/, "") !== vm.directory && (
        <Alert tone="warning">
            Only the disks move; the VM and its snapshots stay in {vm.directory}. Deleting the VM leaves a disk that is
            outside that directory.
        </Alert>
    );
    return (
        <FormDialog
            title={`Move the disks of ${nameOf(vm)}`}
            verb="Move"
            submit={({ values, task }) => task("POST", routeOf(vm, "/move-storage"), filled(values))}
            onChange={(values) => setTarget(String(values.target))}
            note={warning}
        >
            <TextField
                name="target"
                label="Target directory"
                hint="An existing directory on any lunfs volume. The VM can keep running."
                isRequired
            />
            <SelectField name="format" label="Format" options={[["", "Keep the format"], "raw", "vhd", "vhdx"]} />
        </FormDialog>
    );
}

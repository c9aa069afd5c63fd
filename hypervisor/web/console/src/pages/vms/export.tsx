// SPDX-License-Identifier: Apache-2.0
// Writing a VM as an OVA file on its volume.
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { ExportResult, Snapshot, VmState } from "../../api/types";
import { Button } from "../../ui/controls";
import { Dialog, filled, FormDialog, type Submission } from "../../ui/dialog";
import { SelectField, TextField } from "../../ui/fields";
import { directoryName } from "../../ui/format";
import { Alert } from "../../ui/layout";
import { go } from "../../ui/route";
import { nameOf, routeOf } from "./state";

function Exported({ file, volume, lost }: { file: string; volume: string; lost: string[] }) {
    const store = useStore();
    const show = () => {
        store.show(null);
        go("storage", volume, "files", directoryName(file));
    };
    return (
        <Dialog title="The VM was exported">
            <div class="dialog-body">
                <p>An administrator can download {file} under Storage.</p>
                {lost.length > 0 && <Alert tone="warning">{["Not carried over:", ...lost].join("\n– ")}</Alert>}
            </div>
            <footer>
                <Button label="Done" run={() => store.show(null)} />
                <Button label="Show the file" kind="primary" run={show} />
            </footer>
        </Dialog>
    );
}

export function ExportDialog({ vm }: { vm: VmState }) {
    const store = useStore();
    const snapshots = useQuery<Snapshot[]>(routeOf(vm, "/snapshots"), { needs: vm.directory }).data ?? [];
    const newestFirst = [...snapshots]
        .sort((a, b) => b.made.localeCompare(a.made))
        .map(({ name }) => [name, `Snapshot ${name}`] as const);
    const volume = store.volumes?.find(({ mount }) => vm.directory.startsWith(`${mount}/`))?.mount ?? "";
    async function submit({ values, task }: Submission) {
        const dialog = store.dialog;
        const { result } = await task("POST", routeOf(vm, "/export"), filled(values));
        const lost = (result as ExportResult | null)?.not_carried_over ?? [];
        if (store.dialog === dialog) store.show(<Exported file={String(values.file)} volume={volume} lost={lost} />);
    }
    return (
        <FormDialog title={`Export ${nameOf(vm)}`} verb="Export" submit={submit}>
            <TextField
                name="file"
                label="OVA file"
                value={`${volume}/${nameOf(vm)}.ova`}
                hint="A new file on a volume."
                isRequired
            />
            <SelectField
                name="snapshot"
                label="Contents"
                options={vm.node ? newestFirst : [["", "The VM as it is"], ...newestFirst]}
                hint={
                    vm.node
                        ? "A VM that runs can be exported only from a snapshot. Take one under Snapshots."
                        : undefined
                }
                isRequired={!!vm.node}
            />
        </FormDialog>
    );
}

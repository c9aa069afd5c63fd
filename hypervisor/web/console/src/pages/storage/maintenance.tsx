// SPDX-License-Identifier: Apache-2.0
// Growing, scrubbing and trimming a volume, each with the result of its last run through this host.
import type { ComponentChildren } from "preact";

import { path } from "../../api/client";
import { useStore } from "../../api/store";
import type { ScrubResult, StorageResult, Task } from "../../api/types";
import { Button } from "../../ui/controls";
import { filled, FormDialog } from "../../ui/dialog";
import { TextField } from "../../ui/fields";
import { count, size, time } from "../../ui/format";
import { Alert, Card, ProgressBar } from "../../ui/layout";

type Result = Partial<StorageResult & ScrubResult>;

interface Operation {
    verb: "Grow" | "Scrub" | "Trim";
    purpose: string;
    form: ComponentChildren;
    describe: (result: Result) => string;
}

function describeScrub({ blocks_read = 0, problems = 0, lines = [], needs_fsck, links_compared }: Result): string {
    return [
        `${problems === 0 ? "No problems" : count(problems, "problem")} in ${count(blocks_read, "block")}.`,
        ...lines,
        ...(links_compared
            ? []
            : ["Link counts, space and quotas were not cross-checked, because directories changed."]),
        ...(needs_fsck ? ["The volume needs fsck.lunfs."] : []),
    ].join("\n");
}

const OPERATIONS: Operation[] = [
    {
        verb: "Grow",
        purpose: "Uses the space that the volume's last LUN has gained. VMs keep running.",
        form: (
            <p>
                Enlarge the LUN on the array first, and rescan it on every host. The volume then grows to fill it, and
                cannot be shrunk again.
            </p>
        ),
        describe: (result) => `The volume has ${size(result.size_bytes)}.`,
    },
    {
        verb: "Scrub",
        purpose: "Reads and checks all metadata while the volume is in use. It changes no file.",
        form: <TextField name="rate" label="Read at most, per second" placeholder="20M" hint="0 is no limit." />,
        describe: describeScrub,
    },
    {
        verb: "Trim",
        purpose: "Gives all free space back to a thin LUN. Space that is freed later is given back by itself.",
        form: <p>The array is told to discard all free space, which can slow it down for a while.</p>,
        describe: (result) => `${size(result.trimmed_bytes)} of free space were discarded.`,
    },
];

function LastRun({ task, describe }: { task: Task; describe: Operation["describe"] }) {
    const result = task.result as Result | null;
    if (task.state === "running") {
        return (
            <div class="padded">
                <ProgressBar label={task.title} progress={task.progress} />
            </div>
        );
    }
    const isComplete = task.state === "succeeded" || !!result?.problems;
    return (
        <Alert tone={task.state === "succeeded" ? "ok" : task.state === "failed" ? "error" : "note"}>
            {time(task.started_ms)}: {isComplete && result ? describe(result) : (task.error ?? "Cancelled.")}
        </Alert>
    );
}

function OperationCard({
    mount,
    operation: { verb, purpose, form, describe },
}: {
    mount: string;
    operation: Operation;
}) {
    const store = useStore();
    const title = `${verb} ${mount}`;
    const [last] = [...store.tasks.values()]
        .filter((task) => task.title === title)
        .sort((a, b) => b.started_ms - a.started_ms);
    const route = path`/volumes/${mount}/${verb.toLowerCase()}`;
    const dialog = (
        <FormDialog title={title} verb={verb} submit={({ values, task }) => task("POST", route, filled(values))}>
            {form}
        </FormDialog>
    );
    const unless = last?.state === "running" && "It is running";
    return (
        <Card
            title={verb}
            actions={<Button label={verb} role="administrator" unless={unless} run={() => store.show(dialog)} />}
        >
            <p class="padded">{purpose}</p>
            {last && <LastRun task={last} describe={describe} />}
        </Card>
    );
}

export function MaintenanceTab({ mount }: { mount: string }) {
    return (
        <>
            {OPERATIONS.map((operation) => (
                <OperationCard key={operation.verb} mount={mount} operation={operation} />
            ))}
        </>
    );
}

// SPDX-License-Identifier: Apache-2.0
// The import wizard. A check is the import's dry run, and both are one task for all chosen VMs, so closing the
// browser stops neither.
import { useEffect, useState } from "preact/hooks";

import { messageOf } from "../../api/client";
import { inWizardTerms } from "../../api/import_advice";
import { useStore } from "../../api/store";
import type { ImportsResult, Task } from "../../api/types";
import { Button } from "../../ui/controls";
import { Alert, Card, Empty, PageHead, ProgressBar } from "../../ui/layout";
import { type Draft, EMPTY, importsOf, requestOf, SOURCES_MAX, useDraft } from "./draft";
import { Report } from "./report";
import { SettingsStep } from "./settings";
import { SourceStep } from "./sources";

const OPEN_PLANS_MAX = 3;
const VERBS = { "": "Import", warm: "Copy ahead", finish: "Finish the import" };

function obstacleOf(draft: Draft, isBusy: boolean): string | false {
    if (isBusy) return "A check or an import is running";
    if (draft.sources.length === 0) return "Choose a VM first";
    if (draft.sources.length > SOURCES_MAX) return `Choose at most ${SOURCES_MAX} VMs at once`;
    return draft.networks.some(([, { to, bridge }]) => to === "bridge" && !bridge.trim()) && "Name the bridge first";
}

function Outcome({ task, isCheck, isCurrent }: { task: Task; isCheck: boolean; isCurrent: boolean }) {
    const imports = importsOf(task);
    const isCopied = imports.some(({ state }) => state === "copied");
    // Those of single VMs are shown beside them.
    const { warnings = [] } = (task.result ?? {}) as Partial<ImportsResult>;
    return (
        <>
            {isCheck && !isCurrent && (
                <Alert tone="note">
                    The choices have changed since this plan was made. Check again to see the new one.
                </Alert>
            )}
            {task.state !== "succeeded" && imports.length === 0 && (
                <Alert tone="error">{task.error ?? "The task was cancelled."}</Alert>
            )}
            {warnings.length > 0 && <Alert tone="warning">{warnings.map(inWizardTerms).join("\n")}</Alert>}
            {isCopied && (
                <Alert tone="note">
                    Next, shut the VMs down in VMware, choose “Copied ahead and shut down” above, and finish the import.
                    This browser keeps your choices.
                </Alert>
            )}
            {imports.map((item) => (
                <Report key={item.line} item={item} isOpen={imports.length <= OPEN_PLANS_MAX} />
            ))}
        </>
    );
}

export function ImportPage() {
    const store = useStore();
    const [draft, change] = useDraft(store.lastSession?.user ?? "");
    const [state, setState] = useState<{ isStarting?: boolean; error?: string }>({});
    const mounts = (store.volumes ?? []).map(({ mount }) => mount);
    const { last } = draft;
    const task = last && store.tasks.get(last.taskId);
    const imports = importsOf(task);
    const request = requestOf(draft, imports, mounts);
    const isCurrent = last?.request === JSON.stringify(request);
    const isRunning = task?.state === "running";
    const hasSucceeded = task?.state === "succeeded";

    // A check has changed nothing, and what it has found is on this page.
    useEffect(() => {
        if (last?.isCheck && task && !isRunning) store.dismissTasks([task.id]);
    }, [store, last, isRunning]);

    const isDone = hasSucceeded && isCurrent && !last.isCheck && draft.stage !== "warm";
    useEffect(() => {
        if (isDone) change({ isDone });
    }, [isDone]);

    function start(isCheck: boolean) {
        setState({ isStarting: true });
        store
            .runTask("POST", isCheck ? "/imports/plan" : "/imports", request, ({ id }) => {
                setState({});
                change({ last: { taskId: id, isCheck, request: JSON.stringify(request) } });
            })
            .catch((error: unknown) => setState({ error: messageOf(error) }));
    }

    const obstacle = obstacleOf(draft, isRunning || !!state.isStarting);
    const isSeen = imports.length > 0 && imports.length >= draft.sources.length;
    function unlessChecked(): string | false {
        if (!isSeen) return "Check first, to see the plan";
        if (!isCurrent) return false;
        if (last.isCheck) return !hasSucceeded && "The check has failed";
        return draft.stage !== "warm" && hasSucceeded && "They are imported";
    }
    const buttons = (
        <>
            {task?.cancellable && <Button label="Cancel task" role="operator" run={() => store.cancelTask(task)} />}
            <Button
                label="Check"
                kind={isSeen ? undefined : "primary"}
                role="operator"
                unless={obstacle}
                run={() => start(true)}
            />
            <Button
                label={VERBS[draft.stage]}
                kind={isSeen ? "primary" : undefined}
                role="operator"
                unless={obstacle || unlessChecked()}
                run={() => start(false)}
            />
        </>
    );
    return (
        <>
            <PageHead title="Import VMs">
                <Button label="Start over" run={() => change({ ...EMPTY, last: undefined })} />
            </PageHead>
            <SourceStep draft={draft} change={change} />
            {draft.sources.length > 0 && (
                <SettingsStep draft={draft} change={change} imports={imports} mounts={mounts} />
            )}
            <Card title={draft.sources.length > 0 ? "3. Check and import" : "Check and import"} actions={buttons}>
                {state.error && <Alert tone="error">{state.error}</Alert>}
                {isRunning && (
                    <div class="padded">
                        <ProgressBar label={task.title} progress={task.progress} />
                    </div>
                )}
                {task && !isRunning && <Outcome task={task} isCheck={last.isCheck} isCurrent={isCurrent} />}
                {!task && <Empty>The check changes nothing. It shows each VM as it will be, and what it loses.</Empty>}
            </Card>
        </>
    );
}

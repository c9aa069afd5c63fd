// SPDX-License-Identifier: Apache-2.0
// Modal dialogs; Store.show() opens one. A form stays open while its task runs, shows the progress, and keeps
// its input if the task fails. Closing it leaves the task running.
import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";

import { type Method, messageOf } from "../api/client";
import { useStore } from "../api/store";
import type { Task } from "../api/types";
import { CloseButton } from "./controls";
import { Alert, ProgressBar, Warnings } from "./layout";

export function Dialog({ title, isWide, children }: { title: string; isWide?: boolean; children: ComponentChildren }) {
    const store = useStore();
    const dialog = useRef<HTMLDialogElement>(null);
    const titleId = useId();
    const close = () => store.show(null);
    // While the user logs in again it is closed, and keeps its input.
    const isShown = !!store.session;
    useLayoutEffect(() => {
        const element = isShown ? dialog.current : null;
        element?.showModal();
        // A second Enter must not confirm a deletion. So never the button that acts, and beside a dangerous one no
        // checkbox, in which Enter submits the form.
        const input = element?.querySelector("footer .danger") ? "input:not([type=checkbox])" : "input";
        element?.querySelector<HTMLElement>(`${input}, select, textarea, footer button`)?.focus();
        return () => element?.close(); // returns the focus to where it was
    }, [isShown]);
    return (
        <dialog ref={dialog} class={isWide ? "wide-dialog" : undefined} aria-labelledby={titleId} onCancel={close}>
            <header>
                <h2 id={titleId}>{title}</h2>
                <CloseButton label="Close" onClick={close} />
            </header>
            {children}
        </dialog>
    );
}

/** The fields of a form by their names. Text is trimmed, except in a text area and a password. */
export type Values = Record<string, string | boolean | undefined>;

function readForm(form: HTMLFormElement): Values {
    const fields = form.querySelectorAll<HTMLInputElement>("[name]:enabled");
    const valueOf = (field: HTMLInputElement) =>
        field.type === "checkbox"
            ? field.checked
            : ["textarea", "password"].includes(field.type)
              ? field.value
              : field.value.trim();
    return Object.fromEntries([...fields].map((field) => [field.name, valueOf(field)]));
}

/**
 * Without empty fields and cleared check boxes, so that the command's defaults apply. A field for which the command
 * has a default therefore begins empty, or with a choice whose value is empty.
 */
export function filled(values: Values): Values {
    return Object.fromEntries(Object.entries(values).filter(([, value]) => value));
}

// A required field called "waiting" stands for choices that are being loaded. It delays a submission, and the
// browser's complaint about it would not help the user.
function submitWhenLoaded(event: Event): void {
    const { form, name } = event.target as HTMLInputElement;
    if (!form || name !== "waiting") return;
    event.preventDefault();
    const observer = new MutationObserver(() => {
        if (form.elements.namedItem("waiting")) return;
        observer.disconnect();
        if (form.isConnected) form.requestSubmit();
    });
    observer.observe(form, { childList: true, subtree: true, attributes: true });
}

// A command names its options, and a field is called after the option that it sets. Commands in backquotes stay.
function withLabels(message: string, form: HTMLFormElement | null): string {
    return message.replace(/`[^`]*`|(?<=^|[ (])--([a-z][a-z0-9-]*)/g, (part, option?: string) => {
        const field = option && form?.querySelector<HTMLInputElement>(`[name="${option.replaceAll("-", "_")}"]`);
        const label = field && field.labels?.[0]?.textContent;
        return label ? `“${label}”` : part;
    });
}

class TaskFailure extends Error {
    constructor(readonly task: Task) {
        super(task.state === "failed" ? (task.error ?? "") : "Cancelled.");
    }
}

export interface Submission {
    values: Values;
    /** Only those that the user has changed. */
    changes: Values;
    /** Runs a task and shows its progress. Throws unless it succeeds. */
    task: (method: Method, route: string, body?: object) => Promise<Task>;
}

interface FormProps {
    title: string;
    /** The label of the button that submits. */
    verb: string;
    /** The dialog closes when this has returned, and shows the message if it throws. */
    submit: (submission: Submission) => Promise<unknown>;
    /** Not called if the user has closed the dialog and turned to something else. */
    onDone?: (values: Values) => void;
    /** Called whenever the user has changed a field. */
    onChange?: (values: Values) => void;
    /** Shown above the buttons, and asked again at each keystroke: what the user should know before submitting. */
    warn?: (values: Values) => string | false | undefined;
    /** Shown above the buttons, except while the task runs. */
    note?: ComponentChildren;
    isDangerous?: boolean;
    isWide?: boolean;
    children: ComponentChildren;
}

export function FormDialog(props: FormProps) {
    const { title, verb, submit, onDone, onChange, warn, note, isDangerous, isWide, children } = props;
    const [typed, setTyped] = useState<Values>();
    const warning = typed && warn?.(typed);
    const store = useStore();
    const form = useRef<HTMLFormElement>(null);
    const [self] = useState<{ dialog: typeof store.dialog; initial: Values }>({ dialog: store.dialog, initial: {} });
    const [state, setState] = useState<{ isBusy?: boolean; taskId?: Task["id"]; error?: string; failed?: Task }>({});
    const running = state.taskId === undefined ? undefined : store.tasks.get(state.taskId);
    const isOpen = () => store.dialog === self.dialog;
    useLayoutEffect(() => {
        if (form.current) setTyped((self.initial = readForm(form.current)));
    }, [self]);

    // The user has seen a failure in this dialog, and has tried again or given up.
    useLayoutEffect(() => {
        const id = state.failed?.id;
        return id === undefined ? undefined : () => store.dismissTasks([id]);
    }, [store, state.failed]);

    async function task(method: Method, route: string, body?: object): Promise<Task> {
        const ended = await store.runTask(method, route, body, ({ id }) => {
            if (isOpen()) store.tasksOfDialog.add(id);
            setState({ isBusy: true, taskId: id });
        });
        if (ended.state !== "succeeded") throw new TaskFailure(ended);
        store.tasksOfDialog.delete(ended.id);
        store.announce(ended);
        return ended;
    }

    async function onSubmit(event: Event) {
        event.preventDefault();
        if (state.isBusy || !form.current) return;
        const values = readForm(form.current);
        const changes = Object.fromEntries(Object.entries(values).filter(([name, now]) => now !== self.initial[name]));
        setState({ isBusy: true });
        try {
            await submit({ values, changes, task });
            if (!isOpen()) return;
            store.show(null);
            onDone?.(values);
        } catch (error) {
            const failed = error instanceof TaskFailure ? error.task : undefined;
            if (isOpen()) setState({ error: withLabels(messageOf(error), form.current), failed });
            else if (failed) store.announce(failed);
            else store.notify(`${title}: ${messageOf(error)}`, true);
        }
    }

    return (
        <Dialog title={title} isWide={isWide}>
            <form
                ref={form}
                onSubmit={(event) => void onSubmit(event)}
                onInvalidCapture={submitWhenLoaded}
                onInput={(event) => warn && setTyped(readForm(event.currentTarget))}
                onChange={(event) => onChange?.(readForm(event.currentTarget))}
            >
                <div class="dialog-body">{children}</div>
                {!state.isBusy && note}
                {!state.isBusy && warning && <Alert tone="warning">{warning}</Alert>}
                {state.error !== undefined && (
                    <Alert tone="error">
                        {state.error}
                        {state.failed && <Warnings task={state.failed} />}
                    </Alert>
                )}
                {state.isBusy && <ProgressBar label={title} progress={running?.progress ?? null} />}
                <footer>
                    <button type="button" onClick={() => store.show(null)}>
                        {state.isBusy ? "Run in background" : "Cancel"}
                    </button>
                    {running?.cancellable && (
                        <button type="button" onClick={() => store.cancelTask(running)}>
                            Cancel task
                        </button>
                    )}
                    <button
                        key="submit"
                        class={isDangerous ? "primary danger" : "primary"}
                        aria-disabled={state.isBusy}
                    >
                        {verb}
                    </button>
                </footer>
            </form>
        </Dialog>
    );
}

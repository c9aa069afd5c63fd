// SPDX-License-Identifier: Apache-2.0
// Modal dialogs; Store.show() opens one. A form stays open while its task runs, shows the progress, and keeps
// its input if the task fails. Closing it leaves the task running.
import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";

import { type Method, messageOf } from "../api/client";
import { useStore } from "../api/store";
import type { Task } from "../api/types";
import { CloseButton } from "./controls";
import { Alert, ProgressBar } from "./layout";

export function Dialog({ title, isWide, children }: { title: string; isWide?: boolean; children: ComponentChildren }) {
    const store = useStore();
    const dialog = useRef<HTMLDialogElement>(null);
    const titleId = useId();
    const close = () => store.show(null);
    useLayoutEffect(() => {
        const element = dialog.current;
        element?.showModal();
        // Never the button that acts: a second Enter must not confirm a deletion.
        element?.querySelector<HTMLElement>("input, select, textarea, footer button")?.focus();
        return () => element?.close(); // returns the focus to where it was
    }, []);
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

/** The fields of a form by their names. Text is trimmed, except in a text area. */
export type Values = Record<string, string | boolean | undefined>;

function readForm(form: HTMLFormElement): Values {
    const fields = form.querySelectorAll<HTMLInputElement>("[name]:enabled");
    const valueOf = (field: HTMLInputElement) =>
        field.type === "checkbox" ? field.checked : field.type === "textarea" ? field.value : field.value.trim();
    return Object.fromEntries([...fields].map((field) => [field.name, valueOf(field)]));
}

/** Without empty fields and cleared check boxes, so that the command's defaults apply. */
export function filled(values: Values): Values {
    return Object.fromEntries(Object.entries(values).filter(([, value]) => value));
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
    isDangerous?: boolean;
    isWide?: boolean;
    children: ComponentChildren;
}

export function FormDialog({ title, verb, submit, onDone, isDangerous, isWide, children }: FormProps) {
    const store = useStore();
    const form = useRef<HTMLFormElement>(null);
    const [self] = useState(() => ({ dialog: store.dialog, initial: {} as Values }));
    const [state, setState] = useState<{ isBusy?: boolean; taskId?: Task["id"]; error?: string }>({});
    const running = state.taskId === undefined ? undefined : store.tasks.get(state.taskId);
    const isOpen = () => store.dialog === self.dialog;
    useLayoutEffect(() => {
        if (form.current) self.initial = readForm(form.current);
    }, [self]);

    async function task(method: Method, route: string, body?: object): Promise<Task> {
        const ended = await store.runTask(method, route, body, ({ id }) => setState({ isBusy: true, taskId: id }));
        if (ended.state !== "succeeded") throw new Error(ended.state === "failed" ? (ended.error ?? "") : "Cancelled.");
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
            if (isOpen()) setState({ error: messageOf(error) });
            else store.notify(`${title}: ${messageOf(error)}`, true);
        }
    }

    return (
        <Dialog title={title} isWide={isWide}>
            <form ref={form} onSubmit={(event) => void onSubmit(event)}>
                <div class="dialog-body">{children}</div>
                {state.error !== undefined && <Alert tone="error">{state.error}</Alert>}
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

// SPDX-License-Identifier: Apache-2.0
// What all pages share: the session, the connection, this node's state, tasks, uploads, notices and the
// open dialog. Components get it from useStore(), and are rendered again whenever it changes.
import { createContext, type VNode } from "preact";
import { useContext, useLayoutEffect, useState } from "preact/hooks";

import { ApiError, type Method, messageOf, path, request, type RequestOptions, upload } from "./client";
import { followStream } from "./stream";
import type { Role, Session, Task, VolumeStatus } from "./types";

const ROLES: Role[] = ["viewer", "operator", "administrator"];
const TASKS_MAX = 500;
const NOTICE_MS = 6000;
const PROBE_MS = 10000;

export interface Notice {
    text: string;
    isError: boolean;
}

export interface Upload {
    file: File;
    sentBytes: number;
    canceller: AbortController;
}

export class Store {
    /** Undefined until the server has been asked. */
    session: Session | null | undefined;
    /** Why the login page is shown again. */
    logoutReason = "";
    isConnected = true;
    volumes: VolumeStatus[] | undefined;
    /** Grows when something has changed in the cluster; queries are then repeated. */
    revision = 0;
    dialog: VNode | null = null;
    readonly tasks = new Map<Task["id"], Task>();
    readonly uploads = new Set<Upload>();
    readonly notices = new Set<Notice>();
    /** The last reply for each recent route, so that a page has something to show at once. */
    readonly replies = new Map<string, unknown>();

    private readonly listeners = new Set<() => void>();
    private readonly taskWaiters = new Map<Task["id"], (task: Task) => void>();
    private stopStream: (() => void) | undefined;

    subscribe(listener: () => void): () => void {
        this.listeners.add(listener);
        return () => this.listeners.delete(listener);
    }

    private changed(): void {
        for (const listener of this.listeners) listener();
    }

    refresh(): void {
        this.revision++;
        this.changed();
    }

    // --- the session ---

    async resume(): Promise<void> {
        const signal = AbortSignal.timeout(PROBE_MS);
        const session = await request<Session>("GET", "/session", { signal }).catch(() => null);
        if (session) this.begin(session);
        else this.end("");
    }

    async logIn(user: string, password: string): Promise<void> {
        this.begin(await request<Session>("POST", "/session", { body: { user, password } }));
    }

    async logOut(): Promise<void> {
        await this.request("DELETE", "/session");
        this.end("");
    }

    private begin(session: Session): void {
        this.session = session;
        this.isConnected = true;
        this.stopStream?.();
        this.stopStream = followStream({
            opened: () => void this.catchUp(),
            lost: () => void this.probe(),
            received: (kind, data) => {
                if (kind === "status") this.takeVolumes((data as { volumes: VolumeStatus[] }).volumes);
                else if (kind === "task") this.takeTask(data as Task);
                else this.refresh();
            },
        });
        this.changed();
    }

    private end(reason: string): void {
        this.stopStream?.();
        for (const each of this.uploads) each.canceller.abort();
        for (const collection of [this.tasks, this.taskWaiters, this.notices, this.replies]) collection.clear();
        this.session = this.dialog = null;
        this.volumes = undefined;
        this.logoutReason = reason;
        this.changed();
    }

    may(role: Role): boolean {
        return this.session != null && ROLES.indexOf(this.session.role) >= ROLES.indexOf(role);
    }

    async request<T>(method: Method, route: string, options: RequestOptions = {}): Promise<T> {
        const session = this.session;
        try {
            return await request<T>(method, route, { ...options, csrfToken: session?.csrf_token });
        } catch (error) {
            if (error instanceof ApiError && error.status === 401 && session && session === this.session)
                this.end("Your session has ended. Log in again.");
            throw error;
        }
    }

    // --- the connection ---

    // EventSource does not tell why it has failed; a request does, if the session has ended.
    private async probe(): Promise<void> {
        this.isConnected = false;
        this.changed();
        await this.request("GET", "/session", { signal: AbortSignal.timeout(PROBE_MS) }).catch(() => null);
    }

    private async catchUp(): Promise<void> {
        const wasConnected = this.isConnected;
        const known = [...this.tasks.values()].filter((task) => task.state === "running");
        this.isConnected = true;
        if (!wasConnected || this.volumes) this.refresh();
        // Another tab may have logged in meanwhile, which replaces the cookie and its CSRF token.
        const replies = await Promise.all([
            this.request<Session>("GET", "/session"),
            this.request<Task[]>("GET", "/tasks"),
        ]).catch(() => null);
        if (!replies || !this.session) return;
        const [session, tasks] = replies;
        Object.assign(this.session, session);
        for (const task of tasks) this.takeTask(task);
        for (const task of known.filter(({ id }) => !tasks.some((other) => other.id === id)))
            this.takeTask({ ...task, state: "failed", error: "The server no longer knows this task. See the events." });
    }

    private takeVolumes(volumes: VolumeStatus[]): void {
        if (JSON.stringify(volumes) === JSON.stringify(this.volumes)) return;
        const isFirst = !this.volumes;
        this.volumes = volumes;
        if (isFirst) this.changed();
        else this.refresh();
    }

    /** Whether this node has suspended the volume that holds `file`; a request for it would hang. */
    isSuspended(file: string): boolean {
        return (this.volumes ?? []).some(
            ({ mount, state }) => state !== "running" && `${file}/`.startsWith(`${mount}/`),
        );
    }

    // --- tasks ---

    private takeTask(task: Task): void {
        const before = this.tasks.get(task.id);
        if (before && before.state !== "running") return; // the stream has overtaken a reply
        this.tasks.set(task.id, task);
        if (this.tasks.size > TASKS_MAX) {
            const oldest = [...this.tasks.values()].find(({ state }) => state !== "running");
            if (oldest) this.tasks.delete(oldest.id);
        }
        if (task.state !== "running") {
            this.taskWaiters.get(task.id)?.(task);
            this.taskWaiters.delete(task.id);
            if (before) this.revision++;
        }
        this.changed();
    }

    /** Starts a task, and returns it when it has ended. Throws only if it could not be started. */
    async runTask(method: Method, route: string, body: object = {}, onStart?: (task: Task) => void): Promise<Task> {
        const started = await this.request<Task>(method, route, method === "DELETE" ? {} : { body });
        this.takeTask(started);
        onStart?.(started);
        const task = this.tasks.get(started.id) ?? started;
        if (task.state === "running") return new Promise((resolve) => this.taskWaiters.set(task.id, resolve));
        this.refresh();
        return task;
    }

    /** For a button without a dialog: the outcome becomes a notice. */
    perform(method: Method, route: string, body?: object): void {
        this.runTask(method, route, body).then(
            (task) => this.announce(task),
            (error: unknown) => this.notify(messageOf(error), true),
        );
    }

    cancelTask(task: Task): void {
        this.request("POST", path`/tasks/${task.id}/cancel`, { body: {} }).catch((error: unknown) =>
            this.notify(messageOf(error), true),
        );
    }

    async upload(file: File, target: string): Promise<void> {
        const entry = { file, sentBytes: 0, canceller: new AbortController() };
        const { signal } = entry.canceller;
        this.uploads.add(entry);
        this.changed();
        try {
            await upload(target, file, { csrfToken: this.session?.csrf_token, signal }, (sentBytes) => {
                entry.sentBytes = sentBytes;
                this.changed();
            });
            this.notify(`Upload ${file.name}: done`);
        } catch (error) {
            this.notify(`Upload ${file.name}: ${signal.aborted ? "cancelled" : messageOf(error)}`, !signal.aborted);
        }
        this.uploads.delete(entry);
        this.refresh();
    }

    // --- notices and dialogs ---

    announce(task: Task): void {
        const outcome = task.state === "succeeded" ? "done" : task.state === "failed" ? task.error : null;
        this.notify(`${task.title}: ${outcome ?? task.state}`, task.state === "failed");
    }

    /** An error stays until it is dismissed. */
    notify(text: string, isError = false): void {
        const notice = { text, isError };
        for (const other of this.notices) if (!other.isError || other.text === text) this.notices.delete(other);
        this.notices.add(notice);
        if (!isError) setTimeout(() => this.dismiss(notice), NOTICE_MS);
        this.changed();
    }

    dismiss(notice: Notice): void {
        if (this.notices.delete(notice)) this.changed();
    }

    show(dialog: VNode | null): void {
        this.dialog = dialog;
        this.changed();
    }
}

export const StoreContext = createContext<Store | null>(null);

export function useStore(): Store {
    const store = useContext(StoreContext);
    const [, setCount] = useState(0);
    useLayoutEffect(() => store?.subscribe(() => setCount((count) => count + 1)), [store]);
    if (!store) throw new Error("useStore() outside of a StoreContext");
    return store;
}

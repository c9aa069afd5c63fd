// SPDX-License-Identifier: Apache-2.0
// What all pages share: the session, the connection, this node's state, tasks, uploads, notices and the
// open dialog. Components get it from useStore(), and are rendered again whenever it changes.
import { createContext, type VNode } from "preact";
import { useContext, useLayoutEffect, useState } from "preact/hooks";

import { ApiError, type Method, messageOf, path, request, type RequestOptions, upload } from "./client";
import { withWizardTerms } from "./import_advice";
import { KeptTasks, needsAttention } from "./kept_tasks";
import { hasRole, type Place } from "./people";
import { followStream } from "./stream";
import type { ClusterEvent, InventoryChanges, Role, Session, Status, Task, VolumeStatus } from "./types";

const TASKS_MAX = 500;
const NOTICE_MS = 6000;
const PROBE_MS = 10000;

export interface Notice {
    text: string;
    isError: boolean;
}

export interface Upload {
    user: string | undefined;
    file: File;
    sentBytes: number;
    canceller: AbortController;
}

export class Store {
    /** Undefined until the server has been asked. */
    session: Session | null | undefined;
    /** The last session. After its end the pages stay, hidden, so that its user finds dialogs as they were. */
    lastSession: Session | undefined;
    /** Why the login page is shown again. */
    logoutReason = "";
    isConnected = true;
    volumes: VolumeStatus[] | undefined;
    /** Each grows when something of its kind has changed in the cluster; queries are then repeated. */
    readonly revisions = { all: 0, hosts: 0, inventory: 0 };
    vmChanges: InventoryChanges | undefined;
    dialog: VNode | null = null;
    readonly tasks = new Map<Task["id"], Task>();
    /** Their outcome is shown by the open dialog, and needs no notice. */
    readonly tasksOfDialog = new Set<Task["id"]>();
    readonly uploads = new Set<Upload>();
    readonly notices = new Set<Notice>();
    /** The last reply for each recent route, so that a page has something to show at once. */
    readonly replies = new Map<string, unknown>();

    private readonly listeners = new Set<() => void>();
    private readonly taskWaiters = new Map<Task["id"], (task: Task) => void>();
    /** The windows of a browser share one cookie, so each tells the others of a login or a logout. */
    private readonly windows = new BroadcastChannel("lunvm-session");
    /** The requests of perform() whose tasks have not ended. */
    private readonly performing = new Set<string>();
    private kept: KeptTasks | undefined;
    private stopStream: (() => void) | undefined;

    constructor() {
        this.windows.onmessage = () => void this.resume();
        addEventListener("storage", () => {
            this.kept?.load();
            this.changed();
        });
    }

    subscribe(listener: () => void): () => void {
        this.listeners.add(listener);
        return () => this.listeners.delete(listener);
    }

    private changed(): void {
        for (const listener of this.listeners) listener();
    }

    refresh({ hosts, inventory } = { hosts: true, inventory: true }): void {
        this.revisions.all++;
        if (hosts) this.revisions.hosts++;
        if (inventory) this.revisions.inventory++;
        this.changed();
    }

    // --- the session ---

    /** Follows the cookie, which another window may have replaced or removed. */
    async resume(): Promise<void> {
        const before = this.session;
        try {
            const session = await request<Session>("GET", "/session", { signal: AbortSignal.timeout(PROBE_MS) });
            if (this.session === before) this.begin(session);
            else await this.resume(); // either reply may be the older one
        } catch (error) {
            const hasEnded = error instanceof ApiError && error.status === 401;
            if (this.session !== before) return;
            if (before === undefined) this.end("");
            else if (before && hasEnded) this.end("Your session has ended. Log in again.");
        }
    }

    async logIn(user: string, password: string, code?: string): Promise<void> {
        this.begin(await request<Session>("POST", "/session", { body: { user, password, code } }));
        this.windows.postMessage(null);
    }

    async logOut(): Promise<void> {
        await this.request("DELETE", "/session");
        this.forgetPages();
        this.end("");
        this.windows.postMessage(null);
    }

    private begin(session: Session): void {
        if (this.session?.csrf_token === session.csrf_token) {
            Object.assign(this.session, { permissions: [], must_set_up_totp: false }, session); // they may have changed
            this.changed();
            return;
        }
        if (this.lastSession?.user !== session.user) this.forgetPages();
        for (const { user, canceller } of this.uploads) if (user !== session.user) canceller.abort();
        this.session = this.lastSession = session;
        this.kept ??= new KeptTasks(session.user);
        this.isConnected = true;
        this.stopStream?.();
        this.stopStream = followStream({
            opened: () => void this.catchUp(),
            lost: () => this.lose(),
            received: (kind, data) => {
                if (kind === "status") this.takeVolumes((data as Status).volumes);
                else if (kind === "roles") void this.catchUp();
                else if (kind === "task") this.takeTask(data as Task);
                else if (kind === "event") this.takeEvent(data as ClusterEvent);
                else this.takeVmChanges(data as InventoryChanges);
            },
        });
        this.changed();
    }

    private end(reason: string): void {
        this.stopStream?.();
        this.session = null;
        this.logoutReason = reason;
        this.changed();
    }

    private forgetPages(): void {
        for (const collection of [this.tasks, this.taskWaiters, this.performing, this.notices, this.replies])
            collection.clear();
        this.lastSession = this.volumes = this.vmChanges = this.kept = undefined;
        this.dialog = null;
    }

    private loggedIn(signal: AbortSignal): Promise<Session> {
        return new Promise((resolve, reject) => {
            const check = () => {
                if (signal.aborted) reject(new Error("cancelled"));
                else if (this.session) resolve(this.session);
                else return;
                unsubscribe();
            };
            const unsubscribe = this.subscribe(check);
            signal.addEventListener("abort", check);
            check();
        });
    }

    may(role: Role, place?: Place): boolean {
        return this.session != null && hasRole(this.session, role, place);
    }

    async request<T>(method: Method, route: string, options: RequestOptions = {}): Promise<T> {
        const { user, csrf_token: csrfToken } = this.session ?? {};
        try {
            return await request<T>(method, route, { ...options, csrfToken });
        } catch (error) {
            const status = error instanceof ApiError ? error.status : 0;
            if (status !== 401 && (status !== 403 || method === "GET")) throw error;
            await this.resume();
            // The same user has logged in again in another window, and the refused request has had no effect.
            const now = this.session;
            if (!now || now.user !== user || now.csrf_token === csrfToken) throw error;
            return request<T>(method, route, { ...options, csrfToken: now.csrf_token });
        }
    }

    // --- the connection ---

    // EventSource does not tell why it has failed; a request does, if the session has ended.
    private lose(): void {
        this.isConnected = false;
        this.changed();
        void this.resume();
    }

    private async catchUp(): Promise<void> {
        const wasConnected = this.isConnected;
        const known = [...this.tasks.values(), ...(this.kept?.running ?? [])].filter(
            (task) => task.state === "running",
        );
        this.isConnected = true;
        if (!wasConnected || this.volumes) this.refresh();
        await this.resume();
        const tasks = await this.request<Task[]>("GET", "/tasks").catch(() => null);
        if (!tasks || !this.session) return;
        for (const task of tasks) this.takeTask(task);
        for (const task of known.filter(({ id }) => !tasks.some((other) => other.id === id)))
            this.takeTask({ ...task, state: "failed", error: "The server no longer knows this task. See the events." });
    }

    private takeEvent({ vm, kind }: ClusterEvent): void {
        this.refresh({ hosts: !vm && !kind.startsWith("web."), inventory: false });
    }

    private takeVmChanges(changes: InventoryChanges): void {
        this.vmChanges = changes;
        this.refresh({ hosts: false, inventory: true });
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

    private takeTask(received: Task): void {
        const task = withWizardTerms(received);
        const before = this.tasks.get(task.id);
        if (task.state !== "running") this.kept?.settle(task);
        if (before && before.state !== "running") return; // the stream has overtaken a reply
        this.tasks.set(task.id, task);
        if (this.tasks.size > TASKS_MAX) {
            const oldest = [...this.tasks.values()].find(({ state }) => state !== "running");
            if (oldest) this.tasks.delete(oldest.id);
        }
        if (task.state !== "running") {
            this.taskWaiters.get(task.id)?.(task);
            this.taskWaiters.delete(task.id);
            if (before) this.refresh({ hosts: !task.vm, inventory: false });
        }
        this.changed();
    }

    /**
     * Starts a task, and returns it when it has ended. Throws only if it could not be started. A failure or a warning
     * is shown until the user dismisses it.
     */
    async runTask(method: Method, route: string, body: object = {}, onStart?: (task: Task) => void): Promise<Task> {
        const started = await this.request<Task>(method, route, method === "DELETE" ? {} : { body });
        this.takeTask(started);
        onStart?.(started);
        const task = this.tasks.get(started.id) ?? started;
        this.kept?.add(task);
        if (task.state === "running") return new Promise((resolve) => this.taskWaiters.set(task.id, resolve));
        this.refresh();
        return task;
    }

    /** For a button without a dialog: the outcome becomes a notice. A second click meanwhile does nothing. */
    perform(method: Method, route: string, body?: object): void {
        const key = JSON.stringify([method, route, body]);
        if (this.performing.has(key)) return;
        this.performing.add(key);
        void this.runTask(method, route, body)
            .then(
                (task) => this.announce(task),
                (error: unknown) => this.notify(messageOf(error), true),
            )
            .finally(() => this.performing.delete(key));
    }

    cancelTask(task: Task): void {
        this.request("POST", path`/tasks/${task.id}/cancel`, { body: {} }).catch((error: unknown) =>
            this.notify(messageOf(error), true),
        );
    }

    /** The tasks of this browser that have failed or warned, newest first. */
    troubledTasks(): Task[] {
        return (this.kept?.ended ?? []).filter(({ id }) => !this.tasksOfDialog.has(id)).reverse();
    }

    dismissTasks(ids: Task["id"][]): void {
        for (const id of ids) this.kept?.drop(id);
        this.changed();
    }

    // --- uploads ---

    // One at a time in the whole browser, to leave connections for the pages. The server lets an upload finish
    // when its session ends; one that has not begun waits for the next login.
    private async send(entry: Upload, target: string): Promise<void> {
        const { signal } = entry.canceller;
        const onProgress = (sentBytes: number) => {
            entry.sentBytes = sentBytes;
            this.changed();
        };
        for (;;) {
            const { csrf_token: csrfToken } = await this.loggedIn(signal);
            try {
                await navigator.locks.request("lunvm-upload", { signal }, async () => {
                    // A browser that is still sending may not read the upload's own refusal.
                    const body = { path: target, size_bytes: entry.file.size };
                    await request("POST", "/files/check-upload", { body, csrfToken, signal });
                    await upload(target, entry.file, { csrfToken, signal }, onProgress);
                });
                return;
            } catch (error) {
                await this.resume();
                if (signal.aborted || this.session?.csrf_token === csrfToken) throw error;
            }
        }
    }

    /** Returns whether it has succeeded; a notice says so too. */
    async upload(file: File, target: string): Promise<boolean> {
        const entry = { user: this.lastSession?.user, file, sentBytes: 0, canceller: new AbortController() };
        const { signal } = entry.canceller;
        this.uploads.add(entry);
        this.changed();
        try {
            await this.send(entry, target);
            this.notify(`Upload ${file.name}: done`);
            return true;
        } catch (error) {
            this.notify(`Upload ${file.name}: ${signal.aborted ? "cancelled" : messageOf(error)}`, !signal.aborted);
            return false;
        } finally {
            this.uploads.delete(entry);
            this.refresh();
        }
    }

    // --- notices and dialogs ---

    /** For a task of runTask() that has ended. One that has failed or warned is shown anyway. */
    announce(task: Task): void {
        if (!needsAttention(task)) this.notify(`${task.title}: ${task.state === "succeeded" ? "done" : task.state}`);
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
        this.tasksOfDialog.clear();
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

// SPDX-License-Identifier: Apache-2.0
// useQuery(): the reply to a GET request, kept up to date.
import { useEffect, useRef, useState } from "preact/hooks";

import { ApiError, messageOf } from "./client";
import { type Store, useStore } from "./store";

const REPLIES_MAX = 40;
const SETTLE_MS = 100; // one change causes several messages
const REST_MS_MAX = 2000; // between a reply and the request after a change
const IDLE_RATIO = 30; // without changes, a request is under way for a thirtieth of the time at most

export interface Query<T> {
    /** Kept when a later request fails, unless the server says that it is gone. */
    data?: T;
    error?: string;
    status?: number;
}

export interface QueryOptions {
    everyMs?: number;
    /** An earlier reply for this route is not shown while the first request is under way. */
    isFresh?: boolean;
    /** The changes after which it is asked again: "hosts" leaves out those of single VMs. */
    follows?: keyof Store["revisions"] | "nothing";
    /** A file or mount point. While its volume is suspended no request is made, for it would block a connection. */
    needs?: string;
}

/**
 * Asks again after `everyMs` and after each change in the cluster. At most one request is under way, and a slow
 * one is repeated less often, so that a large or troubled cluster is not kept busy by its consoles.
 */
export function useQuery<T>(route: string | null, options: QueryOptions = {}): Query<T> {
    const { everyMs = 10000, needs, isFresh, follows = "all" } = options;
    const store = useStore();
    const [result, setResult] = useState<Query<T> & { route?: string }>({});
    const hurry = useRef<() => void>(undefined);
    const isSuspended = needs !== undefined && store.isSuspended(needs);
    const isActive = !isSuspended && store.isConnected && !!store.session;

    // Before the effect below, so that the first request is not followed by a second one.
    useEffect(() => hurry.current?.(), [follows === "nothing" || store.revisions[follows]]);

    useEffect(() => {
        if (route === null || !isActive) return undefined;
        const canceller = new AbortController();
        const state = { isBusy: false, isOutdated: false, timer: 0, dueMs: 0, restMs: 0 };

        const settling = () => Math.max(SETTLE_MS, state.restMs - performance.now());

        function askIn(delayMs: number) {
            clearTimeout(state.timer);
            state.dueMs = performance.now() + delayMs;
            if (!document.hidden) state.timer = setTimeout(() => void ask(route as string), delayMs);
        }

        async function ask(route: string) {
            const beginMs = performance.now();
            Object.assign(state, { isBusy: true, isOutdated: false });
            const reply = await store.request<T>("GET", route, { signal: canceller.signal }).then(
                (data): Query<T> => ({ data }),
                (error: unknown): Query<T> => {
                    const status = error instanceof ApiError ? error.status : 0;
                    const data = status === 404 ? undefined : (store.replies.get(route) as T | undefined);
                    return { data, error: messageOf(error), status };
                },
            );
            if (canceller.signal.aborted) return;
            store.replies.delete(route);
            store.replies.set(route, reply.data);
            for (const oldest of [...store.replies.keys()].slice(0, -REPLIES_MAX)) store.replies.delete(oldest);
            setResult({ ...reply, route });
            state.isBusy = false;
            const takenMs = performance.now() - beginMs;
            state.restMs = performance.now() + Math.min(takenMs, REST_MS_MAX);
            const pauseMs = Math.max(everyMs, Math.min(IDLE_RATIO * takenMs, 10 * everyMs));
            askIn(state.isOutdated ? settling() : pauseMs);
        }

        hurry.current = () => {
            const leftMs = state.dueMs - performance.now();
            if (state.isBusy) state.isOutdated = true;
            else askIn(Math.min(settling(), leftMs));
        };
        void ask(route);
        return () => {
            hurry.current = undefined;
            canceller.abort();
            clearTimeout(state.timer);
        };
    }, [store, route, isActive, everyMs]);

    const current: Query<T> =
        result.route === route
            ? result
            : { data: isFresh ? undefined : (store.replies.get(route ?? "") as T | undefined) };
    return isSuspended
        ? { data: current.data, error: "Not available while this node has suspended the volume." }
        : current;
}

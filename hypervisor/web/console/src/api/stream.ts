// SPDX-License-Identifier: Apache-2.0
// The server's event stream, kept open while the tab is visible. A browser allows six connections to one
// server for all its tabs together, so streams of hidden tabs would soon block every request.
import { API } from "./client";

const RETRY_MS = 2000;
const SILENCE_MS_MAX = 12000; // the server sends `status` every two seconds

export interface StreamListener {
    /** Messages may have been missed before this. */
    opened(): void;
    lost(): void;
    received(kind: "status" | "task" | "event", data: unknown): void;
}

/** Returns the function that ends it. */
export function followStream(listener: StreamListener): () => void {
    let source: EventSource | undefined;
    let timer: number | undefined;

    function close() {
        source?.close();
        clearTimeout(timer);
    }

    function fail() {
        close();
        timer = setTimeout(open, RETRY_MS);
        listener.lost();
    }

    // A pulled cable closes no connection.
    function expectMessage() {
        clearTimeout(timer);
        timer = setTimeout(fail, SILENCE_MS_MAX);
    }

    function open() {
        close();
        if (document.hidden) return;
        source = new EventSource(`${API}/stream`);
        source.onopen = () => listener.opened();
        source.onerror = fail;
        for (const kind of ["status", "task", "event"] as const) {
            source.addEventListener(kind, (message: MessageEvent<string>) => {
                expectMessage();
                listener.received(kind, JSON.parse(message.data));
            });
        }
        expectMessage();
    }

    document.addEventListener("visibilitychange", open);
    open();
    return () => {
        document.removeEventListener("visibilitychange", open);
        close();
    };
}

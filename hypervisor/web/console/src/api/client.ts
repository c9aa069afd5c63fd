// SPDX-License-Identifier: Apache-2.0
// HTTP requests to lunvm-web. Every failure becomes an ApiError whose message can be shown as it is.
import type { ErrorReply } from "./types";

export const API = "/api/v1";
export type Method = "GET" | "POST" | "PUT" | "PATCH" | "DELETE";

export class ApiError extends Error {
    /** `status` is 0 if there was no reply. */
    constructor(
        message: string,
        readonly status: number,
        readonly code?: number,
    ) {
        super(message);
    }
}

export function messageOf(error: unknown): string {
    return error instanceof Error ? error.message : String(error);
}

/** A template tag that percent-encodes the values: path`/vms/${name}/start`. */
export function path(parts: TemplateStringsArray, ...values: (string | number)[]): string {
    return String.raw({ raw: parts }, ...values.map(encodeURIComponent));
}

export function socketAddress(route: string): string {
    return `wss://${location.host}${API}${route}`;
}

const NO_REPLY = "The server does not answer.";

function parse(status: number, text: string): unknown {
    let body: unknown;
    try {
        body = text === "" ? null : JSON.parse(text);
    } catch {
        throw new ApiError(`The server's reply (status ${status}) is not JSON.`, status);
    }
    if (status < 400) return body;
    const { error, code } = (body ?? {}) as Partial<ErrorReply>;
    throw new ApiError(error ?? `The request failed with status ${status}.`, status, code);
}

export interface RequestOptions {
    body?: object;
    csrfToken?: string | null;
    signal?: AbortSignal;
}

export async function request<T>(method: Method, route: string, options: RequestOptions = {}): Promise<T> {
    const { body, csrfToken, signal } = options;
    const headers = new Headers();
    if (body) headers.set("Content-Type", "application/json");
    if (csrfToken && method !== "GET") headers.set("X-CSRF-Token", csrfToken);
    let reply: Response, text: string;
    try {
        reply = await fetch(API + route, { method, headers, body: body && JSON.stringify(body), signal });
        text = await reply.text();
    } catch {
        throw new ApiError(NO_REPLY, 0);
    }
    return parse(reply.status, text) as T;
}

/** With XMLHttpRequest, because fetch() does not report how much it has sent. */
export async function upload(
    target: string,
    file: File,
    { csrfToken, signal }: RequestOptions,
    onProgress: (sentBytes: number) => void,
): Promise<void> {
    const transfer = new XMLHttpRequest();
    transfer.open("PUT", API + path`/files/content?path=${target}`);
    transfer.setRequestHeader("Content-Type", "application/octet-stream");
    transfer.setRequestHeader("X-CSRF-Token", csrfToken ?? "");
    transfer.upload.onprogress = (event) => onProgress(event.loaded);
    signal?.addEventListener("abort", () => transfer.abort());
    await new Promise((resolve) => {
        transfer.onloadend = resolve;
        transfer.send(file);
    });
    if (transfer.status === 0) throw new ApiError("The upload was interrupted.", 0);
    parse(transfer.status, transfer.responseText);
}

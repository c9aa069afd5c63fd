// SPDX-License-Identifier: Apache-2.0
// A client of the API. It verifies the node's certificate, and checks every reply against the document.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { ClientRequest, IncomingHttpHeaders, IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { buffer } from "node:stream/consumers";
import { rom, runDir, shell } from "./cluster.ts";
import { type Json, bodySchema, checkReply, checkSchema, findOperation } from "./document.ts";

export type Headers = Record<string, string>;

export interface Reply {
    status: number;
    headers: IncomingHttpHeaders;
    bytes: Buffer;
    json: Json;
}

/** Adds the prefix of the API, unless the path begins with "^". */
export const fullPath = (path: string) => (path.startsWith("^") ? path.slice(1) : `/api/v1${path}`);
export const withPath = (route: string, path: string) => `${route}?path=${encodeURIComponent(path)}`;
export const vmPath = (name: string) => `/vms/${encodeURIComponent(name)}`;
export const password = (user: string) => shell('web_password "$1"', user);

/** One pool for all clients, which together must stay below the service's limit of connections for an address. */
export const pool = new Agent({ keepAlive: true, maxSockets: 12, timeout: 5000 });

export class Client {
    agent: Agent | false = pool;
    /** The node's own address is used if this process is in the node's network namespace. */
    url: URL;
    localAddress?: string;

    constructor(
        readonly node: string,
        readonly headers: Headers = {},
    ) {
        const isInside = process.env.INSIDE === node;
        this.url = new URL(isInside ? "https://127.0.0.1:7443" : readFileSync(`${runDir}/${node}/url`, "utf8"));
    }

    static async login(node: string, user: string): Promise<Client> {
        const reply = await new Client(node).expect(200, "POST", "/session", { user, password: await password(user) });
        return new Client(node, { Cookie: reply.headers["set-cookie"]![0].split(";")[0], "X-CSRF-Token": reply.json.csrf_token });
    }

    static withToken = (node: string, secret: string) => new Client(node, { Authorization: `Bearer ${secret}` });

    get tls() {
        const ca = readFileSync(`${runDir}/${this.node}/lunvm-web/certificate.pem`);
        return { host: this.url.hostname, port: Number(this.url.port), localAddress: this.localAddress, ca };
    }

    /** Begins a request, which the caller ends. */
    open(method: string, path: string, headers: Headers = {}): ClientRequest {
        return request({ ...this.tls, agent: this.agent, method, path: fullPath(path), headers: { ...this.headers, ...headers } });
    }

    async finish(sent: ClientRequest): Promise<Reply> {
        const [response] = (await once(sent, "response")) as [IncomingMessage];
        sent.on("error", () => {}); // a refusal can close the connection before the body is sent
        const [status, headers, bytes] = [response.statusCode!, response.headers, await buffer(response)];
        return { status, headers, bytes, json: checkReply(sent.method, sent.path, status, headers, bytes) };
    }

    /** A Buffer is sent as it is, and any other body as JSON. */
    async send(method: string, path: string, body?: Json, headers: Headers = {}): Promise<Reply> {
        const isJson = body !== undefined && !Buffer.isBuffer(body);
        const bytes = isJson ? Buffer.from(JSON.stringify(body)) : (body ?? Buffer.alloc(0));
        const form = { "Content-Length": `${bytes.length}`, ...(isJson ? { "Content-Type": "application/json" } : {}) };
        const reply = await this.finish(this.open(method, path, { ...form, ...headers }).end(bytes));
        const schema = bodySchema(findOperation(method, fullPath(path)));
        if (isJson && schema && reply.status < 300) checkSchema(schema, body, `the accepted body of ${method} ${path}`);
        return reply;
    }

    async expect(status: number, method: string, path: string, body?: Json, headers?: Headers): Promise<Reply> {
        const reply = await this.send(method, path, body, headers);
        assert.equal(reply.status, status, `${method} ${path.slice(0, 200)} gave ${reply.status}, not ${status}: ${reply.bytes}`);
        return reply;
    }

    async refuses(status: number, cause: RegExp, method: string, path: string, body?: Json, headers?: Headers): Promise<void> {
        assert.match((await this.expect(status, method, path, body, headers)).json.error, cause);
    }

    get = async (path: string): Promise<Json> => (await this.expect(200, "GET", path)).json;

    /** Runs a task, which must succeed, and returns it. */
    run = async (method: string, path: string, body?: Json): Promise<Json> =>
        (await this.expect(200, method, `${path}?wait=60`, body)).json;

    /** Runs a task, which must fail for this cause. */
    fails = (cause: RegExp, method: string, path: string, body?: Json) => this.refuses(409, cause, method, `${path}?wait=60`, body);

    createVm = (name: string, more: Json = {}) =>
        this.run("POST", "/vms", { name, firmware: rom, memory: "64M", disk: ["16M"], display: "vga", ...more });

    names = async (path: string): Promise<string[]> => (await this.get(withPath("/files", path))).entries.map((e: Json) => e.name);
}

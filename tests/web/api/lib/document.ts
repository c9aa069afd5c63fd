// SPDX-License-Identifier: Apache-2.0
// The committed OpenAPI document, and the check of a reply against it.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { IncomingHttpHeaders } from "node:http";
import Ajv from "ajv/dist/2020.js";

// eslint-disable-next-line @typescript-eslint/no-explicit-any -- the document is what types the replies
export type Json = any;

export interface Operation {
    id: string;
    method: string;
    path: string;
    role: string;
    spec: Json;
}

export const document: Json = JSON.parse(readFileSync(`${process.env.REPOSITORY}/docs/reference/openapi.json`, "utf8"));

export const operations: Operation[] = Object.entries<Json>(document.paths).flatMap(([path, methods]) =>
    Object.entries<Json>(methods).map(([method, spec]) => ({
        id: spec.operationId,
        method: method.toUpperCase(),
        path,
        role: spec["x-role"],
        spec,
    })),
);

/** The operations that have succeeded in this process. A task counts when it has. */
export const succeeded = new Set<string>();

// The document leaves objects open for later members. Here a member that it does not name is an error.
function closed(schema: Json): Json {
    if (Array.isArray(schema)) return schema.map(closed);
    if (typeof schema !== "object" || schema === null) return schema;
    const copy = Object.fromEntries(Object.entries(schema).map(([name, value]) => [name, closed(value)]));
    if (typeof copy.$ref === "string") copy.$ref = copy.$ref.replace("#/components/schemas/", "");
    return copy.type === "object" ? { additionalProperties: false, ...copy } : copy;
}

const ajv = new Ajv({ strict: true, allowUnionTypes: true, strictRequired: false, allErrors: true });
ajv.addKeyword("x-option");
for (const [name, schema] of Object.entries(document.components.schemas)) ajv.addSchema(closed(schema), name);
const validators = new Map<string, Json>();

export function checkSchema(schema: Json, value: Json, what: string): void {
    const key = JSON.stringify(schema);
    if (!validators.has(key)) validators.set(key, ajv.compile(closed(schema)));
    const validate = validators.get(key);
    if (validate(value)) return;
    const errors = validate.errors.map((e: Json) => `${e.instancePath} ${e.message} ${e.params.additionalProperty ?? ""}`);
    assert.fail(`${what} differs from the document: ${errors.slice(0, 12).join("; ")} in ${JSON.stringify(value).slice(0, 1500)}`);
}

export const checkNamed = (name: string, value: Json) => checkSchema({ $ref: name }, value, name);

export function findOperation(method: string, url: string): Operation | undefined {
    const path = url.split("?")[0];
    return operations.find((o) => o.method === method && new RegExp(`^${o.path.replace(/{\w+}/g, "[^/]+")}$`).test(path));
}

export const bodySchema = (operation?: Operation) => operation?.spec.requestBody?.content["application/json"]?.schema;

export const POLICY =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data: blob:; font-src 'self'; " +
    "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/** Checks the status, the headers and the body. Returns the body if it is JSON. */
export function checkReply(method: string, url: string, status: number, headers: IncomingHttpHeaders, bytes: Buffer): Json {
    const operation = findOperation(method, url);
    const what = `the reply ${status} to ${method} ${url.slice(0, 200)}`;
    const type = headers["content-type"]?.split(";")[0];
    assert.equal(String(headers["content-security-policy"]).replace(/ 'nonce-\w+'/, ""), POLICY, what);
    assert.equal(headers["x-content-type-options"], "nosniff", what);
    assert.equal(headers["access-control-allow-origin"], undefined, what);
    if (operation === undefined && status < 400) return undefined; // a file of the console
    assert.equal(headers["cache-control"], "no-store", what);

    let response = operation?.spec.responses[status] ?? (status >= 400 ? document.components.responses.Error : undefined);
    assert.ok(response, `${what} has an undocumented status`);
    if (response.$ref) response = document.components.responses[response.$ref.split("/").pop()];
    assert.deepEqual(type === undefined ? [] : [type], Object.keys(response.content ?? {}), `the type of ${what}`);
    if (response.content === undefined) assert.equal(bytes.length, 0, what);

    const json = type === "application/json" ? JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(bytes)) : undefined;
    if (json !== undefined) checkSchema(response.content[type!].schema, json, what);
    if (json?.state === "succeeded") succeeded.add(json.operation);
    if (status < 300 && operation && !operation.spec.responses[409]) succeeded.add(operation.id);
    return json;
}

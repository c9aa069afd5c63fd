// SPDX-License-Identifier: Apache-2.0
// A mock of qemu-guest-agent, which the tests' guest is too small for. It takes the place of the VM's agent socket.
import { once } from "node:events";
import { unlinkSync } from "node:fs";
import { createServer } from "node:net";
import { on, rootOf } from "./cluster.ts";

export const interfaces = [{ name: "eth0", "ip-addresses": [{ "ip-address": "192.0.2.5", prefix: 24 }] }];

/** Returns the list to which it adds each command that it gets. */
export async function mockAgent(node: string, vm: string): Promise<string[]> {
    const path = (await rootOf(node)) + (await on(node, "sh", "-c", 'ls /run/lunvm/"$0"-*/agent', vm));
    const commands: string[] = [];
    unlinkSync(path);
    const server = createServer((socket) => {
        socket.on("error", () => {}); // the caller may hang up before an answer
        // Requests have no line end. The caller waits for each answer, so one arrives at a time.
        socket.setEncoding("latin1").on("data", (text: string) => {
            if (!text.includes("{")) return; // the byte that resets the agent's parser
            const request = JSON.parse(text.slice(text.indexOf("{")));
            const isSync = request.execute === "guest-sync-delimited";
            const value = isSync ? request.arguments.id : request.execute.includes("network") ? interfaces : 1;
            if (!isSync) commands.push(request.execute);
            socket.write(`${isSync ? "\xff" : ""}${JSON.stringify({ return: value })}\n`, "latin1");
        });
    });
    await once(server.listen(path).unref(), "listening");
    return commands;
}

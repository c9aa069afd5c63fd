// SPDX-License-Identifier: Apache-2.0
// The screen and the serial console of a VM. noVNC and xterm.js are loaded when they are first needed.
import type { ComponentChildren, RefObject } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import { socketAddress } from "../../api/client";
import { useStore } from "../../api/store";
import type { Vm } from "../../api/types";
import { Button } from "../../ui/controls";
import { FormDialog } from "../../ui/dialog";
import { TextArea } from "../../ui/fields";
import { Badge, Empty } from "../../ui/layout";
import { nameOf, routeOf, unlessRunning } from "./state";

export interface Connection {
    close(): void;
    focus(): void;
    sendCtrlAltDel?(): void;
}

export type Connect = (parent: HTMLElement, address: string, onChange: (isConnected: boolean) => void) => Connection;

type Phase = "connecting" | "connected" | "disconnected";

// Connects again when the VM has moved or the server is back, but not merely because the connection has ended:
// a serial console has one user at a time, and two browsers would take it from each other for ever.
function useConnection(
    vm: Vm,
    route: string,
    load: () => Promise<{ connect: Connect }>,
    parent: RefObject<HTMLElement | null>,
) {
    const { isConnected, revisions, tasks } = useStore();
    const [phase, setPhase] = useState<Phase>("connecting");
    const [attempt, setAttempt] = useState(0);
    const connection = useRef<Connection>(undefined);
    const address = socketAddress(routeOf(vm, route));
    // A layout effect, so that the connection ends with its element and not a frame later.
    useLayoutEffect(() => {
        if (!isConnected) return undefined;
        let isWanted = true;
        const onChange = (isUp: boolean) => {
            if (isWanted) setPhase(isUp ? "connected" : "disconnected");
        };
        setPhase("connecting");
        load().then(
            ({ connect }) => {
                if (isWanted && parent.current) connection.current = connect(parent.current, address, onChange);
            },
            () => onChange(false),
        );
        return () => {
            isWanted = false;
            connection.current?.close();
            connection.current = undefined;
        };
    }, [address, vm.node, isConnected, attempt]);
    // A screen can be shared, so it tries again whenever a VM may have come back, as after a revert.
    const endedCount = [...tasks.values()].filter(({ state }) => state !== "running").length;
    useEffect(() => {
        if (route === "/screen" && phase === "disconnected") setAttempt((before) => before + 1);
    }, [revisions.inventory, endedCount]);
    return { phase: isConnected ? phase : "disconnected", connection, reconnect: () => setAttempt(attempt + 1) };
}

interface ViewerProps {
    vm: Vm;
    label: string;
    route: "/screen" | "/serial";
    load: () => Promise<{ connect: Connect }>;
}

function PasteDialog({ vm }: { vm: Vm }) {
    return (
        <FormDialog
            title={`Paste into ${nameOf(vm)}`}
            verb="Type it"
            submit={({ values, task }) => task("POST", routeOf(vm, "/paste"), values)}
        >
            <TextArea
                name="text"
                label="Text"
                hint="It is typed on a US keyboard, and is not recorded. A line break is the Enter key."
                isSecret
                isRequired
            />
        </FormDialog>
    );
}

function Viewer({ vm, label, route, load }: ViewerProps) {
    const store = useStore();
    const parent = useRef<HTMLDivElement>(null);
    const toolbar = useRef<HTMLDivElement>(null);
    const { phase, connection, reconnect } = useConnection(vm, route, load, parent);
    const unless = phase !== "connected" && "Not connected";

    // The guest gets Tab and Escape, so keyboard users need another way out.
    function leaveOnShortcut(event: KeyboardEvent) {
        if (event.key !== "Escape" || !event.shiftKey) return;
        event.stopPropagation();
        event.preventDefault();
        toolbar.current?.querySelector("button")?.focus();
    }

    return (
        <>
            <div class="toolbar" ref={toolbar}>
                <Badge
                    tone={({ connecting: "note", connected: "ok", disconnected: "error" } as const)[phase]}
                    text={phase}
                />
                {phase === "disconnected" && <Button label="Reconnect" role="operator" run={reconnect} />}
                <Button label="Grab keyboard" unless={unless} run={() => connection.current?.focus()} />
                {route === "/screen" && (
                    <Button
                        label="Send Ctrl+Alt+Del"
                        unless={unless}
                        run={() => connection.current?.sendCtrlAltDel?.()}
                    />
                )}
                {route === "/screen" && (
                    <Button label="Paste text" unless={unless} run={() => store.show(<PasteDialog vm={vm} />)} />
                )}
                <Button label="Full screen" run={() => void parent.current?.requestFullscreen()} />
                <small>Shift+Esc releases the keyboard</small>
            </div>
            <div class="viewer" role="application" aria-label={label} ref={parent} onKeyDownCapture={leaveOnShortcut} />
        </>
    );
}

function IfAvailable({ vm, unless, children }: { vm: Vm; unless?: string | false; children: ComponentChildren }) {
    const reasons = [!useStore().may("operator", vm) && "A console needs the operator role", unless, unlessRunning(vm)];
    const reason = reasons.find(Boolean);
    if (!reason) return <>{children}</>;
    return (
        <div class="card">
            <Empty>{reason}.</Empty>
        </div>
    );
}

export function ScreenTab({ vm }: { vm: Vm }) {
    return (
        <IfAvailable
            vm={vm}
            unless={vm.display !== "vga" && "This VM has no display. Add one under Hardware, or use the serial console"}
        >
            <Viewer vm={vm} label="Screen" route="/screen" load={() => import("./vnc")} />
        </IfAvailable>
    );
}

export function SerialTab({ vm }: { vm: Vm }) {
    return (
        <IfAvailable vm={vm}>
            <Viewer vm={vm} label="Serial console" route="/serial" load={() => import("./terminal")} />
        </IfAvailable>
    );
}

// SPDX-License-Identifier: Apache-2.0
// A VM's screen, with noVNC.
import RFB from "@novnc/novnc";

import type { Connect } from "./consoles";

// noVNC releases its keys only when the whole window loses the focus, and its mouse buttons never. It has no call for
// either, so it gets the events that it waits for.
function releaseOnBlur(parent: HTMLElement, signal: AbortSignal) {
    let pointer: MouseEvent | undefined;
    for (const type of ["mousedown", "mousemove", "mouseup"] as const) {
        parent.addEventListener(type, (event) => (pointer = event), { capture: true, signal });
    }
    function releaseButtons() {
        if (!pointer?.buttons) return;
        const { target, clientX, clientY } = pointer;
        // noVNC follows a drag either with the browser's capture or with a listener on the window.
        for (const each of [window, target]) each?.dispatchEvent(new MouseEvent("mouseup", { clientX, clientY }));
    }
    window.addEventListener("blur", releaseButtons, { signal });
    parent.addEventListener("focusout", () => window.dispatchEvent(new FocusEvent("blur")), { signal });
}

export const connect: Connect = (parent, address, onChange) => {
    const viewer = new RFB(parent, address);
    const listeners = new AbortController();
    releaseOnBlur(parent, listeners.signal);
    let hasEnded = false;
    viewer.scaleViewport = true;
    viewer.background = "transparent";
    viewer.addEventListener("connect", () => onChange(true));
    viewer.addEventListener("disconnect", () => {
        hasEnded = true;
        onChange(false);
    });
    return {
        close() {
            listeners.abort();
            if (!hasEnded) viewer.disconnect();
        },
        focus: () => viewer.focus(),
        sendCtrlAltDel: () => viewer.sendCtrlAltDel(),
    };
};

// SPDX-License-Identifier: Apache-2.0
// A VM's serial console, with xterm.js.
import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";

import type { Connect } from "./consoles";

// xterm.js knows nothing of the content security policy. Its style elements need the page's nonce, and the style
// attributes of true-color text must be set through the CSS object model. Its option documentOverride would be the
// place for this, but the viewport and the rows ignore it.
document.createElement = (name: string) => {
    const element = Document.prototype.createElement.call(document, name);
    if (name === "style") element.nonce = document.querySelector("script")?.nonce ?? "";
    if (name === "span") {
        element.setAttribute = (attribute, value) => {
            if (attribute === "style") element.style.cssText = value;
            else Element.prototype.setAttribute.call(element, attribute, value);
        };
    }
    return element;
};

export const connect: Connect = (parent, address, onChange) => {
    const terminal = new Terminal({
        fontFamily: getComputedStyle(parent).getPropertyValue("--monospace"),
        fontSize: 14,
        scrollback: 5000,
        theme: { background: getComputedStyle(parent).backgroundColor },
        // Otherwise a guest could offer links to click.
        linkHandler: { activate: () => undefined },
    });
    const fitter = new FitAddon();
    const observer = new ResizeObserver(() => fitter.fit());
    terminal.loadAddon(fitter);
    terminal.open(parent);
    observer.observe(parent);

    const socket = new WebSocket(address);
    socket.binaryType = "arraybuffer";
    socket.onopen = () => onChange(true);
    socket.onclose = () => onChange(false);
    socket.onmessage = (message: MessageEvent<ArrayBuffer>) => terminal.write(new Uint8Array(message.data));
    terminal.onData((text) => {
        if (socket.readyState === WebSocket.OPEN) socket.send(new TextEncoder().encode(text));
    });
    return {
        close() {
            observer.disconnect();
            socket.onmessage = null;
            socket.close();
            terminal.dispose();
        },
        focus: () => terminal.focus(),
    };
};

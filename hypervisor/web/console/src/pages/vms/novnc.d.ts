// SPDX-License-Identifier: Apache-2.0
// The part of noVNC's docs/API.md that the console uses. The package has no types.
declare module "@novnc/novnc" {
    export default class RFB extends EventTarget {
        constructor(target: HTMLElement, address: string);
        scaleViewport: boolean;
        background: string;
        disconnect(): void;
        focus(): void;
        sendCtrlAltDel(): void;
    }
}

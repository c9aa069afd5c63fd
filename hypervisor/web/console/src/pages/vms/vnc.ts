// SPDX-License-Identifier: Apache-2.0
// A VM's screen, with noVNC.
import RFB from "@novnc/novnc";

import type { Connect } from "./consoles";

export const connect: Connect = (parent, address, onChange) => {
    const viewer = new RFB(parent, address);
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
            if (!hasEnded) viewer.disconnect();
        },
        focus: () => viewer.focus(),
        sendCtrlAltDel: () => viewer.sendCtrlAltDel(),
    };
};

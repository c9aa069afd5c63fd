// SPDX-License-Identifier: Apache-2.0
// For a dialog that edits what another user may edit at the same time.
import type { ComponentChildren, VNode } from "preact";
import { useRef, useState } from "preact/hooks";

import { useQuery } from "../api/query";
import { useStore } from "../api/store";
import { Alert } from "./layout";

interface Guard {
    /** For the request's body. The command refuses the change unless this is still the revision. */
    if_revision: string | undefined;
    /** For the dialog's `note`: it tells of a change, and lets the user save all the same. */
    conflict: VNode | null;
}

/**
 * `opened` is the revision that the dialog was filled from, and `current` the one that the server has now.
 * `theirs` shows what is stored now.
 */
export function useRevision(
    opened: string | undefined,
    current: string | undefined,
    theirs?: ComponentChildren,
): Guard {
    const [accepted, setAccepted] = useState<string>();
    if (current === undefined || current === opened) return { if_revision: opened, conflict: null };
    const isAccepted = accepted === current;
    const conflict = (
        <Alert tone="warning">
            This has been changed elsewhere since you opened the dialog.
            {theirs}
            <label class="option">
                <input
                    type="checkbox"
                    checked={isAccepted}
                    onChange={() => setAccepted(isAccepted ? undefined : current)}
                />
                Save my changes all the same
            </label>
        </Alert>
    );
    return { if_revision: isAccepted ? current : opened, conflict };
}

interface FreshProps<T> {
    route: string;
    /** As for useQuery. */
    needs?: string;
    /** Called once, without a reply if there is none to be had. */
    dialog: (reply: T | undefined) => VNode;
}

/** Opens a dialog with a new reply. The page's may be older than the user's own last change, which would be a conflict. */
export function Fresh<T>({ route, needs, dialog }: FreshProps<T>) {
    const opened = useRef<VNode>(undefined);
    const { isConnected } = useStore();
    const { data, error } = useQuery<T>(opened.current ? null : route, { isFresh: true, needs, follows: "nothing" });
    if (error !== undefined || !isConnected) opened.current ??= dialog(undefined);
    else if (data !== undefined) opened.current ??= dialog(data);
    return opened.current ?? null;
}

// SPDX-License-Identifier: Apache-2.0
// Pages are addressed by the URL's fragment: #/vms/NAME/snapshots, with each part percent-encoded.
import { useEffect, useState } from "preact/hooks";

export function link(...parts: string[]): string {
    return `#/${parts.map(encodeURIComponent).join("/")}`;
}

export function go(...parts: string[]): void {
    location.hash = link(...parts);
}

/** In the place of this page in the history. Unlike a navigation, it leaves a dialog open. */
export function redirect(...parts: string[]): void {
    history.replaceState(null, "", link(...parts));
    dispatchEvent(new HashChangeEvent("hashchange"));
}

/** As useState(), but Back and Forward bring the value back. */
export function usePageState<T>(name: string, initial: T): [T, (value: T) => void] {
    const kept = () => (history.state ?? {}) as Record<string, T | undefined>;
    const [value, setValue] = useState(kept()[name] ?? initial);
    function set(next: T) {
        history.replaceState({ ...kept(), [name]: next }, "");
        setValue(next);
    }
    return [value, set];
}

function currentRoute(): string[] {
    try {
        return location.hash.slice(2).split("/").filter(Boolean).map(decodeURIComponent);
    } catch {
        return [location.hash];
    }
}

export function useRoute(): string[] {
    const [route, setRoute] = useState(currentRoute);
    useEffect(() => {
        const update = () => setRoute(currentRoute());
        addEventListener("hashchange", update);
        update();
        return () => removeEventListener("hashchange", update);
    }, []);
    return route;
}

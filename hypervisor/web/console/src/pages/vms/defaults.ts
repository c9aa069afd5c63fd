// SPDX-License-Identifier: Apache-2.0
// What `lunvm create` would choose for the fields that the user leaves alone. The dialog shows that and does not
// send it, so the console has no defaults of its own.
import { useRef } from "preact/hooks";

import { useQuery } from "../../api/query";
import type { VmDefaults } from "../../api/types";
import { filled, type Values } from "../../ui/dialog";

export type Defaults = Partial<VmDefaults["settings"]>;

/**
 * `options` are members of POST /vms. The result lacks what is not known, and what they already say. `engine` is the
 * one that the VM would get.
 */
export function useDefaults(options: Values): { defaults: Defaults; engine: string } {
    const given = filled(options);
    const query = Object.entries(given).map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`);
    const route = `/vm-defaults?${query.join("&")}`;
    const { settings } = useQuery<VmDefaults>(route, { everyMs: 600000, follows: "hosts" }).data ?? {};
    // Fields that depend on it must not vanish while the next reply is awaited.
    const engine = useRef("");
    engine.current = String(given.engine ?? settings?.engine ?? engine.current);
    const defaults = Object.fromEntries(Object.entries(settings ?? {}).filter(([name]) => !(name in given)));
    return { defaults, engine: engine.current };
}

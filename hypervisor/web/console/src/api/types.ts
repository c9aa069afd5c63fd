// SPDX-License-Identifier: Apache-2.0
// The types of the API's replies. `make console` generates them from docs/reference/openapi.json, so a new member
// belongs in hypervisor/web/api/schemas/.
import type { LoadHistory, Log, Plan, Vm, VmRow } from "openapi";

export type * from "openapi";
// The browser or a component has these names too.
export type { Error as ErrorReply, Event as ClusterEvent, Files as Listing, Map as VolumeMap } from "openapi";

/** What the list and the details of a VM have in common. */
export type VmState = Pick<Vm | VmRow, keyof Vm & keyof VmRow>;

export type LogLine = Log["lines"][number];

export type Side = Plan["site"];

export type Series = Exclude<keyof LoadHistory, "period" | "step_s" | "problems" | "times">;

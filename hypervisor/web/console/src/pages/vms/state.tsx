// SPDX-License-Identifier: Apache-2.0
// What the pages of VMs need to know about any VM.
import { path } from "../../api/client";
import { keyOf } from "../../api/inventory";
import { useQuery } from "../../api/query";
import type { Vm, VmState } from "../../api/types";
import { baseName } from "../../ui/format";
import { Badge, type Tone } from "../../ui/layout";

const TONES: Partial<Record<string, Tone>> = {
    running: "ok",
    starting: "note",
    migrating: "note",
    saved: "note",
    paused: "warning",
    restarting: "warning",
    unknown: "warning",
    crashed: "error",
};

export function StatusBadge({ vm }: { vm: VmState }) {
    return vm.template ? <Badge text="template" /> : <Badge tone={TONES[vm.status]} text={vm.status} />;
}

export function nameOf(vm: VmState): string {
    return baseName(vm.directory);
}

export function routeOf(vm: VmState, rest = ""): string {
    return path`/vms/${keyOf(vm)}` + rest;
}

/** The VM as it is now, for a dialog that was opened with an earlier state. */
export function useCurrent(vm: VmState): Vm | undefined {
    return useQuery<Vm>(routeOf(vm), { needs: vm.directory, isFresh: true }).data;
}

export function diskBytesOf(vm: VmState): number | undefined {
    return vm.disk_capacity_bytes?.reduce<number>((sum, bytes) => sum + (bytes ?? 0), 0);
}

export function can(vm: VmState, ability: "migration" | "compression" | "forced_detach"): boolean {
    return !vm.lacks?.includes(ability);
}

// These are for Action.unless.

export function unlessMovable(vm: VmState): string | false {
    return !can(vm, "migration") && "One of the VM's devices rules out migration and saving";
}

export function unlessAlone(vm: VmState): string | false {
    return !!vm.standby && "Disable fault tolerance first";
}

export function unlessRunning(vm: VmState): string | false {
    return !vm.node && "The VM is not running";
}

export function unlessVm(vm: VmState): string | false {
    return !!vm.template && "A template cannot be changed";
}

export function unlessOff(vm: VmState): string | false {
    return !!vm.node && "Stop the VM first";
}

export function unlessDeletable(vm: VmState): string | false {
    return !!vm.delete_protection && "The VM is protected from deletion";
}

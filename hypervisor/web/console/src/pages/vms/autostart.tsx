// SPDX-License-Identifier: Apache-2.0
// Whether a VM starts when its host boots.
import { useStore } from "../../api/store";
import type { VmState } from "../../api/types";
import { filled, FormDialog, type Submission } from "../../ui/dialog";
import { CheckField, TextField } from "../../ui/fields";
import { nameOf, routeOf } from "./state";

export function describeAutostart({ autostart }: VmState): string | undefined {
    if (!autostart) return undefined;
    return `Order ${autostart.order}${autostart.delay_ms > 0 ? `, then wait ${autostart.delay_ms / 1000} s` : ""}`;
}

export function AutostartDialog({ vm }: { vm: VmState }) {
    const { order = 100, delay_ms = 0 } = vm.autostart ?? {};
    const route = routeOf(vm, "/autostart");
    const isDisabled = !useStore().may("operator"); // both can hold up the VMs of others
    function submit({ values, changes, task }: Submission) {
        if (!values.is_on) return task("DELETE", route);
        return task("PUT", route, {
            ...filled({ delay: changes.delay }),
            ...(changes.order && { order: Number(changes.order) }),
        });
    }
    return (
        <FormDialog title={`Start ${nameOf(vm)} at boot`} verb="Save" submit={submit}>
            <div class="full">
                <CheckField
                    name="is_on"
                    label="Start it when its host boots"
                    isChecked={!!vm.autostart}
                    hint="That is the host on which it has last run. A VM that HA protects is left to HA."
                />
            </div>
            <TextField
                name="order"
                label="Order"
                value={String(order)}
                hint="Lower numbers start first."
                isNumber
                isRequired
                isDisabled={isDisabled}
            />
            <TextField
                name="delay"
                label="Delay"
                value={`${delay_ms / 1000} s`}
                hint="How long VMs with a higher number wait."
                isRequired
                isDisabled={isDisabled}
            />
        </FormDialog>
    );
}

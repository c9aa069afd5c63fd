// SPDX-License-Identifier: Apache-2.0
// Whether the second factor is mandatory.
import type { Policy } from "../../api/people";
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import { Button } from "../../ui/controls";
import { FormDialog } from "../../ui/dialog";
import { Badge, Card, Loaded } from "../../ui/layout";
import { change } from "./permissions";

const MEANINGS = {
    required: "Every user needs one. A user who has none must set it up before anything else. Tokens need none.",
    optional: "Each user decides whether to have one.",
};

export function PolicyCard() {
    const store = useStore();
    const policy = useQuery<Policy>("/policy");
    const next = policy.data?.second_factor === "required" ? "optional" : "required";
    const verb = next === "required" ? "Require" : "Make optional";
    const submit = () => change(store, "PUT", "/policy", { second_factor: next }).then(() => store.resume());
    const changing = (
        <FormDialog title={`Make the second factor ${next}`} verb={verb} submit={submit}>
            <p>{MEANINGS[next]} This applies at once, also to you.</p>
        </FormDialog>
    );
    return (
        <Card title="Second factor" actions={policy.data && <Button label={verb} run={() => store.show(changing)} />}>
            <Loaded query={policy}>
                {({ second_factor: rule }) => (
                    <p class="padded">
                        <Badge tone={rule === "required" ? "ok" : undefined} text={rule} /> {MEANINGS[rule]}
                    </p>
                )}
            </Loaded>
        </Card>
    );
}

// SPDX-License-Identifier: Apache-2.0
// What a check or an import says about one source: its errors and warnings, its plan, and all that is lost.
import { inWizardTerms } from "../../api/import_advice";
import type { ImportNic, ImportOfSource, ImportPlan, ImportResult } from "../../api/types";
import { count, size } from "../../ui/format";
import { Alert, Badge, Facts, type Tone } from "../../ui/layout";
import { link } from "../../ui/route";
import { ENGINES, labelOf } from "../vms/hardware_fields";
import { plansOf } from "./draft";

const FIRMWARES = { bios: "BIOS", uefi: "UEFI", "uefi-secure": "UEFI with Secure Boot" };

const STATES: Record<ImportOfSource["state"], [Tone, string]> = {
    ready: ["note", "Ready"],
    copied: ["note", "Copied ahead"],
    imported: ["ok", "Imported"],
    started: ["ok", "Started"],
    failed: ["error", "Failed"],
    skipped: ["warning", "Skipped"],
};

function lines(texts: string[]) {
    return (
        texts.length > 0 && (
            <ul class="lines">
                {texts.map((text, index) => (
                    <li key={index}>{text}</li>
                ))}
            </ul>
        )
    );
}

function describeNic({ label, network, mac, model, bridge, tap, vlan, link: state }: ImportNic): string {
    const target = bridge ? `${bridge}${vlan ? `, VLAN ${vlan}` : ""}` : tap && tap !== "user" ? tap : "NAT";
    return `${network || label} → ${state === "down" ? `disconnected (${target})` : target}; ${model}, ${mac}`;
}

function PlanFacts({ plan, hasName }: { plan: ImportPlan; hasName: boolean }) {
    const disks = plan.disks.map(
        ({ label, bus, bytes, images }, index) =>
            `${label}: ${size(bytes)} on ${bus}${index === 0 ? ", boots" : ""}` +
            (images > 1 ? `, ${images} images merged` : ""),
    );
    return (
        <Facts
            rows={[
                ["Name", hasName && plan.name],
                ["Guest", plan.guest],
                ["Engine", plan.engine && labelOf(ENGINES, plan.engine)],
                ["Hardware", `${count(plan.vcpus, "vCPU")}, ${size(plan.memory_bytes)}`],
                ["Firmware", FIRMWARES[plan.firmware] + (plan.tpm ? ", with a TPM" : "")],
                ["UUID", plan.uuid ?? "A new one"],
                ["Disks", lines(disks)],
                ["NICs", lines(plan.nics.map(describeNic))],
                ["Not carried over", lines(plan.not_carried_over.map(inWizardTerms))],
            ]}
        />
    );
}

// The warnings are among the notes and errors too, with a label before them.
function withoutWarnings(texts: string[], { warnings = [] }: ImportResult): string[] {
    return texts.filter((text) => !warnings.some((warning) => text.endsWith(warning))).map(inWizardTerms);
}

export function Report({ item, isOpen }: { item: ImportOfSource; isOpen: boolean }) {
    const { source, name, state, result } = item;
    const [tone, label] = STATES[state];
    const plans = plansOf(item);
    const errors = result ? withoutWarnings(result.errors, result) : [];
    const lostCount = plans.reduce((sum, plan) => sum + plan.not_carried_over.length, 0);
    const isCreated = (state === "imported" || state === "started") && plans.length <= 1;
    const checksums = result?.checksums?.map(({ checksum, path }) => `${checksum}  ${path}`) ?? [];
    return (
        <section class="report" aria-label={source}>
            <div class="badges">
                <strong>
                    {isCreated && result?.directory ? (
                        <a href={link("vms", result.directory)}>{name ?? result.directory}</a>
                    ) : (
                        (name ?? source)
                    )}
                </strong>
                {errors.length > 0 && state !== "failed" && <Badge tone="error" text="With errors" />}
                <Badge tone={tone} text={label} />
                {name && <small>{source}</small>}
            </div>
            {errors.length > 0 && <Alert tone="error">{errors.join("\n")}</Alert>}
            {result?.warnings && <Alert tone="warning">{result.warnings.map(inWizardTerms).join("\n")}</Alert>}
            {result && (plans.length > 0 || result.notes.length > 0) && (
                <details open={isOpen}>
                    <summary>Plan{lostCount > 0 && `, with ${count(lostCount, "thing")} not carried over`}</summary>
                    {plans.map((plan, index) => (
                        <PlanFacts key={index} plan={plan} hasName={plans.length > 1} />
                    ))}
                    {(withoutWarnings(result.notes, result).length > 0 || checksums.length > 0) && (
                        <Facts
                            rows={[
                                ["Notes", lines(withoutWarnings(result.notes, result))],
                                ["SHA-256, to compare on ESXi", lines(checksums)],
                            ]}
                        />
                    )}
                </details>
            )}
        </section>
    );
}

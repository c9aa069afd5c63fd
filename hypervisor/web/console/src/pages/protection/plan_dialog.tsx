// SPDX-License-Identifier: Apache-2.0
// Creating and changing a recovery plan. What the form does not show, such as directories, stays as it is.
import { Fragment } from "preact";
import { useState } from "preact/hooks";

import { path } from "../../api/client";
import { useStore } from "../../api/store";
import type { Place, Plan, PlanFile, PlanSite } from "../../api/types";
import { Button } from "../../ui/controls";
import { FormDialog, type Submission, type Values } from "../../ui/dialog";
import { SelectField, TextArea, TextField } from "../../ui/fields";
import { go } from "../../ui/route";
import { useHosts } from "../hosts";
import { listOf } from "./parts";

const textOf = (value: Values[string]) => (value ? String(value) : undefined);
const indexes = (length: number) => Array.from({ length }, (_, index) => index);

function siteOf(sites: Place[], name: Values[string]): PlanSite | undefined {
    const site = sites.find((each) => each.name === name);
    const [user, ssh_config] = [site?.user ?? undefined, site?.ssh_config ?? undefined];
    return site && { hosts: site.hosts ?? [], volume: site.path, user, ssh_config };
}

function groupsOf(values: Values, groupCount: number, file?: PlanFile): PlanFile["groups"] {
    return indexes(groupCount)
        .map((index) => ({
            name: `group${index + 1}`,
            ...file?.groups[index],
            vms: listOf(values[`vms${index}`]),
            delay: textOf(values[`delay${index}`]),
        }))
        .filter(({ vms, directories }) => vms.length > 0 || directories?.length);
}

function networksOf(values: Values, networkCount: number, file?: PlanFile): PlanFile["networks"] {
    return indexes(networkCount)
        .map((index) => ({
            ...file?.networks?.[index],
            protected: String(values[`protected${index}`]),
            recovery: String(values[`recovery${index}`]),
        }))
        .filter((pair) => pair.protected || pair.recovery);
}

/** With `name` and `file` it changes that plan. */
export function PlanDialog({ name, file, sites }: { name?: string; file?: PlanFile; sites: Place[] }) {
    const store = useStore();
    const [groupCount, setGroupCount] = useState(file?.groups.length ?? 1);
    const [networkCount, setNetworkCount] = useState(file?.networks?.length ?? 1);
    const options = sites.map((site) => [site.name, `${site.name} (${site.address})`] as const);
    const ours = useHosts().data?.flatMap(({ name, address }) => [name, address]) ?? [];
    const isOurs = (site: Place) => !!site.hosts?.some((host) => ours.includes(host));
    const [here, there] = [sites.find(isOurs), sites.find((site) => !isOurs(site))];
    const choices = [["", "Choose a site"] as const, ...options];

    // The command replaces whatever plan has the name.
    async function checkUnchanged(route: string, wanted: string) {
        if (!file && (await store.request<Plan[]>("GET", "/plans")).some((plan) => plan.name === wanted))
            throw new Error(`There already is a plan ${wanted}.`);
        if (file && JSON.stringify(await store.request("GET", route)) !== JSON.stringify(file))
            throw new Error("The plan has been changed since this dialog was opened. Open it again.");
    }

    async function submit({ values, task }: Submission) {
        const wanted = name ?? String(values.name);
        const route = path`/plans/${wanted}`;
        if (!file && values.here === values.there) throw new Error("Choose two different sites.");
        await checkUnchanged(route, wanted);
        const definition = {
            ...(file ?? { protected: siteOf(sites, values.here), recovery: siteOf(sites, values.there) }),
            interval: textOf(values.interval),
            groups: groupsOf(values, groupCount, file),
            networks: networksOf(values, networkCount, file),
        };
        return task("PUT", route, { definition: JSON.stringify(definition) });
    }

    return (
        <FormDialog
            title={name ? `Change the plan ${name}` : "Create a recovery plan"}
            verb={name ? "Save" : "Create"}
            isWide
            submit={submit}
            onDone={(values) => go("protection", "plans", name ?? String(values.name))}
        >
            {!file && <TextField name="name" label="Name" isRequired />}
            <TextField
                name="interval"
                label="Replication interval"
                value={file?.interval?.toString()}
                placeholder="15min"
            />
            {!file && (
                <Fragment key={here?.name}>
                    <SelectField name="here" label="This site" options={choices} value={here?.name} isRequired />
                    <SelectField
                        name="there"
                        label="Recovery site"
                        options={choices}
                        value={here && there?.name}
                        isRequired
                    />
                </Fragment>
            )}
            <p>Groups start from first to last, and shut down from last to first.</p>
            {indexes(groupCount).map((index) => (
                <Fragment key={index}>
                    <div class="low">
                        <TextArea
                            name={`vms${index}`}
                            label={`VMs of group ${index + 1}`}
                            value={file?.groups[index]?.vms?.join("\n")}
                            hint="One name on each line."
                        />
                    </div>
                    <TextField
                        name={`delay${index}`}
                        label={`Wait after group ${index + 1}`}
                        value={file?.groups[index]?.delay?.toString()}
                        placeholder="0s"
                    />
                </Fragment>
            ))}
            <div class="full">
                <Button label="Add a group" icon="plus" run={() => setGroupCount(groupCount + 1)} />
            </div>
            {indexes(networkCount).map((index) => (
                <Fragment key={index}>
                    <TextField
                        name={`protected${index}`}
                        label={`Protected network ${index + 1}`}
                        value={file?.networks?.[index]?.protected}
                        placeholder="bridge=br0,vlan=20"
                    />
                    <TextField
                        name={`recovery${index}`}
                        label={`Recovery network ${index + 1}`}
                        value={file?.networks?.[index]?.recovery}
                        placeholder="bridge=br1,vlan=120"
                    />
                </Fragment>
            ))}
            <div class="full">
                <Button label="Add a network" icon="plus" run={() => setNetworkCount(networkCount + 1)} />
            </div>
        </FormDialog>
    );
}

// SPDX-License-Identifier: Apache-2.0
// Where alerts are sent, and the conditions that hold now.
import { useRef } from "preact/hooks";

import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { AlertDestination, Alerts } from "../../api/types";
import { Button } from "../../ui/controls";
import { filled, FormDialog, type Submission } from "../../ui/dialog";
import { CheckField, PasswordField, SelectField, TextField } from "../../ui/fields";
import { count, time } from "../../ui/format";
import { Alert, Badge, Card, Loaded, PageHead } from "../../ui/layout";
import { type Column, Table } from "../../ui/table";
import { EventTabs } from "../events";
import { HealthCard, useHealth } from "./health";

const LEVELS = [
    ["warning", "Warnings and errors"],
    ["error", "Only errors"],
    ["info", "Everything"],
] as const;
const SECURITIES = [
    ["starttls", "STARTTLS (port 587)"],
    ["tls", "TLS (port 465)"],
    ["none", "None (port 25)"],
] as const;
const KEPT = "Leave it empty to keep it.";
const TYPES = {
    mail: { name: "Mail", way: "by mail", hint: "" },
    webhook: { name: "Webhook", way: "to a webhook", hint: "It gets a POST with JSON." },
    teams: {
        name: "Microsoft Teams",
        way: "to Microsoft Teams",
        hint: "From a workflow that posts webhook alerts to a channel.",
    },
    pagerduty: {
        name: "PagerDuty",
        way: "to PagerDuty",
        hint: "For Events API v2. In the EU: https://events.eu.pagerduty.com/v2/enqueue?routing_key=KEY.",
    },
    apprise: {
        name: "Apprise",
        way: "to another service",
        hint: "The URL of a Discord or Slack webhook, or any URL of apprise. Every host needs that package.",
    },
};

function MailFields({ old }: { old?: AlertDestination }) {
    return (
        <>
            <TextField
                name="to"
                label="To"
                value={old?.to?.join(", ")}
                hint="Separate addresses by commas."
                isRequired
            />
            <TextField
                name="from"
                label="From"
                value={old?.from ?? undefined}
                placeholder="The first recipient"
                isRequired={!!old}
            />
            <TextField name="server" label="Mail server" value={old?.server} hint="HOST or HOST:PORT" isRequired />
            <SelectField name="security" label="Encryption" value={old?.security ?? undefined} options={SECURITIES} />
            <TextField name="user" label="User" value={old?.user ?? undefined} placeholder="No login" />
            <PasswordField name="password" label="Password" hint={old?.user ? KEPT : undefined} isNew isOptional />
            <TextField
                name="ehlo"
                label="EHLO greeting"
                value={old?.ehlo ?? undefined}
                placeholder="The host's full name"
            />
        </>
    );
}

function DestinationDialog({ type, old }: { type: AlertDestination["type"]; old?: AlertDestination }) {
    const added = useRef<string>(undefined);
    // A request has one secret at most, so the proxy's login follows. If that fails, the destination exists.
    async function submit({ values, changes, task }: Submission) {
        const { destination, proxy_login, ...settings } = old
            ? changes
            : ({ ...filled(values), verify: values.verify } as typeof values);
        const name = old?.name ?? String(destination).trim();
        if (old || added.current === name) await task("PATCH", path`/alerts/${name}`, settings);
        else await task("POST", "/alerts", { ...settings, destination, type });
        added.current = name;
        if (proxy_login) await task("PATCH", path`/alerts/${name}`, { proxy_login });
    }
    const title = old ? `Change ${old.name}` : `Send alerts ${TYPES[type].way}`;
    return (
        <FormDialog title={title} verb={old ? "Save" : "Add"} submit={submit} isWide={type === "mail"}>
            {!old && <TextField name="destination" label="Name" placeholder="on-call" isRequired />}
            {!old && <SelectField name="level" label="Send" options={LEVELS} />}
            {type === "mail" ? (
                <MailFields old={old} />
            ) : (
                <TextField
                    name="url"
                    label={type === "pagerduty" ? "Integration key" : "URL"}
                    placeholder={old ? `${old.server}…` : undefined}
                    hint={old ? KEPT : `${TYPES[type].hint} It is not shown again.`}
                    isRequired={!old}
                />
            )}
            {old && <SelectField name="level" label="Send" value={old.level} options={LEVELS} />}
            <TextField
                name="proxy"
                label="Proxy"
                value={old?.proxy ?? undefined}
                placeholder="None"
                hint="http://HOST:PORT"
            />
            <PasswordField
                name="proxy_login"
                label="Proxy login"
                hint={old?.has_proxy_login ? "Leave it empty to keep it, unless the proxy changes." : "USER:PASSWORD"}
                isNew
                isOptional
            />
            <CheckField name="verify" label="Verify the certificate" isChecked={old?.verify ?? true} />
        </FormDialog>
    );
}

function Actions(destination: AlertDestination) {
    const store = useStore();
    const route = path`/alerts/${destination.name}`;
    const editing = <DestinationDialog type={destination.type} old={destination} />;
    const removal = (
        <FormDialog
            title={`Remove ${destination.name}`}
            verb="Remove"
            isDangerous
            submit={({ task }) => task("DELETE", route)}
        >
            <p>It gets no more alerts, also none of those that are waiting.</p>
        </FormDialog>
    );
    return (
        <div class="buttons">
            <Button label="Test" role="administrator" run={() => store.perform("POST", `${route}/test`)} />
            <Button label="Edit" role="administrator" run={() => store.show(editing)} />
            <Button label="Remove" role="administrator" run={() => store.show(removal)} />
        </div>
    );
}

function State({ error, waiting, sent_ms }: AlertDestination) {
    const details = [
        error,
        waiting > 0 && `${count(waiting, "alert")} waiting`,
        sent_ms && `Last sent ${time(sent_ms)}`,
    ];
    return (
        <>
            {error && <Badge tone="error" text="failing" />}
            {!error && (sent_ms ? <Badge tone="ok" text="working" /> : <Badge text="nothing sent yet" />)}
            {details.filter(Boolean).map((detail, index) => (
                <small key={index} class="line">
                    {detail}
                </small>
            ))}
        </>
    );
}

const COLUMNS: Column<AlertDestination>[] = [
    { title: "Name", cell: ({ name }) => name },
    {
        title: "To",
        cell: ({ type, to, server, proxy }) => (
            <>
                {to?.join(", ") ?? server}
                <small class="line">{to ? `Mail through ${server}` : TYPES[type].name}</small>
                {proxy && <small class="line">Proxy {proxy}</small>}
            </>
        ),
    },
    { title: "Sends", cell: ({ level }) => LEVELS.find(([each]) => each === level)?.[1] },
    { title: "State", width: "26%", cell: (destination) => <State {...destination} /> },
    { title: "", cell: (destination) => <Actions {...destination} /> },
];

function Overview({ sender, destinations }: Alerts) {
    return (
        <>
            {destinations.length > 0 && !sender && (
                <Alert tone="warning">
                    No host sends alerts. One begins within a minute if it runs lunvm-listen and can use the volume.
                </Alert>
            )}
            <Card title="Destinations" actions={sender && <small>Sent by {sender}</small>}>
                <Table
                    label="Destinations"
                    columns={COLUMNS}
                    rows={destinations}
                    keyOf={({ name }) => name}
                    empty="No alerts are sent. Add a destination to hear of events, and of conditions such as a full volume."
                />
            </Card>
        </>
    );
}

export function AlertsPage() {
    const store = useStore();
    const alerts = useQuery<Alerts>("/alerts", { everyMs: 5000 });
    const health = useHealth();
    const adding = (label: string, type: AlertDestination["type"]) => (
        <Button
            label={label}
            icon="plus"
            role="administrator"
            run={() => store.show(<DestinationDialog type={type} />)}
        />
    );
    return (
        <>
            <PageHead title="Alerts">
                {adding("Add mail", "mail")}
                {adding("Add Teams", "teams")}
                {adding("Add PagerDuty", "pagerduty")}
                {adding("Add other service", "apprise")}
                {adding("Add webhook", "webhook")}
            </PageHead>
            <EventTabs current="alerts" />
            <Loaded query={alerts}>{(data) => <Overview {...data} />}</Loaded>
            <HealthCard health={health} />
        </>
    );
}

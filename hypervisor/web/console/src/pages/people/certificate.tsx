// SPDX-License-Identifier: Apache-2.0
// The TLS certificate of the host that serves this console.
import { useId, useRef } from "preact/hooks";

import type { Certificate } from "../../api/people";
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import { Button } from "../../ui/controls";
import { filled, FormDialog, type Submission } from "../../ui/dialog";
import { capitalized, time } from "../../ui/format";
import { Alert, Card, Facts, Loaded } from "../../ui/layout";
import { change } from "./permissions";

const AFTERWARDS = "Sessions stay. If your browser does not trust the certificate, reload the page and accept it.";

function Details({ certificate }: { certificate: Certificate }) {
    return (
        <>
            <Facts
                rows={[
                    ["Subject", certificate.subject],
                    ["Valid for", certificate.names.join(", ")],
                    ["Issuer", certificate.issuer],
                    ["Expires", time(certificate.expires_ms)],
                    ["SHA-256", certificate.fingerprint],
                ]}
            />
            {certificate.warnings.map((warning) => (
                <Alert key={warning} tone="warning">
                    {capitalized(warning)}.
                </Alert>
            ))}
        </>
    );
}

/** Its text is pasted, or read from files. */
function PemField({ name, label, isRequired }: { name: string; label: string; isRequired?: boolean }) {
    const id = useId();
    const area = useRef<HTMLTextAreaElement>(null);
    async function load({ files }: HTMLInputElement) {
        const texts = await Promise.all([...(files ?? [])].map((file) => file.text()));
        if (area.current) area.current.value = texts.join("\n");
    }
    return (
        <div class="field full">
            <label for={id}>{label}</label>
            <textarea
                id={id}
                ref={area}
                name={name}
                required={isRequired}
                rows={4}
                spellcheck={false}
                autocomplete="off"
            />
            <input
                type="file"
                multiple
                aria-label={`${label}: files`}
                onChange={(event) => void load(event.currentTarget)}
            />
        </div>
    );
}

function ReplaceDialog() {
    const store = useStore();
    async function check({ values }: Submission) {
        const body = filled(values);
        const checked = await store.request<Certificate>("PUT", "/certificate", { body: { ...body, dry_run: true } });
        store.show(
            <FormDialog
                title="Use this certificate"
                verb="Use"
                submit={() => change(store, "PUT", "/certificate", body)}
            >
                <Details certificate={checked} />
                <p>{AFTERWARDS}</p>
            </FormDialog>,
        );
    }
    return (
        <FormDialog title="Replace the certificate" verb="Check" submit={check}>
            <p>Paste them in PEM format, or choose their files. Each host has its own certificate.</p>
            <PemField name="certificate" label="Certificate and chain" isRequired />
            <PemField name="key" label="Private key" />
        </FormDialog>
    );
}

export function CertificateCard() {
    const store = useStore();
    const query = useQuery<Certificate>("/certificate");
    const source = query.data?.source;
    const resetting = (
        <FormDialog
            title="Return to the self-signed certificate"
            verb="Reset"
            isDangerous
            submit={() => change(store, "DELETE", "/certificate")}
        >
            <p>The installed certificate and its key are deleted. {AFTERWARDS}</p>
        </FormDialog>
    );
    const actions = (
        <>
            <Button
                label="Replace"
                unless={source === "option" && "The service runs with --certificate"}
                run={() => store.show(<ReplaceDialog />)}
            />
            {source === "installed" && <Button label="Reset" run={() => store.show(resetting)} />}
        </>
    );
    return (
        <Card title={`Certificate of ${store.lastSession?.node ?? "this host"}`} actions={actions}>
            <Loaded query={query}>{(certificate) => <Details certificate={certificate} />}</Loaded>
        </Card>
    );
}

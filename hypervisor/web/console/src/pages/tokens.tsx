// SPDX-License-Identifier: Apache-2.0
// API tokens, for scripts and for Prometheus.
import { messageOf, path } from "../api/client";
import { ROLES } from "../api/people";
import { useQuery } from "../api/query";
import { useStore } from "../api/store";
import type { NewToken, Token } from "../api/types";
import { Button } from "../ui/controls";
import { Dialog, FormDialog, type Submission } from "../ui/dialog";
import { CheckField, SelectField, TextField } from "../ui/fields";
import { capitalized, time } from "../ui/format";
import { Loaded, PageHead } from "../ui/layout";
import { type Column, Table } from "../ui/table";

function SecretDialog({ secret }: { secret: string }) {
    const store = useStore();
    const copy = () =>
        void navigator.clipboard.writeText(secret).then(
            () => store.notify("The token has been copied."),
            (error: unknown) => store.notify(messageOf(error), true),
        );
    return (
        <Dialog title="Your new token">
            <div class="dialog-body">
                <p>Copy it now: it is not shown again. Send it in the header “Authorization: Bearer”.</p>
                <div class="joined full">
                    <input
                        class="code"
                        readOnly
                        aria-label="Token"
                        value={secret}
                        onFocus={(event) => event.currentTarget.select()}
                    />
                    <Button label="Copy" run={copy} />
                </div>
            </div>
            <footer>
                <Button label="Done" kind="primary" run={() => store.show(null)} />
            </footer>
        </Dialog>
    );
}

function CreateDialog() {
    const store = useStore();
    async function submit({ values: { name, role, days, never } }: Submission) {
        const expiry = never ? { never_expires: true } : { expires_days: days ? Number(days) : undefined };
        const body = { name, role, ...expiry };
        const { secret } = await store.request<NewToken>("POST", "/tokens", { body });
        store.show(<SecretDialog secret={secret} />);
        store.refresh();
    }
    return (
        <FormDialog title="Create an API token" verb="Create" submit={submit}>
            <TextField name="name" label="Name" placeholder="prometheus" isRequired />
            <SelectField
                name="role"
                label="Role"
                options={ROLES.filter((role) => store.may(role, "any")).map((role) => [role, capitalized(role)])}
            />
            <TextField name="days" label="Expires after (days)" value="90" isNumber />
            <CheckField name="never" label="Never expires" />
        </FormDialog>
    );
}

function RevokeButton({ id, name }: Token) {
    const store = useStore();
    const revoke = () => store.request("DELETE", path`/tokens/${id}`).then(() => store.refresh());
    const dialog = (
        <FormDialog title={`Revoke the token ${name}`} verb="Revoke" isDangerous submit={revoke}>
            <p>Programs that use this token lose their access at once.</p>
        </FormDialog>
    );
    return <Button label="Revoke" role="viewer" on="any" run={() => store.show(dialog)} />;
}

export function TokensPage() {
    const store = useStore();
    const tokens = useQuery<Token[]>("/tokens");
    const columns: Column<Token>[] = [
        { title: "Name", cell: ({ name }) => name },
        { title: "Owner", cell: ({ user }) => user },
        { title: "Role", cell: ({ role }) => capitalized(role) },
        { title: "Created", class: "time wide", cell: (token) => time(token.created_ms) },
        { title: "Expires", class: "time", cell: (token) => (token.expires_ms ? time(token.expires_ms) : "Never") },
        { title: "", cell: (token) => <RevokeButton {...token} /> },
    ];
    const empty = "No tokens. A token lets a script or Prometheus use the API without a password.";
    return (
        <>
            <PageHead title="API tokens">
                <Button
                    label="Create token"
                    kind="primary"
                    icon="plus"
                    role="viewer"
                    on="any"
                    run={() => store.show(<CreateDialog />)}
                />
            </PageHead>
            <div class="card">
                <Loaded query={tokens}>
                    {(rows) => (
                        <Table label="Tokens" columns={columns} rows={rows} keyOf={({ id }) => id} empty={empty} />
                    )}
                </Loaded>
            </div>
        </>
    );
}

// SPDX-License-Identifier: Apache-2.0
// The user's own roles, password and second factor.
import type { TotpKey, User } from "../../api/people";
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import { Button } from "../../ui/controls";
import { FormDialog, type Submission } from "../../ui/dialog";
import { PasswordField, TextField } from "../../ui/fields";
import { Badge, Card, Facts, Loaded, PageHead } from "../../ui/layout";
import { describePermission } from "./permissions";

const QUIET_MODULES = 4; // the margin that scanners need

function QrCode({ rows }: { rows: string[] }) {
    const side = rows.length + 2 * QUIET_MODULES;
    const runs = rows.flatMap((row, y) =>
        [...row.matchAll(/1+/g)].map((run) => `M${run.index} ${y}h${run[0].length}v1H${run.index}z`),
    );
    return (
        <svg
            class="qr"
            role="img"
            aria-label="QR code of the key"
            viewBox={`${-QUIET_MODULES} ${-QUIET_MODULES} ${side} ${side}`}
        >
            <path d={runs.join("")} />
        </svg>
    );
}

function ProofFields({ user }: { user: User }) {
    return (
        <>
            <PasswordField name="password" label="Current password" />
            {user.totp && <TextField name="code" label="Code" hint="From your authenticator app." isRequired />}
        </>
    );
}

export function NewKeyFields({ made }: { made: TotpKey }) {
    return (
        <>
            <QrCode rows={made.qr_rows} />
            <p class="code totp-key">{made.key.replace(/.{4}(?=.)/g, "$& ")}</p>
            <TextField name="code" label="Code" hint="The six digits that the app shows." isRequired />
        </>
    );
}

function ConfirmDialog({ made }: { made: TotpKey }) {
    const store = useStore();
    const submit = ({ values }: Submission) =>
        store.request("PUT", "/account/totp", { body: values }).then(() => store.refresh());
    return (
        <FormDialog title="Set up a second factor" verb="Turn on" submit={submit}>
            <p>
                Scan this with an authenticator app, or type the key there. Your other sessions end when you turn it on.
            </p>
            <NewKeyFields made={made} />
        </FormDialog>
    );
}

function SecondFactor({ user }: { user: User }) {
    const store = useStore();
    async function begin({ values }: Submission) {
        store.show(<ConfirmDialog made={await store.request<TotpKey>("POST", "/account/totp", { body: values })} />);
    }
    const remove = ({ values }: Submission) =>
        store.request("POST", "/account/totp/remove", { body: values }).then(() => store.refresh());
    const beginning = (
        <FormDialog title="Set up a second factor" verb="Continue" submit={begin}>
            <ProofFields user={user} />
        </FormDialog>
    );
    const removing = (
        <FormDialog title="Turn the second factor off" verb="Turn off" isDangerous submit={remove}>
            <ProofFields user={user} />
        </FormDialog>
    );
    const actions = (
        <>
            <Button label={user.totp ? "Replace" : "Set up"} run={() => store.show(beginning)} />
            {user.totp && <Button label="Turn off" run={() => store.show(removing)} />}
        </>
    );
    return (
        <Card title="Second factor" actions={actions}>
            <p class="padded">
                <Badge tone={user.totp ? "ok" : undefined} text={user.totp ? "on" : "off"} />{" "}
                {user.totp
                    ? "A login needs a code from your authenticator app. If you lose it, an administrator can reset it."
                    : "With it, a login needs a code from an authenticator app as well as your password."}
            </p>
        </Card>
    );
}

function PasswordDialog({ user }: { user: User }) {
    const store = useStore();
    async function submit({ values: { again, ...body } }: Submission) {
        if (again !== body.new_password) throw new Error("The two new passwords differ.");
        await store.request("PUT", "/account/password", { body });
        store.notify("Your password has been changed, and your other sessions have ended.");
    }
    return (
        <FormDialog title="Change your password" verb="Change" submit={submit}>
            <ProofFields user={user} />
            <PasswordField name="new_password" label="New password" isNew />
            <PasswordField name="again" label="New password again" isNew />
        </FormDialog>
    );
}

function Account({ user }: { user: User }) {
    const store = useStore();
    const roles = [
        ...(user.group_role ? [{ role: user.group_role, folder: null, tag: null }] : []),
        ...user.permissions,
        ...(user.groups ?? []).flatMap(({ permissions }) => permissions),
    ];
    const changing = (
        <Button
            label="Change password"
            unless={!user.stored && "Change it on the host"}
            run={() => store.show(<PasswordDialog user={user} />)}
        />
    );
    return (
        <>
            <Card title="User" actions={changing}>
                <Facts
                    rows={[
                        ["Name", user.name],
                        ["Kind", user.stored ? "Stored in the cluster" : "Account of the host"],
                        ["Permissions", roles.map(describePermission).join("; ")],
                    ]}
                />
            </Card>
            <SecondFactor user={user} />
        </>
    );
}

export function AccountPage() {
    return (
        <>
            <PageHead title="Your account" />
            <Loaded query={useQuery<User>("/account")}>{(user) => <Account user={user} />}</Loaded>
        </>
    );
}

// SPDX-License-Identifier: Apache-2.0
// The only page of a user who lacks the second factor that the cluster requires.
import { useState } from "preact/hooks";

import { messageOf } from "../../api/client";
import type { TotpKey } from "../../api/people";
import { useStore } from "../../api/store";
import { PasswordField } from "../../ui/fields";
import { Alert } from "../../ui/layout";
import { NewKeyFields } from "./account";

export function Enrolment({ user }: { user: string }) {
    const store = useStore();
    const [made, setMade] = useState<TotpKey>();
    const [state, setState] = useState<{ isBusy?: boolean; error?: string }>({});
    const fail = (error: unknown) => setState({ error: messageOf(error) });

    async function advance(body: object) {
        if (made) {
            await store.request("PUT", "/account/totp", { body });
            location.reload(); // the event stream has been refused so far
        } else {
            setMade(await store.request<TotpKey>("POST", "/account/totp", { body }));
            setState({});
        }
    }

    function onSubmit(event: Event) {
        event.preventDefault();
        if (state.isBusy) return;
        setState({ isBusy: true });
        advance(Object.fromEntries(new FormData(event.target as HTMLFormElement))).catch(fail);
    }

    return (
        <main class="login">
            <form class="card" onSubmit={onSubmit}>
                <h1>Set up a second factor</h1>
                <p>
                    {made
                        ? "Scan this with an authenticator app, or type the key there."
                        : `This cluster requires one, and ${user} has none yet. You need an authenticator app.`}
                </p>
                {state.error && <Alert tone="error">{state.error}</Alert>}
                {made ? <NewKeyFields made={made} /> : <PasswordField name="password" label="Current password" />}
                <button class="primary" aria-disabled={state.isBusy}>
                    {made ? "Turn on" : "Continue"}
                </button>
                <button type="button" onClick={() => void store.logOut().catch(fail)}>
                    Log out
                </button>
            </form>
        </main>
    );
}

// SPDX-License-Identifier: Apache-2.0
// The web console of lunvm. api/ talks to lunvm-web, ui/ has the components, and pages/ what the user sees.
import { render } from "preact";

import { Store, StoreContext, useStore } from "./api/store";
import { Login } from "./pages/login";
import { Enrolment } from "./pages/people/enrolment";
import { Shell } from "./pages/shell";
import { applyStoredTheme } from "./ui/theme";

function Console() {
    const { session, lastSession } = useStore();
    if (session?.must_set_up_totp) return <Enrolment user={session.user} />;
    return (
        <>
            {lastSession && !lastSession.must_set_up_totp && <Shell key={lastSession.user} session={lastSession} />}
            {session === null && <Login />}
        </>
    );
}

const store = new Store();
applyStoredTheme();
render(
    <StoreContext.Provider value={store}>
        <Console />
    </StoreContext.Provider>,
    document.body,
);
void store.resume();

addEventListener("beforeunload", (event) => {
    if (store.uploads.size > 0) event.preventDefault();
});

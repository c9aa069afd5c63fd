// SPDX-License-Identifier: Apache-2.0
// The frame around every page: navigation, the state of the connection and of this node, and current activity.
import { Fragment } from "preact";
import { useEffect, useErrorBoundary, useRef } from "preact/hooks";

import { messageOf } from "../api/client";
import { useStore } from "../api/store";
import type { Session } from "../api/types";
import { Menu } from "../ui/controls";
import { Icon, type IconName } from "../ui/icon";
import { Alert, Empty, PageHead } from "../ui/layout";
import { go, link, useRoute } from "../ui/route";
import { setTheme } from "../ui/theme";
import { Activity } from "./activity";
import { EventsPage } from "./events";
import { HostsPage } from "./hosts";
import { ImportPage } from "./import/page";
import { AlertsPage } from "./monitor/alerts";
import { HostPage } from "./monitor/host";
import { OverviewPage } from "./overview";
import { AccountPage } from "./people/account";
import { UsersPage } from "./people/users";
import { ProtectionPage } from "./protection/page";
import { StoragePage } from "./storage/page";
import { TasksPage } from "./tasks";
import { TokensPage } from "./tokens";
import { VmListPage } from "./vms/list";
import { VmPage } from "./vms/page";
import { TrashPage } from "./vms/trash";

const SECTIONS: [name: string, label: string, icon: IconName][] = [
    ["overview", "Overview", "overview"],
    ["vms", "VMs", "vm"],
    ["hosts", "Hosts", "host"],
    ["storage", "Storage", "storage"],
    ["protection", "Protection", "shield"],
    ["events", "Events", "events"],
    ["tasks", "Tasks", "tasks"],
    ["users", "Users", "user"],
    ["tokens", "Tokens", "key"],
];
// For users who have only folders and tags.
const WITHOUT_CLUSTER_ROLE = ["vms", "events", "tasks", "tokens", "account"];

function isOpenTo({ role }: Session, section: string): boolean {
    return section === "users" ? role === "administrator" : role !== "none" || WITHOUT_CLUSTER_ROLE.includes(section);
}

function Page({ route }: { route: string[] }) {
    const [section, first, second, third] = route;
    const [failure] = useErrorBoundary() as [unknown, unknown];
    if (failure) return <Alert tone="error">This page cannot be shown: {messageOf(failure)}</Alert>;
    switch (section) {
        case "overview":
            return <OverviewPage />;
        case "vms":
            return first ? <VmPage id={first} tab={second} /> : <VmListPage />;
        case "trash":
            return <TrashPage />;
        case "hosts":
            return first ? <HostPage name={first} tab={second} /> : <HostsPage />;
        case "storage":
            return <StoragePage mount={first} tab={second} directory={third} />;
        case "import":
            return <ImportPage />;
        case "protection":
            return <ProtectionPage route={route.slice(1)} />;
        case "events":
            return first === "alerts" ? <AlertsPage /> : <EventsPage />;
        case "tasks":
            return <TasksPage />;
        case "users":
            return <UsersPage />;
        case "account":
            return <AccountPage />;
        case "tokens":
            return <TokensPage />;
        default:
            return (
                <>
                    <PageHead title="Page not found" />
                    <Empty>The console has no page at this address.</Empty>
                </>
            );
    }
}

function Forbidden({ section }: { section: string }) {
    return (
        <>
            <PageHead title="Not allowed" />
            <Empty>This page needs {section === "users" ? "the administrator" : "a"} role in the whole cluster.</Empty>
        </>
    );
}

function Banners({ node }: { node: string }) {
    const { isConnected, volumes = [] } = useStore();
    const troubled = isConnected ? volumes.filter(({ state }) => state !== "running") : [];
    return (
        <div class="banners">
            {!isConnected && (
                <Alert tone="error">
                    <strong>The connection to {node} is lost.</strong> What you see may be out of date. Reconnecting…
                </Alert>
            )}
            {troubled.map(({ mount, state, reason }) => (
                <Alert key={mount} tone="error">
                    <strong>
                        {node} has suspended I/O to {mount}.
                    </strong>{" "}
                    Its state is “{state}”{reason && `: ${reason}`}. The console of another host may still work.
                </Alert>
            ))}
        </div>
    );
}

export function Shell({ session }: { session: Session }) {
    const store = useStore();
    const [section = session.role === "none" ? "vms" : "overview", ...rest] = useRoute();
    const route = [section, ...rest];
    const main = useRef<HTMLElement>(null);
    const pageKey = link(...route.slice(0, 2));
    useEffect(() => main.current?.focus(), [pageKey]);
    useEffect(() => {
        const closeDialog = () => store.show(null);
        addEventListener("popstate", closeDialog);
        return () => removeEventListener("popstate", closeDialog);
    }, [store]);
    const logOut = () => void store.logOut().catch((error: unknown) => store.notify(messageOf(error), true));

    return (
        <div class="shell" hidden={!store.session}>
            <header class="top">
                <a class="brand" href={link()}>
                    <img src="icon.svg" alt="" />
                    lunvm
                </a>
                <span class="node clipped">on {session.node}</span>
                <Menu
                    label={session.role === "none" ? session.user : `${session.user} (${session.role})`}
                    icon="user"
                    actions={[
                        { label: "Password and second factor", run: () => go("account") },
                        { label: "Light theme", run: () => setTheme("light") },
                        { label: "Dark theme", run: () => setTheme("dark") },
                        { label: "System theme", run: () => setTheme("system") },
                        { label: "Licenses", run: () => open("licenses.txt") },
                        { label: "Log out", run: logOut },
                    ]}
                />
            </header>
            <nav class="sections" aria-label="Main">
                {SECTIONS.filter(([name]) => isOpenTo(session, name)).map(([name, label, icon]) => (
                    <a key={name} href={link(name)} aria-current={name === section ? "page" : undefined}>
                        <Icon name={icon} />
                        {label}
                    </a>
                ))}
            </nav>
            <Banners node={session.node} />
            <main ref={main} tabIndex={-1}>
                {isOpenTo(session, section) ? <Page key={pageKey} route={route} /> : <Forbidden section={section} />}
            </main>
            <Activity />
            {/* With a key, the next dialog never inherits the input of the last. */}
            {store.dialog && <Fragment key={store.dialog}>{store.dialog}</Fragment>}
        </div>
    );
}

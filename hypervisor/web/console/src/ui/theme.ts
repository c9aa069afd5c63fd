// SPDX-License-Identifier: Apache-2.0
// Light or dark. Without a choice the style sheet follows the system.

export type Theme = "light" | "dark" | "system";

// localStorage throws if the browser blocks site data.
export function setTheme(theme: Theme): void {
    document.documentElement.dataset.theme = theme;
    try {
        localStorage.setItem("theme", theme);
    } catch {
        // The choice lasts until the page is closed.
    }
}

export function applyStoredTheme(): void {
    try {
        document.documentElement.dataset.theme = localStorage.getItem("theme") ?? "system";
    } catch {
        // The default applies.
    }
}

// SPDX-License-Identifier: Apache-2.0
// The folders beside the list of VMs, and its filters by folder, tag and kind.
import type { ComponentChildren } from "preact";

import type { VmFilter } from "../../api/inventory";
import type { Inventory } from "../../api/types";
import { isWithin } from "../../api/people";
import { Filter } from "../../ui/controls";
import { baseName, directoryName } from "../../ui/format";
import { Icon } from "../../ui/icon";
import { withParents } from "./labels";

const NO_FOLDER = "/";
const LEVELS_ALWAYS_SHOWN = 2;

interface Props {
    counts: Inventory["counts"] | undefined;
    filter: VmFilter;
    change: (part: VmFilter) => void;
}

const foldersOf = (counts: Props["counts"]) => withParents(counts?.folders.map(({ name }) => name) ?? []);

/** A filter that is set stays, also when its last VM has gone. */
export function LabelFilters({ counts, filter: { folder = "", tag = "", template = "" }, change }: Props) {
    const [folders, tags] = [foldersOf(counts), counts?.tags.map(({ name }) => name) ?? []];
    return (
        <>
            {(folders.length > 0 || folder) && (
                <span class="folder-filter">
                    <Filter
                        label="Folder"
                        value={folder}
                        onChange={(folder) => change({ folder })}
                        options={[["", "All folders"], ...folders, [NO_FOLDER, "In no folder"]]}
                    />
                </span>
            )}
            {(tags.length > 0 || tag) && (
                <Filter
                    label="Tag"
                    value={tag}
                    onChange={(tag) => change({ tag })}
                    options={[["", "All tags"], ...tags]}
                />
            )}
            {(!!counts?.templates || template) && (
                <Filter
                    label="Kind"
                    value={template}
                    onChange={(template) => change({ template: template as VmFilter["template"] })}
                    options={[
                        ["", "VMs and templates"],
                        ["false", "Only VMs"],
                        ["true", "Only templates"],
                    ]}
                />
            )}
        </>
    );
}

/** Deeper folders unfold when the one above them is chosen. */
function FolderTree({ counts, filter: { folder: chosen = "" }, change }: Props) {
    const { vms = 0, folders = [] } = counts ?? {};
    const countIn = (top?: string) =>
        folders.reduce((sum, { name, vms }) => sum + (top === undefined || isWithin(name, top) ? vms : 0), 0);
    const item = (folder: string, label: string, amount: number, depth?: number) => (
        <li key={folder} style={{ paddingLeft: `${14 * (depth ?? 0)}px` }}>
            <button
                type="button"
                class="quiet"
                title={depth === undefined ? undefined : folder}
                aria-current={folder === chosen}
                onClick={() => change({ folder })}
            >
                <Icon name={depth === undefined ? "vm" : "folder"} />
                <span class="clipped">{label}</span>
                <small>{amount.toLocaleString("en")}</small>
            </button>
        </li>
    );
    const depthOf = (folder: string) => folder.split("/").length - 1;
    const shown = foldersOf(counts).filter(
        (folder) => depthOf(folder) < LEVELS_ALWAYS_SHOWN || isWithin(chosen, directoryName(folder)),
    );
    return (
        <nav class="card folders" aria-label="Folders">
            <ul>
                {item("", "All VMs", vms)}
                {shown.map((folder) => item(folder, baseName(folder), countIn(folder), depthOf(folder)))}
                {vms > countIn() && item(NO_FOLDER, "In no folder", vms - countIn())}
            </ul>
        </nav>
    );
}

export function WithFolders({ children, ...props }: Props & { children: ComponentChildren }) {
    return (
        <div class="with-folders">
            {(!!props.counts?.folders.length || props.filter.folder) && <FolderTree {...props} />}
            {children}
        </div>
    );
}

// SPDX-License-Identifier: Apache-2.0
// A VM's folder and tags: showing them, and the fields that change them.
import { useInventory } from "../../api/inventory";
import { isWithin, type Labels } from "../../api/people";
import { type Store, useStore } from "../../api/store";
import type { VmState } from "../../api/types";
import { FormDialog, type Values } from "../../ui/dialog";
import { TextField } from "../../ui/fields";
import { compareNames } from "../../ui/format";
import { nameOf, routeOf } from "./state";

/** With all the folders above them, each before its subfolders. */
export function withParents(folders: string[]): string[] {
    const all = folders.flatMap((folder) => folder.split("/").map((_, index, parts) => parts.slice(0, index + 1)));
    const compare = (a: string[], b: string[]) => {
        const index = a.findIndex((part, at) => part !== b[at]);
        return index < 0 || index >= b.length ? a.length - b.length : compareNames(a[index] ?? "", b[index] ?? "");
    };
    return [...new Set(all.sort(compare).map((parts) => parts.join("/")))];
}

/** Those of the VMs that the user sees, and the user's own folders, which may have no VM yet. */
export function useKnownLabels(): { folders: string[]; tags: string[] } {
    const own = useStore().session?.permissions?.flatMap(({ folder }) => folder ?? []) ?? [];
    const { folders = [], tags = [] } = useInventory({ limit: 0 }).data?.counts ?? {};
    return { folders: withParents([...own, ...folders.map(({ name }) => name)]), tags: tags.map(({ name }) => name) };
}

/** Returns a warning about those of these labels that no VM has, which may be mistyped. */
export function useLabelWarning(): (folders: string[], tags: string[]) => string | false {
    const counts = useInventory({ limit: 0 }).data?.counts;
    return (folders, tags) => {
        if (!counts) return false;
        const unused = [
            ...folders
                .filter((folder) => !counts.folders.some(({ name }) => isWithin(name, folder.toLowerCase())))
                .map((folder) => `the folder “${folder}”`),
            ...tags
                .filter((tag) => !counts.tags.some(({ name }) => name === tag.toLowerCase()))
                .map((tag) => `the tag “${tag}”`),
        ];
        return unused.length > 0 && `No VM has ${unused.join(" or ")}.`;
    };
}

export function Tags({ tags = [], onPick }: { tags?: string[]; onPick?: (tag: string) => void }) {
    return (
        <span class="chips">
            {tags.map((tag) =>
                onPick ? (
                    <button
                        key={tag}
                        type="button"
                        class="chip"
                        tabIndex={-1}
                        title={`Show the VMs with the tag ${tag}`}
                        onClick={() => onPick(tag)}
                    >
                        {tag}
                    </button>
                ) : (
                    <span key={tag} class="chip">
                        {tag}
                    </span>
                ),
            )}
        </span>
    );
}

export function splitTags(text: Values[string]): string[] {
    return String(text ?? "")
        .split(",")
        .map((tag) => tag.trim())
        .filter(Boolean);
}

export function FolderField({ value, placeholder = "None" }: { value?: string; placeholder?: string }) {
    const { folders } = useKnownLabels();
    return (
        <TextField
            name="folder"
            label="Folder"
            value={value}
            placeholder={placeholder}
            suggestions={folders}
            hint="Such as prod/web."
        />
    );
}

export function LabelFields({ folder, tags = [] }: Labels) {
    return (
        <>
            <FolderField value={folder ?? undefined} />
            <TextField
                name="tags"
                label="Tags"
                value={tags.join(", ")}
                placeholder="None"
                hint="Separated by commas."
            />
        </>
    );
}

/** For a user who is no operator of the whole cluster: a folder for a new VM, by preference not that of `template`. */
export function ownFolder(store: Store, template?: Labels): string | undefined {
    const permissions = store.may("operator") ? [] : (store.session?.permissions ?? []);
    const folders = permissions.flatMap(({ folder, role }) => (role !== "viewer" ? (folder ?? []) : []));
    return folders.find((folder) => !isWithin(template?.folder ?? "", folder)) ?? folders[0];
}

/** Other teams may share a template's folder and tags, and must not get its clones by default. */
export function NewLabelFields({ from }: { from?: VmState }) {
    const store = useStore();
    const own = from && !from.template ? undefined : ownFolder(store, from);
    return own === undefined ? <LabelFields {...from} /> : <LabelFields folder={own} />;
}

/** Only what the user has changed, so that what others have changed meanwhile stays. */
export function labelChanges(values: Values, { folder, tags: before = [] }: Labels = {}): object {
    const after = splitTags(values.tags);
    const [tag, untag] = [
        after.filter((each) => !before.includes(each)),
        before.filter((each) => !after.includes(each)),
    ];
    return {
        ...(values.folder !== (folder ?? "") && { folder: values.folder }),
        ...(tag.length > 0 && { tag }),
        ...(untag.length > 0 && { untag }),
    };
}

export function LabelDialog({ vm }: { vm: VmState }) {
    return (
        <FormDialog
            title={`Folder and tags of ${nameOf(vm)}`}
            verb="Save"
            submit={({ values, task }) => task("PATCH", routeOf(vm, "/labels"), labelChanges(values, vm))}
        >
            <LabelFields {...vm} />
        </FormDialog>
    );
}

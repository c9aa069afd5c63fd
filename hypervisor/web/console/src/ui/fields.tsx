// SPDX-License-Identifier: Apache-2.0
// The fields of a FormDialog. They keep their own values, and the dialog reads them by name.
import type { ComponentChildren } from "preact";
import { useId, useRef, useState } from "preact/hooks";

import { path } from "../api/client";
import { useQuery } from "../api/query";
import { useStore } from "../api/store";
import type { Listing } from "../api/types";
import { type Option, Options } from "./controls";
import { compareNames, directoryName } from "./format";
import { Icon } from "./icon";
import { Empty, Loaded } from "./layout";

const PICKER_ENTRIES_MAX = 300;

interface FieldProps {
    name: string;
    label: string;
    hint?: string;
    value?: string;
    placeholder?: string;
    isRequired?: boolean;
    isDisabled?: boolean;
}

function useControl({ name, hint, isRequired, isDisabled }: FieldProps) {
    const id = useId();
    return { id, name, required: isRequired, disabled: isDisabled, "aria-describedby": hint && `${id}-hint` };
}

function Field({
    id,
    field,
    isFull,
    children,
}: {
    id: string;
    field: FieldProps;
    isFull?: boolean;
    children: ComponentChildren;
}) {
    return (
        <div class={isFull ? "field full" : "field"}>
            <label for={id}>{field.label}</label>
            {children}
            {field.hint && <small id={`${id}-hint`}>{field.hint}</small>}
        </div>
    );
}

export function TextField(field: FieldProps & { isNumber?: boolean; isName?: boolean; suggestions?: string[] }) {
    const control = useControl(field);
    const name = field.isName ? { pattern: "[^\\/]*", title: "A name without a slash" } : {};
    const kind = field.isNumber ? { inputMode: "numeric", pattern: " *[0-9]+ *", title: "A whole number" } : name;
    return (
        <Field id={control.id} field={field}>
            <input
                {...control}
                {...kind}
                defaultValue={field.value}
                placeholder={field.placeholder}
                autocomplete="off"
                autocapitalize="off"
                spellcheck={false}
                list={field.suggestions && `${control.id}-list`}
            />
            {field.suggestions && (
                <datalist id={`${control.id}-list`}>
                    <Options options={field.suggestions} />
                </datalist>
            )}
        </Field>
    );
}

export function PasswordField({ isNew, isOptional, ...field }: FieldProps & { isNew?: boolean; isOptional?: boolean }) {
    const control = useControl(field);
    return (
        <Field id={control.id} field={field}>
            <input
                {...control}
                type="password"
                required={!isOptional}
                autocomplete={isNew ? "new-password" : "current-password"}
            />
        </Field>
    );
}

/** A spell checker may send the text elsewhere. */
export function TextArea(field: FieldProps & { isSecret?: boolean }) {
    const control = useControl(field);
    return (
        <Field id={control.id} field={field} isFull>
            <textarea {...control} spellcheck={!field.isSecret} rows={8} defaultValue={field.value} />
        </Field>
    );
}

export function SelectField(field: FieldProps & { options: readonly Option[] }) {
    const control = useControl(field);
    return (
        <Field id={control.id} field={field}>
            <select {...control}>
                <Options options={field.options} selected={field.value} />
            </select>
        </Field>
    );
}

export function CheckField(field: FieldProps & { isChecked?: boolean }) {
    const control = useControl(field);
    return (
        <div class="field check">
            <input {...control} type="checkbox" defaultChecked={field.isChecked} />
            <label for={control.id}>{field.label}</label>
            {field.hint && <small id={`${control.id}-hint`}>{field.hint}</small>}
        </div>
    );
}

export function Group({ title, children }: { title: string; children: ComponentChildren }) {
    return (
        <details>
            <summary>{title}</summary>
            <div class="dialog-body">{children}</div>
        </details>
    );
}

function FilePicker({ onPick }: { onPick: (file: string) => void }) {
    const store = useStore();
    // Without a role in the whole cluster, the library is all there is.
    const mounts = (store.volumes ?? []).map(({ mount }) => (store.may("operator") ? mount : `${mount}/library`));
    const [directory, setDirectory] = useState(mounts.length === 1 ? (mounts[0] ?? null) : null);
    const listing = useQuery<Listing>(directory && path`/files?path=${directory}`, { needs: directory ?? undefined });
    const box = useRef<HTMLDivElement>(null);
    const enter = (next: string | null) => {
        box.current?.focus(); // the button that has the focus is about to go
        setDirectory(next);
    };
    const item = (label: string, isDirectory: boolean, onClick: () => void) => (
        <button key={label} type="button" class="quiet" onClick={onClick}>
            <Icon name={isDirectory ? "folder" : "file"} />
            <span class="clipped">{label}</span>
        </button>
    );
    const items = ({ path: parent, entries }: Listing) => [
        ...[...entries]
            .sort((a, b) => compareNames(a.name, b.name))
            .slice(0, PICKER_ENTRIES_MAX)
            .map(({ name, type }) =>
                item(name, type === "directory", () => (type === "directory" ? enter : onPick)(`${parent}/${name}`)),
            ),
        entries.length > PICKER_ENTRIES_MAX && <Empty>There are more entries. Type the path instead.</Empty>,
        entries.length === 0 && <Empty>This folder is empty.</Empty>,
    ];
    return (
        <div class="picker" role="group" aria-label="Files" tabIndex={-1} ref={box}>
            {directory === null ? (
                mounts.map((mount) => item(mount, true, () => enter(mount)))
            ) : (
                <>
                    <small>{directory}</small>
                    {item("..", true, () => enter(mounts.includes(directory) ? null : directoryName(directory)))}
                    <Loaded query={listing}>{items}</Loaded>
                </>
            )}
        </div>
    );
}

/** The path of a file on a volume, typed or chosen. */
export function FileField(field: FieldProps) {
    const control = useControl(field);
    const [isBrowsing, setBrowsing] = useState(false);
    const input = useRef<HTMLInputElement>(null);
    const pick = (file: string) => {
        setBrowsing(false);
        if (!input.current) return;
        input.current.value = file;
        input.current.dispatchEvent(new Event("change", { bubbles: true }));
        input.current.focus();
    };
    return (
        <Field id={control.id} field={field} isFull>
            <div class="joined">
                <input
                    {...control}
                    ref={input}
                    defaultValue={field.value}
                    placeholder={field.placeholder}
                    spellcheck={false}
                />
                <button type="button" aria-expanded={isBrowsing} onClick={() => setBrowsing(!isBrowsing)}>
                    Browse
                </button>
            </div>
            {isBrowsing && <FilePicker onPick={pick} />}
        </Field>
    );
}

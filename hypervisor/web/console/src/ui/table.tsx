// SPDX-License-Identifier: Apache-2.0
// Tables. `Table` shows all its rows; `LongTable` sorts, and renders only the rows that are in view.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";

import { compareNames } from "./format";
import { Icon } from "./icon";
import { Empty } from "./layout";

const ROW_PX = 44; // as in components.css
const SPARE_ROWS = 10; // beyond each edge, so that Tab always finds a next row

export interface Column<Row> {
    /** Empty for the column of buttons. */
    title: string;
    cell: (row: Row) => ComponentChildren;
    /** "wide" columns are hidden on narrow screens, "number" ones are aligned to the right. */
    class?: string;
    width?: string;
    sortBy?: (row: Row) => string | number;
}

interface TableProps<Row> {
    label: string;
    columns: Column<Row>[];
    rows: Row[];
    keyOf: (row: Row) => string | number;
    empty: string;
}

function Head<Row>({ column, sort, children }: { column: Column<Row>; sort?: boolean; children?: ComponentChildren }) {
    const order = sort === undefined ? undefined : sort ? "descending" : "ascending";
    return (
        <th class={column.class} style={{ width: column.width }} aria-sort={order}>
            {children ?? (column.title || <span class="unseen">Actions</span>)}
        </th>
    );
}

function cellsOf<Row>(columns: Column<Row>[], row: Row) {
    return columns.map((column) => (
        <td key={column.title} class={column.title ? column.class : "row-actions"} data-title={column.title}>
            {column.cell(row)}
        </td>
    ));
}

/** On a narrow screen each row becomes a block of labelled lines. */
export function Table<Row>({ label, columns, rows, keyOf, empty }: TableProps<Row>) {
    if (rows.length === 0) return <Empty>{empty}</Empty>;
    return (
        <table class="stacking" aria-label={label}>
            <thead>
                <tr>
                    {columns.map((column) => (
                        <Head key={column.title} column={column} />
                    ))}
                </tr>
            </thead>
            <tbody>
                {rows.map((row) => (
                    <tr key={keyOf(row)}>{cellsOf(columns, row)}</tr>
                ))}
            </tbody>
        </table>
    );
}

function sorted<Row>(rows: Row[], valueOf: Column<Row>["sortBy"], isDescending: boolean): Row[] {
    if (!valueOf) return rows;
    return [...rows].sort((first, second) => {
        const [a, b] = [valueOf(first), valueOf(second)];
        const order = typeof a === "number" && typeof b === "number" ? a - b : compareNames(String(a), String(b));
        return isDescending ? -order : order;
    });
}

/** Fills the rest of the page. It is sorted by its first column until the user chooses another. */
export function LongTable<Row>({ label, columns, rows, keyOf, empty }: TableProps<Row>) {
    const [sort, setSort] = useState({ index: 0, isDescending: false });
    const [view, setView] = useState({ top: 0, height: innerHeight });
    const scroller = useRef<HTMLDivElement>(null);
    const all = useMemo(() => sorted(rows, columns[sort.index]?.sortBy, sort.isDescending), [rows, sort]);

    function measure() {
        if (scroller.current) setView({ top: scroller.current.scrollTop, height: scroller.current.clientHeight });
    }
    useLayoutEffect(() => {
        const observer = new ResizeObserver(measure);
        if (scroller.current) observer.observe(scroller.current);
        return () => observer.disconnect();
    }, []);

    const shownCount = Math.ceil(view.height / ROW_PX) + 2 * SPARE_ROWS;
    const first = Math.max(0, Math.min(Math.floor(view.top / ROW_PX) - SPARE_ROWS, all.length - shownCount));
    const shown = all.slice(first, first + shownCount);
    const sortOn = (index: number) => setSort({ index, isDescending: index === sort.index && !sort.isDescending });
    return (
        <div class="card long" ref={scroller} onScroll={measure}>
            <table aria-label={label} aria-rowcount={all.length + 1}>
                <thead>
                    <tr>
                        {columns.map((column, index) => (
                            <Head
                                key={index}
                                column={column}
                                sort={index === sort.index ? sort.isDescending : undefined}
                            >
                                {column.sortBy && (
                                    <button type="button" onClick={() => sortOn(index)}>
                                        {column.title}
                                        {index === sort.index && <Icon name={sort.isDescending ? "down" : "up"} />}
                                    </button>
                                )}
                            </Head>
                        ))}
                    </tr>
                </thead>
                <tbody>
                    <tr key="/above" aria-hidden="true" style={{ height: `${first * ROW_PX}px` }} />
                    {shown.map((row, index) => (
                        <tr key={keyOf(row)} aria-rowindex={first + index + 2}>
                            {cellsOf(columns, row)}
                        </tr>
                    ))}
                    <tr
                        key="/below"
                        aria-hidden="true"
                        style={{ height: `${(all.length - first - shown.length) * ROW_PX}px` }}
                    />
                </tbody>
            </table>
            {all.length === 0 && <Empty>{empty}</Empty>}
        </div>
    );
}

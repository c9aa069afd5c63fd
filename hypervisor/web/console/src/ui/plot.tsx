// SPDX-License-Identifier: Apache-2.0
// A chart on a page. Its library is loaded when the first one is shown.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import type { Chart, Line } from "./chart";
import { Empty } from "./layout";

interface PlotProps {
    lines: Line[];
    format: (value: number) => string;
    isBytes?: boolean;
}

function Canvas({ lines, format, isBytes }: PlotProps) {
    const parent = useRef<HTMLDivElement>(null);
    const [chart, setChart] = useState<Chart>();
    // A layout effect, so that the chart ends with its element and is not resized to nothing first.
    useLayoutEffect(() => {
        const created = import("./chart").then(
            ({ Chart }) => parent.current && new Chart(parent.current, format, isBytes),
        );
        void created.then((result) => setChart(result ?? undefined));
        return () => void created.then((result) => result?.destroy());
    }, []);
    useEffect(() => chart?.show(lines), [chart, lines]);
    return <div class="plot" ref={parent} />;
}

export function Plot({ empty, ...plot }: PlotProps & { empty?: string }) {
    if (plot.lines.some(({ values }) => values.some((value) => value !== null))) return <Canvas {...plot} />;
    return <Empty>{empty ?? "Nothing has been measured in this period."}</Empty>;
}

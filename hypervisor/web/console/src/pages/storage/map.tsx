// SPDX-License-Identifier: Apache-2.0
// Where on its LUNs a volume has used, shared and free space: one square for each region.
import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import type { VolumeMap } from "../../api/types";
import { size } from "../../ui/format";
import { Card, Loaded } from "../../ui/layout";

type Region = VolumeMap["regions"][number];

// Anything at all is visible, however large the region.
function percentOf(bytes: number, total: number): string {
    return `${bytes > 0 ? Math.max(8, (100 * bytes) / total) : 0}%`;
}

function Square({ offset_bytes, size_bytes, used_bytes, shared_bytes }: Region) {
    return (
        <span
            title={`${size(size_bytes)} at ${size(offset_bytes)}: ${size(used_bytes)} used, of which ${size(shared_bytes)} shared`}
            style={{ "--shared": percentOf(shared_bytes, size_bytes), "--used": percentOf(used_bytes, size_bytes) }}
        />
    );
}

function Picture(map: VolumeMap) {
    const luns = [...new Set(map.regions.map(({ lun }) => lun))];
    const parts = [
        ["used", "Used by one file", map.used_bytes - map.shared_bytes],
        ["shared", "Shared by clones and snapshots", map.shared_bytes],
        ["free", "Free", map.free_bytes],
    ] as const;
    return (
        <div class="padded">
            <ul class="legend">
                {parts.map(([name, label, bytes]) => (
                    <li key={name} class={name}>
                        <small>{label}</small>
                        <strong>{size(bytes)}</strong>
                    </li>
                ))}
            </ul>
            {luns.map((lun) => (
                <div key={lun}>
                    {luns.length > 1 && <small>LUN {lun}</small>}
                    <div
                        class={map.regions.length > 256 ? "map dense" : "map"}
                        role="img"
                        aria-label={`Map of LUN ${lun}`}
                    >
                        {map.regions.map((region, index) => region.lun === lun && <Square key={index} {...region} />)}
                    </div>
                </div>
            ))}
        </div>
    );
}

export function SpaceMap({ mount }: { mount: string }) {
    const map = useQuery<VolumeMap>(path`/volumes/${mount}/map`, { everyMs: 15000, needs: mount });
    return (
        <Card title="Space" actions={map.data && <small>{size(map.data.size_bytes)} in all</small>}>
            <Loaded query={map}>{(data) => <Picture {...data} />}</Loaded>
        </Card>
    );
}

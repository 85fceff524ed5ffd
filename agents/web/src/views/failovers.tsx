// The nodes that HA has fenced lately, and the guests that it has recovered, from the change history.

import { ask, type Item } from "../api";
import { moment } from "../numbers";
import { useResult } from "../parts/load";
import { Section } from "../parts/register";
import { type Column, Table } from "../parts/table";
import { guestName, useStore } from "../store";
import { t } from "../texts";

type Change = Item<"/etcpve/changes">;
type Event = { id?: number; time?: number; text: string };

/** How many failures are listed, and for how many seconds after each its recoveries are looked for. */
const limit = 5;
const recoveryTime = 3600;

function describe({ id, time, message = "" }: Change): Event[] {
	const [, failed] = /^HA: node (\S+) has failed/.exec(message) ?? [];
	if (failed) return [{ id, time, text: t("nodeWasFenced", failed) }];
	const [, vmid, from = "", to = ""] = /^HA: recover \w+:(\d+) from node (\S+) to node (\S+)/.exec(message) ?? [];
	return vmid ? [{ id, time, text: t("guestWasRecovered", guestName(vmid), from, to) }] : [];
}

function changesAfter({ id, time = 0 }: Change) {
	const end = new Date((time + recoveryTime) * 1000);
	const until = end < new Date() ? end.toISOString().replace(/\.\d+/, "") : undefined;
	return ask<Change[]>("GET", "/etcpve/changes", { path: "nodes", since: String(id), until, limit: 1000 });
}

async function readEvents(): Promise<Event[]> {
	const failures = await ask<Change[]>("GET", "/etcpve/changes", { path: "ha/last-fence", limit });
	const later = await Promise.all(failures.map(changesAfter));
	const byID = new Map([...failures, ...later.flat()].flatMap(describe).map((event) => [event.id, event]));
	return [...byID.values()].sort((a, b) => (b.id ?? 0) - (a.id ?? 0));
}

const columns: Column<Event>[] = [
	{ head: t("time"), cell: (e) => moment(e.time), sort: (e) => e.time, falling: true },
	{ head: t("message"), cell: (e) => e.text },
];

export function Failovers() {
	const places = useStore((s) => s.resources)?.flatMap((r) => (r.hastate ? `${r.node} ${r.hastate}` : []));
	const { data, failure } = useResult(readEvents, String(places));
	return (
		<Section name="failovers">
			<Table label={t("failovers")} rows={data} failure={failure} columns={columns} id={(e) => String(e.id)} none={t("noFailovers")} ordered />
		</Section>
	);
}

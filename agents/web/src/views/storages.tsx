// The storages of the cluster, and the summary of one.

import { fill } from "../api";
import { bytes } from "../numbers";
import { Facts } from "../parts/facts";
import { Graphs } from "../parts/graph";
import { Register, Section } from "../parts/register";
import { Gauge, Meter, State } from "../parts/state";
import { type Column, Table } from "../parts/table";
import { go, routeOf } from "../router";
import { type Resource, useStore } from "../store";
import { labelOf, t } from "../texts";

const columns: Column<Resource>[] = [
	{ head: t("name"), cell: (s) => <b>{s.storage}</b>, sort: (s) => s.storage },
	{ head: t("node"), cell: (s) => s.node },
	{ head: t("state"), cell: (s) => <State of={s.status} />, sort: (s) => s.status },
	{
		head: t("used"),
		cell: (s) => <Gauge text={bytes(s.disk)} part={s.disk} whole={s.maxdisk} />,
		sort: (s) => (s.disk ?? 0) / (s.maxdisk || 1),
		number: true,
		room: 1,
	},
	{ head: t("size"), cell: (s) => bytes(s.maxdisk), sort: (s) => s.maxdisk, number: true, room: 1 },
	{ head: t("kind"), cell: (s) => s.plugintype, room: 2 },
	{ head: t("content"), cell: (s) => s.content, room: 2 },
];

export function Storages() {
	const resources = useStore((s) => s.resources);
	return (
		<>
			<Section name="storages">
				<Table label={t("storages")} rows={resources?.filter((r) => r.type === "storage")} columns={columns} id={(s) => s.id} open={(s) => go(...routeOf(s))} />
			</Section>
			<Register
				name="definitions"
				at="/storage"
				file="storage.cfg"
				id="storage"
				needs="Datastore.Allocate"
				columns={["storage", "type", "content", "nodes", "disable"]}
				fields={["storage", "type", "content", "nodes", "shared", "disable"]}
				add={{ rules: { storage: { format: undefined } } }}
			/>
		</>
	);
}

export function StorageSummary({ of: s }: { of: Resource }) {
	return (
		<div class="cards">
			<section class="card">
				<h2>{t("state")}</h2>
				<Meter label={t("used")} part={s.disk} whole={s.maxdisk} />
				<Facts of={{ [t("kind")]: s.plugintype, [t("content")]: s.content, [labelOf("shared")]: t(s.shared ? "yes" : "no") }} />
			</section>
			<Graphs path={fill("/nodes/{node}/storage/{storage}/rrddata", s)} />
		</div>
	);
}

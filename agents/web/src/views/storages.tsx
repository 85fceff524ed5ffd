// The storages of the cluster, and the summary of one.

import { fill } from "../api";
import { bytes } from "../numbers";
import { listOf } from "../parts/choices";
import { textOf } from "../parts/codec";
import { Facts } from "../parts/facts";
import { isOn } from "../parts/field";
import { useRules } from "../parts/form";
import { Graphs } from "../parts/graph";
import { Register, Section } from "../parts/register";
import { Gauge, Meter, State } from "../parts/state";
import { type Column, Table } from "../parts/table";
import { isRoot } from "../rights";
import { go, routeOf } from "../router";
import { type Resource, stateOf, storageType, useStore } from "../store";
import { labelOf, t, valueName, word } from "../texts";
import { StorageFields, usualContent } from "./storage-form";
import { offerGeneratedKey, offerStoredKey } from "./storage-key";

const contentNames = (list?: string) =>
	listOf(list)
		.map((kind) => word(kind))
		.join(", ");

const columns: Column<Resource>[] = [
	{ head: t("name"), cell: (s) => <b>{s.storage}</b>, sort: (s) => s.storage },
	{ head: t("node"), cell: (s) => s.node },
	{ head: t("state"), cell: (s) => <State of={stateOf(s)} />, sort: stateOf },
	{
		head: t("used"),
		cell: (s) => <Gauge text={bytes(s.disk)} part={s.disk} whole={s.maxdisk} />,
		sort: (s) => (s.disk ?? 0) / (s.maxdisk || 1),
		number: true,
		room: 1,
	},
	{ head: t("size"), cell: (s) => bytes(s.maxdisk), sort: (s) => s.maxdisk, number: true, room: 1 },
	{ head: t("kind"), cell: (s) => valueName("storage.type", storageType(s)), room: 2 },
];

export function Storages() {
	const rules = useRules("POST /storage");
	const resources = useStore((s) => s.resources);
	return (
		<>
			<Section name="storages">
				<Table label={t("storages")} rows={resources?.filter((r) => r.type === "storage")} columns={columns} id={(s) => s.id} open={(s) => go(...routeOf(s))} />
			</Section>
			<Register
				name="definitions"
				noun="storage"
				removal="sureRemoveStorage"
				removed={(s) => ({ kind: "storage", id: textOf(s.storage) })}
				at="/storage"
				file="storage.cfg"
				id="storage"
				needs="Datastore.Allocate"
				columns={["storage", "type", "content", "nodes", "path"]}
				cells={{
					type: (s) => `${valueName("storage.type", textOf(s.type))}${isOn(s.disable) ? ` (${t("off")})` : ""}`,
					content: (s) => contentNames(textOf(s.content) || usualContent(rules, textOf(s.type))),
					nodes: (s) => textOf(s.nodes) || t("all"),
					path: (s) =>
						[s.server ?? s.portal, s.export ?? s.share ?? s.datastore ?? s.pool ?? s.vgname ?? s.target ?? s.path, s.thinpool].filter(Boolean).join(" "),
				}}
				form={{ labels: { path: t("location") }, body: (editor) => <StorageFields {...editor} />, done: offerGeneratedKey }}
				actions={(s) => [isRoot() && !!s["encryption-key"] && { name: t("saveKey"), act: () => offerStoredKey(textOf(s.storage)) }]}
				add={{ begin: { type: "dir" } }}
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
				<Facts
					of={{
						[t("kind")]: valueName("storage.type", storageType(s)),
						[t("content")]: contentNames(s.content),
						[labelOf("shared")]: t(s.shared ? "yes" : "no"),
					}}
				/>
			</section>
			<Graphs path={fill("/nodes/{node}/storage/{storage}/rrddata", s)} />
		</div>
	);
}

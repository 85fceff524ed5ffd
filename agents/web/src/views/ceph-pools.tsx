// Ceph's pools and file systems.

import { ask, at } from "../api";
import { bytes, percent } from "../numbers";
import { choice, named } from "../parts/choices";
import { textOf } from "../parts/codec";
import { Radios } from "../parts/controls";
import { Proof } from "../parts/dialog";
import { type Editor, type Form, openForm, Part, Setting, Settings, type Typed } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { Register, type Row } from "../parts/register";
import { Gauge } from "../parts/state";
import { may } from "../rights";
import { inSentence, labelOf, t, valueName } from "../texts";
import { anyNode, DaemonList } from "./ceph-daemons";

const base = "/nodes/{node}/ceph";
const here = { node: "localhost" };

/** Whether a pool is the one that Ceph makes for itself. */
export const isOwnPool = (pool: Row) => /^(\.mgr|device_health_metrics)$/.test(textOf(pool.pool_name));

function PoolFields({ values, before, set }: Editor) {
	const rules = useLoad<Typed[]>(`${anyNode}/rules`, {}, once).data ?? [];
	const isNew = !before.name;
	const isErasure = !!values["erasure-coding"];
	const protect = (kind: string) => set({ "erasure-coding": kind === "erasure" ? "k=2,m=1" : "" });
	return (
		<>
			{isNew && (
				<Part>
					<Setting name="name" help="" />
					<Setting name="add_storages" />
				</Part>
			)}
			<Part title="redundancy">
				{isNew && (
					<Setting
						name="redundancy"
						label={t("kind")}
						rule={{}}
						control={Radios}
						choices={named("ceph.pool", "replicated erasure")}
						value={isErasure ? "erasure" : "replicated"}
						set={protect}
						long
					/>
				)}
				{isErasure ? <Settings of="erasure-coding" names="k m" /> : <Settings names="size min_size" />}
				<Setting name="crush_rule" choices={rules.map((rule) => choice(rule.name ?? ""))} />
				{values.min_size === "1" && <p class="alert warn">{t("oneCopyWarning")}</p>}
			</Part>
			<Part title="placementGroups">
				<Settings names="pg_autoscale_mode pg_num" />
			</Part>
		</>
	);
}

const poolForm: Partial<Form> = { body: (editor) => <PoolFields {...editor} /> };

/** A new pool begins with the numbers of copies that Ceph was set up with. */
export async function addPool() {
	const keys = "global:osd-pool-default-size;global:osd-pool-default-min-size";
	const { global = {} } = await ask<{ global?: Typed }>("GET", `${anyNode}/cfg/value`, { "config-keys": keys });
	const copies = { size: global["osd-pool-default-size"] ?? "3", min_size: global["osd-pool-default-min-size"] ?? "2" };
	await openForm({
		...poolForm,
		title: t("addOne", inSentence(t("pool"))),
		method: `POST ${base}/pool`,
		of: here,
		begin: { ...copies, add_storages: "1", pg_autoscale_mode: "on", pg_num: "32" },
		verb: t("add"),
	});
}

async function editPool(name: string) {
	const reread = () => ask<Row>("GET", anyNode + at`/pool/${name}/status`);
	await openForm({ ...poolForm, title: `${t("pool")} ${name}`, method: `PUT ${base}/pool/{name}`, of: { ...here, name }, values: await reread(), reread });
}

/** The storages that lose their data with a pool or a file system. */
function UsedBy({ type, name }: { type: "rbd" | "cephfs"; name: string }) {
	const { data, failure } = useLoad<Typed[]>("/storage", { type }, once);
	const namesOf = (s: Typed) => (type === "rbd" ? [s.pool ?? "rbd", s["data-pool"]] : [s["fs-name"] ?? name]);
	const storages = data?.filter((s) => !s.monhost && namesOf(s).includes(name)).map((s) => s.storage);
	if (!storages) return <p class="quiet">{t(failure ? "unknown" : "loading")}</p>;
	return storages.length > 0 ? <p class="alert warn">{t("usedByStorages", storages.join(", "))}</p> : null;
}

function destroy(kind: "pool" | "fs", name: string, text: string, begin: Typed) {
	const body = () => (
		<>
			<UsedBy type={kind === "pool" ? "rbd" : "cephfs"} name={name} />
			<Proof of={name} />
			<Settings names="remove_storages force remove-storages remove-pools" />
		</>
	);
	const title = `${t(kind === "pool" ? "pool" : "cephFS")} ${name}: ${t("remove")}`;
	return openForm({ title, method: `DELETE ${base}/${kind}/{name}`, of: { ...here, name }, text, body, begin, verb: t("remove"), brief: true, bad: true });
}

function poolOffers(pool: Row) {
	const name = textOf(pool.pool_name);
	const text = t("sureDestroyPool", name, bytes(pool.bytes_used as number | undefined));
	return [
		{ name: t("edit"), act: () => editPool(name) },
		{ name: t("remove"), off: isOwnPool(pool), act: () => destroy("pool", name, text, { remove_storages: "1" }) },
	];
}

export const CephPools = () => (
	<Register
		name="pools"
		at={`${anyNode}/pool`}
		seconds={10}
		id="pool_name"
		columns={["pool_name", "used", "redundancy", "pg_num", "crush_rule_name"]}
		cells={{
			used: (p) =>
				p.bytes_used !== undefined && <Gauge text={`${bytes(Number(p.bytes_used))} · ${percent(Number(p.percent_used))}`} part={Number(p.percent_used)} />,
			redundancy: (p) => t(p.type === "erasure" ? "chunksOf" : "copiesOf", textOf(p.size), textOf(p.min_size)),
			pg_num: (p) => `${p.pg_num} (${labelOf("pg_autoscale_mode")}: ${valueName("pg_autoscale_mode", textOf(p.pg_autoscale_mode))})`,
		}}
		form={{ labels: { pool_name: t("name"), crush_rule_name: labelOf("crush_rule") } }}
		buttons={[may("Sys.Modify") && { name: t("add"), act: addPool }]}
		actions={may("Sys.Modify") ? poolOffers : undefined}
	/>
);

const addFileSystem = () =>
	openForm({
		title: t("addOne", t("cephFS")),
		method: `POST ${base}/fs/{name}`,
		of: here,
		text: t("cephFSHelp"),
		fields: ["name", "pg_num", "add-storage"],
		begin: { name: "cephfs", pg_num: "32", "add-storage": "1" },
		verb: t("add"),
	});

function fileSystemOffers(fs: Row) {
	const name = textOf(fs.name);
	const text = t("sureDestroyFS", name, textOf([fs.data_pools ?? fs.data_pool, fs.metadata_pool].flat(), ", "));
	return [{ name: t("remove"), act: () => destroy("fs", name, text, { "remove-storages": "1" }) }];
}

export const FileSystems = () => (
	<>
		<Register
			name="cephFS"
			at={`${anyNode}/fs`}
			seconds={10}
			id="name"
			columns={["name", "data_pool", "metadata_pool"]}
			buttons={[may("Sys.Modify") && { name: t("add"), act: addFileSystem }]}
			actions={may("Sys.Modify") ? fileSystemOffers : undefined}
		/>
		<DaemonList service="mds" />
	</>
);

// Guests and volumes whose configuration was deleted: restored with all that belonged to them, or erased.

import { ask, fill, type Item } from "../api";
import { ago, bytes, moment } from "../numbers";
import { actionColumn, Buttons, type Offers } from "../parts/actions";
import { many } from "../parts/bulk";
import { confirm, showPanel } from "../parts/dialog";
import { Facts } from "../parts/facts";
import { useLoad } from "../parts/load";
import { hasFreeVMID } from "../parts/new-guest";
import { Section, Sheet } from "../parts/register";
import { type Column, Table } from "../parts/table";
import { sure } from "../parts/task";
import type { Volume } from "../parts/volumes";
import { may } from "../rights";
import { go } from "../router";
import { guestName, guestOf, nameOf as nameOfResource, type Resource, tell } from "../store";
import { t, valueName } from "../texts";

type Entry = Item<"/etcpve/trash"> & { vmid: number; entry: string; reason: string; node: string };
type Scope = { pool?: string };

const nameOf = (e: Entry) => (e.reason === "volume" ? guestName(e.vmid) : `${e.vmid} ${e.name ?? ""}`.trim());
const listed = (volumes?: string) => volumes?.replaceAll(",", ", ") || "–";
const expiryOf = (e: Entry) => (e.expires ? ago(e.expires) : t("never"));

const pathOf = (e: Entry) => fill("/etcpve/trash/{vmid}", e);

function restoreText(e: Entry): string {
	if (e.reason === "volume") return t(guestOf(e.vmid) ? "sureUntrashDisk" : "sureUntrashOrphan", listed(e.volumes), guestName(e.vmid));
	return `${t("sureUntrash", e.node, listed(e.volumes))}${e.missing ? `. ${t("restoreLacksDisks", listed(e.missing))}` : ""}`;
}

const restore = (e: Entry) =>
	sure({
		to: nameOf(e),
		name: t("restore"),
		text: restoreText(e),
		obstacle: e["vmid-taken"] ? t(guestOf(e.vmid) && hasFreeVMID() ? "vmidIsTakenSince" : "vmidIsTakenAskAdministrator", guestName(e.vmid)) : e.obstacle,
		mild: !e.missing,
		call: ["POST", pathOf(e), { entry: e.entry }],
		done: () => {
			tell({ text: `${nameOf(e)}: ${t("restore")} – ${t("isDone")}` });
			if (e.reason !== "volume") go("guest", e.vmid);
			else if (guestOf(e.vmid)) go("guest", e.vmid, "hardware");
		},
	});

const erase = (e: Entry, scope: Scope) =>
	sure({
		to: nameOf(e),
		name: t("erase"),
		text: t("sureEmptyTrash", nameOf(e), listed(e.volumes)),
		proof: String(e.vmid),
		call: ["DELETE", pathOf(e), { entry: e.entry, ...scope }],
	});

const showDetails = (e: Entry) =>
	showPanel(
		nameOf(e),
		<Facts
			of={{
				[t("deleted")]: moment(e.time),
				[t("reason")]: valueName("trash", e.reason),
				[t("user")]: e.user,
				[t("node")]: e.node,
				[t("disks")]: listed(e.volumes),
				[t("erasedAt")]: expiryOf(e),
			}}
		/>,
	);

const guestCell = (e: Entry) => (
	<>
		<b>{nameOf(e)}</b>{" "}
		<small class="cramped1">
			{moment(e.time)} · {valueName("trash", e.reason)}
		</small>
	</>
);

const columns: Column<Entry>[] = [
	{ head: t("deleted"), cell: (e) => moment(e.time), sort: (e) => e.time, falling: true, room: 1 },
	{ head: t("guest"), cell: guestCell, sort: (e) => e.vmid },
	{ head: t("reason"), cell: (e) => valueName("trash", e.reason), room: 1 },
	{ head: t("disks"), cell: (e) => listed(e.volumes), room: 1 },
	{ head: t("user"), cell: (e) => e.user, room: 2 },
	{ head: t("erasedAt"), cell: expiryOf, sort: (e) => e.expires, room: 2 },
];

function Entries({ scope = {} }: { scope?: Scope }) {
	const { data, failure } = useLoad<Entry[]>("/etcpve/trash", scope, 30);
	const offers = (e: Entry): Offers => [
		!!e["may-restore"] && { name: t("restore"), act: () => restore(e) },
		!!(e["may-restore"] || scope.pool) && { name: t("erase"), act: () => erase(e, scope) },
	];
	return (
		<Table
			label={t("trash")}
			rows={data}
			failure={failure}
			columns={[...columns, actionColumn(nameOf, offers)]}
			id={(e) => `${e.vmid} ${e.entry}`}
			open={showDetails}
			none={t("trashEmpty")}
		/>
	);
}

/** What counts toward the quota of a pool until it expires. */
export const PoolTrash = ({ of }: { of: Resource }) => <Entries scope={{ pool: nameOfResource(of) }} />;

export function Trash() {
	return (
		<>
			<Section name="trash">
				<p class="quiet">{t("trashHelp")}</p>
				<Entries />
			</Section>
			{may("Sys.Audit") && (
				<Sheet name="settings" at="/cluster/options" file="datacenter.cfg" needs="Sys.Modify" fields={["trash-days"]} form={{ brief: true }} />
			)}
		</>
	);
}

const eraseAll = (entries: Entry[]) =>
	confirm({
		title: t("emptyTrash"),
		text: t("sureEmptyAll"),
		proof: String(entries.length),
		more: (
			<ul class="losses">
				{entries.map((e) => (
					<li key={`${e.vmid} ${e.entry}`}>
						{nameOf(e)} <small>{`${valueName("trash", e.reason)} · ${listed(e.volumes)}`}</small>
					</li>
				))}
			</ul>
		),
		verb: t("erase"),
		act: async () =>
			many(
				t("emptyTrash"),
				entries.map((e) => ({ name: nameOf(e), act: () => ask("DELETE", pathOf(e), { entry: e.entry }) })),
			),
	});

/** The share of a storage from which it counts as full, as in its meter. */
const fullShare = 0.85;

/** What the trash takes of a storage, and the button that frees it. */
export function TrashOnStorage({ of: s, volumes }: { of: Resource; volumes: Volume[] }) {
	const trashed = volumes.filter((v) => v.trash);
	const { data = [] } = useLoad<Entry[]>(trashed.length > 0 ? "/etcpve/trash" : "");
	if (trashed.length === 0) return null;
	const entries = data.filter((e) => e["may-restore"] && trashed.some((v) => v.vmid === e.vmid && v.trash === e.entry));
	const isFull = !!s.maxdisk && (s.disk ?? 0) > fullShare * s.maxdisk;
	return (
		<p class={`alert bar ${isFull ? "warn" : "plain"}`}>
			{isFull && `${t("storageIsFull")} `}
			{t("trashTakes", bytes(trashed.reduce((sum, v) => sum + (v.used ?? v.size), 0)), trashed.length)}
			<span class="buttons">
				<Buttons of={[entries.length > 0 && { name: t("emptyTrash"), act: () => eraseAll(entries) }]} />
			</span>
		</p>
	);
}

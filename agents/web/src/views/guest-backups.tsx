// The backups of a guest on all nodes, and the actions on a backup wherever it is listed.

import { ask, at } from "../api";
import { type Settings as Config, isCD, isCloudInit, isDrive, notBackedUp, storagesOfDisks } from "../drives";
import { backUp } from "../guest-backup";
import { bytes, moment } from "../numbers";
import { actionColumn, type Offers } from "../parts/actions";
import { BackupFiles } from "../parts/backup-files";
import { choice, storagesFor } from "../parts/choices";
import { Obstacle, show } from "../parts/dialog";
import { openForm, Part, Setting, Settings } from "../parts/form";
import { once, useLoad, useResult } from "../parts/load";
import { showText } from "../parts/log";
import { PoolSetting, placeOfNewGuest } from "../parts/new-guest";
import { PreviewObstacle, preview } from "../parts/preview";
import { Section } from "../parts/register";
import { type Column, Table } from "../parts/table";
import { removeVolume } from "../parts/volume-removal";
import { allBackups, type Backup, type Volume } from "../parts/volumes";
import { may } from "../rights";
import { diskContent, guestOf, guestPath, isUp, nameOf, type Resource, snapshot, useStore } from "../store";
import { labelOf, t } from "../texts";
import { verifyOffer } from "./datastore";

/** Restores a backup over a guest, or as a new one. */
async function restore(node: string, b: Volume, over?: Resource) {
	const kind = b.subtype ?? (/vzdump-lxc-|backup\/ct\//.test(b.volid) ? "lxc" : "qemu");
	const source = kind === "lxc" ? { ostemplate: b.volid, restore: 1 } : { archive: b.volid };
	const storagesOn = (target = node) => storagesFor(snapshot().resources ?? [], { node: target, content: diskContent(kind) });
	const readers = snapshot().resources?.filter((s) => s.storage === b.volid.split(":")[0] && !s.unreachable && (s.shared || s.node === node)) ?? [];
	// Without a storage, each volume of a container goes where the one is that it replaces. A new container would go to "local".
	const needsStorage = kind === "lxc" && !over;
	const storageOn = (target: string) => (needsStorage ? (storagesOn(target)[0]?.value ?? "") : "");
	const asBefore = needsStorage ? [] : [{ value: "", text: t(kind === "lxc" ? "sameStorage" : "asInBackup") }];
	const storage = storageOn(node);
	await openForm({
		title: `${over ? nameOf(over) : b.volid}: ${t("restore")}`,
		method: `POST /nodes/{node}/${kind}`,
		of: over || readers.length < 2 ? { node } : {},
		content: diskContent(kind),
		text: over && t("sureRestoreOver", nameOf(over), moment(b.ctime)),
		extra: (values) => (
			<>
				{over && isUp(over) && <Obstacle>{t("stopBeforeRestore", nameOf(over))}</Obstacle>}
				{over && <Protection of={over} />}
				{kind === "qemu" && !values.storage && <MissingStorages node={node} backup={b.volid} usable={storagesOn(values.node).map((s) => s.value)} />}
				{over && !!b.former && <p class="alert bad">{t("restoresFormer", over.vmid ?? "", nameOf(over))}</p>}
				{over?.type === "qemu" && <DetachedDisks of={over} backup={b.volid} />}
				{kind === "lxc" && <ContainerVolumes node={node} backup={b.volid} storage={values.storage ?? ""} />}
			</>
		),
		body: ({ values, set }) => (
			<Part>
				{!over && <Setting name="vmid" />}
				{!over && <PoolSetting />}
				{!over && readers.length > 1 && (
					<Setting name="node" choices={readers.map((s) => choice(s.node))} set={(target) => set({ node: target, storage: storageOn(target) })} />
				)}
				<Setting name="storage" required={needsStorage} choices={[...asBefore, ...storagesOn(values.node)]} />
				<Settings names={`unique start live-restore${over ? " allow-identity-mismatch" : ""}`} />
			</Part>
		),
		fixed: over ? { ...source, vmid: over.vmid, force: 1 } : source,
		begin: over ? { storage } : { node, storage, ...(await placeOfNewGuest(guestOf(b.vmid)?.pool)), unique: "1" },
		verb: t("restore"),
		bad: !!over,
	});
}

/** The guest's settings in a backup; undefined until they are read. */
function useBackedUpSettings(node: string, backup: string): Config | undefined {
	const text = useLoad<string>(at`/nodes/${node}/vzdump/extractconfig`, { volume: backup }, once).data;
	return text && Object.fromEntries(text.split("\n").map((line) => line.split(/: (.*)/)));
}

function Protection({ of: g }: { of: Resource }) {
	const found = useResult(() => preview(g, "destroy")).data;
	return found?.protected ? <PreviewObstacle of={g} preview={found} /> : null;
}

/** The storages that a VM's disks were on, and that the user cannot choose on the node. */
function MissingStorages({ node, backup, usable }: { node: string; backup: string; usable: string[] }) {
	const saved = useBackedUpSettings(node, backup) ?? {};
	const restored = Object.fromEntries(Object.entries(saved).filter(([key]) => !notBackedUp(saved).includes(key)));
	const missing = storagesOfDisks(restored).filter((storage) => !usable.includes(storage));
	return missing.length > 0 ? <p class="alert warn">{t("backupStoragesMissing", missing.join(", "))}</p> : null;
}

/** The disks of a VM that a backup has no data for. */
function DetachedDisks({ of: g, backup }: { of: Resource; backup: string }) {
	const saved = useBackedUpSettings(g.node, backup);
	const now = useLoad<Config>(`${guestPath(g)}/config`).data ?? {};
	const disks = Object.keys(now).filter((key) => isDrive(key) && !isCD(now[key]) && !isCloudInit(now[key]));
	const lacking = saved ? disks.filter((key) => !saved[key] || notBackedUp(saved).includes(key)) : [];
	return lacking.length > 0 ? <p class="alert warn">{t("areDetached", lacking.join(", "))}</p> : null;
}

/** Where the volumes of a restored container go, and which of them the backup lacks. */
function ContainerVolumes({ node, backup, storage }: { node: string; backup: string; storage: string }) {
	const lacking = notBackedUp(useBackedUpSettings(node, backup) ?? {});
	return (
		<>
			<p>{storage ? t("allVolumesGoThere", storage) : t("volumesKeepStorages")}</p>
			{lacking.length > 0 && <p class="alert warn">{t("comeBackEmpty", lacking.join(", "))}</p>}
		</>
	);
}

const testRestore = (node: string, volume: string) =>
	openForm({
		title: `${volume}: ${t("testRestore")}`,
		method: "POST /nodes/{node}/vzdump/verify",
		of: { node },
		text: t("testRestoreHelp"),
		fields: ["verify"],
		begin: { verify: "boot" },
		fixed: { volume },
		brief: true,
		verb: t("start"),
	});

/** The actions on a volume; a backup has more than others. Only a guest's own node can restore over it. */
export function volumeOffers(node: string, v: Volume, guest?: Resource, storage?: Resource): Offers {
	const path = "/nodes/{node}/storage/{storage}/content/{volume...}";
	const of = { node, storage: v.volid.split(":")[0], volume: v.volid };
	const mayRemove = may(v.content === "backup" ? "Datastore.Allocate Datastore.AllocateSpace" : "Datastore.Allocate", storage);
	const remove = mayRemove && { name: t("remove"), off: !!v.protected, act: () => removeVolume(node, v) };
	if (v.content !== "backup") return [remove];
	return [
		guest?.node === node && { name: t("restore"), act: () => restore(node, v, guest) },
		may("VM.Allocate") && { name: t(guest ? "restoreAsNew" : "restore"), act: () => restore(node, v) },
		{ name: t("files"), act: () => show((close) => <BackupFiles node={node} volume={v.volid} close={close} />) },
		{ name: t("configuration"), act: async () => showText(v.volid, await ask("GET", at`/nodes/${node}/vzdump/extractconfig`, { volume: v.volid })) },
		verifyOffer(node, v.volid),
		may("Sys.Modify") && { name: t("testRestore"), act: () => testRestore(node, v.volid) },
		{
			name: t("notesAndProtection"),
			act: () => openForm({ title: v.volid, method: `PUT ${path}`, of, fields: ["notes", "protected"], values: v, brief: true }),
		},
		remove,
	];
}

/** What there is to know about backups besides their time and size. */
export const backupColumns: Column<Volume>[] = [
	{
		head: t("verified"),
		cell: (b) =>
			b.verification ? (
				<span class={`state ${b.verification.state === "ok" ? "good" : "bad"}`}>{t(b.verification.state === "ok" ? "yes" : "failed")}</span>
			) : (
				b.content === "backup" && t("no")
			),
		sort: (b) => b.verification?.state,
		room: 2,
	},
	{
		head: t("notes"),
		cell: (b) => (
			<>
				{!!b.protected && <b>{labelOf("protected")}</b>} {b.notes}
			</>
		),
		sort: (b) => `${b.protected ?? 0} ${b.notes ?? ""}`,
		room: 1,
	},
];

export function GuestBackups({ of: g }: { of: Resource }) {
	const resources = useStore((s) => s.resources) ?? [];
	const changes = useStore((s) => s.changes);
	const storages = resources.filter((s) => s.type === "storage").map((s) => [s.id, s.unreachable]);
	// A node that has just failed answers late, which must not hold up the backups that the guest's node can read.
	const isNear = (s: Resource) => !!s.shared || s.node === g.node;
	const useBackups = (among: Resource[]) => useResult(() => allBackups(among, g), `${changes} ${g.node} ${storages}`);
	const [near, far] = [useBackups(resources.filter(isNear)), useBackups(resources.filter((s) => !isNear(s)))];
	const backups = [near, far].flatMap(({ data }) => data?.backups ?? []);
	const missed = [near, far].flatMap(({ data }) => data?.missed ?? []);
	const isComplete = !!near.data && !!far.data;
	const canBackUp = !g.unreachable && storagesFor(resources, { node: g.node, content: "backup" }).length > 0;
	const columns: Column<Backup>[] = [
		{
			head: t("created"),
			cell: (b) => (
				<>
					{moment(b.ctime)} {!!b.former && <span class="state warn">{t("ofFormerGuest")}</span>}
				</>
			),
			sort: (b) => b.ctime ?? 0,
			falling: true,
		},
		{ head: t("storage"), cell: (b) => b.volid.split(":")[0] + (b.isShared || b.node === g.node ? "" : ` (${b.node})`), room: 1 },
		{ head: t("size"), cell: (b) => bytes(b.size), sort: (b) => b.size, number: true, room: 1 },
		...backupColumns,
		actionColumn(
			(b) => b.volid,
			(b) => volumeOffers(b.node, b, g),
		),
	];
	return (
		<Section name="backups" offers={[{ name: t("backUp"), main: true, off: !canBackUp, act: () => backUp(g) }]}>
			{missed.length > 0 && <p class="alert warn">{t("backupsNotListed", missed.join(", "))}</p>}
			<Table
				label={t("backups")}
				rows={isComplete || backups.length > 0 ? backups : undefined}
				failure={near.failure ?? far.failure}
				columns={columns}
				id={(b) => `${b.node} ${b.volid}`}
				none={canBackUp || g.unreachable ? undefined : t("noBackupStorage")}
			/>
			{!isComplete && backups.length > 0 && <p class="quiet">{t("loading")}</p>}
		</Section>
	);
}

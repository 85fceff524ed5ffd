// The volumes of one kind on all storages of a node.

import { useEffect, useState } from "preact/hooks";
import { ask, at, type Item, type Result } from "../api";
import { guestName, type Resource, snapshot, storageType } from "../store";
import { t } from "../texts";
import { useLoad } from "./load";

export type Volume = {
	volid: string;
	content: string;
	/** The specific content type of a guest's volume. */
	vtype?: string;
	size: number;
	used?: number;
	ctime?: number;
	notes?: string;
	protected?: number;
	vmid?: number;
	/** It is the backup of an earlier guest that had this VMID. */
	former?: number;
	/** The trash entry that lists it, and the name that its guest had. */
	trash?: string;
	"trash-name"?: string;
	subtype?: string;
	format?: string;
	verification?: { state: string };
};
type Place = Required<Item<"/nodes/*/storage">>;

/** The storages that take a kind of content, and what is on them. Both are undefined until they are known. */
export function useVolumes(node: string, content: string) {
	const { data: places, failure } = useLoad<Place[]>(at`/nodes/${node}/storage`, { content });
	const [volumes, set] = useState<Volume[]>();
	useEffect(() => {
		let stale = false;
		if (places) void volumesOn(node, places, content).then((all) => stale || set(all));
		else set(undefined);
		return () => {
			stale = true;
		};
	}, [places]);
	return { places, volumes, failure };
}

/** The volumes of one kind on some storages. A storage that does not answer has none. */
async function volumesOn(node: string, places: { storage?: string }[], content: string): Promise<Volume[]> {
	const lists = places.map((s) => ask<Volume[]>("GET", at`/nodes/${node}/storage/${s.storage ?? ""}/content`, { content }).catch(() => []));
	return (await Promise.all(lists)).flat();
}

/** The format for a VM's disk, if the storage gives a choice. As a file it is qcow2, which has snapshots. */
export const formatOn = (storage: string) => (/^(dir|nfs|cifs)$/.test(storageType(snapshot().resources?.find((r) => r.storage === storage))) ? "qcow2" : "");

/** The setting that allocates a disk. */
export const newDisk = (kind: string, storage: string, size: string) => `${storage}:${size}${kind === "qemu" && formatOn(storage) ? ",format=qcow2" : ""}`;

/** A backup, and the node through which it is read. */
export type Backup = Volume & { node: string; isShared: boolean };

/**
 * The backups on all nodes, of one guest if it is named. Missed has the storages that do not answer.
 * A shared storage is read once, on the guest's node if that is online.
 */
export async function allBackups(resources: Resource[], guest?: Resource): Promise<{ backups: Backup[]; missed: string[] }> {
	const rank = (s: Resource) => (s.unreachable ? 0 : s.node === guest?.node ? 2 : 1);
	const storages = resources.filter((s) => s.type === "storage" && s.content?.includes("backup")).sort((a, b) => rank(a) - rank(b));
	const missed: string[] = [];
	const read = async (s: Resource) => {
		const path = at`/nodes/${s.node}/storage/${s.storage ?? ""}/content`;
		const all = s.unreachable ? undefined : await ask<Volume[]>("GET", path, { content: "backup", vmid: guest?.vmid }).catch(() => undefined);
		if (!all) missed.push(s.shared ? `${s.storage}` : `${s.storage} (${s.node})`);
		return (all ?? []).map((b) => ({ ...b, node: s.node, isShared: !!s.shared }));
	};
	const lists = await Promise.all([...new Map(storages.map((s) => [s.shared ? s.storage : s.id, s])).values()].map(read));
	return { backups: lists.flat(), missed };
}

/** The time of each guest's newest backup, on all storages that answer. */
export async function lastBackups(resources: Resource[]): Promise<Map<number, number>> {
	const { backups } = await allBackups(resources.filter((s) => !s.unreachable));
	const times = new Map<number, number>();
	for (const { vmid = 0, ctime = 0 } of backups.filter((b) => !b.former)) times.set(vmid, Math.max(ctime, times.get(vmid) ?? 0));
	return times;
}

/** A sentence that names the guests which use a storage, or one volume as a node sees it; "" if none does. */
export async function usedBy(storage: string, volume?: { volid: string; node: string }): Promise<string> {
	const all = await ask<Result<"/etcpve/volume-users">>("GET", "/etcpve/volume-users", { storage, volume: volume?.volid }).catch(() => undefined);
	if (!all) return t("usersUnknown");
	const isShared = snapshot().resources?.some((s) => s.storage === storage && s.shared);
	const users = all.filter((g) => !volume || isShared || g.node === volume.node);
	return users.length === 0 ? "" : t("usedByGuests", users.map((g) => guestName(g.vmid)).join(", "));
}

// The volumes of one kind on all storages of a node.

import { useEffect, useState } from "preact/hooks";
import { ask, at } from "../api";
import { type Resource, snapshot } from "../store";
import { useLoad } from "./load";

export type Volume = {
	volid: string;
	content: string;
	size: number;
	ctime?: number;
	notes?: string;
	protected?: number;
	vmid?: number;
	subtype?: string;
	format?: string;
	verification?: { state: string };
};
type Place = { storage: string; type: string };

/** The storages that take a kind of content, and what is on them, of one guest if it is named. Both are undefined until they are known. */
export function useVolumes(node: string, content: string, vmid?: number) {
	const { data: places, failure } = useLoad<Place[]>(at`/nodes/${node}/storage`, { content });
	const [volumes, set] = useState<Volume[]>();
	useEffect(() => {
		let stale = false;
		if (places) void volumesOn(node, places, content, vmid).then((all) => stale || set(all));
		else set(undefined);
		return () => {
			stale = true;
		};
	}, [places]);
	return { places, volumes, failure };
}

/** The volumes of one kind on some storages. A storage that does not answer has none. */
async function volumesOn(node: string, places: { storage?: string }[], content: string, vmid?: number): Promise<Volume[]> {
	const lists = places.map((s) => ask<Volume[]>("GET", at`/nodes/${node}/storage/${s.storage ?? ""}/content`, { content, vmid }).catch(() => []));
	return (await Promise.all(lists)).flat();
}

/** The format for a VM's disk, if the storage gives a choice. As a file it is qcow2, which has snapshots. */
export const formatOn = (storage: string) =>
	/^(dir|nfs|cifs)$/.test(snapshot().resources?.find((r) => r.storage === storage)?.plugintype ?? "") ? "qcow2" : "";

/** The setting that allocates a disk. */
export const newDisk = (kind: string, storage: string, size: string) => `${storage}:${size}${kind === "qemu" && formatOn(storage) ? ",format=qcow2" : ""}`;

/** The time of each guest's newest backup, on all storages that answer; missed has those that do not. */
export async function lastBackups(resources: Resource[]): Promise<{ times: Map<number, number>; missed: string[] }> {
	const storages = resources.filter((s) => s.type === "storage" && !s.unreachable && s.content?.includes("backup"));
	const times = new Map<number, number>();
	const missed: string[] = [];
	const read = async (s: Resource) => {
		for (const { vmid = 0, ctime = 0 } of await ask<Volume[]>("GET", at`/nodes/${s.node}/storage/${s.storage ?? ""}/content`, { content: "backup" }))
			times.set(vmid, Math.max(ctime, times.get(vmid) ?? 0));
	};
	// A shared storage is read once.
	await Promise.all([...new Map(storages.map((s) => [s.shared ? s.storage : s.id, s])).values()].map((s) => read(s).catch(() => missed.push(s.storage ?? ""))));
	return { times, missed };
}

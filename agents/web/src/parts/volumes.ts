// The volumes of one kind on all storages of a node.

import { useEffect, useState } from "preact/hooks";
import { ask, at } from "../api";
import { snapshot } from "../store";
import { useLoad } from "./load";

export type Volume = { volid: string; content: string; size: number; ctime?: number; notes?: string; protected?: number; vmid?: number; subtype?: string };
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
export async function volumesOn(node: string, places: { storage?: string }[], content: string, vmid?: number): Promise<Volume[]> {
	const lists = places.map((s) => ask<Volume[]>("GET", at`/nodes/${node}/storage/${s.storage ?? ""}/content`, { content, vmid }).catch(() => []));
	return (await Promise.all(lists)).flat();
}

/** The setting that allocates a disk. As a file it is qcow2, which has snapshots. */
export function newDisk(kind: string, storage: string, size: string): string {
	const type = snapshot().resources?.find((r) => r.storage === storage)?.plugintype ?? "";
	return `${storage}:${size}${kind === "qemu" && ["dir", "nfs", "cifs"].includes(type) ? ",format=qcow2" : ""}`;
}

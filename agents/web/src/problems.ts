// The list of problems that the nodes keep, for the summary and the marks in the tree.

import { useEffect } from "preact/hooks";
import type { Item } from "./api";
import { once, useLoad } from "./parts/load";
import { vmidOf } from "./parts/status";
import type { Resource } from "./store";

export type Problem = Item<"/etcpve/problems">;

/** Reads the list every few seconds. Problems take their time to begin, so a save is no reason to read it. */
export function useProblems(seconds: number) {
	const loaded = useLoad<Problem[]>("/etcpve/problems", {}, once);
	useEffect(() => {
		const timer = setInterval(loaded.again, seconds * 1000);
		return () => clearInterval(timer);
	}, [seconds]);
	return loaded;
}

/** The class of a problem's colour; "" for one that needs no action. */
export const levelOf = (p: Problem) => (p.silenced || p.severity === "notice" ? "" : p.severity === "error" ? "bad" : "warn");

/** Whether a problem is about an object rather than about something on it. */
export function isAbout(p: Problem, r: Resource): boolean {
	const vmid = p.vmid ?? (p.condition?.startsWith("file-") ? vmidOf(p.object ?? "") : undefined);
	if (vmid) return r.vmid === vmid;
	if (p.storage) return r.storage === p.storage && (!p.node || !!r.shared || r.node === p.node);
	return r.type === "node" && r.node === p.node;
}

/** The problems that say why HA would not recover a guest. One without a VMID concerns all guests. */
export const useUnprotected = () => useProblems(10).data?.filter((p) => p.condition === "ha-unprotected");

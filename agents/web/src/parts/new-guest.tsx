// What the forms share that make a guest: its VMID and pool, and the view that follows.

import { ask } from "../api";
import { readAllocations } from "../live";
import { freePaths } from "../rights";
import { go } from "../router";
import { nameOf, snapshot } from "../store";
import { choice } from "./choices";
import { Setting, useEditor } from "./form";
import { ended } from "./task";

const allowed = (kind: "vms" | "pool") => freePaths()?.flatMap((path) => path.split(new RegExp(`^/${kind}/`))[1] ?? []);

/** The pools in which the user can create a guest, with those below them. Undefined stands for all. */
function allowedPools(): string[] | undefined {
	const granted = allowed("pool");
	const visible = snapshot().resources?.filter((r) => r.type === "pool") ?? [];
	return granted && [...new Set([...granted, ...visible.map(nameOf).filter((pool) => granted.some((above) => pool.startsWith(`${above}/`)))])];
}

/** A user who may create guests only in some pools, or only with some VMIDs, begins with one of those: with the pool of the original, if possible. */
export async function placeOfNewGuest(originalPool = "") {
	const [next] = await Promise.all([ask("GET", "/cluster/nextid"), readAllocations()]);
	const pools = allowedPools() ?? [];
	const pool = pools.includes(originalPool) ? originalPool : (pools[0] ?? "");
	return { pool, vmid: (!pool && allowed("vms")?.[0]) || String(next) };
}

/** Whether there is a free VMID that the user may give to a guest that exists. The right to a pool is not enough for that. */
export const hasFreeVMID = () => allowed("vms")?.length !== 0;

/** The pool of a new guest, whose VMID is in another field. */
export function PoolSetting({ vmidField = "vmid" }: { vmidField?: string }) {
	const { get } = useEditor();
	const pools = allowedPools();
	if (!pools?.length || allowed("vms")?.includes(get(vmidField))) return <Setting name="pool" help="" />;
	return <Setting name="pool" help="" required choices={pools.map((pool) => choice(pool))} />;
}

/** Opens a guest that a task is creating, and leaves it again if that fails. */
export async function showNewGuest(task: unknown, vmid = "") {
	go("guest", vmid);
	const failure = await ended(task).catch(() => undefined); // the task's note says why it cannot be followed
	if (failure && location.hash.split("/")[2] === vmid) go("guests");
}

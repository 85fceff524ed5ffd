// The feed of the store: the list of resources, and the events that say when to read it again.

import { ask, refusal, session } from "./api";
import { coalesce } from "./coalesce";
import { isRoot, may } from "./rights";
import { guestPath, isActive, isGuest, put, type Resource, snapshot } from "./store";

/** How often nodes sample their guests, and so how often the list is read, in milliseconds. */
const interval = 10_000;

/** When a guest is asked for its state after an event about it, in milliseconds: starting and stopping take their time. */
const followUps = [500, 1500, 3000, 6000];

/** How many guests are followed one by one. The rest of a bulk action shows with the next samples. */
const maxFollowed = 8;

/** Files that nodes write all the time, and that no view shows. */
const heartbeat = /(^|\/)(lrm_status|manager_status)|^priv\/lock\/|\.tmp\.|\.sw[a-z]$|~$/;

/** Files that are about one guest: its configuration, its power state and its tasks. */
const aboutGuest = /(?:qemu-server|lxc)\/(\d+)\.conf$|^power\/(\d+)$|\/UPID(?::[^:]*){5}:(\d+):/;

let listed: Resource[] = [];
let timer: ReturnType<typeof setTimeout> | undefined;
let events: EventSource | undefined;
let interrupted = false;

/** The list has names and states from samples. A guest's own answer overrides them until newer samples are sure to be there. */
const observed = new Map<number | undefined, { time: number; fields: Partial<Resource> }>();
const followed = new Map<number, { look: () => void; timers: ReturnType<typeof setTimeout>[] }>();

let addresses = new Map<number | undefined, Partial<Resource>>();

export function setAddresses(known: typeof addresses) {
	addresses = known;
	publish();
}

function publish() {
	const isOnline = new Map(listed.filter((r) => r.type === "node").map((n) => [n.node, n.status === "online"]));
	const resources = listed.map((r) => {
		const stranded = isGuest(r) && !isOnline.has(r.node);
		if (stranded || isOnline.get(r.node) === false) return { ...r, unreachable: true, stranded, uptime: 0, status: r.type === "node" ? r.status : "unknown" };
		const [own, known] = [observed.get(r.vmid), addresses.get(r.vmid)];
		return own || known ? { ...r, ...known, ...own?.fields } : r;
	});
	if (isActive()) put({ resources });
}

/** Reads the list of resources now. */
export const refresh = coalesce(async () => {
	clearTimeout(timer);
	if (!isActive()) return;
	if (events?.readyState === EventSource.CLOSED) listen();
	const begin = Date.now();
	try {
		listed = await ask<Resource[]>("GET", "/cluster/resources", {}, AbortSignal.timeout(2 * interval));
		for (const [vmid, { time }] of observed) if (begin - time > 1.5 * interval) observed.delete(vmid);
		put({ failure: undefined, answered: Date.now() });
		publish();
		// New guests have no sample yet.
		for (const g of listed.filter((r) => isGuest(r) && r.status === "unknown" && !observed.has(r.vmid)).slice(0, maxFollowed)) void observe(g.vmid);
	} catch (e) {
		if (refusal(e).status !== 401) put({ failure: refusal(e) });
	}
	timer = setTimeout(refresh, interval);
});

/** Asks a guest's node for its present name and state. */
export async function observe(vmid?: number) {
	const g = snapshot().resources?.find((r) => r.vmid === vmid);
	if (!g || g.unreachable || !isActive()) return;
	const time = Date.now();
	// A guest that has just moved or gone is refused; the list tells which.
	const now = await ask<Resource & { qmpstatus?: string }>("GET", `${guestPath(g)}/status/current`).catch(() => undefined);
	if (!now || time < (observed.get(vmid)?.time ?? 0)) return;
	const status = ["paused", "prelaunch", "suspended"].includes(now.qmpstatus ?? "") ? "paused" : now.status;
	observed.set(vmid, { time, fields: { name: now.name, status, template: now.template, uptime: now.uptime, maxmem: now.maxmem } });
	publish();
}

function followGuest(vmid: number) {
	const known = followed.get(vmid);
	if (!known && followed.size >= maxFollowed) return;
	known?.timers.forEach(clearTimeout);
	const look = known?.look ?? coalesce(() => observe(vmid));
	followed.set(vmid, { look, timers: [...followUps.map((wait) => setTimeout(look, wait)), setTimeout(() => followed.delete(vmid), followUps.at(-1))] });
	look();
}

/** Has the list and all open views read their data again. */
export function reload() {
	refresh();
	put({ changes: snapshot().changes + 1 });
}

/** The list of tasks follows their files by a moment. */
const noteTaskChange = coalesce(async () => {
	await new Promise((then) => setTimeout(then, 1500));
	put({ taskChanges: snapshot().taskChanges + 1 });
});

function listen() {
	events?.close();
	events = new EventSource("/events");
	// For what happened while nobody listened.
	events.onopen = () => {
		reload();
		if (interrupted) renew();
		interrupted = false;
		readTagColours();
		refreshAllocations();
	};
	events.onerror = () => {
		interrupted = true;
		if (events?.readyState === EventSource.CONNECTING) refresh();
	};
	events.onmessage = ({ data }) => {
		const { path = "" }: { path?: string } = JSON.parse(data);
		if (heartbeat.test(path)) return;
		const vmid = aboutGuest.exec(path)?.slice(1).find(Boolean);
		if (vmid) followGuest(Number(vmid));
		if (!path || path.includes("/UPID:")) noteTaskChange();
		// An event without a path stands for some that were missed.
		if (!path || path === "user.cfg" || path === "corosync.conf") renew();
		if (!path || path === "datacenter.cfg") readTagColours();
		reload();
	};
}

/** Reads the datacenter's tag-style, whose color-map is TAG:BACKGROUND[:TEXT];… Without an answer the colours stay. */
const readTagColours = coalesce(async () => {
	const options = await ask<{ "tag-style"?: { "color-map"?: string } }>("GET", "/cluster/options").catch(() => undefined);
	if (options) put({ tagColours: options["tag-style"]?.["color-map"] });
});

/** Prolongs the session, and learns the user's present privileges. */
export const renew = coalesce(async () => {
	const known = await session.resume().catch(() => undefined); // the next request tells why
	if (known && known.username === snapshot().session?.username) put({ session: known });
	refreshAllocations();
});

/** Finds out where a user may create guests: the ticket only tells whether there is any such place. */
export async function readAllocations() {
	if (isRoot() || !may("VM.Allocate")) return put({ allocates: undefined });
	const held = await ask<Record<string, Record<string, number>>>("GET", "/access/permissions").catch(() => undefined);
	const paths = Object.keys(held ?? {}).filter((path) => held?.[path]?.["VM.Allocate"] !== undefined);
	if (held) put({ allocates: paths.some((path) => /^\/(vms|pool)?$/.test(path)) ? undefined : paths.filter((path) => /^\/(vms|pool)\//.test(path)) });
}

const refreshAllocations = coalesce(readAllocations);

/** Follows the cluster until the returned function is called. A hidden tab asks for nothing and holds no connection. */
export function follow(): () => void {
	const pause = () => {
		events?.close();
		clearTimeout(timer);
	};
	const look = () => {
		if (document.hidden) return pause();
		listen();
		refresh();
	};
	look();
	document.addEventListener("visibilitychange", look);
	return () => {
		document.removeEventListener("visibilitychange", look);
		pause();
	};
}

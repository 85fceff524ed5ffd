// What the pages know of the cluster. One answer of the API feeds every table, the search
// and the frames of guests, nodes and storages; whoever shows a part of it subscribes.

import { useLayoutEffect, useState } from "preact/hooks";
import { fill, type Refusal, type Session } from "./api";

/** An object of the cluster: a guest, a node, a storage or a pool. */
export type Resource = {
	id: string;
	type: "qemu" | "lxc" | "node" | "storage" | "pool" | "network";
	node: string;
	name?: string;
	vmid?: number;
	status?: string;
	pool?: string;
	tags?: string;
	lock?: string;
	hastate?: string;
	/** A node sends its guests away, or has done so. */
	drain?: "draining" | "drained";
	/** A storage cannot be activated on its node. */
	inactive?: number;
	/** Why a zone or fabric has failed on its node. */
	statusmsg?: string;
	template?: number;
	uptime?: number;
	cpu?: number;
	maxcpu?: number;
	mem?: number;
	maxmem?: number;
	memhost?: number;
	disk?: number;
	maxdisk?: number;
	storage?: string;
	/** Read these two with storageType. */
	plugintype?: string;
	subtype?: string;
	content?: string;
	shared?: number;
	/** A guest's IP and MAC addresses, once they are asked for. */
	ips?: string;
	macs?: string;
	/** The storages of its volumes, which come with the addresses. */
	storages?: string;
	/** Its node is offline, or no longer a member of the cluster. */
	unreachable?: boolean;
	/** Its node is no longer a member. */
	stranded?: boolean;
	/** The user's privileges on it, known once it is open. */
	privileges?: string[];
};

type State = {
	session?: Session;
	/** The session has ended; the page waits below a new login. */
	expired?: boolean;
	/** Undefined until the first answer. */
	resources?: Resource[];
	/** Why the last answer did not come. */
	failure?: Refusal;
	/** When the last answer came, in milliseconds. */
	answered?: number;
	/** The tree is open, on a screen that has no room for it. */
	drawer?: boolean;
	theme?: string;
	/** The colours that the datacenter gives to tags. */
	tagColours?: string;
	/** The paths on which the user may create a guest, unless that is all. */
	allocates?: string[];
	/** Edits of files that are not saved yet, by path. */
	drafts: Record<string, Draft>;
	/** The shells that stay connected while other views are open. */
	shells: { name: string; href: string; end: () => void }[];
	notes: Note[];
	/** What is searched for. */
	words: string;
	/** Counts the changes that were seen, for views that show a file's contents. */
	changes: number;
	/** Counts those of them that were about tasks. */
	taskChanges: number;
	/** Counts the user's actions that have ended. */
	actions: number;
};

/** Something to tell the user: a task that runs, or a failure. */
export type Note = {
	id: number;
	text: string;
	upid?: string;
	node?: string;
	bad?: boolean;
	/** It stays until it is forgotten. */
	isBusy?: boolean;
	/** Opens the form again that has begun the task. */
	retry?: () => unknown;
	/** How much of an upload is sent, from 0 to 1, and what ends it. */
	upload?: { sent: number; cancel: () => void };
};

/** An edit that is not saved, with the version that it began from: a save names that, so that nobody else's gets lost. */
export type Draft = { text: string; base?: { text: string; digest: string } };

let state: State = { drafts: {}, shells: [], notes: [], words: "", changes: 0, taskChanges: 0, actions: 0 };
const subscribers = new Set<() => void>();

export function put(change: Partial<State>) {
	state = { ...state, ...change };
	for (const tell of subscribers) tell();
}

export const snapshot = () => state;

/** Whether somebody is logged in and looks at the page. */
export const isActive = () => !!state.session && !state.expired && !document.hidden;

/** Calls back when a part of the state changes, until the returned function is called. */
export function subscribe(part: (s: State) => unknown, changed: () => void): () => void {
	let seen = part(state);
	const look = () => {
		if (part(state) === seen) return;
		seen = part(state);
		changed();
	};
	subscribers.add(look);
	return () => void subscribers.delete(look);
}

/** A part of the state; the component is drawn anew when that part changes. */
export function useStore<T>(part: (s: State) => T): T {
	const [, redraw] = useState({});
	useLayoutEffect(() => subscribe(part, () => redraw({})), [part]);
	return part(state);
}

export const isGuest = (r: Resource) => r.type === "qemu" || r.type === "lxc";
export const nameOf = (r: Resource) => (isGuest(r) ? `${r.vmid} ${r.name ?? ""}`.trim() : (r.storage ?? r.pool ?? r.node));
export const isUp = (g: Resource) => g.status === "running" || g.status === "paused";
/** The names of guests, as many as a question can hold. */
export const namesOf = (guests: Resource[]) => guests.slice(0, 20).map(nameOf).join(", ") + (guests.length > 20 ? ` … (${guests.length})` : "");
export const guestOf = (vmid: unknown) => state.resources?.find((r) => r.vmid === Number.parseInt(String(vmid), 10));
/** The VMID with the guest's name, if the user may see that guest. */
export function guestName(vmid: unknown): string {
	const g = guestOf(vmid);
	return g ? nameOf(g) : String(vmid);
}
export const tagsOf = (r: Resource) => r.tags?.split(/[;, ]+/).filter(Boolean) ?? [];
/** The state of an object as the page shows it. The API's status has only the values that Proxmox VE has. */
export function stateOf(r: Resource): string | undefined {
	if (r.type === "node" && r.status === "online") return r.drain ?? (r.hastate === "maintenance" ? "inMaintenance" : r.status);
	return r.inactive ? "inactive" : r.status;
}
/** The nodes that are online. Those that would not keep a guest come last, so that forms do not propose them. */
export function onlineNodes(): string[] {
	const online = state.resources?.filter((r) => r.type === "node" && r.status === "online") ?? [];
	return online.sort((a, b) => Number(stateOf(a) !== "online") - Number(stateOf(b) !== "online")).map((r) => r.node);
}

/** A guest's path in the API, the same as the table of methods has it, and its name under high availability. */
export const guestPath = (g: Resource) => fill(guestMethod(g), g);
export const guestMethod = (g: Resource) => `/nodes/{node}/${g.type as "qemu" | "lxc"}/{vmid}` as const;
export const serviceID = (g: Resource) => `${g.type === "lxc" ? "ct" : "vm"}:${g.vmid}`;

/** The kind of content that the disks of a kind of guest are. */
export const diskContent = (kind: string) => (kind === "lxc" ? "ct-vol" : "vm-vol");

const generalContent: Record<string, string> = { "vm-vol": "images", "vm-state": "images", "ct-vol": "rootdir" };

/** Whether a storage's content types allow one: images includes vm-vol and vm-state, and rootdir includes ct-vol. */
export const allows = (types: string | undefined, content: string) => !!types?.split(",").some((own) => own === content || own === generalContent[content]);

let last = 0;

/** Shows a note, and returns its ID. Old ones give way, except for those of uploads. */
export function tell(note: Omit<Note, "id">): number {
	put({ notes: [...state.notes.filter((n, i) => n.upload || i >= state.notes.length - 4), { ...note, id: ++last }] });
	return last;
}

/** Keeps the draft of a file, or drops it. */
export function keepDraft(path: string, draft?: Draft) {
	const { [path]: _, ...others } = state.drafts;
	put({ drafts: draft && draft.text !== draft.base?.text ? { ...others, [path]: draft } : others });
}

addEventListener("beforeunload", (e) => (Object.keys(state.drafts).length > 0 || state.notes.some((n) => n.upload)) && e.preventDefault());

export function forget(id: number) {
	put({ notes: state.notes.filter((n) => n.id !== id) });
}

/** The type of a storage as in storage.cfg. Its plugintype is the nearest one that Proxmox VE has. */
export const storageType = (s?: Resource) => s?.subtype ?? s?.plugintype ?? "";

// The actions on guests: one table for the heading of a guest, its context menu, and many guests at once.

import { useState } from "preact/hooks";
import { ask, explain, fill, type Item, Refusal, type Result, type Values } from "./api";
import { storagesOfDisks } from "./drives";
import { configure, guestForm, readConfig } from "./guest-form";
import type { Offers } from "./parts/actions";
import { many } from "./parts/bulk";
import { choice, FormSubject, listOf, storagesFor } from "./parts/choices";
import { confirm, Dialog, DialogForm, Obstacle, show, useAttempt } from "./parts/dialog";
import { Field, isOn } from "./parts/field";
import { type Editor, openForm, Part, Setting, Settings, type Typed } from "./parts/form";
import { once, useLoad } from "./parts/load";
import { hasFreeVMID, PoolSetting, placeOfNewGuest, showNewGuest } from "./parts/new-guest";
import { BulkMigrationObstacles, MigrationObstacles } from "./parts/obstacles";
import { obstacleIn, PreviewObstacle, preview } from "./parts/preview";
import { QuotaLeft } from "./parts/quota";
import { sameGuests } from "./parts/same-guest";
import { configFile, readStatus } from "./parts/status";
import { begun, ended, run, sure } from "./parts/task";
import { formatOn } from "./parts/volumes";
import { isRoot, may } from "./rights";
import { go, openWindow, routeOf } from "./router";
import { diskContent, guestPath, isUp, nameOf, namesOf, onlineNodes, type Resource, serviceID, snapshot } from "./store";
import { labelOf, type Text, t } from "./texts";

// These dialogs are kept out of the first script.
const backups = () => import("./guest-backup");
const removal = () => import("./guest-removal");

type Power = {
	name: Text;
	/** The call below status/, if it is not the name, and its parameters. */
	verb?: string;
	values?: Values;
	fits: (g: Resource) => boolean;
	/** It has a button of its own. */
	daily?: boolean;
	/** What is lost, if something is. */
	loses?: Text;
	/** The cluster's bulk action that does the same, if there is one. */
	bulk?: { action: "start" | "shutdown"; values?: Values };
};

const runs = (g: Resource) => g.status === "running";
const runsAsVM = (g: Resource) => runs(g) && g.type === "qemu";

/** Whether a VM's memory figure is that of its process on the node, as it is without a balloon driver in the guest. */
export const hidesMemory = (g: Resource) => g.type === "qemu" && isUp(g) && !!g.memhost && g.mem === g.memhost;

const powers: Power[] = [
	{ name: "start", fits: (g) => g.status === "stopped" && !g.template, daily: true, bulk: { action: "start" } },
	{ name: "resume", fits: (g) => g.status === "paused", daily: true },
	{ name: "shutdown", fits: runs, bulk: { action: "shutdown", values: { "force-stop": 0 } }, daily: true, loses: "sureInterrupt" },
	{ name: "reboot", fits: runs, daily: true, loses: "sureInterrupt" },
	{ name: "stop", values: { "overrule-shutdown": 1 }, fits: isUp, daily: true, loses: "sureStop" },
	{ name: "suspend", fits: runsAsVM },
	{ name: "hibernate", verb: "suspend", values: { todisk: 1 }, fits: runsAsVM, loses: "sureInterrupt" },
	{ name: "reset", fits: runsAsVM, loses: "sureStop" },
];

/** The ways to act on the guests that have some VMIDs now. Neither touches a later guest with one of these VMIDs. */
function selectionOf(guests: Resource[]) {
	const vms = guests.map((g) => String(g.vmid));
	const check = sameGuests(...vms);
	return {
		/** Does something to each, and shows a result for each. */
		each: (title: string, act: (g: Resource) => Promise<unknown>) =>
			many(
				title,
				guests.map((g) => ({ name: nameOf(g), act: () => check(g.vmid).then(() => act(g)) })),
			),
		/** Has the nodes do something to all, in their start order. That goes on without the page. */
		onNodes: async (title: string, action: "start" | "shutdown" | "migrate", values: Values = {}) => {
			await check();
			begun(`${title} (${vms.length})`, await ask("POST", `/cluster/bulk-action/guest/${action}`, { ...values, vms }));
		},
	};
}

type Selection = ReturnType<typeof selectionOf>;

/** A sentence that names the settings which wait for a guest's next start; "" if there are none, or the user may not see them. */
async function pendingChanges(g: Resource): Promise<string> {
	const all = await ask<{ key: string; pending?: unknown; delete?: number }[]>("GET", `${guestPath(g)}/pending`).catch(() => []);
	const keys = all.filter((s) => s.pending !== undefined || s.delete).map((s) => s.key);
	if (keys.length === 0) return "";
	const status = await readStatus(configFile(g)).catch(() => undefined);
	const failed = keys.filter((key) => status?.errors?.some((e) => e.key === key));
	return `${t("appliesPending", keys.join(", "))} ${failed.length > 0 ? t("mayKeepFromStarting", failed.join(", ")) : ""}`;
}

/** Changes the power state of guests, after a question if they can lose by it. */
async function switchPower({ name, verb = name, values, fits, loses, bulk }: Power, chosen: Resource[]) {
	const guests = chosen.filter(fits);
	// A shutdown that high availability has asked for cannot be overruled.
	const call = (g: Resource): ["POST", string, Values?] => ["POST", `${guestPath(g)}/status/${verb}`, g.hastate && name === "stop" ? {} : values];
	const [only, other] = guests;
	const pending = name === "reboot" && only && !other ? await pendingChanges(only) : "";
	const text = loses && `${t(loses, namesOf(guests))} ${pending}`;
	if (only && !other) return text ? sure({ to: nameOf(only), name: t(name), text, call: call(only) }) : run(`${nameOf(only)}: ${t(name)}`, ...call(only));
	const { onNodes, each } = selectionOf(guests);
	const act = async () => (bulk ? onNodes(t(name), bulk.action, bulk.values) : each(t(name), (g) => ask(...call(g))));
	return text ? confirm({ title: t(name), text, verb: t(name), act }) : act();
}

/** The daily or the rare power actions that fit at least one of some guests. */
export const powerOffers = (guests: Resource[], daily: boolean): Offers =>
	powers
		.filter((p) => !!p.daily === daily && guests.some(p.fits) && may("VM.PowerMgmt", guests[0]))
		.map((p) => ({ name: t(p.name), icon: p.name, act: () => switchPower(p, guests) }));

/** Entered is what the user has typed into the form that has led here. */
export async function clone(g: Resource, entered: Typed = {}) {
	const [config, { vmid: newid, pool }, snapshots, { nodes = [] }, linking] = await Promise.all([
		readConfig(g),
		placeOfNewGuest(g.pool),
		ask<Required<Item<"/nodes/*/qemu/*/snapshot">>[]>("GET", `${guestPath(g)}/snapshot`),
		ask<Result<"/nodes/*/*/*/feature">>("GET", `${guestPath(g)}/feature`, { feature: "copy" }),
		g.template ? preview(g, "linked-clone") : undefined,
	]);
	const isOutOfReach = (node?: string) => !!node && !nodes.includes(node);
	const canLink = (node?: string) => !!linking && !linking.obstacle && !isOutOfReach(node);
	const states = snapshots.map(({ name }) => (name === "current" ? { value: "", text: t("presentState") } : choice(name)));
	const cards = Object.keys(config).filter((key) => /^(ipconfig|net)\d+$/.test(key));
	const addresses = cards.flatMap((key) => String(config[key]).match(/(?<=\bip6?=)[\da-f.:]+(?=\/)/gi) ?? []);
	const usable = storagesOn(g, g.node).flatMap((s) => s.value || []);
	const elsewhere = storagesOfDisks(config as Typed).every((storage) => usable.includes(storage)) ? undefined : usable[0];
	// A linked clone stays on the storage of its template, so a node that cannot read that gets a full one.
	const body = ({ values, set }: Editor) => (
		<Part>
			<Settings names="name hostname newid" />
			<Setting
				name="target"
				help={isOutOfReach(values.target) ? t("cloneCopiesToNode", values.target ?? "") : ""}
				choices={onlineNodes().map((node) => (node === g.node ? { value: "", text: node } : choice(node)))}
				set={(target) => set({ target, storage: "", format: "", ...(isOutOfReach(target) && { full: "" }) })}
			/>
			<PoolSetting vmidField="newid" />
			{canLink(values.target) && <Setting name="full" help={t("fullCloneHelp")} set={(full) => set({ full, storage: "", format: "" })} />}
			{states.length > 1 && <Setting name="snapname" help="" choices={states} />}
			{(isOn(values.full) || !canLink(values.target)) && (
				<Setting
					name="storage"
					label={labelOf("targetstorage")}
					help=""
					choices={storagesOn(g, values.target || g.node)}
					set={(storage) => set({ storage, format: formatOn(storage) })}
				/>
			)}
			{g.type === "lxc" && isUp(g) && !values.snapname && <Obstacle>{t("cloneNeedsSnapshot")}</Obstacle>}
			{addresses.length > 0 && <p class="alert warn">{t("cloneKeepsAddresses", addresses.join(", "))}</p>}
		</Part>
	);
	const offers = (name: string) => /^(description|bwlimit|format)$/.test(name);
	await guestForm(g, "clone", "POST /clone", {
		body,
		offers,
		extra: ({ pool }) => <QuotaLeft pool={pool} />,
		// A user who may not use the storages of its disks needs copies on another.
		begin: { newid, pool, ...(elsewhere && { full: "1", storage: elsewhere, format: formatOn(elsewhere) }), ...entered },
		done: (task, { newid }) => showNewGuest(task, newid),
	});
}

const storagesOn = (g: Resource, node?: string) => [
	{ value: "", text: t("sameStorage") },
	...storagesFor(snapshot().resources ?? [], { node, content: diskContent(g.type) }),
];

/** The parameters that move a guest as it is: a VM runs on with the connections that its firewall has accepted, a container starts anew. */
const moving = (g: Resource): Values => (!isUp(g) ? {} : g.type === "lxc" ? { restart: 1 } : { online: 1, "with-local-disks": 1, "with-conntrack-state": 1 });

function migrate(g: Resource) {
	const others = onlineNodes().filter((node) => node !== g.node);
	return guestForm(g, "migrate", "POST /migrate", {
		text: t(!isUp(g) ? (g.hastate === "started" ? "movesByHA" : "movesOffline") : g.type === "lxc" ? "movesByRestart" : "movesLive"),
		body: ({ values }) => (
			<Part>
				<Setting name="target" help="" choices={others.map((node) => choice(node))} />
				<Setting
					name={g.type === "lxc" ? "target-storage" : "targetstorage"}
					rule={{ format: undefined }}
					help={t("targetStorageHelp")}
					choices={storagesOn(g, values.target)}
					typable
				/>
			</Part>
		),
		begin: { target: others[0] ?? "" },
		fixed: moving(g),
		extra: (values) => <MigrationObstacles of={g} target={values.target ?? ""} mapsStorages={!!(values.targetstorage || values["target-storage"])} />,
	});
}

export const noSnapshots = (g: Resource) => t(g.template ? "templateHasNoSnapshots" : g.type === "lxc" ? "noContainerSnapshots" : "noSnapshots");

export async function takeSnapshot(g: Resource) {
	const { hasFeature } = await ask<Result<"/nodes/*/*/*/feature">>("GET", `${guestPath(g)}/feature`, { feature: "snapshot" });
	if (!hasFeature) throw new Refusal(0, noSnapshots(g));
	const withMemory = isUp(g) && g.type === "qemu";
	await guestForm(g, "take", "POST /snapshot", {
		fields: ["snapname", "description", ...(withMemory ? ["vmstate"] : [])],
		labels: { snapname: t("name") },
		begin: withMemory ? { vmstate: "1" } : {},
		brief: true,
	});
}

/** Whether all disks of a guest can have snapshots. Until that is known, they can. */
export const useHasSnapshots = (g: Resource) =>
	useLoad<Result<"/nodes/*/*/*/feature">>(may("VM.Snapshot", g) && !g.unreachable ? `${guestPath(g)}/feature` : "", { feature: "snapshot" }, once).data
		?.hasFeature !== 0;

const editTags = async (g: Resource) => configure(g, await readConfig(g), { title: t("tags"), fields: ["tags"] });

const manage = async (g: Resource) => (await import("./views/ha")).editResource(serviceID(g), !!g.hastate);

/** These locks protect saved memory and mounted volumes. A start or "pct unmount" ends them. */
const lastingLocks = ["suspended", "mounted"];

/** Lifts the lock that an interrupted task has left. */
const unlock = (g: Resource) =>
	sure({
		to: nameOf(g),
		name: t("unlock"),
		text: t("sureUnlock", nameOf(g), g.lock ?? ""),
		call: ["PUT", `${guestPath(g)}/config`, { delete: "lock", skiplock: g.type === "qemu" ? 1 : undefined }],
	});

const makeTemplate = async (g: Resource) =>
	sure({
		to: nameOf(g),
		name: t("toTemplate"),
		text: `${t("sureTemplate", nameOf(g))} ${g.hastate ? t("templateStaysInHA") : ""}`,
		obstacle: obstacleIn(g, await preview(g, "template")),
		call: ["POST", `${guestPath(g)}/template`],
	});

const migrateAway = async (g: Resource) => (await import("./views/remote-migration")).migrateAway(g);

const recover = async (g: Resource) => (await import("./views/recovery")).showRecovery(g);

/** The action that gets a guest to another node, which is a recovery while its own is offline. */
export function migration(g: Resource): Offers[number] {
	if (!may("VM.Migrate", g)) return false;
	if (g.unreachable) return { name: t("recover"), icon: "replication", act: () => recover(g) };
	return onlineNodes().length > 1 && { name: t("migrate"), icon: "replication", roomy: true, act: () => migrate(g) };
}

async function renumber(g: Resource) {
	const found = await preview(g, "renumber");
	await openForm({
		title: `${nameOf(g)}: ${t("renumber")}`,
		method: `POST /etcpve/nodes/{node}/${g.type}/{vmid}/renumber`,
		of: g,
		fields: ["newid"],
		text: t("renumberHelp", g.vmid ?? ""),
		extra: () => <PreviewObstacle of={g} preview={found} />,
		verb: t("renumber"),
		done: async (task, { newid = "" }) => {
			const here = location.hash;
			const failure = await ended(task).catch(explain);
			if (!failure && location.hash === here && here.split("/")[2] === String(g.vmid)) go("guest", newid);
		},
	});
}

/** The actions on one guest that have no button of their own. */
export function otherOffers(g: Resource, hasSnapshots = true): Offers {
	const offer = (name: Text, needs: string, act: (g: Resource) => unknown, off = false) =>
		may(needs, g) && { name: t(name), act: () => act(g), off: off || g.unreachable };
	return [
		...powerOffers([g], false),
		offer("take", "VM.Snapshot", takeSnapshot, !!g.template || !hasSnapshots),
		offer("backUp", "VM.Backup", async () => (await backups()).backUp(g)),
		offer("clone", "VM.Clone", clone),
		offer("migrate", "VM.Migrate", migrate, onlineNodes().length < 2),
		offer("migrateAway", "VM.Migrate", migrateAway),
		offer("tags", "VM.Config.Options", editTags),
		offer("highAvailability", "Sys.Console", manage, !!g.template),
		!!g.lock && !lastingLocks.includes(g.lock) && isRoot() && offer("unlock", "", unlock),
		hasFreeVMID() && offer("renumber", "VM.Allocate", renumber, isUp(g)),
		offer("toTemplate", "VM.Allocate", makeTemplate, isUp(g) || !!g.template),
		g.stranded
			? may("VM.Allocate", g) && { name: t("remove"), act: async () => (await removal()).discard(g) }
			: offer("remove", "VM.Allocate", async () => (await removal()).destroy(g), isUp(g)),
	];
}

export const guestMenu = (g: Resource): Offers => [
	may("VM.Console", g) && { name: t("console"), act: () => go(...routeOf(g), "console") },
	may("VM.Console", g) && { name: t("consoleWindow"), act: () => openWindow(routeOf(g)) },
	...powerOffers([g], true),
	...otherOffers(g),
];

/** An action on many guests that needs one value. */
type Bulk = { name: Text; needs: string; field: string; format?: string; checkedAs?: string } & (
	| { act: (g: Resource, value: string) => Promise<unknown> }
	| { all: (selection: Selection, value: string) => Promise<unknown> }
);

async function changeTags(g: Resource, edit: (tags: string[]) => string[]) {
	const { tags, digest } = (await readConfig(g)) as Typed;
	const now = [...new Set(edit(listOf(tags)))].join(";");
	return ask("PUT", `${guestPath(g)}/config`, { digest, ...(now ? { tags: now } : { delete: "tags" }) });
}

const bulks: Bulk[] = [
	{
		name: "migrate",
		needs: "VM.Migrate",
		field: "target",
		format: "pve-node",
		all: ({ onNodes }, target) => onNodes(`${t("migrate")}: ${target}`, "migrate", { target, "with-local-disks": 1 }),
	},
	{
		name: "take",
		needs: "VM.Snapshot",
		field: "snapname",
		checkedAs: "POST /nodes/{node}/qemu/{vmid}/snapshot",
		act: (g, snapname) => ask("POST", `${guestPath(g)}/snapshot`, { snapname }),
	},
	{
		name: "backUp",
		needs: "VM.Backup",
		field: "storage",
		format: "pve-storage-id",
		act: async (g, storage) => {
			const retention = await (await backups()).withoutPruning(storage);
			return ask("POST", fill("/nodes/{node}/vzdump", g), { vmid: g.vmid, storage, mode: "snapshot", compress: "zstd", ...retention });
		},
	},
	{
		name: "addTag",
		needs: "VM.Config.Options",
		field: "tags",
		format: "pve-tag-list",
		act: (g, added) => changeTags(g, (tags) => [...tags, ...listOf(added)]),
	},
	{
		name: "removeTag",
		needs: "VM.Config.Options",
		field: "tags",
		format: "pve-tag-list",
		act: (g, gone) => changeTags(g, (tags) => tags.filter((tag) => !listOf(gone).includes(tag))),
	},
];

export const bulkOffers = (guests: Resource[]): Offers => [
	...powerOffers(guests, false),
	...bulks.map((bulk) => may(bulk.needs) && { name: t(bulk.name), act: () => show((close) => <BulkDialog bulk={bulk} guests={guests} close={close} />) }),
	may("VM.Allocate") && { name: t("remove"), off: !guests.some((g) => g.status === "stopped"), act: async () => (await removal()).destroyAll(guests) },
];

function BulkDialog({ bulk, guests, close }: { bulk: Bulk; guests: Resource[]; close: () => void }) {
	const [value, set] = useState("");
	const [selection] = useState(() => selectionOf(guests));
	const { busy, failure, attempt } = useAttempt(close);
	const restarted = guests.filter((g) => g.type === "lxc" && isUp(g));
	const send = () => attempt(async () => ("all" in bulk ? bulk.all(selection, value) : selection.each(`${t(bulk.name)}: ${value}`, (g) => bulk.act(g, value))));
	return (
		<Dialog title={t(bulk.name)} close={close}>
			<DialogForm verb={t(bulk.name)} busy={busy} failure={failure} send={send} close={close}>
				<p>{namesOf(guests)}</p>
				{bulk.name === "migrate" && restarted.length > 0 && <p class="alert warn">{t("containersRestart", namesOf(restarted))}</p>}
				<FormSubject.Provider value={{ content: "backup", method: bulk.checkedAs }}>
					<Field name={bulk.field} rule={{ format: bulk.format }} value={value} set={set} />
				</FormSubject.Provider>
				{bulk.name === "migrate" && <BulkMigrationObstacles of={guests} target={value} />}
			</DialogForm>
		</Dialog>
	);
}

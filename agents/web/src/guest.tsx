// The actions on guests: one table for the heading of a guest, its context menu, and many guests at once.

import { useState } from "preact/hooks";
import { ask, at, type Values } from "./api";
import { bytes } from "./numbers";
import type { Offers } from "./parts/actions";
import { many } from "./parts/bulk";
import { choice, FormSubject, storagesFor } from "./parts/choices";
import { confirm, Dialog, DialogForm, Failure, show } from "./parts/dialog";
import { Field } from "./parts/field";
import { type Form, openForm, type Typed } from "./parts/form";
import { useLoad } from "./parts/load";
import { run, sure } from "./parts/task";
import { may } from "./rights";
import { go, routeOf } from "./router";
import { diskContent, guestMethod, guestPath, nameOf, onlineNodes, type Resource, serviceID, snapshot, tagsOf } from "./store";
import { type Text, t } from "./texts";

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
};

const runs = (g: Resource) => g.status === "running";
const runsAsVM = (g: Resource) => runs(g) && g.type === "qemu";
export const isUp = (g: Resource) => runs(g) || g.status === "paused";

/** Whether a VM's memory figure is that of its process on the node, as it is without a balloon driver in the guest. */
export const hidesMemory = (g: Resource) => g.type === "qemu" && isUp(g) && !!g.memhost && g.mem === g.memhost;

const powers: Power[] = [
	{ name: "start", fits: (g) => g.status === "stopped" && !g.template, daily: true },
	{ name: "resume", fits: (g) => g.status === "paused", daily: true },
	{ name: "shutdown", fits: runs, daily: true, loses: "sureInterrupt" },
	{ name: "reboot", fits: runs, daily: true, loses: "sureInterrupt" },
	{ name: "stop", values: { "overrule-shutdown": 1 }, fits: isUp, daily: true, loses: "sureStop" },
	{ name: "suspend", fits: runsAsVM },
	{ name: "hibernate", verb: "suspend", values: { todisk: 1 }, fits: runsAsVM, loses: "sureInterrupt" },
	{ name: "reset", fits: runsAsVM, loses: "sureStop" },
];

/** The names of guests, as many as a question can hold. */
const namesOf = (guests: Resource[]) => guests.slice(0, 20).map(nameOf).join(", ") + (guests.length > 20 ? ` … (${guests.length})` : "");

/** Does something to each of many guests, and shows a result for each. */
const forEach = (title: string, guests: Resource[], act: (g: Resource) => Promise<unknown>) =>
	many(
		title,
		guests.map((g) => ({ name: nameOf(g), act: () => act(g) })),
	);

/** Changes the power state of guests, after a question if they can lose by it. */
function switchPower({ name, verb = name, values, fits, loses }: Power, chosen: Resource[]) {
	const guests = chosen.filter(fits);
	// A shutdown that high availability has asked for cannot be overruled.
	const call = (g: Resource): ["POST", string, Values?] => ["POST", `${guestPath(g)}/status/${verb}`, g.hastate && name === "stop" ? {} : values];
	const text = loses && t(loses, namesOf(guests));
	const [only, other] = guests;
	if (only && !other) return text ? sure({ to: nameOf(only), name: t(name), text, call: call(only) }) : run(`${nameOf(only)}: ${t(name)}`, ...call(only));
	const act = async () => forEach(t(name), guests, (g) => ask(...call(g)));
	return text ? confirm({ title: t(name), text, verb: t(name), act }) : act();
}

/** The daily or the rare power actions that fit at least one of some guests. */
export const powerOffers = (guests: Resource[], daily: boolean): Offers =>
	powers
		.filter((p) => !!p.daily === daily && guests.some(p.fits) && may("VM.PowerMgmt", guests[0]))
		.map((p) => ({ name: t(p.name), icon: p.name, act: () => switchPower(p, guests) }));

/** Opens the form of a method below a guest's path: guestForm(g, "clone", "POST /clone", …). */
export const guestForm = (g: Resource, name: Text, method: string, form: Omit<Form, "title" | "method">) =>
	openForm({
		title: `${nameOf(g)}: ${t(name)}`,
		method: method.replace(" ", ` ${guestMethod(g)}`),
		of: g,
		verb: t(name),
		content: diskContent(g.type),
		...form,
	});

async function clone(g: Resource) {
	const [newid, snapshots] = await Promise.all([ask("GET", "/cluster/nextid"), ask<{ name: string }[]>("GET", `${guestPath(g)}/snapshot`)]);
	await guestForm(g, "clone", "POST /clone", {
		fields: ["newid", "name", "hostname", "target", "storage", "pool", g.template ? "full" : "snapname"],
		choices: { snapname: snapshots.filter((s) => s.name !== "current").map((s) => choice(s.name)) },
		begin: { newid: String(newid) },
	});
}

/** The parameters that move a guest as it is: a VM runs on, a container starts anew. */
const moving = (g: Resource): Values => (!isUp(g) ? {} : g.type === "lxc" ? { restart: 1 } : { online: 1, "with-local-disks": 1 });

function migrate(g: Resource) {
	const others = onlineNodes().filter((node) => node !== g.node);
	return guestForm(g, "migrate", "POST /migrate", {
		text: t(!isUp(g) ? "movesOffline" : g.type === "lxc" ? "movesByRestart" : "movesLive"),
		fields: ["target", "targetstorage", "target-storage"],
		choices: { target: others.map((node) => choice(node)) },
		begin: { target: others[0] ?? "" },
		fixed: moving(g),
		extra: ({ target = "" }) => <Obstacles of={g} target={target} />,
	});
}

type Conditions = {
	not_allowed_nodes?: Record<string, { unavailable_storages?: string[] }>;
	local_disks?: { volid: string; size: number; cdrom: number }[];
	local_resources?: string[];
};

/** What forbids a migration, or makes it slow. */
function Obstacles({ of: g, target }: { of: Resource; target: string }) {
	const { data, failure } = useLoad<Conditions>(`${guestPath(g)}/migrate`);
	const bound = [...(data?.local_resources ?? []), ...(data?.local_disks ?? []).filter((d) => d.cdrom && !d.volid.includes("cloudinit")).map((d) => d.volid)];
	const missing = data?.not_allowed_nodes?.[target]?.unavailable_storages ?? [];
	return (
		<>
			<Failure of={failure} />
			{missing.length > 0 && <p class="failure">{t("lacksStorage", target, missing.join(", "))}</p>}
			{bound.length > 0 && <p class="failure">{t("boundToNode", g.node, bound.join(", "))}</p>}
			{data?.local_disks?.map(
				(d) =>
					!d.cdrom && (
						<p class="alert warn" key={d.volid}>
							{t("isCopied", d.volid, bytes(d.size))}
						</p>
					),
			)}
		</>
	);
}

export async function backUp(g: Resource) {
	const storages = storagesFor(snapshot().resources ?? [], { node: g.node, content: "backup" });
	// The node's defaults are not for every user to see.
	const usual = await ask<Typed>("GET", at`/nodes/${g.node}/vzdump/defaults`).catch((): Typed => ({}));
	const storage = (storages.find((s) => s.value === usual.storage) ?? storages[0])?.value ?? "";
	await openForm({
		title: `${nameOf(g)}: ${t("backUp")}`,
		method: "POST /nodes/{node}/vzdump",
		of: g,
		content: "backup",
		fields: ["storage", "mode", "compress", "notes-template", "protected"],
		begin: { storage, mode: usual.mode ?? "snapshot", compress: "zstd", "notes-template": usual["notes-template"] ?? "{{guestname}}" },
		fixed: { vmid: g.vmid },
		verb: t("backUp"),
	});
}

export const takeSnapshot = (g: Resource) =>
	guestForm(g, "take", "POST /snapshot", {
		fields: ["snapname", "description", ...(isUp(g) ? ["vmstate"] : [])],
		labels: { snapname: t("name") },
		brief: true,
	});

const editTags = (g: Resource) => guestForm(g, "tags", "PUT /config", { fields: ["tags"], values: { tags: g.tags }, brief: true, verb: t("save") });

const manage = (g: Resource) =>
	openForm({
		title: `${nameOf(g)}: ${t("highAvailability")}`,
		method: "POST /cluster/ha/resources",
		fields: ["state", "max_restart", "max_relocate"],
		fixed: { sid: serviceID(g) },
		verb: t("add"),
	});

const makeTemplate = (g: Resource) =>
	sure({ to: nameOf(g), name: t("toTemplate"), text: t("sureTemplate", nameOf(g)), call: ["POST", `${guestPath(g)}/template`] });

const destroy = (g: Resource) =>
	guestForm(g, "remove", "DELETE ", {
		text: t("sureRemove", nameOf(g)),
		fields: ["purge", "destroy-unreferenced-disks"],
		begin: { purge: "1" },
		brief: true,
		bad: true,
		done: () => go("guests"),
	});

/** The actions on one guest that have no button of their own. */
export function otherOffers(g: Resource): Offers {
	const offer = (name: Text, needs: string, act: (g: Resource) => unknown, off = false) =>
		may(needs, g) && { name: t(name), act: () => act(g), off: off || g.unreachable };
	return [
		...powerOffers([g], false),
		offer("take", "VM.Snapshot", takeSnapshot, !!g.template),
		offer("backUp", "VM.Backup", backUp),
		offer("clone", "VM.Clone", clone),
		offer("migrate", "VM.Migrate", migrate, onlineNodes().length < 2),
		offer("tags", "VM.Config.Options", editTags),
		!g.hastate && offer("highAvailability", "Sys.Console", manage, !!g.template),
		offer("toTemplate", "VM.Allocate", makeTemplate, isUp(g) || !!g.template),
		offer("remove", "VM.Allocate", destroy, isUp(g)),
	];
}

export const guestMenu = (g: Resource): Offers => [
	may("VM.Console", g) && { name: t("console"), act: () => go(...routeOf(g), "console") },
	...powerOffers([g], true),
	...otherOffers(g),
];

/** An action on many guests that needs one value. */
type Bulk = { name: Text; needs: string; field: string; format?: string; act: (g: Resource, value: string) => Promise<unknown> };

const setTags = (g: Resource, tags: string[]) =>
	ask("PUT", `${guestPath(g)}/config`, tags.length > 0 ? { tags: [...new Set(tags)].join(";") } : { delete: "tags" });

const bulks: Bulk[] = [
	{
		name: "migrate",
		needs: "VM.Migrate",
		field: "target",
		format: "pve-node",
		act: async (g, target) => g.node === target || ask("POST", `${guestPath(g)}/migrate`, { target, ...moving(g) }),
	},
	{ name: "take", needs: "VM.Snapshot", field: "snapname", act: (g, snapname) => ask("POST", `${guestPath(g)}/snapshot`, { snapname }) },
	{
		name: "backUp",
		needs: "VM.Backup",
		field: "storage",
		format: "pve-storage-id",
		act: (g, storage) => ask("POST", at`/nodes/${g.node}/vzdump`, { vmid: g.vmid, storage, compress: "zstd" }),
	},
	{ name: "addTag", needs: "VM.Config.Options", field: "tags", act: (g, tag) => setTags(g, [...tagsOf(g), tag]) },
	{
		name: "removeTag",
		needs: "VM.Config.Options",
		field: "tags",
		act: (g, tag) =>
			setTags(
				g,
				tagsOf(g).filter((one) => one !== tag),
			),
	},
];

export const bulkOffers = (guests: Resource[]): Offers => [
	...powerOffers(guests, false),
	...bulks.map((bulk) => may(bulk.needs) && { name: t(bulk.name), act: () => show((close) => <BulkDialog bulk={bulk} guests={guests} close={close} />) }),
];

function BulkDialog({ bulk, guests, close }: { bulk: Bulk; guests: Resource[]; close: () => void }) {
	const [value, set] = useState("");
	const send = () => {
		close();
		forEach(`${t(bulk.name)}: ${value}`, guests, (g) => bulk.act(g, value));
	};
	return (
		<Dialog title={t(bulk.name)} close={close}>
			<DialogForm verb={t(bulk.name)} busy={false} send={send} close={close}>
				<p>{namesOf(guests)}</p>
				<FormSubject.Provider value={{ content: "backup" }}>
					<Field name={bulk.field} rule={{ format: bulk.format }} value={value} set={set} />
				</FormSubject.Provider>
			</DialogForm>
		</Dialog>
	);
}

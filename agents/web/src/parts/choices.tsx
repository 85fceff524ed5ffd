// The values that a parameter can have: those of an enumeration, or what the cluster has.

import { createContext } from "preact";
import { useContext, useEffect, useState } from "preact/hooks";
import { ask, fill, type Property, type Values } from "../api";
import { bytes } from "../numbers";
import { isGuest, nameOf, type Resource, serviceID, useStore } from "../store";
import { t, word } from "../texts";

export type Choice = { value: string; text: string };

/** What a form is about: a node, the kind of content that its storages must take, and the values of its fields. */
export type Subject = { node?: string; content?: string; values?: Record<string, string> };
export const FormSubject = createContext<Subject>({});

export const choice = (value: string, about?: string): Choice => ({ value, text: about ? `${value} – ${about}` : value });

const guests = (all: Resource[], value: (g: Resource) => string) => all.filter(isGuest).map((g) => ({ value: value(g), text: nameOf(g) }));
const nodes = (all: Resource[]) => all.filter((r) => r.type === "node").map((r) => choice(r.node));

/** The storages that fit a subject, each once, with their free space. */
export function storagesFor(all: Resource[], { node, content }: Subject): Choice[] {
	const fit = all.filter((r) => r.type === "storage" && (!node || r.node === node) && (!content || r.content?.includes(content)));
	return [...new Map(fit.map((s) => [s.storage, s])).values()].map((s) =>
		choice(nameOf(s), node && s.maxdisk ? t("freeSpace", bytes(s.maxdisk - (s.disk ?? 0))) : ""),
	);
}

/** Choices that the store knows, by the format of a parameter. */
const stored: Record<string, (all: Resource[], subject: Subject) => Choice[]> = {
	"pve-node": nodes,
	"pve-node-list": nodes,
	"pve-storage-id": storagesFor,
	"pve-storage-id-list": storagesFor,
	"pve-storage-content-list": () => ["images", "rootdir", "iso", "vztmpl", "backup", "snippets", "import"].map((kind) => choice(kind, word(kind))),
	"pve-vmid-list": (all) => guests(all, (g) => String(g.vmid)),
	"pve-ha-resource-or-vm-id": (all) => guests(all, serviceID),
	"pve-ha-resource-id-list": (all) => guests(all, serviceID),
};

type Entry = Record<string, string>;
type Source = (subject: Subject) => Promise<Choice[]>;

const listed =
	(path: string, value: string | ((e: Entry) => string), about = "", query?: (values: Entry) => Values): Source =>
	async ({ node = "localhost", values = {} }) => {
		const entries = await ask<Entry[]>("GET", fill(path, { node }), query?.(values));
		return entries.map((e) => choice(typeof value === "string" ? (e[value] ?? "") : value(e), e[about]));
	};

/** Choices that only forms need, by the format or the name of a parameter. */
const fetched: Record<string, Source> = {
	"pve-userid-list": listed("/access/users", "userid"),
	"pve-groupid-list": listed("/access/groups", "groupid"),
	"pve-roleid-list": listed("/access/roles", "roleid"),
	"pve-priv-list": async () => {
		const roles = await ask<{ privs: string }[]>("GET", "/access/roles");
		return [...new Set(roles.flatMap((r) => r.privs.split(",")))]
			.filter(Boolean)
			.sort()
			.map((name) => choice(name));
	},
	"pve-poolid": listed("/pools", "poolid", "comment"),
	macro: listed("/cluster/firewall/macros", "macro"),
};

/** The choices for a parameter; undefined where anything can be typed. */
export function useChoices(name: string, rule: Property): Choice[] | undefined {
	const subject = useContext(FormSubject);
	const key = typeof rule.format === "string" ? rule.format : name;
	const all = useStore((s) => stored[key] && s.resources);
	const [found, set] = useState<Choice[] | undefined>(fetched[key] && []);
	// A user who may not see the list can still type.
	useEffect(() => void fetched[key]?.(subject).then(set, () => set(undefined)), [key]);
	return rule.enum?.map((value) => choice(value)) ?? stored[key]?.(all ?? [], subject) ?? found;
}

const usbID = (e: Entry) => `${e.vendid}:${e.prodid}`;

/** Suggestions for text fields, by the field's name; a key of a property string is "net0.bridge". */
const suggested: [RegExp, Source][] = [
	[/(^|\.)bridge$/, listed("/nodes/{node}/network", "iface", "comments", () => ({ type: "any_bridge" }))],
	[/^cpu\.cputype$/, listed("/nodes/{node}/capabilities/qemu/cpu", "name", "vendor")],
	[/^machine\.type$/, listed("/nodes/{node}/capabilities/qemu/machines", "id")],
	[/^hostpci\d+\.host$/, listed("/nodes/{node}/hardware/pci", "id", "device_name")],
	[/^hostpci\d+\.mapping$/, listed("/cluster/mapping/pci", "id", "description")],
	[/^usb\d+\.host$/, listed("/nodes/{node}/hardware/usb", usbID, "product")],
	[/^usb\d+\.mapping$/, listed("/cluster/mapping/usb", "id", "description")],
	[/\.dirid$/, listed("/cluster/mapping/dir", "id", "description")],
	[/^devices?$/, listed("/nodes/{node}/disks/list", "devpath", "model", () => ({ type: "unused" }))],
	[/^directory$/, listed("/cluster/acme/directories", "url", "name")],
	[/^acme\.account$/, listed("/cluster/acme/account", "name")],
	[/\.plugin$/, listed("/cluster/acme/plugins", "plugin")],
	[/^(source|dest)$/, listed("/cluster/firewall/refs", "ref", "comment")],
	[/^api$/, listed("/cluster/acme/challenge-schema", "id", "name")],
	[/^match-field$/, listed("/cluster/notifications/matcher-field-values", (e) => `exact:${e.field}=${e.value}`, "comment")],
	[/^vgname$/, listed("/nodes/{node}/scan/lvm", "vg")],
	[/^thinpool$/, listed("/nodes/{node}/scan/lvmthin", "lv", "", ({ vgname }) => ({ vg: vgname }))],
	[/^export$/, listed("/nodes/{node}/scan/nfs", "path", "", ({ server }) => ({ server }))],
	[/^action$/, async () => ["ACCEPT", "DROP", "REJECT"].map((action) => choice(action))],
	[/^schedule$/, async () => ["*/15", "hourly", "21:00", "mon..fri 02:00", "sun 01:00", "monthly"].map((event) => choice(event))],
	[/^timezone$/, async () => Intl.supportedValuesOf("timeZone").map((zone) => choice(zone))],
];

/** The suggestions for a text field, and the function that fetches them. Without them the field still works. */
export function useSuggestions(name: string): [Choice[] | undefined, () => void] {
	const subject = useContext(FormSubject);
	const source = suggested.find(([names]) => names.test(name))?.[1];
	const [found, set] = useState<Choice[]>([]);
	return [source && found, () => void source?.(subject).then(set, () => set([]))];
}

export const isList = (rule: Property) => typeof rule.format === "string" && rule.format.endsWith("-list");

type Props = { common: { id: string; name: string; required: boolean }; from: Choice[]; value: string; set: (value: string) => void };

/** One of what there is. What is set already can stay, known or not. */
export function One({ common, from, value, set, usual }: Props & { usual: string }) {
	return (
		<select {...common} value={value} onChange={(e) => set(e.currentTarget.value)}>
			{(!common.required || !value) && <option value="">{usual && `(${usual})`}</option>}
			{value && !from.some((one) => one.value === value) && <option>{value}</option>}
			<Options of={from} />
		</select>
	);
}

/** Several of what there is: each that is chosen can be taken away again. */
export function Several({ common, from, value, set }: Props) {
	const chosen = value.split(/[,; ]+/).filter(Boolean);
	return (
		<>
			{chosen.length > 0 && (
				<span class="buttons">
					{chosen.map((one) => (
						<button type="button" key={one} aria-label={`${t("remove")} ${one}`} onClick={() => set(chosen.filter((c) => c !== one).join(","))}>
							{from.find((c) => c.value === one)?.text ?? one} ✕
						</button>
					))}
				</span>
			)}
			<select {...common} required={common.required && chosen.length === 0} value="" onChange={(e) => set([...chosen, e.currentTarget.value].join(","))}>
				<option value="">{t("add")} …</option>
				<Options of={from.filter((c) => !chosen.includes(c.value))} />
			</select>
		</>
	);
}

export const Options = ({ of }: { of: Choice[] }) => (
	<>
		{of.map((one) => (
			<option key={one.value} value={one.value}>
				{one.text}
			</option>
		))}
	</>
);

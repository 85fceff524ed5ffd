// The words of the search: each has to be somewhere in an object, "-word" nowhere, and
// "node:n1" in that field.

import { nameOf, type Resource } from "./store";
import { word } from "./texts";

const fields = ["name", "vmid", "node", "status", "tags", "pool", "type", "storage", "ips", "macs"] as const;

/** What can be found of an object, in lower case: its name, its ID, and a line for each field. */
type Entry = { of: Resource; name: string; id: string; text: string };

/** The entries of each list are made once: with thousands of objects, every letter typed looks into all. */
const indexes = new WeakMap<Resource[], Entry[]>();

/** The state as the API and as the list name it. */
function stateOf(r: Resource): string {
	const state = r.template ? "template" : r.status;
	return state ? `${state} ${word(state)}` : "";
}

function entryOf(r: Resource): Entry {
	const text = fields.map((f) => (f === "status" ? stateOf(r) : r[f])).join("\n");
	return { of: r, name: (r.name ?? nameOf(r)).toLowerCase(), id: String(r.vmid ?? ""), text: text.toLowerCase() };
}

const aliases: Record<string, string> = { tag: "tags", id: "vmid", state: "status", ip: "ips", mac: "macs" };

const types: Record<string, string> = { vm: "qemu", ct: "lxc", container: "lxc" };

function testsOf(words: string): ((e: Entry) => boolean)[] {
	return words
		.split(/\s+/)
		.filter((term) => term !== "" && term !== "-")
		.map((term) => {
			const not = term.startsWith("-");
			const whole = not ? term.slice(1) : term;
			const [, field = "", wanted = ""] = /^([^:]*):(.*)/.exec(whole) ?? [];
			if (field === "storage") return (e) => (e.of.storage ?? e.of.storages ?? "").toLowerCase().includes(wanted) !== not;
			if (field === "type" && Object.hasOwn(types, wanted)) return (e) => (e.of.type === types[wanted]) !== not;
			const line = field ? fields.map(String).indexOf(aliases[field] ?? field) : -1;
			return (e) => (line < 0 ? e.text.includes(whole) : !!e.text.split("\n", line + 1)[line]?.includes(wanted)) !== not;
		});
}

/** The objects that match, the best first: those whose name or ID is the text, then those whose name or ID begins with it. */
export function search(all: Resource[], words: string): Resource[] {
	const wanted = words.trim().toLowerCase();
	if (!wanted) return all;
	const index = indexes.get(all) ?? all.map(entryOf);
	indexes.set(all, index);
	const ranks: Resource[][] = [[], [], []];
	for (const { of, name, id } of testsOf(wanted).reduce((left, test) => left.filter(test), index)) {
		ranks[name === wanted || id === wanted || of.ips?.split(", ").includes(wanted) ? 0 : name.startsWith(wanted) || id.startsWith(wanted) ? 1 : 2]?.push(of);
	}
	return ranks.reduce((best, next) => best.concat(next));
}

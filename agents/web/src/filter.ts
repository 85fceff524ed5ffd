// The words of the search: each has to be somewhere in an object, "-word" nowhere, and
// "node:n1" in that field.

import { nameOf, type Resource } from "./store";

const fields = ["name", "vmid", "node", "status", "tags", "pool", "type", "storage"] as const;

/** What can be found of an object, a line for each field: with thousands of them, every letter typed looks into all. */
const texts = new WeakMap<Resource, string>();

function text(r: Resource): string {
	let known = texts.get(r);
	if (known === undefined) {
		known = fields
			.map((f) => r[f] ?? "")
			.join("\n")
			.toLowerCase();
		texts.set(r, known);
	}
	return known;
}

const aliases: Record<string, string> = { tag: "tags", id: "vmid", state: "status" };

function matches(words: string): (r: Resource) => boolean {
	const tests = words
		.toLowerCase()
		.split(/\s+/)
		.filter((word) => word !== "" && word !== "-")
		.map((word) => {
			const not = word.startsWith("-");
			const whole = not ? word.slice(1) : word;
			const [field, wanted = ""] = whole.split(":", 2) as [string, string?];
			const line = whole.includes(":") ? fields.map(String).indexOf(aliases[field] ?? field) : -1;
			const has = (r: Resource) => (line < 0 ? text(r).includes(whole) : text(r).split("\n")[line]?.includes(wanted));
			return (r: Resource) => Boolean(has(r)) !== not;
		});
	return (r) => tests.every((test) => test(r));
}

/** The objects that match, the best first: those whose name or ID is the text, then those whose name or ID begins with it. */
export function search(all: Resource[], words: string): Resource[] {
	const wanted = words.trim().toLowerCase();
	if (!wanted) return all;
	const numeric = /^\d+$/.test(wanted);
	const ranks: Resource[][] = [[], [], []];
	for (const r of all.filter(matches(wanted))) {
		const name = (r.name ?? nameOf(r)).toLowerCase();
		const id = numeric ? String(r.vmid) : "";
		ranks[name === wanted || id === wanted ? 0 : name.startsWith(wanted) || id.startsWith(wanted) ? 1 : 2]?.push(r);
	}
	return ranks.reduce((best, next) => best.concat(next));
}

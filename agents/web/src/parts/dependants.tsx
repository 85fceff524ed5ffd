// What the removal of an object takes along or breaks, as the node finds it in the references between files.

import { ask, explain, type Item, type Takes } from "../api";
import { guestName } from "../store";
import { type Text, t, valueName, word } from "../texts";
import { Obstacle } from "./dialog";

type Dependant = Item<"/etcpve/dependants">;
export type Removed = Takes<"GET", "/etcpve/dependants">;

const sentences: Record<string, Text> = { guests: "usedByGuests", breaks: "removalBreaks", goes: "removalTakesAlong", shrinks: "removalShrinks" };

const effectOf = (d: Dependant) => (d.vmid ? "guests" : (d.effect ?? ""));

/** What the entries of some files are, which the node has no kind for. */
const entriesOf: Record<string, Text> = { "user.cfg": "permission", "notifications.cfg": "matcher" };

function nameOf(d: Dependant): string {
	if (d.vmid) return guestName(d.vmid);
	const noun = d["owner-kind"] ? valueName("kind", d["owner-kind"]) : word(entriesOf[d.file ?? ""] ?? d.file);
	return [noun, d["owner-comment"] ?? d.owner].filter(Boolean).join(" ");
}

/** The sentences for the dialog that removes an object. */
export async function consequencesOf(removed: Removed) {
	const all = await ask<Dependant[]>("GET", "/etcpve/dependants", removed).catch(explain);
	if (typeof all === "string") return <p class="alert warn">{t("dependantsUnknown", all)}</p>;
	return [...new Set(all.map(effectOf))].map((effect) => {
		const names = [...new Set(all.filter((d) => effectOf(d) === effect).map(nameOf))].join(", ");
		const text = sentences[effect];
		return text ? (
			<p class="alert warn" key={effect}>
				{t(text, names)}
			</p>
		) : (
			<Obstacle key={effect}>{t("removalRefused", names)}</Obstacle>
		);
	});
}

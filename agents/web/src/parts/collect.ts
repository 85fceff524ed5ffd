// Writes the changes of a form into the draft of its file, so that they can be saved with others as one transaction.

import { ask, Refusal } from "../api";
import { type Draft, keepDraft, snapshot } from "../store";
import { labelOf, t } from "../texts";
import { isSecret } from "./field";
import type { Typed } from "./form";

/** The place of an object's settings in a file: its lines from and to, and how one of them is written. */
type Block = { from: number; to: number; line: (key: string, value: string) => string };

const withColon = (key: string, value: string) => `${key}: ${value}`;

/** The block that begins after a heading, and ends before the first line that fits end. */
function blockAfter(lines: string[], heading: number, end: RegExp, line: Block["line"]): Block {
	let to = lines.findIndex((one, i) => i > heading && end.test(one));
	if (to < 0) to = lines.length;
	while (to > heading + 1 && !lines[to - 1]?.trim()) to--;
	return { from: heading + 1, to, line };
}

/** Finds the section with an ID, a firewall's options, or else the settings at the top of a file. */
function blockOf(path: string, lines: string[], id?: string): Block | undefined {
	if (id !== undefined) {
		// The ID of a guest under high availability includes the type of its section: "vm:100".
		const heading = lines.findIndex((one) => [/^\S+:\s*(\S+)\s*$/.exec(one)?.[1], /^\S/.test(one) && one.replace(/\s/g, "")].includes(id));
		return heading < 0 ? undefined : blockAfter(lines, heading, /^([^\s#]|\s*$)/, (key, value) => `\t${key} ${value}`);
	}
	if (!path.endsWith(".fw")) return blockAfter(lines, -1, /^\s*\[/, withColon);
	const heading = lines.findIndex((one) => /^\s*\[options\]/i.test(one));
	return heading < 0 ? undefined : blockAfter(lines, heading, /^\s*\[/, withColon);
}

const keyOf = (line: string) => /^\s*([\w-]+)(?::|\s|$)/.exec(line)?.[1];

function linesOf(path: string, text: string, key: string, id?: string): string {
	const lines = text.split("\n");
	const block = blockOf(path, lines, id);
	return String(block ? lines.slice(block.from, block.to).filter((line) => keyOf(line) === key) : "");
}

/** The text with another value of a setting, or without it if the value is "". */
function withSetting(path: string, text: string, key: string, value: string, id?: string): string {
	const lines = text.split("\n");
	const block = blockOf(path, lines, id);
	if (!block) throw new Refusal(0, t("notCollectable", labelOf(key)));
	const at = lines.findIndex((line, i) => i >= block.from && i < block.to && keyOf(line) === key);
	lines.splice(at < 0 ? block.to : at, at < 0 ? 0 : 1, ...(value ? [block.line(key, value)] : []));
	return lines.join("\n");
}

/** Whether the API stores a value in another form or place than it takes it: hashed, encoded or in a private file. */
const isConverted = (key: string, value: string) =>
	isSecret(key) || /^(description|master-pubkey)$/.test(key) || value.includes("\n") || (key === "comment" && /[^ -~]|[%:]/.test(value));

/** Keeps changed settings in the draft of a file. ID names a section of it. */
export async function collect(path: string, changes: Typed, id?: string) {
	const base = snapshot().drafts[path]?.base ?? (await ask<NonNullable<Draft["base"]>>("GET", "/etcpve/file", { path }));
	const text = snapshot().drafts[path]?.text ?? base.text;
	// A guest's pending value would win over the draft's, and a drafted one is not what the form has shown.
	const pending = text.split(/^\[PENDING\]$/im)[1] ?? "";
	const isTaken = (key: string) => linesOf(path, pending, key) !== "" || linesOf(path, text, key, id) !== linesOf(path, base.text, key, id);
	const refused = Object.entries(changes).find(([key, value]) => isConverted(key, value) || isTaken(key));
	if (refused) throw new Refusal(0, t("notCollectable", labelOf(refused[0])));
	keepDraft(path, { base, text: Object.entries(changes).reduce((now, [key, value]) => withSetting(path, now, key, value, id), text) });
}

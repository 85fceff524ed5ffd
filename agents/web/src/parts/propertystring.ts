// Property strings such as "local:8,format=qcow2". A change touches only the part that it is about.

import type { Properties } from "../schema";

/** The keys and values in one part of a property string. "virtio=MAC" has two: a card's model and its address. */
function valuesOf(keys: Properties, part: string): Record<string, string> {
	const i = part.indexOf("=");
	const name = i < 0 ? (Object.keys(keys).find((key) => keys[key]?.default_key) ?? "") : part.slice(0, i);
	const rule = keys[name];
	return { ...(rule?.keyAlias && { [rule.keyAlias]: name }), [rule?.alias ?? name]: part.slice(i + 1) };
}

const partsOf = (text: string) => text.split(",").filter(Boolean);

/** Reads a property string. */
export const split = (keys: Properties, text: string): Record<string, string> => Object.assign({}, ...partsOf(text).map((part) => valuesOf(keys, part)));

/**
 * A property string with another value for one key, or without the key if the value is "". The other parts keep their order and spelling.
 * A required key that has no field comes with the first other key, and goes with the last.
 */
export function withKey(keys: Properties, text: string, key: string, value: string): string {
	const changed = withPart(keys, text, key, value);
	const [hidden, rule] = Object.entries(keys).find(([name, one]) => name !== key && one.ignored && !one.optional) ?? [];
	const usual = rule?.enum?.[0];
	if (!hidden || !usual || !changed) return changed;
	const { [hidden]: present, ...others } = split(keys, changed);
	if (!present) return withPart(keys, changed, hidden, usual);
	return present === usual && Object.keys(others).length === 0 ? "" : changed;
}

function withPart(keys: Properties, text: string, key: string, value: string): string {
	const parts = partsOf(text);
	const now = { ...split(keys, text), [key]: value };
	const at = parts.findIndex((part) => key in valuesOf(keys, part));
	// The model and the address of a VM's card share a part, unless the address has one of its own.
	const shared = Object.values(keys).find((rule) => rule.keyAlias && (rule.keyAlias === key || rule.alias === key));
	if (shared?.keyAlias && shared.alias && now[shared.keyAlias] && !parts.some((part) => part.startsWith(`${shared.alias}=`))) {
		const { keyAlias, alias } = shared;
		const own = parts.findIndex((part) => keyAlias in valuesOf(keys, part));
		parts.splice(Math.max(own, 0), own < 0 ? 0 : 1, [now[keyAlias], now[alias]].filter(Boolean).join("="));
		return parts.join(",");
	}
	const bare = keys[key]?.default_key && !keys[key]?.named && !value.includes("=") && !parts[at]?.includes("=");
	const written = value === "" ? [] : [bare ? value : `${key}=${value}`];
	if (at >= 0) parts.splice(at, 1, ...written);
	else parts.splice(bare ? 0 : parts.length, 0, ...written);
	return parts.join(",");
}

/** Applies the keys that differ between base and mine to theirs. */
export function merge(keys: Properties, base: string, mine: string, theirs: string): string {
	const [old, now] = [split(keys, base), split(keys, mine)];
	return Object.keys({ ...old, ...now }).reduce((text, key) => (old[key] === now[key] ? text : withKey(keys, text, key, now[key] ?? "")), theirs);
}

// Values that the API encodes, as people read and type them.

import type { Property } from "../schema";

type Codec = { read: (sent: string) => string; write: (typed: string) => string };

/** A decoder that leaves a malformed value as it is. */
const lenient = (decode: (text: string) => string) => (text: string) => {
	try {
		return decode(text);
	} catch {
		return text;
	}
};

export const unescaped = lenient(decodeURIComponent);

export const base64: Codec = {
	read: lenient((sent) => new TextDecoder("utf-8", { fatal: true }).decode(Uint8Array.from(atob(sent), (c) => c.charCodeAt(0)))),
	write: (typed) => btoa(String.fromCharCode(...new TextEncoder().encode(typed))),
};

const localDay = (at: Date) => new Date(at.getTime() - at.getTimezoneOffset() * 60_000).toISOString().slice(0, 10);

/** The last day on which something is valid, in the browser's time zone. */
const date: Codec = {
	read: lenient((sent) => (Number(sent) ? localDay(new Date(Number(sent) * 1000)) : "")),
	write: (typed) => String(Date.parse(`${typed}T23:59:59`) / 1000 || 0),
};

export function codecOf(name: string, rule: Property): Codec {
	if (rule.format === "urlencoded" || rule.format === "ssh-public-keys") return { read: unescaped, write: encodeURIComponent };
	if (/^(body|(header|secret)\.value)$/.test(name)) return base64; // of webhooks
	if (/^pve-fw-(dport|sport|addr)-spec$/.test(String(rule.format))) return { read: String, write: (typed) => typed.replace(/\s*,\s*/g, ",").trimStart() };
	if (/^(ip(v[46])?|CIDR(v[46])?|mac-addr|address)$/.test(String(rule.format))) return { read: String, write: (typed) => typed.trim() };
	if (name === "consent-text") return base64;
	return name === "expire" ? date : { read: String, write: String };
}

/** A value of an answer as a field holds it: objects become property strings. */
export function textOf(value: unknown, separator = ","): string {
	if (Array.isArray(value)) return value.map((one) => textOf(one)).join(separator);
	if (typeof value === "object" && value !== null)
		return Object.entries(value)
			.map(([key, one]) => `${key}=${textOf(one, ";")}`)
			.join(",");
	return String(typeof value === "boolean" ? Number(value) : (value ?? ""));
}

// How numbers are written for people.

import { language } from "./texts";

const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

// Making a format takes far longer than using one.
const whole = new Intl.NumberFormat(language, { maximumFractionDigits: 0 });
const tenths = new Intl.NumberFormat(language, { maximumFractionDigits: 1 });
const dates = new Intl.DateTimeFormat(language, { dateStyle: "medium", timeStyle: "medium", hourCycle: "h23" });
export const collator = new Intl.Collator(language, { numeric: true });

const rounded = (n: number) => (n < 10 ? tenths : whole).format(n);

export function bytes(n?: number): string {
	if (n === undefined) return "–";
	const power = n < 1 ? 0 : Math.min(Math.floor(Math.log2(n) / 10), units.length - 1);
	const value = n / 1024 ** power;
	return `${rounded(value)} ${units[power]}`;
}

export const percent = (part = 0) => `${rounded(part * 100)}%`;

export const celsius = (degrees: number) => `${whole.format(degrees)} °C`;

/** A span of seconds by its two largest units. */
export function span(seconds = 0): string {
	if (seconds <= 0) return "–";
	const parts: string[] = [];
	for (const [name, length] of [
		["d", 86400],
		["h", 3600],
		["min", 60],
		["s", 1],
	] as const) {
		const n = Math.floor(seconds / length);
		seconds -= n * length;
		if (n > 0) parts.push(`${n} ${name}`);
		if (parts.length === 2) break;
	}
	return parts.join(" ");
}

export const moment = (unix?: number) => (unix ? dates.format(unix * 1000) : "–");

const relative = new Intl.RelativeTimeFormat(language);

/** How long ago a moment was, by its largest unit: "3 hours ago". */
export function ago(unix: number): string {
	const seconds = unix - Date.now() / 1000;
	const [unit, length] =
		(
			[
				["day", 86400],
				["hour", 3600],
				["minute", 60],
			] as const
		).find(([, one]) => Math.abs(seconds) >= one) ?? (["second", 1] as const);
	return relative.format((seconds > 0 ? Math.round : Math.trunc)(seconds / length), unit);
}

/** The bytes of a size in a configuration, such as 32G. */
export function sizeOf(text = ""): number | undefined {
	const [, n, unit = ""] = /^([\d.]+)([KMGT]?)$/.exec(text) ?? [];
	return n ? Number(n) * 1024 ** (unit ? "KMGT".indexOf(unit) + 1 : 0) : undefined;
}

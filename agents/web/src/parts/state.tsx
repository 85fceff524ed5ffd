// Small signs that stand in many views.

import type { ComponentChildren } from "preact";
import { bytes, percent } from "../numbers";
import { link } from "../router";
import { nameOf, type Resource, stateOf, tagsOf, useStore } from "../store";
import { t, word } from "../texts";
import { Icon } from "./icon";

/** The states of an HA resource that have other names in the page. */
const haStates: Record<string, string> = { request_start: "starting", request_stop: "stopping", recovery: "recovering", fence: "fenced", freeze: "frozen" };
export const haState = (state = "unknown") => haStates[state] ?? state;

export const stateColours: Record<string, string> = {
	running: "good",
	online: "good",
	available: "good",
	active: "good",
	applied: "good",
	started: "good",
	starting: "warn",
	stopping: "warn",
	disabled: "",
	fenced: "bad",
	frozen: "warn",
	inactive: "bad",
	draining: "warn",
	drained: "warn",
	inMaintenance: "warn",
	recovering: "bad",
	pending: "warn",
	failed: "bad",
	error: "bad",
	locked: "warn",
	paused: "warn",
	offline: "bad",
	unknown: "warn",
	optimal: "good",
	degraded: "warn",
	missing: "bad",
};

/** A state, by its word and a dot of its colour. */
export function State({ of = "unknown", lock }: { of?: string; lock?: string }) {
	return (
		<span class={`state ${stateColours[of] ?? ""}`}>
			{lock === "suspended" ? t("hibernated") : word(of)}
			{lock && lock !== "suspended" && ` · ${t("locked")} (${lock})`}
		</span>
	);
}

/** How much of something is used, as a bar with its numbers. */
export function Meter({ label, part, whole, share, text }: { label: string; part?: number; whole?: number; share?: boolean; text?: string }) {
	const used = whole ? (part ?? 0) / whole : 0;
	return (
		<div class="meter">
			<span>{label}</span>
			<meter aria-label={label} class={used > 0.85 ? "full" : used > 0.7 ? "high" : ""} style={{ "--share": `${100 * used}%` }} value={used} />
			<span>{text ?? (share ? percent(used) : !whole ? "–" : `${bytes(part)} / ${bytes(whole)}`)}</span>
		</div>
	);
}

/** A tag's hue follows from its name, so that it is the same everywhere. It is never the green, yellow or red of a state. */
const hue = (tag: string) => 185 + [...tag].reduce((sum, c) => (sum * 31 + c.charCodeAt(0)) % 137, 0);

/** Black or white, whichever is better to read on a colour. */
function inkOn(hex: string): string {
	const luminance = [0.2126, 0.7152, 0.0722].reduce((sum, weight, i) => sum + weight * (Number.parseInt(hex.slice(2 * i, 2 * i + 2), 16) / 255) ** 2.2, 0);
	return luminance > 0.18 ? "000" : "fff";
}

function tagStyle(tag: string, colours = "") {
	const [, background, ink] =
		colours
			.split(";")
			.find((entry) => entry.startsWith(`${tag}:`))
			?.split(":") ?? [];
	return background ? { backgroundColor: `#${background}`, color: `#${ink ?? inkOn(background)}` } : { "--hue": String(hue(tag)) };
}

const tagColours = (s: { tagColours?: string }) => s.tagColours;

export function Tag({ name, colours, children }: { name: string; colours?: string; children?: ComponentChildren }) {
	const saved = useStore(tagColours);
	return (
		<span class="tag" style={tagStyle(name, colours ?? saved)}>
			{name}
			{children}
		</span>
	);
}

/** The tags of an object; as small labels where there is no room for their names. */
export function Tags({ of, small }: { of: Resource; small?: boolean }) {
	const colours = useStore(tagColours);
	return (
		<>
			{tagsOf(of).map((tag) => (
				<span class={small ? "tag small" : "tag"} key={tag} title={small ? tag : undefined} style={tagStyle(tag, colours)}>
					{!small && tag}
				</span>
			))}
		</>
	);
}

/** A figure in a table, above a bar of its share. */
export const Gauge = ({ text, part = 0, whole = 1 }: { text: string; part?: number; whole?: number }) => (
	<span class={part > 0.85 * whole ? "gauge full" : "gauge"} style={{ "--share": `${Math.round((100 * part) / (whole || 1))}%` }}>
		{text}
	</span>
);

/** The heading of an object, with its actions. */
export const Heading = ({ of: r, children }: { of: Resource; children?: ComponentChildren }) => (
	<header class="bar heading">
		<Icon name={r.type} />
		<h1>{nameOf(r)}</h1>
		{r.status && <State of={r.template ? "template" : stateOf(r)} lock={r.lock} />}
		{r.node && r.type !== "node" && <a href={link("node", r.node)}>{r.node}</a>}
		<span>
			<Tags of={r} />
		</span>
		<span class="buttons">{children}</span>
	</header>
);

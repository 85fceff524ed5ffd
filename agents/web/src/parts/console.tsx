// The frame of what is seen and typed into. It comes back by itself: after a reboot, a lost
// connection, and when the guest has moved to another node.

import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { refusal } from "../api";
import { isActive } from "../store";
import { t } from "../texts";

/** Connects something with a place in the page, tells how that goes, and answers what ends it. */
export type Connect = (place: HTMLElement, on: { open: () => void; lost: () => void }) => Promise<() => void>;

/** How long a lost one waits before it is asked for anew, in milliseconds. The wait grows, as each attempt is a task in the log. */
const pause = { first: 1000, longest: 10_000 };

/** Shows what connect leads to, which is to be the same function as long as that is the same. A single connection is not made again. */
export function Console({ connect, single, children }: { connect: Connect; single?: boolean; children?: ComponentChildren }) {
	const place = useRef<HTMLDivElement>(null);
	const [state, setState] = useState(t("loading"));
	useEffect(() => {
		let gone = false;
		let wait = pause.first;
		let end = () => {};
		let timer: ReturnType<typeof setTimeout>;
		const later = (why: string) => {
			if (gone) return;
			setState(why);
			clearTimeout(timer);
			timer = setTimeout(begin, wait);
			wait = isActive() ? Math.min(1.3 * wait, pause.longest) : pause.first;
		};
		const open = () => {
			wait = pause.first;
			setState("");
		};
		const begin = async () => {
			end();
			end = () => {};
			if (!place.current) return;
			if (!isActive()) return later(t("again"));
			try {
				const ended = await connect(place.current, { open, lost: () => (single ? setState(t("isDone")) : later(t("again"))) });
				if (gone) ended();
				else end = ended;
			} catch (e) {
				later(`${t("again")} ${refusal(e).message}`);
			}
		};
		setState(t("loading"));
		void begin();
		return () => {
			gone = true;
			clearTimeout(timer);
			end();
		};
	}, [connect]);
	return (
		<section class="whole">
			<div class="bar">
				{children}
				<button type="button" onClick={() => place.current?.requestFullscreen()}>
					{t("fullScreen")}
				</button>
				<span class={`state ${state ? "warn" : "good"}`} role="status">
					{state || t("connected")}
				</span>
				<small class="room1">{t("leaveConsole")}</small>
			</div>
			<div class={state ? "screen lost" : "screen"} ref={place} onKeyDownCapture={release} />
		</section>
	);
}

/** Gives the keyboard back to the page on Shift+Escape: a console takes every other key, Tab too. */
function release(e: KeyboardEvent) {
	if (e.key !== "Escape" || !e.shiftKey) return;
	e.preventDefault();
	e.stopPropagation();
	document.getElementById("content")?.focus();
}

// Logs and other long texts.

import { useEffect, useRef, useState } from "preact/hooks";
import type { Values } from "../api";
import { t } from "../texts";
import { Buttons } from "./actions";
import { Filter } from "./controls";
import { Failure, showPanel } from "./dialog";
import { useLoad } from "./load";

/** Lines that scroll, by the keyboard too. With tail, the end stays in sight until the reader scrolls up. */
export function Output({ text, tail }: { text: string; tail?: boolean }) {
	const box = useRef<HTMLPreElement>(null);
	const atEnd = useRef(true);
	useEffect(() => {
		if (tail && atEnd.current) box.current?.scrollTo(0, box.current.scrollHeight);
	}, [text]);
	const note = ({ currentTarget: at }: { currentTarget: HTMLElement }) => {
		atEnd.current = at.scrollHeight - at.scrollTop - at.clientHeight < 20;
	};
	return (
		// biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, and has to by the keyboard too
		<pre class="log" ref={box} tabIndex={0} onScroll={note}>
			{text}
		</pre>
	);
}

/** A log of the API, with a filter. */
export function LogView({ path, query }: { path: string; query?: Values }) {
	const [words, set] = useState("");
	const { data, failure } = useLoad<(string | { t: string })[]>(path, query, 10);
	const lines = data?.map((line) => (typeof line === "string" ? line : line.t)).filter((line) => line.toLowerCase().includes(words.toLowerCase()));
	return (
		<section class="whole">
			<div class="bar">
				<Filter value={words} set={set} />
			</div>
			<Failure of={failure} />
			{!failure && <Output text={lines?.join("\n") || t(data ? "empty" : "loading")} tail />}
		</section>
	);
}

/** Shows a text to read or copy, below a sentence about it. */
export const showText = (title: string, text: string, about?: string) =>
	showPanel(
		title,
		<>
			{about && <p>{about}</p>}
			<Output text={text} />
			<footer>
				<Buttons of={[{ name: t("copy"), act: () => navigator.clipboard.writeText(text) }]} />
			</footer>
		</>,
	);

// Shells that stay connected while other views are open, once something was typed into them.

import { type JSX, render } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { put, snapshot } from "../store";

type Kept = { host: HTMLElement; used?: boolean; end: () => void };

const kept = new Map<string, Kept>();

addEventListener("beforeunload", (e) => snapshot().shells.length > 0 && e.preventDefault());

const unlist = (end: Kept["end"]) => put({ shells: snapshot().shells.filter((s) => s.end !== end) });

function begin(id: string, shell: (end: () => void) => JSX.Element): Kept {
	const host = document.createElement("div");
	const end = () => {
		kept.delete(id);
		unlist(end);
		render(null, host);
	};
	const one: Kept = { host, end };
	const use = () => {
		one.used = true;
	};
	host.className = "whole";
	for (const event of ["keydown", "paste"]) host.addEventListener(event, use, true);
	kept.set(id, one);
	render(shell(end), host);
	return one;
}

/** Shows the shell with an ID, which is rendered outside the view. Shell gets the function that ends it. */
export function KeptShell({ id, name, shell }: { id: string; name: string; shell: (end: () => void) => JSX.Element }) {
	const place = useRef<HTMLDivElement>(null);
	useLayoutEffect(() => {
		const one = kept.get(id) ?? begin(id, shell);
		const href = location.hash;
		unlist(one.end);
		place.current?.append(one.host);
		one.host.querySelector<HTMLElement>(".xterm textarea")?.focus();
		return () => {
			one.host.remove();
			if (one.used) put({ shells: [...snapshot().shells, { name, href, end: one.end }] });
			else one.end();
		};
	}, [id]);
	return <div class="whole" ref={place} />;
}

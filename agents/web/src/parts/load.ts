// Data that only one view needs: read when it opens, and again when the cluster changes.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { ask, type Refusal, refusal, type Values } from "../api";
import { coalesce } from "../coalesce";
import { isActive, subscribe } from "../store";

export type Loaded<T> = { data?: T; failure?: Refusal; again: () => void };

/** In place of seconds: for what costs the node much to find out. It is read again only when one of the user's actions has ended. */
export const once = -1;

/** Reads a path now, after each change of the cluster and, if told, every few seconds. "" is not read. */
export function useLoad<T>(path: string, values: Values = {}, seconds = 0): Loaded<T> {
	const key = path + JSON.stringify(values);
	const [loaded, set] = useState<{ data?: T; failure?: Refusal; key?: string }>({});
	const again = useRef(() => {});
	useLayoutEffect(() => {
		if (!path) return;
		const closed = new AbortController();
		let timer: ReturnType<typeof setTimeout>;
		let answered = false;
		const look = coalesce(async () => {
			clearTimeout(timer);
			if (closed.signal.aborted || (answered && !isActive())) return;
			const now = await ask<T>("GET", path, values, closed.signal).then(
				(data) => ({ data, failure: undefined }),
				(e) => ({ failure: refusal(e) }),
			);
			if (closed.signal.aborted) return;
			answered = true;
			set((old) => ({ ...(old.key === key ? old : {}), ...now, key }));
			if (seconds > 0) timer = setTimeout(look, seconds * 1000);
		});
		again.current = look;
		look();
		const unsubscribe = subscribe((s) => (seconds === once ? s.actions : s.changes), look);
		return () => {
			closed.abort();
			clearTimeout(timer);
			unsubscribe();
		};
	}, [key, seconds]);
	return { ...(loaded.key === key ? loaded : {}), again: () => again.current() };
}

/** The result of a job that takes several requests. It runs now, when the key changes, and when one of the user's actions has ended. */
export function useResult<T>(job: (() => Promise<T>) | false | undefined, key: unknown = ""): Loaded<T> {
	const [loaded, set] = useState<{ data?: T; failure?: Refusal }>({});
	const latest = useRef({ job, again: () => {}, begun: 0, shown: 0 }).current;
	latest.job = job;
	useLayoutEffect(() => {
		let closed = false;
		latest.again = coalesce(async () => {
			const turn = ++latest.begun;
			const now =
				latest.job &&
				!closed &&
				(await latest.job().then(
					(data) => ({ data }),
					(e) => ({ failure: refusal(e) }),
				));
			// The answer for an earlier key counts too, or none would while the key changes faster than the node answers.
			if (!now || turn < latest.shown) return;
			latest.shown = turn;
			set(now);
		});
		latest.again();
		const unsubscribe = subscribe((s) => s.actions, latest.again);
		return () => {
			closed = true;
			unsubscribe();
		};
	}, [key, !job]);
	return { ...loaded, again: () => latest.again() };
}

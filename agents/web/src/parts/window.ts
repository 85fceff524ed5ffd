// Long lists: only the rows in sight are in the page, and the arrow keys go from row to row.

import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

const few = 30; // rows that are all in the page, where they may wrap
const header = 90; // pixels of the window that no list reaches

/** The room that the last long list had, by the height of its rows. The next one begins with it, and is not drawn twice. */
const lastRoom = new Map<number, number>();

/** The visible part of count rows of one height, in pixels. Rows carry their number as data-row. */
export function useWindow(count: number, height: number) {
	const box = useRef<HTMLDivElement>(null);
	const [first, setFirst] = useState(0);
	const [room, setRoom] = useState(lastRoom.get(height) ?? innerHeight - header);
	const [cursor, setCursor] = useState({ row: 0, focus: false });
	const onScroll = () => setFirst(Math.floor((box.current?.scrollTop ?? 0) / height));
	useEffect(() => {
		const list = box.current;
		if (!list) return;
		const watch = new ResizeObserver(() => {
			// A box that does not scroll may still grow.
			if (list.scrollHeight <= list.clientHeight) return setRoom(innerHeight - header);
			lastRoom.set(height, list.clientHeight);
			setRoom(list.clientHeight);
		});
		watch.observe(list);
		return () => watch.disconnect();
	}, [count === 0]);
	useLayoutEffect(() => setFirst(0), [count === 0]); // an empty list has no box to scroll
	useLayoutEffect(() => {
		if (cursor.focus) box.current?.querySelector<HTMLElement>(`[data-row="${cursor.row}"]`)?.focus();
	}, [cursor]);
	const length = count <= few ? count : Math.ceil(room / height) + 1;
	const from = Math.max(0, Math.min(first, count - length));
	const to = Math.min(count, from + length);

	/** Scrolls to a row, and makes it the one that Tab leads to. */
	const reveal = (row: number, focus = true) => {
		const list = box.current;
		const top = row * height;
		if (list && (top < list.scrollTop || top > list.scrollTop + list.clientHeight - 2 * height)) list.scrollTop = top - list.clientHeight / 2;
		onScroll();
		setCursor({ row, focus });
	};
	const move = (e: KeyboardEvent, row: number) => {
		const step = { ArrowDown: 1, ArrowUp: -1, PageDown: 10, PageUp: -10, Home: -count, End: count }[e.key];
		if (step === undefined) return;
		e.preventDefault();
		reveal(Math.min(Math.max(row + step, 0), count - 1));
	};
	const tabStop = cursor.row >= from && cursor.row < to ? cursor.row : from;

	// A row's key. One that comes into sight takes the elements of one that has left, and after a jump none of them moves.
	const shown = useRef({ from, origin: 0 }).current;
	if (Math.abs(from - shown.from) >= length) shown.origin += from - shown.from;
	shown.from = from;
	const slot = (row: number) => (((row - shown.origin) % length) + length) % length;
	return { slot, box, onScroll, from, to, above: from * height, below: (count - to) * height, reveal, move, tabStop };
}

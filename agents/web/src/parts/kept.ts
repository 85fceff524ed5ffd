// Preferences that the browser keeps from one visit to the next.

import { useState } from "preact/hooks";

export function useKept(name: string, preset: string): [string, (value: string) => void] {
	const [value, set] = useState(() => localStorage.getItem(name) ?? preset);
	const keep = (now: string) => {
		localStorage.setItem(name, now);
		set(now);
	};
	return [value, keep];
}

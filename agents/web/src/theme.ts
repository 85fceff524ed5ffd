// Light or dark: as the system has it, unless the user says otherwise.

import { put } from "./store";

export const themes = ["auto", "light", "dark"] as const;

export const theme = () => localStorage.getItem("theme") ?? "auto";

export function paint(chosen: string) {
	localStorage.setItem("theme", chosen);
	document.documentElement.style.colorScheme = chosen === "auto" ? "light dark" : chosen;
	put({ theme: chosen });
}

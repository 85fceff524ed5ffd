// Light or dark: as the system has it, unless the user says otherwise.

import { put } from "./store";

export const themes = ["auto", "light", "dark"] as const;

export const theme = () => localStorage.getItem("theme") ?? "auto";

const dark = matchMedia("(prefers-color-scheme: dark)");

export function paint(chosen: string) {
	localStorage.setItem("theme", chosen);
	document.documentElement.style.colorScheme = chosen === "auto" ? "light dark" : chosen;
	put({ theme: chosen === "auto" && dark.matches ? "dark" : chosen });
}

// What is drawn on a canvas has to be told when the system changes at dusk.
dark.addEventListener("change", () => paint(theme()));

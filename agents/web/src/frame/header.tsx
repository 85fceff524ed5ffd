// The header of all pages: the search, the making of guests, the user's menu and the keyboard shortcuts.

import { useEffect } from "preact/hooks";
import { explain, refusal, session } from "../api";
import { create, creations } from "../creations";
import { Buttons, MenuButton, perform } from "../parts/actions";
import { Options } from "../parts/choices";
import { showPanel } from "../parts/dialog";
import { Facts } from "../parts/facts";
import { Icon } from "../parts/icon";
import { go, link } from "../router";
import { put, useStore } from "../store";
import { type Text, t } from "../texts";
import { paint, theme, themes } from "../theme";
import { Brand, LanguageField, logoutFailure } from "../views/login";
import { Search } from "./search";

const focus = (selector: string) => document.querySelector<HTMLElement>(selector)?.focus();

/** The shortcuts, by the letter that is pressed with Alt and Shift. */
const shortcuts: Record<string, { name: Text; act: () => unknown }> = {
	F: { name: "search", act: () => focus(".search input") },
	E: { name: "tree", act: () => focus(".tree [tabindex='0']") },
	G: { name: "guests", act: () => go("guests") },
	L: { name: "tasks", act: () => go("tasks") },
	V: { name: "createVM", act: () => create("qemu") },
	C: { name: "createCT", act: () => create("lxc") },
};

function shortcut(e: KeyboardEvent) {
	const found = e.altKey && e.shiftKey ? shortcuts[e.code.replace("Key", "")] : (e.ctrlKey || e.metaKey) && e.key === "k" && shortcuts.F;
	if (!found || document.querySelector("dialog, .screen:focus-within")) return;
	e.preventDefault();
	void perform({ name: t(found.name), act: found.act });
}

async function logOut() {
	await session.end().catch((e) => {
		if (refusal(e).status === 0) throw e; // the browser still has its ticket
		sessionStorage.setItem(logoutFailure, explain(e));
	});
	location.reload(); // so that nothing of this user stays in memory
}

export function Header({ user }: { user: string }) {
	const drawer = useStore((s) => s.drawer);
	useEffect(() => {
		addEventListener("keydown", shortcut);
		return () => removeEventListener("keydown", shortcut);
	}, []);
	const own = [
		{ name: t("account"), act: () => go("account") },
		{ name: t("preferences"), act: () => showPanel(t("preferences"), <Preferences />) },
		{ name: t("manual"), act: () => go("manual") },
		{ name: t("logout"), act: logOut },
	];
	return (
		<header class="top">
			<button type="button" class="drawer" aria-label={t("tree")} aria-expanded={!!drawer} onClick={() => put({ drawer: !drawer })}>
				<Icon name="menu" />
			</button>
			<a class="brand room1" href={link("cluster")}>
				<Brand />
			</a>
			<Search />
			<span class="buttons room1">
				<Buttons of={creations()} />
			</span>
			<MenuButton name={user} of={own} />
		</header>
	);
}

const Preferences = () => (
	<>
		<div class="fields">
			<LanguageField />
			<label class="field">
				{t("theme")}
				<select value={theme()} onChange={(e) => paint(e.currentTarget.value)}>
					<Options of={themes.map((value) => ({ value, text: t(value) }))} />
				</select>
			</label>
		</div>
		<h2>{t("shortcuts")}</h2>
		<Facts of={Object.fromEntries(Object.entries(shortcuts).map(([key, { name }]) => [t(name), `Alt+Shift+${key}`]))} />
	</>
);

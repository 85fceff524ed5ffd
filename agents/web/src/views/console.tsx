// The screens and monitors of VMs, and the terminals of serial ports, containers and nodes.

import type Screen from "@novnc/novnc";
import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { ask, at, explain, fill, pairs, type Values } from "../api";
import { powerOffers } from "../guest";
import { Buttons } from "../parts/actions";
import { choice, Options } from "../parts/choices";
import { type Connect, Console, type Remote } from "../parts/console";
import { saveFile } from "../parts/download";
import type { Typed } from "../parts/form";
import { KeptShell } from "../parts/kept-shell";
import { useLoad } from "../parts/load";
import { Output } from "../parts/log";
import { Heading } from "../parts/state";
import { terminal } from "../parts/terminal";
import { go, objectAt, openWindow, routeOf, useRoute } from "../router";
import { guestPath, isGuest, isUp, nameOf, type Resource, useStore } from "../store";
import { t } from "../texts";

export function GuestConsole({ of: g }: { of: Resource }) {
	const path = guestPath(g);
	const { data: config, failure } = useLoad<Typed>(g.type === "qemu" ? `${path}/config` : "", { current: 1 });
	const [chosen, choose] = useState<string>();
	if (!isUp(g)) return <p class="nothing">{t(g.template ? "templateHasNoConsole" : "notRunning")}</p>;
	if (g.type === "lxc") return <LastingShell of={g} path={path} />;
	if (!config) return <p class="nothing">{failure ? `${t("again")} ${explain(failure)}` : t("loading")}</p>;
	const instead = /serial\d/.exec(config.vga ?? "")?.[0];
	const ports = Object.keys(config).filter((key) => /^serial\d$/.test(key) && config[key] === "socket");
	const outputs = [...(instead ? [] : [{ value: "", text: t("screen") }]), ...ports.map((port) => choice(port))];
	const serial = chosen ?? instead ?? "";
	const outputField = outputs.length > 1 && (
		<select name="output" aria-label={t("console")} value={serial} onChange={(e) => choose(e.currentTarget.value)}>
			<Options of={outputs} />
		</select>
	);
	if (serial)
		return (
			<Shell path={path} values={{ serial }}>
				<WindowButton of={g} />
				{outputField}
			</Shell>
		);
	return (
		<VMScreen path={path} sharesClipboard={!!config.vga?.includes("clipboard=vnc")}>
			<WindowButton of={g} />
			{outputField}
			<Buttons of={[/qxl|virtio/.test(config.vga ?? "") && { name: "SPICE", act: () => viewer(path) }]} />
		</VMScreen>
	);
}

export const NodeConsole = ({ of: n }: { of: Resource }) => <LastingShell of={n} path={at`/nodes/${n.node}`} />;

const LastingShell = ({ of, path }: { of: Resource; path: string }) => (
	<KeptShell
		id={path}
		name={nameOf(of)}
		shell={(end) => (
			<Shell path={path} abandon={end}>
				<WindowButton of={of} />
			</Shell>
		)}
	/>
);

/** The console moves to its window, as a serial port has room for only one viewer. */
const WindowButton = ({ of }: { of: Resource }) => (
	<Buttons
		of={[!location.hash.startsWith("#/window/") && { name: t("ownWindow"), roomy: true, act: () => openWindow(routeOf(of)) && go(...routeOf(of), "summary") }]}
	/>
);

/** A console without the frame: #/window/guest/100. */
export function ConsoleWindow() {
	const resources = useStore((s) => s.resources);
	const of = objectAt(resources, useRoute().slice(1));
	useEffect(() => {
		document.title = `${of ? nameOf(of) : ""} – ${t("console")}`;
	}, [of?.name, of?.id]);
	return (
		<main id="content" class="alone" tabIndex={-1}>
			{of ? (
				<Heading of={of}>{isGuest(of) && <Buttons of={powerOffers([of], true)} />}</Heading>
			) : (
				<p class="heading quiet">{t(resources ? "gone" : "loading")}</p>
			)}
			<div class="view">{of && (isGuest(of) ? <GuestConsole of={of} /> : <NodeConsole of={of} />)}</div>
		</main>
	);
}

/** A terminal. One that runs a command is not opened again when that has ended. */
export function Shell({ path, values, abandon, children }: { path: string; values?: Values; abandon?: () => void; children?: ComponentChildren }) {
	const connect = useMemo(() => terminal(path, values), [path, JSON.stringify(values)]);
	return (
		<Console connect={connect} single={!!values?.cmd} abandon={abandon}>
			{children}
		</Console>
	);
}

type ConsoleTicket = { port: string; ticket: string; password: string };

const keysyms: Record<string, number> = {
	Enter: 0xff0d,
	Shift: 0xffe1,
	Ctrl: 0xffe3,
	Alt: 0xffe9,
	Del: 0xffff,
	Backspace: 0xff08,
	Tab: 0xff09,
	Esc: 0xff1b,
	Windows: 0xffeb,
	Print: 0xff61,
	F1: 0xffbe,
	F2: 0xffbf,
	F3: 0xffc0,
	F4: 0xffc1,
	F7: 0xffc4,
};

const combinations = "Ctrl+Alt+Del Ctrl+Alt+Backspace Ctrl+Alt+F1 Ctrl+Alt+F2 Ctrl+Alt+F3 Ctrl+Alt+F7 Alt+Tab Alt+F4 Windows Print Tab Esc".split(" ");

/** Presses keys one after the other, and releases them in reverse. */
function press(screen: Screen, keys: number[]) {
	for (const key of keys) screen.sendKey(key, null, true);
	for (const key of keys.toReversed()) screen.sendKey(key, null, false);
}

/** Types a text, at a pace that the guest's keyboard buffer takes. QEMU does not press Shift by itself; its layout is en-us unless set. */
async function typeText(screen: Screen, text: string) {
	for (const character of text.replaceAll("\r", "")) {
		const code = character.codePointAt(0) ?? 0;
		const key = { "\n": keysyms.Enter, "\t": keysyms.Tab }[character] ?? (code > 0xff ? 0x1000000 + code : code);
		press(screen, /[A-Z~!@#$%^&*()_+{}|:"<>?]/.test(character) ? [keysyms.Shift ?? 0, key] : [key]);
		await new Promise((then) => setTimeout(then, 15));
	}
}

function remoteOf(screen: Screen, sharesClipboard: boolean): Remote {
	let copied = "";
	screen.addEventListener("clipboard", (e) => {
		copied = (e as CustomEvent<{ text: string }>).detail.text;
	});
	return {
		keys: Object.fromEntries(
			combinations.map((keys) => [
				keys,
				() =>
					press(
						screen,
						keys.split("+").map((key) => keysyms[key] ?? 0),
					),
			]),
		),
		type: (text) => typeText(screen, text),
		setClipboard: sharesClipboard ? (text) => screen.clipboardPasteFrom(text) : undefined,
		copied: () => copied,
		focus: () => screen.focus(),
	};
}

function VMScreen({ path, sharesClipboard, children }: { path: string; sharesClipboard: boolean; children: ComponentChildren }) {
	const screen = useRef<Screen | undefined>(undefined);
	const connect = useMemo<Connect>(
		() => async (place, on) => {
			const { default: RFB } = await import("@novnc/novnc");
			const door = await ask<ConsoleTicket>("POST", `${path}/vncproxy`, { websocket: 1, "generate-password": 1 });
			const way = new URLSearchParams({ port: door.port, vncticket: door.ticket });
			const shown = new RFB(place, `wss://${location.host}/api2/json${path}/vncwebsocket?${way}`, {
				credentials: { password: door.password },
				wsProtocols: ["binary"],
			});
			let closed = false;
			shown.scaleViewport = true;
			shown.background = "none";
			place.querySelector("canvas")?.setAttribute("tabindex", "0"); // so that Tab reaches it
			shown.addEventListener("connect", () => on.open(remoteOf(shown, sharesClipboard)));
			shown.addEventListener("disconnect", () => {
				closed = true;
				on.lost();
			});
			screen.current = shown;
			return () => closed || shown.disconnect();
		},
		[path],
	);
	return (
		<Console connect={connect}>
			{children}
			<LineInput label={t("typeLine")} send={(line) => screen.current && typeText(screen.current, `${line}\n`)} />
		</Console>
	);
}

/** Hands the screen to a program of the user's, by a file that is good for one connection. */
async function viewer(path: string) {
	const lines = pairs(await ask<Values>("POST", `${path}/spiceproxy`, { proxy: location.hostname })).map((pair) => pair.join("="));
	saveFile("console.vv", `[virt-viewer]\n${lines.join("\n")}\n`, "application/x-virt-viewer");
}

function LineInput({ label, send }: { label: string; send: (line: string) => unknown }) {
	const [line, set] = useState("");
	const submit = (e: Event) => {
		e.preventDefault();
		send(line);
		set("");
	};
	return (
		<form onSubmit={submit}>
			<input
				name="line"
				aria-label={label}
				placeholder={label}
				autocomplete="off"
				autocapitalize="off"
				spellcheck={false}
				value={line}
				onInput={(e) => set(e.currentTarget.value)}
			/>
		</form>
	);
}

export function Monitor({ of: g }: { of: Resource }) {
	const [text, set] = useState("");
	const send = async (line: string) => {
		const answer = await ask("POST", fill("/nodes/{node}/qemu/{vmid}/monitor", g), { command: line }).catch(explain);
		set((old) => `${old}# ${line}\n${answer}\n`);
	};
	if (g.status === "stopped") return <p class="nothing">{t("monitorNeedsVM")}</p>;
	return (
		<section class="whole">
			<Output text={text} tail />
			<LineInput label={t("monitorHint")} send={send} />
		</section>
	);
}

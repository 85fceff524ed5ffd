// The screens and monitors of VMs, and the terminals of serial ports, containers and nodes.

import type Screen from "@novnc/novnc";
import type { ComponentChildren } from "preact";
import { useMemo, useRef, useState } from "preact/hooks";
import { ask, at, explain, pairs, type Values } from "../api";
import { isUp } from "../guest";
import { Buttons } from "../parts/actions";
import { choice, Options } from "../parts/choices";
import { type Connect, Console } from "../parts/console";
import { saveFile } from "../parts/download";
import type { Typed } from "../parts/form";
import { useLoad } from "../parts/load";
import { Output } from "../parts/log";
import { terminal } from "../parts/terminal";
import { guestPath, type Resource } from "../store";
import { t } from "../texts";

export function GuestConsole({ of: g }: { of: Resource }) {
	const path = guestPath(g);
	const { data: config, failure } = useLoad<Typed>(g.type === "qemu" ? `${path}/config` : "", { current: 1 });
	const [chosen, choose] = useState<string>();
	if (!isUp(g)) return <p class="nothing">{t("notRunning")}</p>;
	if (g.type === "lxc") return <Shell path={path} />;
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
				{outputField}
			</Shell>
		);
	return (
		<VMScreen path={path}>
			{outputField}
			<Buttons of={[/qxl|virtio/.test(config.vga ?? "") && { name: "SPICE", act: () => viewer(path) }]} />
		</VMScreen>
	);
}

export const NodeConsole = ({ of: n }: { of: Resource }) => <Shell path={at`/nodes/${n.node}`} />;

/** A terminal. One that runs a command is not opened again when that has ended. */
export function Shell({ path, values, children }: { path: string; values?: Values; children?: ComponentChildren }) {
	const connect = useMemo(() => terminal(path, values), [path, JSON.stringify(values)]);
	return (
		<Console connect={connect} single={!!values?.cmd}>
			{children}
		</Console>
	);
}

type ConsoleTicket = { port: string; ticket: string; password: string };

const keysyms = { enter: 0xff0d, shift: 0xffe1 };

/** Types a line, for phones without keys and for pasted texts. QEMU does not press Shift by itself; its layout is en-us unless set. */
function typeLine(screen: Screen, line: string) {
	for (const character of line) {
		const shifted = /[A-Z~!@#$%^&*()_+{}|:"<>?]/.test(character);
		if (shifted) screen.sendKey(keysyms.shift, null, true);
		screen.sendKey(character.charCodeAt(0), null);
		if (shifted) screen.sendKey(keysyms.shift, null, false);
	}
	screen.sendKey(keysyms.enter, null);
}

function VMScreen({ path, children }: { path: string; children: ComponentChildren }) {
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
			shown.addEventListener("connect", on.open);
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
			<Buttons
				of={[
					{ name: "Ctrl+Alt+Del", act: () => screen.current?.sendCtrlAltDel() },
					{ name: t("grabKeyboard"), act: () => screen.current?.focus() },
				]}
			/>
			<LineInput label={t("typeLine")} send={(line) => screen.current && typeLine(screen.current, line)} />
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
		const answer = await ask<string>("POST", `${guestPath(g)}/monitor`, { command: line }).catch(explain);
		set((old) => `${old}# ${line}\n${answer}\n`);
	};
	return (
		<section class="whole">
			<Output text={text} tail />
			<LineInput label={t("monitorHint")} send={send} />
		</section>
	);
}

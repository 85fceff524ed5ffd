// What can be done inside a running guest: through the guest agent of a VM, or by the node for a container.

import { useRef, useState } from "preact/hooks";
import { ask, type Result, type Values } from "../api";
import { guestForm } from "../guest-form";
import { bytes } from "../numbers";
import { Buttons, MenuButton, type Offers } from "../parts/actions";
import { Failure, useAttempt } from "../parts/dialog";
import { Facts } from "../parts/facts";
import { isOn } from "../parts/field";
import { Setting, type Typed } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { Output, showText } from "../parts/log";
import { checkPassword, NewPassword } from "../parts/password";
import { Meter } from "../parts/state";
import { sure } from "../parts/task";
import { may } from "../rights";
import { guestPath, nameOf, type Resource, tell } from "../store";
import { type Text, t } from "../texts";
import { editSetting } from "./guest-devices";

/** Where the methods are, below a guest's path. */
const below = (g: Resource) => (g.type === "qemu" ? "/agent" : "");
const pathOf = (g: Resource, method: string): string => `${guestPath(g)}${below(g)}/${method}`;
const mayUse = (g: Resource, privilege = "Unrestricted") => may(`VM.GuestAgent.${privilege} VM.GuestAgent.Unrestricted`, g);
const sayDone = (g: Resource, name: Text) => () => void tell({ text: `${nameOf(g)}: ${t(name)} – ${t("isDone")}` });

const setPassword = (g: Resource) =>
	guestForm(g, "setPassword", "POST /agent/set-user-password", {
		body: () => (
			<>
				<Setting name="username" help="" />
				<NewPassword />
			</>
		),
		check: checkPassword,
		brief: true,
		done: sayDone(g, "setPassword"),
	});

/** How much of a file is shown, in bytes. */
const shownBytes = 2 ** 20;

const readFile = (g: Resource) =>
	guestForm(g, "readFile", `GET ${below(g)}/file-read`, {
		body: () => <Setting name="file" label={t("path")} help="" />,
		fixed: { count: shownBytes },
		brief: true,
		done: (answer, { file }) => {
			const { content = "", truncated } = answer as Result<"/nodes/*/qemu/*/agent/file-read">;
			showText(`${nameOf(g)}: ${file}`, content, truncated ? t("onlyBeginningShown", bytes(shownBytes)) : undefined);
		},
	});

const writeFile = (g: Resource) =>
	guestForm(g, "writeFile", `POST ${below(g)}/file-write`, {
		text: t("writeFileHelp"),
		body: () => (
			<>
				<Setting name="file" label={t("path")} help="" />
				<Setting name="content" label={t("content")} help="" />
			</>
		),
		prepare: (values, { content }) => ({ ...values, content }),
		brief: true,
		bad: true,
		done: sayDone(g, "writeFile"),
	});

const otherCommand = (g: Resource) =>
	guestForm(g, "agentCommand", "POST /agent", {
		body: () => <Setting name="command" label={t("agentCommand")} help="" />,
		verb: t("runCommand"),
		brief: true,
		done: (answer, { command }) => showText(`${nameOf(g)}: ${command}`, JSON.stringify((answer as { result: unknown }).result ?? {}, null, 2)),
	});

function offersOf(g: Resource): Offers {
	const isVM = g.type === "qemu";
	const onFileSystems = (name: Text, text: Text, method: string) =>
		isVM &&
		mayUse(g, "FileSystemMgmt") && {
			name: t(name),
			act: () => sure({ to: nameOf(g), name: t(name), text: t(text), mild: name !== "freeze", call: ["POST", pathOf(g, method)], done: sayDone(g, name) }),
		};
	return [
		isVM && mayUse(g) && { name: t("setPassword"), act: () => setPassword(g) },
		mayUse(g, "FileRead") && { name: t("readFile"), act: () => readFile(g) },
		mayUse(g, "FileWrite") && { name: t("writeFile"), act: () => writeFile(g) },
		onFileSystems("trim", "sureTrim", "fstrim"),
		onFileSystems("freeze", "sureFreeze", "fsfreeze-freeze"),
		onFileSystems("thaw", "sureThaw", "fsfreeze-thaw"),
		isVM && mayUse(g) && { name: t("agentCommand"), act: () => otherCommand(g) },
	];
}

export function GuestAgent({ of: g }: { of: Resource }) {
	const { data: config, failure } = useLoad<Typed>(`${guestPath(g)}/config`, { current: 1 });
	if (!config) return failure ? <Failure of={failure} /> : <p class="nothing">{t("loading")}</p>;
	if (!isOn(/(?:^|enabled=)(\w+)(?:,|$)/.exec(String(config.agent))?.[1]))
		return (
			<p class="alert warn bar">
				{t(g.type === "qemu" ? "agentIsOff" : "accessIsOff")}
				<span class="buttons">
					<Buttons of={[may("VM.Config.Options", g) && { name: t("edit"), act: () => editSetting(g, "agent") }]} />
				</span>
			</p>
		);
	if (g.status !== "running") return <p class="nothing">{t("guestIsNotRunning")}</p>;
	const offers = offersOf(g).filter(Boolean);
	return (
		<section class="whole">
			<div class="bar">
				<Buttons of={offers.slice(0, 3)} />
				<MenuButton name={t("more")} about={t("inGuest")} of={offers.slice(3)} />
			</div>
			{g.type === "qemu" && mayUse(g, "Audit") && <Report of={g} />}
			{mayUse(g) && <CommandLine of={g} isWindows={!!config.ostype?.startsWith("w")} />}
		</section>
	);
}

type FileSystem = { mountpoint: string; "used-bytes"?: number; "total-bytes"?: number };

/** What the agent of a VM says about its system. */
function Report({ of: g }: { of: Resource }) {
	const system = useLoad<{ result: Typed }>(pathOf(g, "get-osinfo"), {}, once);
	const { result: fileSystems = [] } = useLoad<{ result: FileSystem[] }>(system.data ? pathOf(g, "get-fsinfo") : "", {}, once).data ?? {};
	if (!system.data) return <Failure of={system.failure} />;
	const { "pretty-name": name, "kernel-release": kernel } = system.data.result;
	return (
		<section class="card">
			<Facts of={{ [t("system")]: [name, kernel].filter(Boolean).join(" · ") }} />
			{fileSystems.map((f) => !!f["total-bytes"] && <Meter key={f.mountpoint} label={f.mountpoint} part={f["used-bytes"]} whole={f["total-bytes"]} />)}
		</section>
	);
}

/** How often a command is asked for its end, in milliseconds. */
const pollInterval = 500;

/** Runs a line in the guest's shell, and returns its output with its exit status. It stops waiting when isWanted turns false. */
async function runLine(g: Resource, command: string[], isWanted: () => boolean): Promise<string> {
	const { pid } = await ask<Values>("POST", pathOf(g, "exec"), { command });
	while (isWanted()) {
		const now = await ask<Result<"/nodes/*/qemu/*/agent/exec-status">>("GET", pathOf(g, "exec-status"), { pid });
		if (now.exited) {
			const end = now.signal ? t("endedBySignal", now.signal) : now.exitcode ? t("exitStatus", now.exitcode) : "";
			const isCut = now["out-truncated"] || now["err-truncated"];
			return [now["out-data"]?.trimEnd(), now["err-data"]?.trimEnd(), isCut && "…", end].filter(Boolean).join("\n");
		}
		await new Promise((then) => setTimeout(then, pollInterval));
	}
	return "";
}

function CommandLine({ of: g, isWindows }: { of: Resource; isWindows: boolean }) {
	const form = useRef<HTMLFormElement>(null);
	const [line, setLine] = useState("");
	const [text, setText] = useState("");
	const { busy, failure, attempt } = useAttempt();
	const send = async () => {
		const output = await runLine(g, isWindows ? ["cmd.exe", "/c", line] : ["/bin/sh", "-c", line], () => !!form.current?.isConnected);
		setText((old) => `${old}> ${line}\n${output && `${output}\n`}`);
		setLine("");
	};
	const submit = (e: Event) => {
		e.preventDefault();
		void attempt(send);
	};
	return (
		<>
			<Output text={text || t("commandLineHelp")} tail />
			<Failure of={failure} />
			<form ref={form} class="joined" aria-busy={busy} onSubmit={submit}>
				<input
					name="line"
					aria-label={t("commandLine")}
					required
					readOnly={busy}
					autocomplete="off"
					value={line}
					onInput={(e) => setLine(e.currentTarget.value)}
				/>
				<button type="submit" class="main" disabled={busy}>
					{t("runCommand")}
				</button>
			</form>
		</>
	);
}

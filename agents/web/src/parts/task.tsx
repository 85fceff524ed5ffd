// Tasks: what takes long answers the name of one. It is followed until it ends.

import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { ask, at, explain, fill, type Item, type Path, plainly, type Refusal, refusal, type Takes, type Verb } from "../api";
import { coalesce } from "../coalesce";
import { reload } from "../live";
import { moment } from "../numbers";
import { forget, isActive, type Note, put, snapshot, tell, useStore } from "../store";
import { t, word } from "../texts";
import { Buttons } from "./actions";
import { Command, command } from "./command";
import { confirm, Failure, Obstacle, showPanel } from "./dialog";
import { saveFile } from "./download";
import { Output } from "./log";
import { sameGuests } from "./same-guest";

export type Status = {
	upid: string;
	node: string;
	type: string;
	id?: string;
	user: string;
	login?: string;
	starttime: number;
	endtime?: number;
	status: string;
	exitstatus?: string;
};

const isTask = (answer: unknown): answer is string => typeof answer === "string" && answer.startsWith("UPID:");

const nodeOf = (upid: string) => upid.split(":")[1] ?? "";

/** Says what was begun, if an answer names a task; what is done already is shown anew. */
export function begun(text: string, answer: unknown, retry?: () => unknown) {
	if (isTask(answer)) tell({ text, upid: answer, node: nodeOf(answer), retry });
	settle();
}

/** Has all views read their data again, the costly ones too. */
function settle() {
	put({ actions: snapshot().actions + 1 });
	reload();
}

/** Uses a method and follows its task. A refusal is told, not thrown. */
export async function run<V extends Exclude<Verb, "GET">, P extends string>(text: string, verb: V, path: Path<V, P>, values?: Takes<V, P>) {
	try {
		begun(text, await ask<unknown, V, P>(verb, path, values));
	} catch (e) {
		tell({ text: `${text}: ${explain(e)}`, bad: true });
		settle(); // a part may have been done
	}
}

type Deed<V extends Verb, P extends string> = {
	/** What it is done to, and what the button says that does it. */
	to: string;
	name: string;
	/** What happens, and what is lost by it. */
	text: string;
	call: [V, Path<V, P>, Takes<V, P>?];
	/** What has to be typed first. */
	proof?: string;
	/** Nothing is lost by it. */
	mild?: boolean;
	/** Why the node would refuse it. */
	obstacle?: string;
	/** What else it takes along or breaks. */
	consequences?: ComponentChildren;
	/** The result of its task is in the log. */
	opensLog?: boolean;
	done?: () => void;
};

/** Uses a method after a question. A refusal stands in the dialog. */
export function sure<V extends Verb, P extends string>({ to, name, call: [verb, path, values], done, obstacle, consequences, opensLog, ...asked }: Deed<V, P>) {
	const checkGuest = sameGuests(/\/(?:qemu|lxc)\/(\d+)/.exec(path)?.[1]);
	const act = async () => {
		await checkGuest();
		const answer = await ask<unknown, V, P>(verb, path, values);
		begun(`${to}: ${name}`, answer);
		// After the question has closed, which takes the focus back to its button.
		if (opensLog && isTask(answer)) setTimeout(() => showLog(nodeOf(answer), answer, `${to}: ${name}`));
		done?.();
	};
	const more = (
		<>
			{consequences}
			{obstacle ? <Obstacle>{obstacle}</Obstacle> : <Command of={command(verb, path, values ?? {})} />}
		</>
	);
	confirm({ title: `${to}: ${name}`, verb: name, act, more, ...asked });
}

/** The exit status of a backup in which some guests have failed. Clients of the API match these words. */
const jobErrors = "job errors";

/** A text of a node that may quote that exit status. */
export const wordedResult = (text = "") => text.replace(jobErrors, t("backupsFailed"));

/** The state of a task. A backup that has failed for some guests gets their reasons from its log. */
async function readStatus(node: string, upid: string): Promise<Status> {
	const path = at`/nodes/${node}/tasks/${upid}`;
	const status = await ask<Status>("GET", `${path}/status`);
	if (status.exitstatus !== jobErrors) return status;
	const log = await ask<{ t: string }[]>("GET", `${path}/log`, { limit: chunk }).catch(() => []);
	const reasons = log.flatMap((line) => /ERROR: (Backup of VM .*)/.exec(line.t)?.[1] ?? []).map(plainly);
	const shown = reasons.length > 3 ? [...reasons.slice(0, 3), t("andMore", reasons.length - 3)] : reasons;
	return { ...status, exitstatus: shown.join("; ") || wordedResult(jobErrors) };
}

/** Waits for the end of what was begun, or until a time, and returns why it failed, if it did. */
export async function ended(answer: unknown, pause = 1000, until = Infinity): Promise<string | undefined> {
	if (!isTask(answer)) return;
	while (Date.now() < until) {
		const now = await readStatus(nodeOf(answer), answer);
		if (now.status === "stopped") return good(now.exitstatus) ? undefined : now.exitstatus;
		await new Promise((then) => setTimeout(then, pause));
	}
}

/** Returns why a task has failed within its first moment. The task runs on if its state cannot be read. */
export const earlyFailure = (answer: unknown) => ended(answer, 150, Date.now() + 700).catch(() => undefined);

/** How far a running task is, by the last percentage in its log. */
export function Progress({ node, upid }: { node: string; upid: string }) {
	const [percent, set] = useState<number>();
	useEffect(() => {
		let start = 0;
		const look = coalesce(async () => {
			const lines = isActive()
				? await ask<Required<Item<"/nodes/*/tasks/*/log">>[]>("GET", at`/nodes/${node}/tasks/${upid}/log`, { start, limit: chunk }).catch(() => [])
				: [];
			start = Math.max(start, (lines.at(-1)?.n ?? 0) - 1);
			const found = lines.map((line) => /(?:\(|\s|^)(\d{1,3}(?:\.\d+)?) ?%/.exec(line.t)?.[1]).findLast(Boolean);
			if (found) set(Number(found));
		});
		const timer = setInterval(look, 2000);
		return () => clearInterval(timer);
	}, [upid]);
	return percent === undefined ? null : <> {Math.round(percent)}%</>;
}

export const good = (exit = "") => /^(OK|WARNINGS)/.test(exit);

/** A task's state, asked for each second until it has ended. */
function useTask(node = "", upid = "") {
	const [status, set] = useState<Status>();
	useEffect(() => {
		let timer: ReturnType<typeof setTimeout>;
		let gone = false;
		const look = async () => {
			const now = isActive() ? await readStatus(node, upid).catch(() => undefined) : undefined;
			if (gone) return;
			if (now) set(now);
			if (now?.status === "stopped") settle();
			else timer = setTimeout(look, 1000);
		};
		if (upid) void look();
		return () => {
			gone = true;
			clearTimeout(timer);
		};
	}, [node, upid]);
	return status;
}

/** What was begun or failed lately, in a corner of the page. */
export function Notes() {
	const notes = useStore((s) => s.notes);
	return (
		<div class="notes" role="status">
			{notes.map((n) => (
				<One key={n.id} note={n} />
			))}
		</div>
	);
}

/** The tasks hastart and hastop end when HA has the request, which is before the guest has followed it. */
const successText = (status?: Status) => t(status?.exitstatus !== "OK" ? "isDoneWithWarnings" : /^ha(start|stop)$/.test(status.type) ? "isLeftToHA" : "isDone");

function One({ note }: { note: Note }) {
	const status = useTask(note.node, note.upid);
	const ended = (!note.upid && !note.upload && !note.isBusy) || status?.status === "stopped";
	const failed = note.bad || (ended && note.upid !== undefined && !good(status?.exitstatus));
	useEffect(() => {
		if (!ended || failed) return;
		const timer = setTimeout(() => forget(note.id), 6000);
		return () => clearTimeout(timer);
	}, [ended, failed]);
	return (
		<div class={`note ${failed ? "bad" : ended ? "good" : ""}`}>
			{/* The log has the rest of a long text. */}
			<span class={note.upid && "clamped"}>
				{note.text}
				{note.upid && ` – ${!ended ? t("isRunning") : failed ? status?.exitstatus : successText(status)}`}
				{note.upid && !ended && <Progress node={note.node ?? ""} upid={note.upid} />}
				{note.upload && <progress aria-label={note.text} value={note.upload.sent} />}
			</span>
			{failed && note.retry && (
				<button type="button" class="plain" onClick={() => [forget(note.id), note.retry?.()]}>
					{t("editAgain")}
				</button>
			)}
			{note.upid && (
				<button type="button" class="plain" onClick={() => showLog(note.node ?? "", note.upid ?? "", note.text)}>
					{t("log")}
				</button>
			)}
			{note.upload ? (
				<button type="button" class="plain" onClick={note.upload.cancel}>
					{t("cancel")}
				</button>
			) : (
				<button type="button" class="plain" aria-label={t("close")} onClick={() => forget(note.id)}>
					✕
				</button>
			)}
		</div>
	);
}

export const showLog = (node: string, upid: string, title: string) => showPanel(title, <Log node={node} upid={upid} title={title} />);

/** How many lines of a log are asked for at a time. */
const chunk = 5000;

function Log({ node, upid, title }: { node: string; upid: string; title: string }) {
	const path = fill("/nodes/{node}/tasks/{upid}", { node, upid });
	const status = useTask(node, upid);
	const [lines, setLines] = useState<string[]>([]);
	const [failure, setFailure] = useState<Refusal>();
	const read = useMemo(() => {
		let known: string[] = [];
		const more: () => void = coalesce(async () => {
			const start = Math.max(0, known.length - 1); // the last line may have grown
			try {
				const found = await ask<Required<Item<"/nodes/*/tasks/*/log">>[]>("GET", `${path}/log`, { start, limit: chunk });
				known = [...known.slice(0, start), ...found.map((line) => line.t)];
				setLines(known);
				setFailure(undefined);
				if (found.length === chunk) more();
			} catch (e) {
				setFailure(refusal(e));
			}
		});
		return more;
	}, [path]);
	useEffect(() => void read(), [status]);
	return (
		<>
			<p>{status && [moment(status.starttime), node, status.user, status.exitstatus ?? word(status.status)].join(" · ")}</p>
			<Failure of={failure} />
			<Output text={lines.join("\n")} tail />
			<footer>
				<Buttons
					of={[
						{ name: t("download"), act: () => saveFile(`${upid}.log`, `${lines.join("\n")}\n`) },
						status?.status === "running" && { name: t("stop"), act: () => run(`${title}: ${t("stop")}`, "DELETE", path) },
					]}
				/>
			</footer>
		</>
	);
}

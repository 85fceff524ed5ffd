// What was done: in the cluster, on a node or to a guest. A row opens the task's log.

import { useEffect, useState } from "preact/hooks";
import { at, type Values } from "../api";
import { moment, span } from "../numbers";
import { authorOf, ListWarning } from "../parts/author";
import { Filter } from "../parts/controls";
import { Icon } from "../parts/icon";
import { useKept } from "../parts/kept";
import { once, useLoad } from "../parts/load";
import { type Column, Table } from "../parts/table";
import { good, Progress, type Status, showLog, wordedResult } from "../parts/task";
import { link } from "../router";
import { type Resource, snapshot, subscribe, useStore } from "../store";
import { t, taskName } from "../texts";

/** Tasks that run have no end, and no result yet. */
const result = (s: Status) => (s.endtime ? (s.exitstatus ?? s.status) : undefined);

/** The names of guests by VMID, made once for each list of resources. */
const names = new WeakMap<Resource[], Map<string, string | undefined>>();

function titleOf(s: Status): string {
	const all = snapshot().resources ?? [];
	if (!names.has(all)) names.set(all, new Map(all.map((r) => [String(r.vmid), r.name])));
	return [taskName(s.type), s.id, s.id && names.get(all)?.get(s.id)].filter(Boolean).join(" ");
}

/** Consoles, and the other end of a migration, are tasks that nobody waits for. */
const isPlumbing = (s: Status) => /tunnel$|proxy$|shell$/.test(s.type);

const columns: Column<Status>[] = [
	{ head: t("begin"), cell: (s) => moment(s.starttime), sort: (s) => s.starttime, falling: true, room: 1 },
	{
		head: t("task"),
		cell: (s) => (
			<>
				<b>{titleOf(s)}</b> <small class="cramped1">{moment(s.starttime)}</small>
			</>
		),
		sort: titleOf,
	},
	{ head: t("result"), cell: (s) => <Result of={s} />, sort: (s) => result(s) ?? "" },
	{ head: t("node"), cell: (s) => s.node, room: 1 },
	{ head: t("user"), cell: authorOf, room: 2 },
	{
		head: t("duration"),
		cell: (s) => span(Math.max(1, (s.endtime ?? Date.now() / 1000) - s.starttime)),
		sort: (s) => (s.endtime ?? 0) - s.starttime,
		number: true,
		room: 2,
	},
];

function Result({ of: s }: { of: Status }) {
	const ended = result(s);
	return (
		<span class={`state ${!ended ? "busy" : ended.startsWith("WARNINGS") ? "warn" : good(ended) ? "good" : "bad"}`}>
			{ended ? wordedResult(ended) : t("isRunning")}
			{!ended && <Progress key={s.upid} node={s.node} upid={s.upid} />}
		</span>
	);
}

export const ClusterTasks = () => (
	<>
		<Tasks path="/cluster/tasks" isRecent />
		<section class="whole">
			<h2>{t("clusterLog")}</h2>
			<ClusterLog />
		</section>
	</>
);

export const TasksOf = ({ of }: { of: Resource }) => (
	<Tasks path={at`/nodes/${of.node}/tasks`} query={{ vmid: of.vmid, "all-nodes": of.vmid ? 1 : undefined, source: "all", limit: 1000 }} />
);

/** The histories of all nodes. Unlike the recent tasks, they cost each node some work. */
const histories = { path: "/nodes/localhost/tasks", query: { "all-nodes": 1, source: "all", limit: 1000 } };

/** A list that isRecent has only each node's last tasks, so a search goes through the histories instead. */
function Tasks({ isRecent, ...own }: { path: string; query?: Values; isRecent?: boolean }) {
	const [older, setOlder] = useState(false);
	const [words, setWords] = useState("");
	const [failed, setFailed] = useState(false);
	const [consoles, setConsoles] = useState(false);
	const showsRecent = isRecent && !older && !failed && !words;
	const { path, query } = isRecent && !showsRecent ? histories : own;
	const fits = (s: Status) =>
		(consoles || !isPlumbing(s)) && (!failed || !good(result(s) ?? "OK")) && `${titleOf(s)} ${s.upid} ${s.status}`.toLowerCase().includes(words.toLowerCase());
	return (
		<section class="whole">
			<header class="bar">
				<h2>{t("tasks")}</h2>
				<span class="buttons">
					<Filter value={words} set={setWords} />
					<button type="button" aria-pressed={failed} onClick={() => setFailed(!failed)}>
						{t("onlyFailed")}
					</button>
					<button type="button" aria-pressed={consoles} onClick={() => setConsoles(!consoles)}>
						{t("withConsoles")}
					</button>
				</span>
			</header>
			{showsRecent && (
				<p class="quiet">
					{t("onlyRecentTasks")}{" "}
					<button type="button" class="plain" onClick={() => setOlder(true)}>
						{t("olderTasks")}
					</button>
				</p>
			)}
			<TaskTable path={path} query={failed ? { ...query, errors: 1 } : query} fits={fits} />
		</section>
	);
}

function TaskTable({ path, query, fits = (s) => !isPlumbing(s) }: { path: string; query?: Values; fits?: (s: Status) => boolean }) {
	const { data, failure } = useLoad<Status[]>(path, query, 30);
	return (
		<>
			<ListWarning of={data} />
			<Table
				label={t("tasks")}
				rows={data?.filter(fits)}
				failure={failure}
				columns={columns}
				id={(s) => s.upid}
				open={(s) => showLog(s.node, s.upid, titleOf(s))}
			/>
		</>
	);
}

/** How many tasks are running. The list is read only after a task's file has changed. */
function useRunning(): number {
	const { data, again } = useLoad<Status[]>("/cluster/tasks", {}, once);
	useEffect(() => subscribe((s) => s.taskChanges, again), []);
	return data?.filter((s) => !s.endtime && !isPlumbing(s)).length ?? 0;
}

/** The tasks or the log of the cluster, below every view. */
export function TaskPanel() {
	const [open, set] = useKept("panel", "");
	const shells = useStore((s) => s.shells);
	const edits = Object.keys(useStore((s) => s.drafts)).length;
	const running = useRunning();
	return (
		<aside class={`panel ${open ? "open" : ""} ${edits + shells.length > 0 ? "held" : ""}`} aria-label={t("recentTasks")}>
			<div class="bar">
				{(["recentTasks", "clusterLog"] as const).map((name) => (
					<button type="button" class="plain room1" key={name} aria-expanded={open === name} onClick={() => set(open === name ? "" : name)}>
						<Icon name="chevron" />
						{t(name)}
					</button>
				))}
				{running > 0 && <span class="state busy room1">{t("runningTasks", running)}</span>}
				<span class="buttons">
					{shells.map((shell) => (
						<span key={shell.href}>
							<a href={shell.href}>{`${t("console")}: ${shell.name}`}</a>
							<button type="button" class="plain" aria-label={`${shell.name}: ${t("close")}`} onClick={shell.end}>
								✕
							</button>
						</span>
					))}
					{edits > 0 && <a href={link("past", "transaction")}>{t("collectedEdits", edits)}</a>}
				</span>
			</div>
			{open === "recentTasks" && <TaskTable path="/cluster/tasks" />}
			{open === "clusterLog" && <ClusterLog />}
		</aside>
	);
}

type Event = { id: string; time: number; node: string; user: string; tag: string; msg: string };

const events: Column<Event>[] = [
	{ head: t("time"), cell: (e) => moment(e.time), sort: (e) => e.time, falling: true },
	{ head: t("message"), cell: (e) => e.msg, sort: (e) => e.msg },
	{ head: t("node"), cell: (e) => e.node, room: 1 },
	{ head: t("user"), cell: (e) => e.user, room: 1 },
];

/** What the nodes tell everybody: who has logged in, what was changed, what went wrong. */
function ClusterLog() {
	const { data, failure } = useLoad<Event[]>("/cluster/log", { max: 200 }, 30);
	return <Table label={t("clusterLog")} rows={data} failure={failure} columns={events} id={(e) => `${e.id} ${e.time} ${e.msg}`} />;
}

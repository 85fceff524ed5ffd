// The changes of the configuration as a feed, and the dialog that shows a change with its plan before it is made.

import { useState } from "preact/hooks";
import { ask, explain, type Result, type Values } from "../api";
import { moment } from "../numbers";
import { link } from "../router";
import { snapshot } from "../store";
import { type Text, t, taskName, valueName } from "../texts";
import { Buttons } from "./actions";
import { authorOf, ListWarning } from "./author";
import { Command, command } from "./command";
import { Dialog, DialogForm, show, useAttempt } from "./dialog";
import { Diff } from "./diff";
import { once, useLoad, useResult } from "./load";
import { Complaints, subjectOf } from "./status";
import { begun } from "./task";

type ChangedFile = { path: string; change: string; from?: string; diff?: string; secret?: number };
type Change = {
	id: number;
	time: number;
	user: string;
	login?: string;
	node: string;
	task?: string;
	message?: string;
	"no-undo"?: string;
	"may-undo"?: number;
	files: ChangedFile[];
};
type Remark = { node: string; path?: string; key?: string; text: string };
type Step = Remark & { object: string; interrupts: boolean; destroys: boolean };
type Plan = { steps: Step[]; pending: Remark[]; warnings: Remark[]; errors: Remark[]; unknown: Remark[] };
export type Outcome = { files: ChangedFile[]; digest: string; plan?: Plan; warnings?: string[] };

/** How many lines of a file's diff show before the rest is unfolded. */
const shortDiff = 12;

export function FileChange({ of: f, named = true }: { of: ChangedFile; named?: boolean }) {
	const [whole, setWhole] = useState(false);
	const lines =
		f.diff
			?.split("\n")
			.slice(2)
			.filter((line) => /^[-+]/.test(line)) ?? [];
	const { name } = subjectOf(f.path, snapshot().resources);
	return (
		<div class="changed-file">
			{(named || f.change !== "modified") && (
				<p>
					{f.change === "removed" || f.secret ? <b>{name}</b> : <a href={link("file", ...f.path.split("/"))}>{name}</a>}{" "}
					<small>{[name !== f.path && f.path, f.change !== "modified" && valueName("change", f.change), f.from].filter(Boolean).join(" · ")}</small>
				</p>
			)}
			{f.diff === "" && f.change === "modified" && <p class="quiet">{t("onlySecretChanges")}</p>}
			{lines.length > 0 && <Diff lines={whole ? lines : lines.slice(0, shortDiff)} />}
			{!whole && lines.length > shortDiff && (
				<button type="button" class="plain" onClick={() => setWhole(true)}>
					{t("andMore", lines.length - shortDiff)}
				</button>
			)}
		</div>
	);
}

/** What the agents of all nodes would do. */
export function PlanOf({ plan, none = "onlyFilesChange" }: { plan?: Plan; none?: Text }) {
	const remarks = (all: Remark[] = [], look: string, about: string) =>
		all.map((r) => (
			<p class={look} key={`${r.node}${r.key}${r.text}`}>
				{[about, r.node, !r.text.includes(`: ${r.key}: `) && r.key, r.text].filter(Boolean).join(": ")}
			</p>
		));
	return (
		<div class="plan">
			<h3>{t("plan")}</h3>
			{Object.values(plan ?? {}).every((list) => list.length === 0) && <p class="quiet">{t(none)}</p>}
			{plan?.steps.map((s) => (
				<p key={`${s.node}${s.object}${s.text}`} class={`state ${s.destroys ? "bad" : s.interrupts ? "warn" : "good"}`}>
					{`${s.node}: ${s.object}: ${s.text}`} <b>{s.destroys ? t("destroysData") : s.interrupts && t("interruptsGuest")}</b>
				</p>
			))}
			{remarks(plan?.errors, "failure", "")}
			{remarks(plan?.pending, "alert warn", t("pending"))}
			{remarks(plan?.warnings, "alert warn", "")}
			{remarks(plan?.unknown, "alert warn", t("unknown"))}
		</div>
	);
}

type Reviewed = { title: string; verb: string; path: string; values?: Values; done?: () => void };

/** Shows the diff and the plan of a method that has a dry run, and then makes exactly that change. */
export const review = (reviewed: Reviewed) => show((close) => <Review {...reviewed} close={close} />);

function Review({ title, verb, path, values, done, close }: Reviewed & { close: () => void }) {
	const { data, failure: refused, again } = useResult(() => ask<Outcome>("POST", path, { ...values, "dry-run": 1 }));
	const { busy, failure, attempt } = useAttempt(close);
	const commit = async () => {
		begun(title, await ask("POST", path, { ...values, digest: data?.digest }).catch((e) => Promise.reject(e).finally(again)));
		done?.();
	};
	return (
		<Dialog title={title} close={close} wide>
			<DialogForm
				verb={verb}
				bad={data?.plan?.steps.some((s) => s.destroys || s.interrupts)}
				off={!data?.files.length}
				busy={busy}
				failure={refused ?? failure}
				send={() => attempt(commit)}
				close={close}
			>
				{!data && !refused && <p class="quiet">{t("loading")}</p>}
				{data?.files.length === 0 && <p>{t(data.warnings?.length ? "nothingWouldChange" : "nothingToChange")}</p>}
				<Complaints of={data?.warnings?.map((reason) => ({ reason }))} mild />
				{data?.files.map((f) => (
					<FileChange key={f.path} of={f} />
				))}
				{!!(data?.files.length || data?.plan?.warnings.length) && <PlanOf plan={data?.plan} />}
				{!values?.files && <Command of={command("POST", path, values ?? {})} />}
			</DialogForm>
		</Dialog>
	);
}

const undo = (c: Change) => review({ title: t("undoChange", moment(c.time), c.user), verb: t("undo"), path: `/etcpve/changes/${c.id}/undo` });

const pageLength = 25;

/** Who has changed what, newest first: everywhere, or in one file. */
export function Feed({ path, user }: { path?: string; user?: string }) {
	const [limit, setLimit] = useState(pageLength);
	const loaded = useLoad<Change[]>("/etcpve/changes", { path, user, limit, patch: 1 });
	const [kept] = useState<{ data?: Change[] }>({});
	// The entries stay while more are fetched. Keys and certificates are no configuration that people read.
	kept.data = loaded.data ?? (loaded.failure ? undefined : kept.data);
	const isShown = (f: ChangedFile) => f.path === path || !/\.(pem|key|pub|srl)$|^priv\/(known_hosts|authorized_keys)/.test(f.path);
	const changes = kept.data?.map((c) => ({ ...c, files: c.files.filter(isShown) })).filter((c) => c.files.length > 0);
	if (!changes) return <p class="quiet">{loaded.failure ? explain(loaded.failure) : t("loading")}</p>;
	return (
		<>
			<ListWarning of={kept.data} />
			{changes.length === 0 && <p class="quiet">{t("empty")}</p>}
			<ol class="history">
				{changes.map((c) => (
					<li key={c.id}>
						<header class="bar">
							<span>
								<b>{[c.message, c.task && taskName(c.task), authorOf(c)].filter(Boolean).join(" · ")}</b> <small>{`${moment(c.time)} · ${c.node}`}</small>
							</span>
							{c["no-undo"] ? (
								<small>{`${t("noUndo")}: ${c["no-undo"]}`}</small>
							) : (
								<Buttons of={[c["may-undo"] !== 0 && { name: t("undo"), act: () => undo(c) }]} />
							)}
						</header>
						{c.files.map((f) => (
							<FileChange key={f.path} of={f} named={f.path !== path} />
						))}
					</li>
				))}
			</ol>
			{kept.data?.length === limit ? (
				<div class="bar">
					<Buttons of={[{ name: t("olderChanges"), act: () => setLimit(limit + 2 * pageLength) }]} />
				</div>
			) : (
				<Beginning />
			)}
		</>
	);
}

/** Since when the cluster has a history. */
function Beginning() {
	const { data } = useLoad<Result<"/etcpve/history-range">>("/etcpve/history-range", {}, once);
	return data?.since ? <p class="quiet">{t("historyBegins", moment(data.since))}</p> : null;
}

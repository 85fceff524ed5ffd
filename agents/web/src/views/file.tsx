// A file below /etc/pve: edited as text, with what the agents make of it, and with its past,
// which can be brought back. The settings of a guest stand beside it as a form.

import { useState } from "preact/hooks";
import { ask, explain } from "../api";
import { reload } from "../live";
import { collator, moment } from "../numbers";
import { Buttons } from "../parts/actions";
import { choice, Options } from "../parts/choices";
import { change, settings } from "../parts/configuration";
import { Failure, useAttempt } from "../parts/dialog";
import { Diff, difference } from "../parts/diff";
import { Field } from "../parts/field";
import { type Typed, useRules } from "../parts/form";
import { useLoad } from "../parts/load";
import { State } from "../parts/state";
import { useRoute } from "../router";
import { guestMethod, type Resource } from "../store";
import { t } from "../texts";

type Complaint = { line?: number; key?: string; reason: string };
type Stored = { path: string; text: string; digest: string };
export type FileStatus = { state: string; facts?: { key: string; value: string }[]; pending?: Complaint[]; errors?: Complaint[] };
type Version = { version: number; time: number; user: string; node: string; gone?: number; lines?: string[] };
type Plan = { node: string; key?: string; agent: string; steps: string[]; pending: Complaint[]; errors?: Complaint[] };

export const configFile = (g: Resource) => `nodes/${g.node}/${g.type === "lxc" ? "lxc" : "qemu-server"}/${g.vmid}.conf`;

export const GuestFile = ({ of: g }: { of: Resource }) => <File key={g.node} path={configFile(g)} method={`PUT ${guestMethod(g)}/config`} />;

/** Any file: #/file/storage.cfg. */
export function AnyFile() {
	const path = useRoute().slice(1).join("/");
	return <File key={path} path={path} />;
}

/** An edit that is not saved, with the version that it began from: a save names that, so that nobody else's gets lost. */
type Draft = { text: string; base?: Stored };

/** Drafts by path. They outlast a look at another view. */
const drafts = new Map<string, Draft>();
addEventListener("beforeunload", (e) => drafts.size > 0 && e.preventDefault());

function File({ path, method }: { path: string; method?: string }) {
	const file = useLoad<Stored>("/etcpve/file", { path });
	const status = useLoad<FileStatus>("/etcpve/status", { path }, 5).data;
	const [draft, setDraft] = useState(drafts.get(path));
	const [plans, setPlans] = useState<Plan[]>();
	const { busy, failure, attempt } = useAttempt();
	const base = draft ? draft.base : file.data;
	const text = draft?.text ?? base?.text ?? "";
	const changed = draft ? difference(base?.text ?? "", text) : [];
	const keep = (now?: Draft) => {
		if (now) drafts.set(path, now);
		else drafts.delete(path);
		setDraft(now);
		setPlans(undefined);
	};
	const write = (now: string) => keep(now === base?.text ? undefined : { text: now, base });
	const save = async () => {
		await ask("POST", "/etcpve/file", { path, text, digest: base?.digest ?? "" });
		keep();
		reload();
	};
	const plan = async () => setPlans(await ask<Plan[]>("POST", "/etcpve/plan", { path, text }));
	const overtaken = draft && !busy && file.data?.digest !== base?.digest;
	const offers = [
		{ name: draft ? t("saveLines", new Set(changed.map((line) => line.at)).size) : t("save"), main: true, off: busy || !draft, act: () => attempt(save) },
		{ name: t("plan"), off: busy || !draft, act: () => attempt(plan) },
		overtaken && { name: t("compareWithNew"), act: () => keep({ text, base: file.data }) },
		draft && { name: t("cancel"), act: () => keep() },
	];
	return (
		<div class="cards editor">
			<div class="stack">
				<section class="card file">
					<header class="bar">
						<h2>/etc/pve/{path}</h2>
						{status && status.state !== "unknown" && <State of={status.state} />}
					</header>
					<textarea
						name="text"
						aria-label={path}
						spellcheck={false}
						readOnly={!file.data && !file.failure}
						rows={16}
						value={text}
						onInput={(e) => write(e.currentTarget.value)}
					/>
					<Complaints of={status?.errors} />
					<Complaints of={status?.pending} mild />
					<Failure of={(draft && failure) ?? file.failure} />
					{overtaken && <p class="alert warn">{t("overtaken")}</p>}
					{changed.length > 0 && <Diff lines={changed.map((line) => line.sign + line.text)} />}
					<div class="bar">
						<Buttons of={offers} />
					</div>
					{plans && <Plans of={plans} />}
				</section>
				<History path={path} then={file.again} />
			</div>
			{method && <Fields text={text} saved={base?.text ?? ""} write={write} method={method} refused={draft && failure?.errors.text} />}
		</div>
	);
}

const Plans = ({ of }: { of: Plan[] }) => (
	<div role="status">
		{of.length === 0 && t("nothingToDo")}
		{of.map((p) => (
			<div key={`${p.node} ${p.agent} ${p.key}`}>
				<b>{[p.node, p.agent, p.key].filter(Boolean).join(" ")}</b>: {p.steps.join(", ")}
				<Complaints of={p.errors} />
				<Complaints of={p.pending} mild />
			</div>
		))}
	</div>
);

type FieldsProps = { text: string; saved: string; write: (text: string) => void; method: string; refused?: string };

/** The same settings as fields: each change is one of the text, and the reverse. A field stays when it is emptied. */
function Fields({ text, saved, write, method, refused }: FieldsProps) {
	const rules = useRules(method);
	const [added, add] = useState<string[]>([]);
	const [before, now] = [saved, text].map((one) => Object.fromEntries(settings(one).map((s) => [s.key, s.value]))) as [Typed, Typed];
	const keys = [...new Set([...Object.keys(before), ...added, ...Object.keys(now)])].filter((key) => rules?.[key]);
	const others = Object.keys(rules ?? {}).filter((key) => !keys.includes(key) && !/^(delete|digest|revert|force|node|vmid|skiplock|description)$/.test(key));
	return (
		<section class="card form">
			<h2>{t("settings")}</h2>
			{keys.map((key) => (
				<div key={key} class={before[key] === now[key] ? undefined : "changed"}>
					<Field
						name={key}
						rule={{ ...rules?.[key], optional: 1 }}
						value={now[key] ?? ""}
						set={(value) => write(change(text, key, value))}
						error={refused?.split(`: ${key}: `)[1]?.split("\n")[0]}
					/>
				</div>
			))}
			<select aria-label={t("add")} value="" onChange={(e) => add([...added, e.currentTarget.value])}>
				<option value="">{t("add")} …</option>
				<Options of={others.sort(collator.compare).map((key) => choice(key))} />
			</select>
		</section>
	);
}

export function Complaints({ of = [], mild }: { of?: Complaint[]; mild?: boolean }) {
	return (
		<>
			{of.map((c) => (
				<p class={mild ? "alert warn" : "failure"} key={`${c.line}${c.key}${c.reason}`}>
					{[c.line, c.key, c.reason].filter(Boolean).join(": ")}
				</p>
			))}
		</>
	);
}

/** Who changed the file, when and how. */
function History({ path, then }: { path: string; then: () => void }) {
	const { data, again, failure: unread } = useLoad<Version[]>("/etcpve/history", { path });
	const { busy, failure, attempt } = useAttempt();
	const undo = async (version: number) => {
		await ask("POST", "/etcpve/undo", { path, version });
		again();
		then();
	};
	return (
		<section class="card">
			<h2>{t("history")}</h2>
			<Failure of={failure} />
			{!data && <p class="quiet">{unread ? explain(unread) : t("loading")}</p>}
			<ol class="history">
				{data?.map((v, i) => (
					<li key={v.version}>
						<header class="bar">
							<span>
								{moment(v.time)} · <b>{v.user}</b> · {v.node}
							</span>
							{i > 0 && !v.gone && (
								<button type="button" disabled={busy} onClick={() => attempt(() => undo(v.version))}>
									{t("asThen")}
								</button>
							)}
						</header>
						{!!v.lines?.length && <Diff lines={v.lines} />}
					</li>
				))}
			</ol>
		</section>
	);
}

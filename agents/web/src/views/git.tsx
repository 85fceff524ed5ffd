// The git repository that the cluster follows, and where repository, files and machines differ.

import { ask, Refusal } from "../api";
import type { Offers } from "../parts/actions";
import { confirm, Failure, showPanel } from "../parts/dialog";
import { Facts } from "../parts/facts";
import { type Editor, openForm, Part, Setting, Settings, type Typed } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { Output } from "../parts/log";
import { Register, type Row, Section } from "../parts/register";
import { State } from "../parts/state";
import { Complaints, type Fact, subjectOf } from "../parts/status";
import { type Column, Table } from "../parts/table";
import { begun, sure } from "../parts/task";
import { isRoot } from "../rights";
import { go, link } from "../router";
import { snapshot } from "../store";
import { t, valueName } from "../texts";

type Entry = { kind: string; path: string; reason: string };
type Drift = { entries: Entry[]; git?: Fact[] };

/** The kinds of drift, the most urgent first. */
const urgency = ["failed", "running", "unknown", "changed", "pending", "paused", "warning", "removed", "added"];

const columns: Column<Entry>[] = [
	{
		head: t("state"),
		cell: (e) => <span class={`state ${/^(failed|running)$/.test(e.kind) ? "bad" : "warn"}`}>{valueName("drift", e.kind)}</span>,
		sort: (e) => urgency.indexOf(e.kind),
	},
	{
		head: t("file"),
		cell: (e) => (
			<>
				<b>{subjectOf(e.path, snapshot().resources).name}</b> <small class="cramped1">{e.reason}</small>
			</>
		),
		sort: (e) => e.path,
	},
	{ head: t("reason"), cell: (e) => e.reason || e.path, room: 1 },
];

const readSettings = () => ask<Row>("GET", "/etcpve/gitops");

function RepositoryFields({ values }: Editor) {
	const url = values.url ?? "";
	return (
		<>
			<Part>
				<Setting name="url" required long />
				<Settings names="branch path mode local-changes" />
			</Part>
			{url.startsWith("https://") && (
				<Part title="access">
					<Settings names="username token" />
				</Part>
			)}
			{/^(ssh:|[\w.-]+@)/.test(url) && (
				<Part title="access">
					<Setting name="known-hosts" required help={t("knownHostsHelp")} />
				</Part>
			)}
		</>
	);
}

/** A new repository begins with its plan, as its files replace those of the cluster. */
async function editSettings() {
	const values = await readSettings();
	await openForm({
		title: t("repository"),
		method: "PUT /etcpve/gitops",
		text: t("followHelp"),
		body: (editor) => <RepositoryFields {...editor} />,
		values,
		reread: readSettings,
		begin: values.url ? {} : { mode: "plan" },
		verb: t(values.url ? "save" : "add"),
	});
}

const factsOf = (drift: Drift | undefined, key: string) => drift?.git?.filter((f) => f.key === key).map((f) => f.value) ?? [];

/** The commit whose plan the view shows. There is none after a failure. */
const plannedCommit = (drift?: Drift) => (factsOf(drift, "error").length > 0 ? undefined : factsOf(drift, "head")[0]);

function applyPlan(url: string, commit = "") {
	const act = async () => {
		if (plannedCommit(await ask<Drift>("GET", "/etcpve/drift")) !== commit) throw new Refusal(409, t("planHasChanged"));
		begun(t("applyPlan"), await ask("POST", "/etcpve/gitops/follow", { commit }));
	};
	confirm({ title: `${url}: ${t("applyPlan")}`, text: t("sureApplyPlan", commit.slice(0, 12)), verb: t("applyPlan"), act });
}

const stopFollowing = (url: string) =>
	sure({ to: url, name: t("stopFollowing"), text: t("sureStopFollowing"), mild: true, call: ["DELETE", "/etcpve/gitops"] });

function useOffers(drift?: Drift): Offers {
	const settings = useLoad<Typed>(isRoot() ? "/etcpve/gitops" : "").data;
	if (!settings) return [];
	const url = settings.url ?? t("repository");
	if (!settings.url && !drift?.git) return [{ name: t("followRepository"), main: true, act: editSettings }];
	return [
		settings.mode === "plan" && { name: t("applyPlan"), main: true, off: !plannedCommit(drift), act: () => applyPlan(url, plannedCommit(drift)) },
		{ name: t("settings"), act: editSettings },
		{ name: t("stopFollowing"), act: () => stopFollowing(url) },
	];
}

/** Where the files of guests differ from the processes and volumes on the nodes. */
const Findings = () => (
	<Register
		name="findings"
		none="noFindings"
		at="/etcpve/verify"
		seconds={once}
		id="id"
		rows={(all: Row[]) => all.map((finding, id) => ({ ...finding, id }))}
		columns={["text", "advice", "node"]}
		cells={{ text: (finding) => String(finding.text) }}
		form={{ labels: { text: t("message"), advice: t("remedy") } }}
	/>
);

export function Git() {
	const { data, failure } = useLoad<Drift>("/etcpve/drift", {}, 10);
	const all = (key: string) => factsOf(data, key);
	const offers = useOffers(data);
	const [commit, head] = ["commit", "head"].map((key) => all(key)[0]);
	return (
		<>
			<Section name="repository" file={isRoot() ? "gitops.cfg" : undefined} offers={offers}>
				<Failure of={failure} />
				{data && !data.git && (
					<p class="nothing">
						{t("noRepository")} <a href={link("manual", "etcpve-gitops.7")}>{t("manual")}</a>
					</p>
				)}
				{!isRoot() && <p class="quiet">{t("gitIsForRoot")}</p>}
				{data?.git && (
					<Facts
						of={{
							[t("state")]: <State of={all("state")[0]} />,
							[t("appliedCommit")]: commit ?? "–",
							[t("newestCommit")]: head === commit ? "" : head,
							[t("node")]: all("node")[0],
							[t("overwrittenEdit")]: all("conflict").join("\n"),
							[t("ignoredFiles")]: all("ignored").join("\n"),
							[t("deployKey")]: all("public-key")[0],
						}}
					/>
				)}
				<Complaints of={all("error").map((reason) => ({ reason }))} />
				{all("plan").length > 0 && <Output text={all("plan").join("\n")} />}
			</Section>
			<Section name="drift" offers={[isRoot() && { name: t("verifyGuests"), act: () => showPanel(t("verifyGuests"), <Findings />) }]}>
				<Table
					label={t("drift")}
					rows={data?.entries}
					columns={columns}
					id={(e) => `${e.kind} ${e.path} ${e.reason}`}
					open={(e) => e.path && go("file", ...e.path.split("/"))}
					none={t("noDrift")}
				/>
			</Section>
		</>
	);
}

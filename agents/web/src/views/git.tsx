// The git repository that the cluster follows, and where repository, files and machines differ.

import { Failure } from "../parts/dialog";
import { Facts } from "../parts/facts";
import { useLoad } from "../parts/load";
import { Output } from "../parts/log";
import { Section } from "../parts/register";
import { State } from "../parts/state";
import { Complaints, type Fact, subjectOf } from "../parts/status";
import { type Column, Table } from "../parts/table";
import { isRoot } from "../rights";
import { go, link } from "../router";
import { snapshot } from "../store";
import { t, valueName } from "../texts";

type Entry = { kind: string; path: string; reason: string };
type Drift = { entries: Entry[]; git?: Fact[] };

const columns: Column<Entry>[] = [
	{
		head: t("state"),
		cell: (e) => <span class={`state ${/^(failed|running)$/.test(e.kind) ? "bad" : "warn"}`}>{valueName("drift", e.kind)}</span>,
		sort: (e) => e.kind,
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

export function Git() {
	const { data, failure } = useLoad<Drift>("/etcpve/drift", {}, 10);
	const all = (key: string) => data?.git?.filter((f) => f.key === key).map((f) => f.value) ?? [];
	const [commit, head] = ["commit", "head"].map((key) => all(key)[0]);
	return (
		<>
			<Section name="repository" offers={[isRoot() && { name: t("settings"), act: () => go("file", "gitops.cfg") }]}>
				<Failure of={failure} />
				{data && !data.git && (
					<p class="nothing">
						{t("noRepository")} <a href={link("manual", "etcpve-gitops.7")}>{t("manual")}</a>
					</p>
				)}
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
			<Section name="drift">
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

// The cluster at a glance: its health, its usage, its nodes, and what needs attention.

import { Description } from "../parts/description";
import { Facts } from "../parts/facts";
import { useLoad } from "../parts/load";
import { type Row, Section } from "../parts/register";
import { Meter } from "../parts/state";
import { good, type Status } from "../parts/task";
import { link } from "../router";
import { type Resource, useStore } from "../store";
import { type Text, t } from "../texts";
import { NodeTable } from "./nodes";

const sum = (all: Resource[], of: (r: Resource) => number | undefined) => all.reduce((total, r) => total + (of(r) ?? 0), 0);

export function Cluster() {
	const resources = useStore((s) => s.resources) ?? [];
	const ofType = (type: string) => resources.filter((r) => r.type === type && !r.template);
	const nodes = ofType("node").filter((n) => !n.unreachable);
	// A shared storage counts once.
	const storages = [
		...new Map(
			ofType("storage")
				.filter((s) => s.maxdisk)
				.map((s) => [s.shared ? s.storage : s.id, s]),
		).values(),
	];
	return (
		<>
			<div class="tiles">
				<Tile name="nodes" of={ofType("node")} state="online" />
				<Tile name="vms" of={ofType("qemu")} state="running" />
				<Tile name="containers" of={ofType("lxc")} state="running" />
				<Tile name="storages" of={ofType("storage")} state="available" />
			</div>
			<div class="cards">
				<section class="card">
					<h2>{t("used")}</h2>
					<Meter label={t("cpu")} part={sum(nodes, (n) => (n.cpu ?? 0) * (n.maxcpu ?? 0))} whole={sum(nodes, (n) => n.maxcpu)} share />
					<Meter label={t("memory")} part={sum(nodes, (n) => n.mem)} whole={sum(nodes, (n) => n.maxmem)} />
					<Meter label={t("storages")} part={sum(storages, (s) => s.disk)} whole={sum(storages, (s) => s.maxdisk)} />
				</section>
				<Health resources={resources} />
			</div>
			<Section name="nodes">
				<NodeTable />
			</Section>
			<Description at="/cluster/options" needs="Sys.Modify" />
		</>
	);
}

const Tile = ({ name, of, state }: { name: Text; of: Resource[]; state: Text }) => (
	<section class="card">
		<h2>{t(name)}</h2>
		<p>
			<strong>{of.filter((r) => r.status === state).length}</strong>{" "}
			<span class="quiet">
				/ {of.length} {t(state)}
			</span>
		</p>
	</section>
);

function Health({ resources }: { resources: Resource[] }) {
	const status = useLoad<{ quorate?: number }[]>("/cluster/status", {}, 10).data;
	const unsaved = useLoad<Row[]>("/cluster/backup-info/not-backed-up").data;
	const failed = useLoad<Status[]>("/cluster/tasks").data?.filter((s) => s.endtime && !good(s.status));
	const quorate = !status?.some((part) => part.quorate === 0);
	const count = (found: unknown[] | undefined, place: Text) =>
		found ? (
			<a class={`state ${found.length > 0 ? "warn" : "good"}`} href={link(place)} aria-label={`${found.length} – ${t(place)}`}>
				{found.length}
			</a>
		) : (
			"–"
		);
	return (
		<section class="card">
			<h2>{t("health")}</h2>
			<Facts
				of={{
					[t("quorum")]: status ? <span class={`state ${quorate ? "good" : "bad"}`}>{t(quorate ? "yes" : "no")}</span> : "–",
					[t("notBackedUp")]: count(unsaved, "backupJobs"),
					[t("failedTasks")]: count(failed, "tasks"),
					[t("fullStorages")]: count(
						resources.filter((s) => s.type === "storage" && (s.disk ?? 0) > 0.9 * (s.maxdisk ?? 0)),
						"storages",
					),
				}}
			/>
		</section>
	);
}

// The cluster at a glance: what needs attention, its usage, its busiest guests and its nodes.

import { bytes, percent } from "../numbers";
import { Description } from "../parts/description";
import { once, useLoad } from "../parts/load";
import { Section } from "../parts/register";
import { Meter } from "../parts/state";
import { link, routeOf } from "../router";
import { guestPath, isGuest, nameOf, type Resource, useStore } from "../store";
import { type Text, t } from "../texts";
import { NodeTable } from "./nodes";
import { ToDo } from "./to-do";

const sum = (all: Resource[], of: (r: Resource) => number | undefined) => all.reduce((total, r) => total + (of(r) ?? 0), 0);
const busyCores = (r: Resource) => (r.cpu ?? 0) * (r.maxcpu ?? 0);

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
				<Tile name="nodes" view="nodes" of={ofType("node")} state="online" />
				<Tile name="vms" view="guests" of={ofType("qemu")} state="running" />
				<Tile name="containers" view="guests" of={ofType("lxc")} state="running" />
				<Tile name="storages" view="storages" of={ofType("storage")} state="available" />
			</div>
			<ToDo resources={resources} />
			<div class="cards">
				<section class="card">
					<h2>{t("used")}</h2>
					<Meter label={t("cpu")} part={sum(nodes, busyCores)} whole={sum(nodes, (n) => n.maxcpu)} share />
					<Meter label={t("memory")} part={sum(nodes, (n) => n.mem)} whole={sum(nodes, (n) => n.maxmem)} />
					<Meter label={t("storages")} part={sum(storages, (s) => s.disk)} whole={sum(storages, (s) => s.maxdisk)} />
				</section>
				<Busiest among={resources} />
			</div>
			<Section name="nodes">
				<NodeTable />
			</Section>
			<Description at="/cluster/options" needs="Sys.Modify" />
		</>
	);
}

const Tile = ({ name, view, of, state }: { name: Text; view: string; of: Resource[]; state: Text }) => (
	<a class="card" href={link(view)}>
		<h2>{t(name)}</h2>
		<p>
			<strong>{of.filter((r) => r.status === state).length}</strong>{" "}
			<span class="quiet">
				/ {of.length} {t(state)}
			</span>
		</p>
	</a>
);

function Busiest({ among }: { among: Resource[] }) {
	const guests = among.filter((r) => isGuest(r) && r.status === "running").sort((a, b) => busyCores(b) - busyCores(a));
	return (
		<section class="card">
			<h2>{t("busiestGuests")}</h2>
			{guests.length === 0 && <p class="quiet">{t("noneRunning")}</p>}
			{guests.slice(0, 5).map((g) => (
				<div class="busy" key={g.id}>
					<a href={link(...routeOf(g))}>{nameOf(g)}</a>
					<Sparkline of={g} />
					<span class="number">{percent(g.cpu)}</span>
					<span class="number quiet">{bytes(g.mem)}</span>
				</div>
			))}
		</section>
	);
}

/** A guest's CPU usage in the last hour. */
function Sparkline({ of: g }: { of: Resource }) {
	const samples = useLoad<{ cpu?: number }[]>(`${guestPath(g)}/rrddata`, { timeframe: "hour" }, once).data ?? [];
	const top = Math.max(0.05, ...samples.map((s) => s.cpu ?? 0));
	const points = samples.flatMap((s, i) => (s.cpu === undefined ? [] : `${(100 * i) / samples.length},${19 - (18 * s.cpu) / top}`));
	return (
		<svg class="spark" viewBox="0 0 100 20" preserveAspectRatio="none" aria-hidden="true">
			<polyline points={points.join(" ")} />
		</svg>
	);
}

/** What the guests of a pool use together. */
export function PoolSummary({ of: pool }: { of: Resource }) {
	const guests = useStore((s) => s.resources)?.filter((r) => isGuest(r) && r.pool === pool.pool && !r.template) ?? [];
	const running = guests.filter((g) => g.status === "running");
	return (
		<div class="cards">
			<section class="card">
				<h2>{t("used")}</h2>
				<p>{`${t("guests")}: ${running.length} / ${guests.length} ${t("running")} · ${t("disks")}: ${bytes(sum(guests, (g) => g.maxdisk))}`}</p>
				<Meter label={t("cpu")} part={sum(running, busyCores)} whole={sum(running, (g) => g.maxcpu)} share />
				<Meter label={t("memory")} part={sum(running, (g) => g.mem)} whole={sum(guests, (g) => g.maxmem)} />
			</section>
			<Busiest among={guests} />
		</div>
	);
}

// The cluster at a glance: its health, its usage and trends, what needs attention, its busiest guests and its nodes.

import type { ComponentChildren } from "preact";
import { ask, at, type Result } from "../api";
import { bytes, percent } from "../numbers";
import { Description } from "../parts/description";
import { type Loaded, once, useLoad, useResult } from "../parts/load";
import { QuotaCard } from "../parts/quota";
import { Section } from "../parts/register";
import { Meter } from "../parts/state";
import { levelOf, type Problem, useProblems } from "../problems";
import { link, routeOf } from "../router";
import { guestPath, isGuest, nameOf, type Resource, stateOf, useStore } from "../store";
import { type Text, t } from "../texts";
import { NodeTable } from "./nodes";
import { ToDo } from "./to-do";

const sum = (all: Resource[], of: (r: Resource) => number | undefined) => all.reduce((total, r) => total + (of(r) ?? 0), 0);
const share = (part = 0, whole = 0) => (whole ? part / whole : 0);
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
	const problems = useProblems(10);
	const history = useHistory(nodes);
	const [cores, memory, space] = [sum(nodes, (n) => n.maxcpu), sum(nodes, (n) => n.maxmem), sum(storages, (s) => s.maxdisk)];
	const [usedMemory, usedSpace] = [sum(nodes, (n) => n.mem), sum(storages, (s) => s.disk)];
	const fullest = storages.toSorted((a, b) => share(b.disk, b.maxdisk) - share(a.disk, a.maxdisk)).slice(0, 2);
	return (
		<>
			<div class="tiles">
				<Health of={problems} offline={ofType("node").filter((n) => n.unreachable)} />
				<Tile name="nodes" view="nodes" of={ofType("node")} state="online" />
				<Tile name="vms" view="guests" of={ofType("qemu")} state="running" />
				<Tile name="containers" view="guests" of={ofType("lxc")} state="running" />
				<Tile name="storages" view="storages" of={ofType("storage")} state="available" />
			</div>
			<div class="cards usage">
				<Usage name="cpu" used={share(sum(nodes, busyCores), cores)} about={`${t("cores")}: ${cores}`}>
					<Trend of={history.map((at) => share(at.busy, at.cores))} label={t("lastHour")} />
				</Usage>
				<Usage name="memory" used={share(usedMemory, memory)} about={`${bytes(usedMemory)} / ${bytes(memory)}`}>
					<Trend of={history.map((at) => share(at.used, at.memory))} label={t("lastHour")} />
				</Usage>
				<Usage name="storages" used={share(usedSpace, space)} about={`${bytes(usedSpace)} / ${bytes(space)}`}>
					{fullest.map((s) => (
						<Meter key={s.id} label={s.shared ? nameOf(s) : `${nameOf(s)} (${s.node})`} part={s.disk} whole={s.maxdisk} share />
					))}
				</Usage>
			</div>
			<ToDo resources={resources} problems={problems} />
			<div class="cards">
				<Busiest among={resources} />
				<Description at="/cluster/options" needs="Sys.Modify" />
			</div>
			<Section name="nodes">
				<NodeTable />
			</Section>
		</>
	);
}

/** The worst of the problems. While they are unknown, so is the health. An offline node counts before its problem is listed. */
function Health({ of: { data, failure }, offline }: { of: Loaded<Problem[]>; offline: Resource[] }) {
	const count = (level: string) => data?.filter((p) => levelOf(p) === level).length ?? 0;
	const [level, text] =
		failure || !data
			? ["", t(failure ? "unknown" : "checking")]
			: count("bad") > 0
				? ["bad", t("errorCount", count("bad"))]
				: offline.length > 0
					? ["bad", t("nodesOffline", offline.map(nameOf).join(", "))]
					: count("warn") > 0
						? ["warn", t("warningCount", count("warn"))]
						: ["good", t("healthy")];
	return (
		<section class="card">
			<h2>{t("clusterHealth")}</h2>
			<p class={`health state ${level}`}>{text}</p>
		</section>
	);
}

const Usage = ({ name, used, about, children }: { name: Text; used: number; about: string; children: ComponentChildren }) => (
	<section class="card">
		<header>
			<h2>{t(name)}</h2>
			<strong>{percent(used)}</strong>
			<span class="quiet">{about}</span>
		</header>
		{children}
	</section>
);

/** What the nodes have used together at each moment of the last hour. A node that does not answer is left out. */
function useHistory(nodes: Resource[]) {
	const read = (n: Resource) => ask<Result<"/nodes/*/rrddata">>("GET", at`/nodes/${n.node}/rrddata`, { timeframe: "hour" }).catch(() => []);
	const minute = Math.floor(Date.now() / 60_000);
	const samples = useResult(async () => (await Promise.all(nodes.map(read))).flat(), `${minute} ${nodes.map((n) => n.node)}`).data ?? [];
	const moments = new Map<number, { busy: number; cores: number; used: number; memory: number }>();
	for (const { time = 0, cpu, maxcpu = 0, memused = 0, memtotal = 0 } of samples.toSorted((a, b) => (a.time ?? 0) - (b.time ?? 0))) {
		if (cpu === undefined) continue;
		const all = moments.get(time) ?? { busy: 0, cores: 0, used: 0, memory: 0 };
		moments.set(time, { busy: all.busy + cpu * maxcpu, cores: all.cores + maxcpu, used: all.used + memused, memory: all.memory + memtotal });
	}
	return [...moments.values()];
}

/** Shares from 0 to 1 as an area. */
function Trend({ of, label }: { of: number[]; label: string }) {
	const line = of.map((part, i) => `${(100 * i) / (of.length - 1)},${40 - 39 * part}`).join(" ");
	if (of.length < 2) return <p class="trend quiet">{t("noSamples")}</p>;
	return (
		<svg class="spark trend" viewBox="0 0 100 40" preserveAspectRatio="none" role="img" aria-label={label}>
			<title>{label}</title>
			<polygon points={`0,40 ${line} 100,40`} />
			<polyline points={line} />
		</svg>
	);
}

function Tile({ name, view, of, state }: { name: Text; view: string; of: Resource[]; state: Text }) {
	const count = of.filter((r) => (r.type === "node" ? r.status : stateOf(r)) === state).length; // a drained node is online
	return (
		<a class="card" href={link(view)}>
			<h2>{t(name)}</h2>
			<p class="gauge" style={{ "--share": `${100 * share(count, of.length)}%` }}>
				<strong>{count}</strong>{" "}
				<span class="quiet">
					/ {of.length} {t(state)}
				</span>
			</p>
		</a>
	);
}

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

/** A guest's CPU usage in the last hour, or since its start. */
function Sparkline({ of: g }: { of: Resource }) {
	const samples = useLoad<Result<"/nodes/*/*/*/rrddata">>(`${guestPath(g)}/rrddata`, { timeframe: "hour" }, once).data ?? [];
	const known = samples.flatMap((s) => s.cpu ?? []);
	const top = Math.max(0.1, ...known);
	const points = known.map((cpu, i) => `${(100 * i) / Math.max(1, known.length - 1)},${19 - (18 * cpu) / top}`);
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
			<QuotaCard pool={pool.pool ?? ""} />
			<Busiest among={guests} />
		</div>
	);
}

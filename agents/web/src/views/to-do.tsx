// What needs an administrator's attention, each with a link to the place where it is dealt with.

import { ask, at, explain, type Refusal } from "../api";
import { ago, percent } from "../numbers";
import { once, useLoad, useResult } from "../parts/load";
import { subjectOf } from "../parts/status";
import { good, type Status } from "../parts/task";
import { lastBackups } from "../parts/volumes";
import { may } from "../rights";
import { link, routeOf } from "../router";
import { isGuest, nameOf, type Resource } from "../store";
import { type Text, t } from "../texts";
import type { Status as CephStatus } from "./ceph";
import type { Drift } from "./git";
import { titleOf } from "./tasks";

type Link = { name: string; href: string };
type Item = { level: "bad" | "warn"; text: string; links: Link[] };

const day = 86400;
/** The age in days from which a backup is old, and the days before its end from which a certificate is named. */
const limits = { backup: 8, certificate: 30, links: 8 };

const item = (level: Item["level"], text: string, links: Link[]): Item[] => (links.length > 0 ? [{ level, text, links }] : []);
const linkTo = (r: Resource, view: string, more?: string): Link => ({ name: more ? `${nameOf(r)} (${more})` : nameOf(r), href: link(...routeOf(r), view) });

/** All changes of the SDN that wait for Apply make one item. */
const reasonOf = ({ kind, reason }: Drift["entries"][number]) =>
	kind !== "pending" ? reason : reason.includes("pvesh set /cluster/sdn") ? t("sdnNotApplied") : `${t("notInEffect")}: ${reason}`;

/** A check without an answer is a finding too, unless the user may not make it. */
const unchecked = (what: Text, view: string, failure?: Refusal): Item[] =>
	failure && failure.status !== 403 ? item("warn", t("notChecked", explain(failure)), [{ name: t(what), href: link(view) }]) : [];

/** The items about a node that only it can tell. */
async function askNode(n: Resource): Promise<Item[]> {
	const check = (what: Text, job: Promise<Item[]>) =>
		job.catch((e: Refusal) => (e.status === 403 ? [] : item("warn", t("notChecked", explain(e)), [linkTo(n, what, t(what))])));
	const updates = async () => {
		const all = may("Sys.Modify") ? await ask<unknown[]>("GET", at`/nodes/${n.node}/apt/update`) : [];
		return item("warn", t("updatesAvailable"), all.length > 0 ? [linkTo(n, "updates", String(all.length))] : []);
	};
	const certificates = async () => {
		const all = await ask<{ filename: string; notafter: number }[]>("GET", at`/nodes/${n.node}/certificates/info`);
		const ending = all.filter((c) => c.notafter < Date.now() / 1000 + limits.certificate * day);
		return item(
			"bad",
			t("certificatesEnding"),
			ending.map((c) => linkTo(n, "certificates", `${c.filename}, ${ago(c.notafter)}`)),
		);
	};
	const reboot = async () => {
		const status = await ask<{ "boot-info"?: { "reboot-required"?: number } }>("GET", at`/nodes/${n.node}/status`);
		return item("warn", t("rebootRequired"), status["boot-info"]?.["reboot-required"] ? [linkTo(n, "maintenance")] : []);
	};
	return (await Promise.all([check("updates", updates()), check("summary", reboot()), check("certificates", certificates())])).flat();
}

function useBackupItems(resources: Resource[]): [Item[], boolean] {
	const uncovered = useLoad<{ vmid: number }[]>("/cluster/backup-info/not-backed-up");
	const last = useResult(resources.length > 0 && (() => lastBackups(resources))).data;
	const guests = resources.filter((r) => isGuest(r) && !r.template);
	const left = new Set(uncovered.data?.map((g) => g.vmid));
	const timeOf = (g: Resource) => last?.times.get(g.vmid ?? 0);
	const isOld = (g: Resource) => !left.has(g.vmid ?? 0) && (timeOf(g) ?? 0) < Date.now() / 1000 - limits.backup * day;
	const old = last && uncovered.data ? guests.filter(isOld) : [];
	const items = [
		...item(
			"bad",
			t("oldBackups", limits.backup),
			old.map((g) => linkTo(g, "backups", timeOf(g) ? ago(timeOf(g) ?? 0) : t("never"))),
		),
		...item(
			"warn",
			t("notBackedUp"),
			guests.filter((g) => left.has(g.vmid ?? 0)).map((g) => ({ name: nameOf(g), href: link("backupJobs") })),
		),
		...item("warn", t("backupsUnread"), last?.missed.map((name) => ({ name, href: link("storages") })) ?? []),
		...unchecked("backupJobs", "backupJobs", uncovered.failure),
	];
	return [items, !!last && !!(uncovered.data ?? uncovered.failure)];
}

/** Ceph's failing health checks, if the cluster has Ceph. */
function useCephItems(): [Item[], boolean] {
	const { data, failure } = useLoad<Pick<CephStatus, "health">>("/cluster/ceph/status", {}, 30);
	if (failure) return [/not (installed|initialized)|no monitor yet/.test(failure.message) ? [] : unchecked("ceph", "ceph", failure), true];
	const links = [{ name: t("ceph"), href: link("ceph") }];
	const checks = Object.values(data?.health.checks ?? {});
	return [checks.flatMap((check) => item(check.severity === "HEALTH_ERR" ? "bad" : "warn", check.summary.message, links)), !!data];
}

export function ToDo({ resources }: { resources: Resource[] }) {
	const nodes = resources.filter((r) => r.type === "node");
	const online = nodes.filter((n) => !n.unreachable);
	const drift = useLoad<Drift>("/etcpve/drift", {}, 30);
	const tasks = useLoad<Status[]>("/cluster/tasks", {}, once);
	const [backups, backupsKnown] = useBackupItems(resources);
	const [ceph, cephKnown] = useCephItems();
	const ofNodes = useResult(async () => (await Promise.all(online.map(askNode))).flat(), online.length).data;
	const reported = (kinds: RegExp, level: Item["level"]) =>
		(drift.data?.entries ?? []).filter((e) => kinds.test(e.kind)).flatMap((e) => item(level, reasonOf(e), [subjectOf(e.path, resources)]));
	const failed = tasks.data?.filter((s) => (s.endtime ?? 0) > Date.now() / 1000 - day && !good(s.status) && !/proxy|shell/.test(s.type)) ?? [];
	const storages = resources.filter((s) => s.type === "storage" && !s.unreachable);
	const share = (s: Resource) => (s.disk ?? 0) / (s.maxdisk || Infinity);
	const items = merged([
		...item(
			"bad",
			t("nodesDown"),
			nodes.filter((n) => n.unreachable).map((n) => linkTo(n, "guests")),
		),
		...reported(/^(failed|running|paused)$/, "bad"),
		...item(
			"bad",
			t("fullStorages"),
			storages.filter((s) => share(s) > 0.9).map((s) => linkTo(s, "summary", `${s.node}, ${percent(share(s))}`)),
		),
		...item(
			"warn",
			t("failedTasks"),
			failed.map((s) => ({ name: titleOf(s), href: link("node", s.node, "tasks") })),
		),
		...ceph,
		...backups,
		...reported(/^(pending|warning)$/, "warn"),
		...item(
			"warn",
			t("localChanges"),
			drift.data?.entries.filter((e) => /^(added|changed|removed)$/.test(e.kind)).map((e) => ({ name: e.path, href: link("git") })) ?? [],
		),
		...(ofNodes ?? []),
		...unchecked("state", "git", drift.failure),
		...unchecked("tasks", "tasks", tasks.failure),
	]);
	const complete = backupsKnown && cephKnown && ofNodes && (drift.data ?? drift.failure) && (tasks.data ?? tasks.failure);
	return (
		<section class="card">
			<h2>{t("needsAttention")}</h2>
			<ul class="to-do">
				{items.map(({ level, text, links }) => (
					<li key={text}>
						<span class={`state ${level}`}>{text}</span>
						<span class="links">
							{links.slice(0, limits.links).map((to) => (
								<a key={to.name} href={to.href}>
									{to.name}
								</a>
							))}
							{links.length > limits.links && <span class="quiet">{t("andMore", links.length - limits.links)}</span>}
						</span>
					</li>
				))}
				{(!complete || items.length === 0) && <li class={complete ? "state good" : "state busy"}>{t(complete ? "allIsWell" : "checking")}</li>}
			</ul>
		</section>
	);
}

/** One item for each text, the grave ones first. */
function merged(items: Item[]): Item[] {
	const byText = new Map<string, Item>();
	for (const one of items)
		byText.set(one.text, { ...one, links: [...new Map([...(byText.get(one.text)?.links ?? []), ...one.links].map((to) => [to.name, to])).values()] });
	return [...byText.values()].sort((a, b) => a.level.localeCompare(b.level));
}

// The list of problems that the nodes keep, each with advice and a button to the place where it is dealt with.

import { Failure } from "../parts/dialog";
import type { Loaded } from "../parts/load";
import { subjectOf } from "../parts/status";
import { wordedResult } from "../parts/task";
import { levelOf, type Problem } from "../problems";
import { link } from "../router";
import { guestName, type Resource } from "../store";
import { t, taskName, valueName, word } from "../texts";

/** How many problems of one kind are shown. */
const limit = 8;

const clusterViews: Record<string, string> = {
	"ceph-health": "ceph",
	"git-drift": "git",
	"guest-without-file": "trash",
	"job-failed": "backupJobs",
	"ha-error": "highAvailability",
	"ha-guest-down": "highAvailability",
	"ha-inactive": "highAvailability",
	"ha-stopped": "highAvailability",
	"ha-unprotected": "highAvailability",
	"no-backup-job": "backupJobs",
	"notification-failed": "notifications",
	"replication-failed": "replication",
	"unsafe-default": "alerts",
};

const nodeViews: Record<string, string> = {
	"agent-failed": "journal",
	"api-blocked": "console",
	"clock-skew": "settings",
	"cluster-fault": "journal",
	"not-checked": "journal",
	"setting-ignored": "console",
	"unclean-boot": "journal",
	"watchdog-failed": "maintenance",
	"bond-degraded": "network",
	"btrfs-degraded": "disks",
	"certificate-expiring": "certificates",
	"certificate-unusable": "certificates",
	"disk-errors": "disks",
	"disk-failing": "disks",
	"disk-worn": "disks",
	"link-down": "network",
	"node-offline": "guests",
	"pool-data-errors": "disks",
	"pool-degraded": "disks",
	"pool-disk-errors": "disks",
	"reboot-required": "maintenance",
	"task-failed": "tasks",
	"thin-metadata-full": "disks",
	"updates-available": "updates",
	"zfs-module-missing": "disks",
};

const guestViews: Record<string, string> = { "backup-overdue": "backups", "guest-crashed": "tasks", "guest-emulated": "options" };

/** The manual pages of the problems whose repair takes more than the web interface. */
const manuals: Record<string, string> = {
	"api-blocked": "pveagent.8",
	"btrfs-degraded": "etcpve-install.7",
	"cluster-fault": "etcpve-troubleshooting.7",
	"file-system-errors": "pct.1",
	"ha-guest-down": "etcpve-troubleshooting.7",
	"node-offline": "etcpve-troubleshooting.7",
	"quorum-lost": "etcpve-troubleshooting.7",
	"setting-ignored": "etcpve-switch.7",
	"unsafe-default": "etcpve-upgrade.7",
};

/** Conditions that only a command on the node repairs. Theirs is folded below the advice. */
const needsShell = /^(pool-|thin-metadata-full|tree-full|zfs-module-missing|file-system-errors)/;

/** The view in which a problem is dealt with, and what its button says. */
function placeOf({ condition = "", node, vmid, storage, object }: Problem, resources: Resource[]): { name: string; href: string } {
	const view = (...route: (string | number)[]) => ({ name: word(String(route.at(-1))), href: link(...route) });
	const ofCluster = condition === "ha-unprotected" && object === "quorum" ? "nodes" : clusterViews[condition];
	if (ofCluster) return view(ofCluster);
	if (object && condition === "quota-exceeded") return { name: object, href: link("pool", object, "summary") };
	if (object && condition.startsWith("file-") && condition !== "file-system-errors") return subjectOf(object, resources);
	if (vmid) return guestViews[condition] ? view("guest", vmid, guestViews[condition]) : { name: guestName(vmid), href: link("guest", vmid, "summary") };
	if (storage && node && condition === "storage-full") return view("storage", node, storage, "content");
	if (storage && condition.startsWith("storage-")) return view("storages");
	if (!node) return view("nodes");
	return nodeViews[condition] ? view("node", node, nodeViews[condition]) : { name: node, href: link("node", node, "summary") };
}

export function ToDo({ resources, problems: { data, failure } }: { resources: Resource[]; problems: Loaded<Problem[]> }) {
	const groups = new Map<string, Problem[]>();
	for (const p of data ?? []) {
		const key = `${p.condition} ${levelOf(p)}`;
		groups.set(key, [...(groups.get(key) ?? []), p]);
	}
	return (
		<section class="card">
			<h2>{t("needsAttention")}</h2>
			<Failure of={failure} />
			<ul class="to-do">
				{[...groups].flatMap(([key, problems]) => [
					...problems.slice(0, limit).map((p) => <Line key={p.id} of={p} resources={resources} />),
					problems.length > limit && (
						<li class="quiet" key={key}>
							{t("andMore", problems.length - limit)}
						</li>
					),
				])}
				{!failure && groups.size === 0 && <li class={data ? "state good" : "state busy"}>{t(data ? "allIsWell" : "checking")}</li>}
			</ul>
		</section>
	);
}

/** The text of a problem. That of failed tasks names the first by its type. */
const textOf = ({ condition, text = "" }: Problem) =>
	condition === "task-failed" ? text.replace(/(?<=: )[\w-]+/, (type) => taskName(type)) : wordedResult(text);

/** A problem as one line, which opens to its whole text, the advice and the way there. */
function Line({ of: p, resources }: { of: Problem; resources: Resource[] }) {
	const { condition = "" } = p;
	const place = placeOf(p, resources);
	const manual = manuals[condition];
	const advice = valueName("advice", condition);
	return (
		<li>
			<details>
				<summary>
					<b class={`state ${levelOf(p)}`}>{valueName("condition", condition)}</b>
					<span>
						{textOf(p)}
						{p.silenced && ` (${t("silenced")})`}
					</span>
				</summary>
				<p>{advice === condition ? p.advice : advice}</p>
				<div class="bar">
					<a class="button" href={place.href}>
						{t("openPlace", place.name)}
					</a>
					{manual && <a href={link("manual", manual)}>{t("manual")}</a>}
				</div>
				{needsShell.test(condition) && (
					<details>
						<summary>{t("onTheCommandLine")}</summary>
						<code>{p.advice}</code>
					</details>
				)}
			</details>
		</li>
	);
}

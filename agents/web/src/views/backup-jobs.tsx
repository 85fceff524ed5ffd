// Backups that are made by themselves, and the guests that none of them has.

import { ask, at, fill, schema } from "../api";
import { moment } from "../numbers";
import { many } from "../parts/bulk";
import { textOf } from "../parts/codec";
import { confirm } from "../parts/dialog";
import { isOn } from "../parts/field";
import type { Typed } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { showText } from "../parts/log";
import { display, Register, type Row } from "../parts/register";
import { may } from "../rights";
import { snapshot } from "../store";
import { labelOf, t } from "../texts";

/** Runs a job now, on each node that has guests of it. */
async function runJob(job: Row) {
	const [rules, covered] = await Promise.all([schema("POST /nodes/{node}/vzdump"), included(job)]);
	const values = Object.fromEntries(
		Object.entries(job)
			.filter(([key]) => rules[key] && key !== "node")
			.map(([key, value]) => [key, Array.isArray(value) ? value : textOf(value)]),
	);
	const ids = new Set(covered.map((g) => Number(g.id)));
	const guests = snapshot().resources?.filter((g) => ids.has(g.vmid ?? 0) && (!job.node || g.node === job.node)) ?? [];
	const on = (node: string) => ({
		...values,
		vmid:
			values.vmid &&
			guests
				.filter((g) => g.node === node)
				.map((g) => g.vmid)
				.join(","),
	});
	const nodes = [...new Set(guests.map((g) => g.node))];
	const title = `${job.id}: ${t("runNow")}`;
	const act = async () =>
		many(
			title,
			nodes.map((node) => ({ name: node, act: () => ask("POST", at`/nodes/${node}/vzdump`, on(node)) })),
		);
	confirm({ title, text: t("sureJob", guests.length), verb: t("runNow"), act });
}

type Included = { id: number; name?: string; children?: { name: string; included: number; reason: string }[] };

const included = async (job: Row) => (await ask<{ children: Included[] }>("GET", fill("/cluster/backup/{id}/included_volumes", job))).children;

async function showIncluded(job: Row) {
	const lines = (await included(job)).flatMap((g) => [
		`${g.id} ${g.name ?? ""}`,
		...(g.children ?? []).map((v) => `  ${v.included ? "✓" : "✗"} ${v.name} (${v.reason})`),
	]);
	showText(`${job.id}: ${t("content")}`, lines.join("\n"));
}

/** The next times of a schedule, while it is typed. */
export function NextRuns({ schedule }: Typed) {
	const { data, failure } = useLoad<{ timestamp: number }[]>(schedule ? "/cluster/jobs/schedule-analyze" : "", { schedule, iterations: 3 }, once);
	return (
		<small>
			{labelOf("next-run")}: {data?.map((one) => moment(one.timestamp)).join(" · ") ?? failure?.errors.schedule ?? "–"}
		</small>
	);
}

export const BackupJobs = () => (
	<>
		<Register
			name="backupJobs"
			at="/cluster/backup"
			file="jobs.cfg"
			id="id"
			needs="Sys.Modify"
			columns={["id", "schedule", "storage", "vmid", "next-run", "comment"]}
			cells={{
				vmid: (job) => (isOn(job.all) ? labelOf("all") : textOf(job.pool ?? job.vmid)),
				"next-run": (job) => (isOn(job.enabled ?? 1) ? display("next-run", job["next-run"]) : t("off")),
			}}
			fields={["schedule", "storage", "vmid", "pool", "all", "enabled", "mode", "comment", "prune-backups"]}
			form={{ content: "backup", labels: { vmid: t("guests") }, rules: { pool: { format: "pve-poolid" } }, extra: (values) => <NextRuns {...values} /> }}
			add={{ begin: { schedule: "21:00", compress: "zstd" } }}
			actions={(job) => [may("VM.Backup") && { name: t("runNow"), act: () => runJob(job) }, { name: t("content"), act: () => showIncluded(job) }]}
		/>
		<Register
			name="notBackedUp"
			at="/cluster/backup-info/not-backed-up"
			id="vmid"
			columns={["vmid", "name", "type"]}
			cells={{ type: (g) => t(g.type === "lxc" ? "container" : "vm") }}
		/>
	</>
);

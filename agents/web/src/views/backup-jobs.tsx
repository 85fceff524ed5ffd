// Backups that are made by themselves, and the guests that none of them has.

import { useLayoutEffect } from "preact/hooks";
import { ask, at, fill, schema } from "../api";
import { many } from "../parts/bulk";
import { choice, listOf, named, storagesFor } from "../parts/choices";
import { textOf } from "../parts/codec";
import { Radios } from "../parts/controls";
import { confirm } from "../parts/dialog";
import { isOn } from "../parts/field";
import { type Editor, type Form, openForm, Part, Setting, Settings, type Typed, usePlaced } from "../parts/form";
import { jobCells, jobName } from "../parts/job";
import { useLoad } from "../parts/load";
import { showText } from "../parts/log";
import { Register, type Row } from "../parts/register";
import { Retention } from "../parts/retention";
import { NextRuns } from "../parts/schedule";
import { useStatus } from "../parts/status";
import { may } from "../rights";
import { onlineNodes, snapshot } from "../store";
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
	const title = `${jobName(job)}: ${t("runNow")}`;
	const act = async () =>
		many(
			title,
			nodes.map((node) => ({ name: node, act: () => ask("POST", at`/nodes/${node}/vzdump`, on(node)) })),
		);
	confirm({ title, text: t("sureJob", guests.length), verb: t("runNow"), mild: true, act });
}

type Included = { id: number; name?: string; children?: { name: string; included: number; reason: string }[] };

const included = async (job: Row) => (await ask<{ children: Included[] }>("GET", fill("/cluster/backup/{id}/included_volumes", job))).children;

async function showIncluded(job: Row) {
	const lines = (await included(job)).flatMap((g) => [
		`${g.id} ${g.name ?? ""}`,
		...(g.children ?? []).map((v) => `  ${v.included ? "✓" : "✗"} ${v.name} (${v.reason})`),
	]);
	showText(`${jobName(job)}: ${t("content")}`, lines.join("\n"));
}

/** How a job selects its guests. As on the nodes, a pool counts more than a list, and a list more than all. */
const selectionOf = (job: Row) => (job.pool ? "pool" : job.vmid ? "these" : !isOn(job.all ?? Number(!!job.exclude)) ? "these" : job.exclude ? "except" : "all");

/** The selection of a job, with the number of guests that the cluster finds for it. */
function Covered({ job }: { job: Row }) {
	const { data } = useLoad<{ children: Included[] }>(fill("/cluster/backup/{id}/included_volumes", job));
	const list = (key: string) => listOf(textOf(job[key])).join(", ");
	const text = { pool: `${t("pool")} ${job.pool}`, these: list("vmid"), except: t("allExcept", list("exclude")), all: labelOf("all") }[selectionOf(job)];
	return (
		<>
			{text} {!!job.node && t("onNode", textOf(job.node))} {data && <small>{t("inTotal", data.children.length)}</small>}
		</>
	);
}

function JobFields({ values, before, set }: Editor) {
	const selection = values.selection ?? selectionOf(values);
	const select = (now: string) => set({ selection: now, all: now === "all" || now === "except" ? "1" : "", pool: "", vmid: "", exclude: "" });
	const storages = storagesFor(snapshot().resources ?? [], { node: values.node, content: "backup" });
	usePlaced("all", "pool", "vmid", "exclude", "dow", "starttime");
	useLayoutEffect(() => void (!before.id && set({ storage: storages[0]?.value ?? "" })), []);
	return (
		<>
			<Part>
				<Setting name="comment" label={t("name")} />
				<Setting name="storage" help={storages.length === 0 ? t("noBackupStorage") : ""} required={!values.dumpdir} choices={storages} />
				<div class="field">
					<Setting name="schedule" required help="" />
					<NextRuns {...values} />
				</div>
				<Setting name="enabled" help="" />
			</Part>
			<Part title="guests">
				<Setting
					name="selection"
					label={t("selection")}
					rule={{}}
					control={Radios}
					choices={named("selection", "all except pool these")}
					value={selection}
					set={select}
					long
				/>
				{selection === "pool" && <Setting name="pool" help={t("poolJobHelp")} rule={{ format: "pve-poolid" }} required />}
				{selection === "these" && <Setting name="vmid" label={t("guests")} />}
				{selection === "except" && <Setting name="exclude" help="" />}
				{(onlineNodes().length > 1 || values.node) && (
					<Setting name="node" label={t("onlyOnNode")} choices={[{ value: "", text: t("all") }, ...onlineNodes().map((n) => choice(n))]} />
				)}
			</Part>
			<Retention help={t("retentionOfJob")} />
			<Part title="options">
				<Setting name="mode" help="" />
				<Setting name="compress" help="" />
				<Settings names="notes-template repeat-missed" />
			</Part>
		</>
	);
}

const checkJob = (job: Typed) => ({ vmid: (job.selection ?? selectionOf(job)) === "these" && !job.vmid && t("chooseGuests") });

const jobForm = (): Partial<Form> => ({
	content: "backup",
	labels: { comment: t("name"), vmid: t("guests"), result: labelOf("last_sync") },
	body: (editor) => <JobFields {...editor} />,
	check: checkJob,
});

/** Without a retention, a job would fill its storage. */
const newJob = { begin: { schedule: "21:00", compress: "zstd", all: "1", "notes-template": "{{guestname}}", "prune-backups": "keep-daily=7,keep-weekly=4" } };

export const addJob = () => openForm({ title: t("addBackupJob"), method: "POST /cluster/backup", verb: t("add"), ...jobForm(), ...newJob });

export function BackupJobs() {
	const facts = useStatus("jobs.cfg", 10)?.facts;
	return (
		<>
			<Register
				name="backupJobs"
				noun="backupJob"
				removal="sureRemoveJob"
				describe={jobName}
				at="/cluster/backup"
				file="jobs.cfg"
				id="id"
				needs="Sys.Modify"
				columns={["comment", "vmid", "result", "schedule", "storage", "next-run"]}
				cells={{ ...jobCells(facts), vmid: (job) => <Covered job={job} /> }}
				form={jobForm()}
				add={newJob}
				actions={(job) => [may("VM.Backup") && { name: t("runNow"), act: () => runJob(job) }, { name: t("content"), act: () => showIncluded(job) }]}
			/>
			<Register
				name="notBackedUp"
				none="allCovered"
				at="/cluster/backup-info/not-backed-up"
				id="vmid"
				columns={["vmid", "name", "type"]}
				cells={{ type: (g) => t(g.type === "lxc" ? "container" : "vm") }}
			/>
		</>
	);
}

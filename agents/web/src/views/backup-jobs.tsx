// Backups that are made by themselves, and the guests that none of them has.

import { useLayoutEffect, useRef } from "preact/hooks";
import { ask, fill, type Result } from "../api";
import { choice, listOf, named, storagesFor } from "../parts/choices";
import { textOf } from "../parts/codec";
import { Radios } from "../parts/controls";
import { isOn } from "../parts/field";
import { type Editor, type Form, openForm, Part, Setting, Settings, type Typed, usePlaced } from "../parts/form";
import { jobCells, jobName, obstacleOf } from "../parts/job";
import { once, useLoad } from "../parts/load";
import { showText } from "../parts/log";
import { Register, type Row } from "../parts/register";
import { Retention } from "../parts/retention";
import { NextRuns } from "../parts/schedule";
import { useStatus } from "../parts/status";
import { sure } from "../parts/task";
import { may } from "../rights";
import { guestOf, namesOf, onlineNodes, snapshot } from "../store";
import { labelOf, t } from "../texts";

/** Has the nodes run a job now. Its last run then shows how that goes. */
async function runJob(job: Row) {
	const guests = (await included(job)).filter((g) => !job.node || guestOf(g.id)?.node === job.node);
	const text = `${t("sureJob", guests.length)} ${isOn(job.remove ?? 1) ? t("jobPrunes") : ""}`;
	const skipped = guests.flatMap((g) => guestOf(g.id) ?? []).filter((g) => g.unreachable);
	const consequences = skipped.length > 0 && <p class="alert warn">{t("jobSkips", namesOf(skipped))}</p>;
	sure({ to: jobName(job), name: t("runNow"), text, consequences, mild: true, call: ["POST", fill("/etcpve/backup-jobs/{id}/run", job)] });
}

type Included = { id: number; name?: string; children?: { name: string; included: number; reason: string }[] };

const included = async (job: Row) => (await ask<{ children: Included[] }>("GET", coveragePath(job))).children;

async function showIncluded(job: Row) {
	const lines = (await included(job)).flatMap((g) => [
		`${g.id} ${g.name ?? ""}`,
		...(g.children ?? []).map((v) => `  ${v.included ? "✓" : "✗"} ${v.name} (${v.reason})`),
	]);
	showText(`${jobName(job)}: ${t("content")}`, lines.join("\n"));
}

type Coverage = Result<"/cluster/backup/*/included_volumes">;

/** The choices of the form, by the key that the node says selects a job's guests. */
const selections: Record<string, string> = { pool: "pool", vmid: "these", exclude: "except", all: "all", "": "these" };

const coveragePath = (job: Row) => fill("/cluster/backup/{id}/included_volumes", job);

/** The selection of a job, with the number of guests that the cluster finds for it. */
function Covered({ job }: { job: Row }) {
	const { data, failure } = useLoad<Coverage>(coveragePath(job));
	const list = (key: string) => listOf(textOf(job[key])).join(", ");
	const texts: Typed = { pool: `${t("pool")} ${job.pool}`, vmid: list("vmid"), exclude: t("allExcept", list("exclude")), all: labelOf("all") };
	if (!data) return failure ? <span class="state bad">{failure.message}</span> : null;
	return (
		<>
			{texts[data.selection ?? ""]} {!!job.node && t("onNode", textOf(job.node))} <small class="total">{t("inTotal", data.children?.length ?? 0)}</small>
		</>
	);
}

function JobFields({ values, before, set }: Editor) {
	const saved = useLoad<Coverage>(before.id ? coveragePath(before) : "", {}, once).data;
	const selection = values.selection ?? (saved && selections[saved.selection ?? ""]) ?? "";
	// The other choices keep what was entered for them, for a return.
	const entered = useRef<Typed>({}).current;
	const select = (now: string) => {
		for (const key of ["pool", "vmid", "exclude"]) if (selections[key] === selection) entered[key] = values[key] ?? "";
		const restored = (key: string) => (selections[key] === now ? (entered[key] ?? "") : "");
		set({ selection: now, all: now === "all" || now === "except" ? "1" : "", pool: restored("pool"), vmid: restored("vmid"), exclude: restored("exclude") });
	};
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

const checkJob = (job: Typed) => ({ vmid: !job.vmid && !job.pool && !job.exclude && !isOn(job.all) && t("chooseGuests") });

const jobForm = (): Partial<Form> => ({
	content: "backup",
	labels: { comment: t("name"), vmid: t("guests"), result: labelOf("last_sync") },
	body: (editor) => <JobFields {...editor} />,
	check: checkJob,
});

/** Without a retention, a job would fill its storage. */
const newJob = {
	begin: { schedule: "21:00", compress: "zstd", selection: "all", all: "1", "notes-template": "{{guestname}}", "prune-backups": "keep-daily=7,keep-weekly=4" },
};

export const addJob = () => openForm({ title: t("addBackupJob"), method: "POST /cluster/backup", verb: t("add"), ...jobForm(), ...newJob });

export function BackupJobs() {
	const facts = useStatus("jobs.cfg")?.facts;
	const isOneBlocked = useLoad<Row[]>("/cluster/backup").data?.some((job) => obstacleOf(job, facts));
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
				columns={["comment", "result", "vmid", "schedule", "storage", "next-run"]}
				cells={{ ...jobCells(facts), vmid: (job) => <Covered job={job} /> }}
				form={jobForm()}
				add={newJob}
				actions={(job) => [may("Sys.Modify") && { name: t("runNow"), act: () => runJob(job) }, { name: t("content"), act: () => showIncluded(job) }]}
			/>
			<Register
				name="notBackedUp"
				none={isOneBlocked ? "coveredByBlockedJob" : "allCovered"}
				at="/cluster/backup-info/not-backed-up"
				id="vmid"
				columns={["vmid", "name", "type"]}
				cells={{ type: (g) => t(g.type === "lxc" ? "container" : "vm") }}
			/>
		</>
	);
}

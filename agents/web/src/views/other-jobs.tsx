// The jobs that copy, verify and prune backups, take snapshots, or back up the cluster's configuration.

import { storagesFor } from "../parts/choices";
import { textOf } from "../parts/codec";
import { type Editor, Part, Setting, Settings } from "../parts/form";
import { jobCells, jobName } from "../parts/job";
import { Register, type Row } from "../parts/register";
import { Retention } from "../parts/retention";
import { NextRuns } from "../parts/schedule";
import { useStatus } from "../parts/status";
import { sure } from "../parts/task";
import { isRoot, may } from "../rights";
import { type Resource, snapshot } from "../store";
import { labelOf, type Text, t } from "../texts";
import { hasDatastore, ownsDatastore } from "./datastore";

type JobType = {
	type: string;
	name: Text;
	noun: Text;
	/** The settings that the list shows, and those that only the form has. */
	columns: string[];
	more?: string;
	/** The storages that it can work on. */
	takes?: (storage: Resource) => boolean;
	retention?: "prune-backups" | "prune-snapshots";
	begin: Record<string, string>;
	/** Only root changes and runs it. */
	isForRoot?: boolean;
};

const types: JobType[] = [
	{
		type: "cluster-backup",
		name: "clusterBackupJobs",
		noun: "clusterBackupJob",
		columns: ["storage"],
		takes: hasDatastore,
		retention: "prune-backups",
		begin: { schedule: "01:30", "prune-backups": "keep-daily=30" },
		isForRoot: true,
	},
	{ type: "pull", name: "pullJobs", noun: "pullJob", columns: ["from", "storage"], more: "vmid bwlimit", takes: hasDatastore, begin: { schedule: "05:00" } },
	{
		type: "verify",
		name: "verifyJobs",
		noun: "verifyJob",
		columns: ["storage"],
		more: "outdated-after",
		takes: ownsDatastore,
		begin: { schedule: "sat 9:00", "outdated-after": "30" },
	},
	{ type: "prune", name: "pruneJobs", noun: "pruneJob", columns: ["storage"], takes: () => true, retention: "prune-backups", begin: { schedule: "07:00" } },
	{
		type: "snapshot",
		name: "snapshotJobs",
		noun: "snapshotJob",
		columns: ["vmid"],
		retention: "prune-snapshots",
		begin: { schedule: "daily", "prune-snapshots": "keep-daily=7" },
	},
	{ type: "update", name: "updateJobs", noun: "updateJob", columns: ["vmid"], more: "check", begin: { schedule: "sun 4:00" } },
];

function JobFields({ of: job, editor: { values, before } }: { of: JobType; editor: Editor }) {
	const storages = storagesFor(snapshot().resources?.filter((r) => job.takes?.(r)) ?? [], { content: "backup" });
	const column = (name: string) =>
		name === "vmid" ? (
			<Setting key={name} name={name} label={t("guests")} />
		) : (
			<Setting key={name} name={name} required choices={storages} {...(storages.length === 0 && { help: t("noDatastore") })} />
		);
	return (
		<>
			<Part>
				{!before.id && <Setting name="id" help="" />}
				<Setting name="comment" help="" />
				{job.columns.map(column)}
				<div class="field">
					<Setting name="schedule" required help="" />
					<NextRuns {...values} />
				</div>
				{job.more && <Settings names={job.more} />}
				<Setting name="enabled" help="" />
			</Part>
			{job.retention && <Retention name={job.retention} help={t(job.type === "snapshot" ? "retentionOfSnapshots" : "retentionOfJob")} />}
		</>
	);
}

const runJob = (job: Row) =>
	sure({ to: jobName(job), name: t("runNow"), text: t("sureRunJob"), mild: true, call: ["POST", "/etcpve/jobs/run", { id: textOf(job.id) }] });

const mayChange = (job: JobType) => (job.isForRoot ? isRoot() : may("Sys.Modify"));

export function OtherJobs() {
	const facts = useStatus("jobs.cfg", 10)?.facts;
	const register = (job: JobType) => (
		<Register
			key={job.type}
			name={job.name}
			noun={job.noun}
			removal="sureRemoveOtherJob"
			describe={jobName}
			at={`/etcpve/jobs/${job.type}`}
			file="jobs.cfg"
			id="id"
			columns={["comment", "result", ...job.columns, "schedule", "next-run"]}
			cells={jobCells(facts)}
			none={mayChange(job) || !job.isForRoot ? undefined : "clusterBackupIsForRoot"}
			form={{
				labels: { comment: t("name"), vmid: t("guests"), result: labelOf("last_sync") },
				body: mayChange(job) ? (editor) => <JobFields of={job} editor={editor} /> : undefined,
			}}
			add={{ begin: job.begin }}
			actions={(row) => [mayChange(job) && { name: t("runNow"), act: () => runJob(row) }]}
		/>
	);
	return <>{types.map(register)}</>;
}

// The columns that all lists of scheduled jobs share.

import { at } from "../api";
import { ago, span } from "../numbers";
import { t, taskName } from "../texts";
import { textOf } from "./codec";
import { isOn } from "./field";
import { once, useLoad } from "./load";
import { display, type Row } from "./register";
import type { Fact } from "./status";
import { good, type Status, showLog, wordedResult } from "./task";

export const jobName = (job: Row) => textOf(job.comment ?? job.id);

const colourOf = (result: string) => (result === "running" ? "busy" : result === "OK" ? "good" : good(result) || result === "unknown" ? "warn" : "bad");

/** The last run of a job on one node, which is named if there are several. */
function Run({ upid, result, isNamed }: { upid: string; result: string; isNamed: boolean }) {
	const [, node = "", , , begin = "", type = ""] = upid.split(":");
	const time = Number.parseInt(begin, 16);
	const end = useLoad<Status[]>(result === "running" ? "" : at`/nodes/${node}/tasks`, { typefilter: type, since: time, until: time }, once).data?.find(
		(s) => s.upid === upid,
	)?.endtime;
	const text = { busy: t("isRunning"), bad: t("failed") }[colourOf(result) as string] ?? ago(time);
	return (
		<div>
			<button type="button" class="plain" title={wordedResult(result)} onClick={() => showLog(node, upid, `${taskName(type)}: ${node}`)}>
				<span class={`state ${colourOf(result)}`}>
					{isNamed ? `${node}: ${text}` : text} {end && <small>({span(Math.max(1, end - time))})</small>}
				</span>
			</button>
		</div>
	);
}

/** Why a job cannot run on some node, if that is so. */
export const obstacleOf = (job: Row, facts: Fact[] = []) => facts.find((f) => f.key.startsWith(`cannot run ${job.id} on `))?.value;

/** The last run of a job on each node, with the reasons of those that failed. A run that skipped everything has no task. */
function LastRun({ job, facts = [] }: { job: Row; facts?: Fact[] }) {
	const runs = facts
		.filter((f) => f.key.startsWith(`result ${job.id} on `))
		.map((f) => ({ key: f.key, result: f.value, upid: facts.find((r) => r.key === f.key.replace("result", "last"))?.value ?? "" }));
	const obstacle = obstacleOf(job, facts);
	if (obstacle) return <span class="state bad">{obstacle}</span>;
	if (runs.length === 0) return "–";
	return (
		<>
			{runs.map(({ key, ...run }) => (
				<div key={key}>
					{run.upid ? <Run {...run} isNamed={runs.length > 1} /> : <span class="state bad">{t("failed")}</span>}
					{run.result.startsWith("failed") && <small> {wordedResult(run.result.replace(/^failed: /, ""))}</small>}
				</div>
			))}
		</>
	);
}

/** The facts are those of the status of jobs.cfg. */
export const jobCells = (facts?: Fact[]) => ({
	// Commands and matchers name a job by its ID.
	comment: (job: Row) => (
		<>
			<b>{jobName(job)}</b> {!!job.comment && <small>{textOf(job.id)}</small>}
		</>
	),
	result: (job: Row) => <LastRun job={job} facts={facts} />,
	schedule: (job: Row) => (isOn(job.enabled ?? 1) ? textOf(job.schedule) : t("off")),
	"next-run": (job: Row) => isOn(job.enabled ?? 1) && display("next-run", job["next-run"]),
});

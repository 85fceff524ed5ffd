// Replication: its jobs with their last runs, and the age of each copy.

import { ask, at } from "../api";
import { ago, span } from "../numbers";
import { choice } from "../parts/choices";
import { textOf } from "../parts/codec";
import { showPanel } from "../parts/dialog";
import { isOn } from "../parts/field";
import { type Editor, Part, Setting, Settings } from "../parts/form";
import { useLoad, useResult } from "../parts/load";
import { LogView } from "../parts/log";
import { Register, type Row } from "../parts/register";
import { NextRuns } from "../parts/schedule";
import { run } from "../parts/task";
import { may } from "../rights";
import { isGuest, nameOf, onlineNodes, type Resource, snapshot, useStore } from "../store";
import { labelOf, t, valueName } from "../texts";

const guestOf = (vmid: unknown) => snapshot().resources?.find((r) => r.vmid === Number.parseInt(textOf(vmid), 10));

function guestName(vmid: unknown): string {
	const g = guestOf(vmid);
	return g ? nameOf(g) : textOf(vmid);
}

function JobFields({ values, before, set, vmid }: Editor & { vmid?: number }) {
	const jobs = useLoad<Row[]>(before.id ? "" : "/cluster/replication").data;
	const guests = snapshot().resources?.filter((r) => isGuest(r) && !r.template) ?? [];
	const nodes = snapshot().resources?.filter((r) => r.type === "node" && r.node !== guestOf(values.id ?? vmid)?.node) ?? [];
	const freeID = (guest: unknown) =>
		`${guest}-${Math.max(-1, ...(jobs ?? []).filter((j) => String(j.guest) === String(guest)).map((j) => Number(j.jobnum))) + 1}`;
	return (
		<Part>
			{!before.id && !vmid && (
				<Setting
					name="guest"
					rule={{}}
					required
					choices={guests.map((g) => ({ value: String(g.vmid), text: nameOf(g) }))}
					set={(guest) => set({ guest, id: freeID(guest), target: "" })}
				/>
			)}
			<Setting name="target" help="" choices={nodes.map((n) => choice(n.node))} set={(target) => set({ target, id: values.id ?? freeID(vmid) })} />
			<div class="field">
				<Setting name="schedule" />
				<NextRuns {...values} />
			</div>
			<Settings names="target-storage max-age rate comment disable" />
		</Part>
	);
}

function LastRun({ state: s }: { state?: Row }) {
	if (!s) return <span class="state warn">{t("unknown")}</span>;
	if (s.error) return <span class="state bad">{textOf(s.error)}</span>;
	if (s.pid) return <span class="state busy">{t("isRunning")}</span>;
	return s.last_sync ? <span class="state good">{`${ago(Number(s.last_sync))} (${span(Math.max(1, Number(s.duration ?? 0)))})`}</span> : t("never");
}

/** All jobs, those of a guest, or those from and to a node. */
export function Replication({ of }: { of?: Resource }) {
	const vmid = of?.vmid;
	const turn = useStore((s) => s.answered);
	const read = (node: string) => ask<Row[]>("GET", at`/nodes/${node}/replication`, { guest: vmid }).catch(() => []); // its jobs show as unknown
	const states = useResult(async () => (await Promise.all((vmid && of ? [of.node] : onlineNodes()).map(read))).flat(), turn).data;
	const stateOf = (job: Row) => states?.find((s) => s.id === job.id);
	const fits = (guest: unknown, node: unknown) => !of || (vmid ? Number(guest) === vmid : node === of.node || guestOf(guest)?.node === of.node);
	const describe = (job: Row) => `${guestName(job.guest)} → ${job.target}`;
	const path = (job: Row) => at`/nodes/${guestOf(job.guest)?.node ?? "localhost"}/replication/${textOf(job.id)}`;
	return (
		<>
			<Register
				name="replication"
				noun="replicationJob"
				removal="sureRemoveReplication"
				describe={describe}
				at="/cluster/replication"
				file="replication.cfg"
				id="id"
				needs="VM.Replicate"
				rows={(jobs: Row[]) => jobs.filter((job) => fits(job.guest, job.target))}
				columns={["id", "last_sync", "schedule", "next_sync", "comment"]}
				cells={{
					id: (job) => <b>{describe(job)}</b>,
					last_sync: (job) => states && <LastRun state={stateOf(job)} />,
					schedule: (job) => (job.remove_job ? t("beingRemoved") : isOn(job.disable) ? t("off") : textOf(job.schedule ?? "*/15")),
					next_sync: (job) => !!stateOf(job)?.next_sync && !isOn(job.disable) && ago(Math.max(Number(stateOf(job)?.next_sync), Date.now() / 1000)),
				}}
				form={{ body: (editor) => <JobFields {...editor} vmid={vmid} />, brief: true, wide: true, labels: { id: t("guest") } }}
				add={{ fixed: { type: "local" }, begin: { schedule: "*/15" } }}
				actions={(job) => [
					may("VM.Replicate") && { name: t("runNow"), act: () => run(describe(job), "POST", `${path(job)}/schedule_now`) },
					{ name: t("log"), act: () => showPanel(describe(job), <LogView path={`${path(job)}/log`} query={{ limit: 5000 }} />) },
				]}
			/>
			<Register
				name="copies"
				at="/etcpve/replicas"
				seconds={10}
				id="id"
				rows={(all: Row[]) => all.filter((c) => fits(c.guest, c.node)).map((c) => ({ ...c, id: `${c.guest} ${c.node}` }))}
				columns={["guest", "age", "state", "ha", "notes"]}
				cells={{
					guest: (c) => <b>{`${guestName(c.guest)} ${t("onNode", textOf(c.node))}`}</b>,
					age: (c) => (c.age === undefined ? valueName("copy", textOf(c.state)) : span(Math.max(1, Number(c.age)))),
					state: (c) => <span class={`state ${/^(live|complete)$/.test(textOf(c.state)) ? "good" : "warn"}`}>{valueName("copy", textOf(c.state))}</span>,
					ha: (c) => c.ha !== undefined && t(c.ha ? "yes" : "no"),
					notes: (c) => [c.takeover, c.omitted, c.kept].filter(Boolean).join("; "),
				}}
				form={{ labels: { ha: t("usableByHA"), age: labelOf("age") } }}
			/>
		</>
	);
}

// Replication: its jobs with their last runs, and the age of each copy.

import { useRef } from "preact/hooks";
import { ask, at, fill, type Result } from "../api";
import { ago, span } from "../numbers";
import { choice, guestChoices, named, storagesFor } from "../parts/choices";
import { textOf } from "../parts/codec";
import { Radios } from "../parts/controls";
import { Obstacle, showPanel } from "../parts/dialog";
import { isOn } from "../parts/field";
import { type Editor, openForm, Part, Setting, Settings, type Typed } from "../parts/form";
import { once, useLoad, useResult } from "../parts/load";
import { LogView } from "../parts/log";
import { Register, type Row } from "../parts/register";
import { NextRuns } from "../parts/schedule";
import { Sections } from "../parts/sections";
import { run } from "../parts/task";
import { may } from "../rights";
import { guestName, guestOf, onlineNodes, type Resource, snapshot, useStore } from "../store";
import { labelOf, t, valueName } from "../texts";
import { activateCopy } from "./recovery";
import { RemoteReplication } from "./remote-replication";

type Verdict = Result<"/etcpve/replication-check">;

/** What the node says of a job. Its choices stay while it is asked again. */
function useVerdict(id: string | undefined, values: Typed): Verdict {
	const settings = { id, target: values.target || undefined, "target-storage": values["target-storage"] || undefined };
	const { data } = useLoad<Verdict>(id ? "/etcpve/replication-check" : "", settings, once);
	const last = useRef<Verdict>({});
	last.current = data ?? last.current;
	return { ...last.current, obstacle: data?.obstacle };
}

function JobFields({ values, before, set, vmid }: Editor & { vmid?: number }) {
	const jobs = useLoad<Row[]>(before.id ? "" : "/cluster/replication").data;
	const guest = guestOf(values.id ?? vmid);
	const isSync = values.mode === "sync";
	const resources = snapshot().resources ?? [];
	const nodes = resources.filter((r) => r.type === "node" && r.node !== guest?.node);
	const freeID = (guest: unknown) =>
		`${guest}-${Math.max(-1, ...(jobs ?? []).filter((j) => String(j.guest) === String(guest)).map((j) => Number(j.jobnum))) + 1}`;
	const { modes = [], storages = [], obstacle } = useVerdict(guest && (values.id ?? freeID(vmid)), values);
	return (
		<Part>
			{!before.id && !vmid && (
				<Setting name="guest" rule={{}} required choices={guestChoices()} set={(guest) => set({ guest, id: freeID(guest), target: "" })} />
			)}
			<Setting name="target" help="" choices={nodes.map((n) => choice(n.node))} set={(target) => set({ target, id: values.id ?? freeID(vmid) })} />
			{obstacle && !before.id && <Obstacle>{t("jobWouldFail", obstacle)}</Obstacle>}
			{(isSync || modes.includes("sync")) && (
				<Setting
					name="mode"
					control={Radios}
					choices={named("mode", "async sync")}
					set={(mode) => set(mode === "sync" ? { mode, keep: "" } : { mode })}
					help={t(isSync ? "syncHelp" : "asyncHelp")}
					long
				/>
			)}
			<div class="field">
				<Setting name="schedule" help="" />
				<NextRuns {...values} />
			</div>
			{!isSync && <Setting name="keep" label={t("olderStates")} />}
			<Setting name="target-storage" choices={storagesFor(resources, { node: values.target }).filter((s) => storages.includes(s.value))} />
			<Settings names="max-age verify-days skip-freeze-fs rate comment disable" />
		</Part>
	);
}

function LastRun({ state: s }: { state?: Row }) {
	if (!s) return <span class="state warn">{t("unknown")}</span>;
	if (s.error) return <span class="state bad">{textOf(s.error)}</span>;
	if (s.in_sync) return <span class="state good">{t("inSync")}</span>;
	if (s.pid) return <span class="state busy">{t("isRunning")}</span>;
	if (!s.last_sync) return t("never");
	if (s.in_sync === 0 && guestOf(s.guest)?.status === "running") return <span class="state warn">{t("notInSync", ago(Number(s.last_sync)))}</span>;
	return <span class="state good">{`${ago(Number(s.last_sync))} (${span(Math.max(1, Number(s.duration ?? 0)))})`}</span>;
}

const restoreState = async (copy: Row, state: Row) =>
	openForm({
		title: `${guestName(copy.guest)}: ${t("restoreAsNew")}`,
		method: "POST /etcpve/nodes/{node}/replication/{vmid}/restore",
		of: { node: textOf(copy.node), vmid: textOf(copy.guest) },
		fixed: { state: textOf(state.state) },
		fields: ["newid"],
		labels: { force: t("useDamagedCopy") },
		begin: { newid: String(await ask("GET", "/cluster/nextid")) },
		verb: t("restore"),
	});

/** The states that one copy keeps. */
const States = ({ copy }: { copy: Row }) => (
	<Register
		name="keptStates"
		at={at`/etcpve/replicas/${textOf(copy.guest)}`}
		id="state"
		rows={(all: Row[]) => all.filter((s) => s.node === copy.node)}
		columns={["time", "state", "disks"]}
		cells={{ state: (s) => (s.damaged ? <span class="state warn">{t("mayBeDamaged", textOf(s.state))}</span> : textOf(s.state)) }}
		form={{ labels: { state: t("name") } }}
		actions={(s) => [may("VM.Clone") && { name: t("restoreAsNew"), act: () => restoreState(copy, s) }]}
	/>
);

/** All jobs within the cluster, those of a guest, or those from and to a node. */
export function LocalReplication({ of }: { of?: Resource }) {
	const vmid = of?.vmid;
	const turn = useStore((s) => s.answered);
	const read = (node: string) => ask<Row[]>("GET", at`/nodes/${node}/replication`, { guest: vmid }).catch(() => []); // its jobs show as unknown
	const states = useResult(async () => (await Promise.all((vmid && of ? [of.node] : onlineNodes()).map(read))).flat(), turn).data;
	const stateOf = (job: Row) => states?.find((s) => s.id === job.id);
	const fits = (guest: unknown, node: unknown) => !of || (vmid ? Number(guest) === vmid : node === of.node || guestOf(guest)?.node === of.node);
	const describe = (job: Row) => `${guestName(job.guest)} → ${job.target}`;
	const copyName = (c: Row) => `${guestName(c.guest)} ${t("onNode", textOf(c.node))}`;
	const path = (job: Row) => fill("/nodes/{node}/replication/{id}", { node: guestOf(job.guest)?.node ?? "localhost", id: job.id });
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
					guest: (c) => <b>{copyName(c)}</b>,
					age: (c) => (c.in_sync ? t("inSync") : c.age === undefined ? valueName("copy", textOf(c.state)) : span(Math.max(1, Number(c.age)))),
					state: (c) => <span class={`state ${/^(live|complete)$/.test(textOf(c.state)) ? "good" : "warn"}`}>{valueName("copy", textOf(c.state))}</span>,
					ha: (c) => c.ha !== undefined && t(c.ha ? "yes" : "no"),
					notes: (c) => [c.fault, c.takeover, c.omitted, c.stranded, c.kept && t("keptVolumes", textOf(c.kept))].filter(Boolean).join("; "),
				}}
				form={{ labels: { ha: t("usableByHA"), age: labelOf("age") } }}
				actions={(c) => [
					c.age !== undefined && { name: t("keptStates"), act: () => showPanel(copyName(c), <States copy={c} />) },
					c.age !== undefined && c.state !== "live" && may("VM.Migrate") && { name: t("activateCopy"), act: () => activateCopy(c) },
				]}
			/>
		</>
	);
}

export const GuestReplication = ({ of }: { of: Resource }) => (
	<>
		<LocalReplication of={of} />
		<RemoteReplication vmid={of.vmid} />
	</>
);

export const Replication = () => <Sections at="replication" of={{ withinCluster: LocalReplication, otherClusters: RemoteReplication }} />;

// High availability: whether it is armed, its guests with the reasons for their places, and its rules.

import { ask, at } from "../api";
import { ago } from "../numbers";
import type { Offers } from "../parts/actions";
import { type ControlProps, listOf, named } from "../parts/choices";
import { textOf } from "../parts/codec";
import { GuestPicker, groupOf, Radios } from "../parts/controls";
import { Failure, showPanel } from "../parts/dialog";
import { Facts } from "../parts/facts";
import { type Editor, type Form, openForm, Part, Setting, Settings, type Typed } from "../parts/form";
import { useLoad } from "../parts/load";
import { RecoveryObstacles } from "../parts/obstacles";
import { useQuorum } from "../parts/quorum";
import { Register, type Row, Section } from "../parts/register";
import { haState, State } from "../parts/state";
import { Complaints, usePlacement, useStatus } from "../parts/status";
import { type Column, Table } from "../parts/table";
import { sure } from "../parts/task";
import { useUnprotected } from "../problems";
import { may } from "../rights";
import { link } from "../router";
import { isGuest, isUp, nameOf, type Resource, serviceID, snapshot, useStore } from "../store";
import { type Text, t, valueName } from "../texts";
import { Failovers } from "./failovers";
import { FailurePlan } from "./failure-plan";

const guestOf = (sid: unknown) => snapshot().resources?.find((r) => isGuest(r) && serviceID(r) === sid);

function guestName(sid: unknown): string {
	const g = guestOf(sid);
	return g ? nameOf(g) : textOf(sid);
}

/** Managing a guest does not start or stop it, unless the user says so. */
const presentState = (sid: string) => (guestOf(sid)?.status === "stopped" ? "stopped" : "");

/** What a requested state does to a guest now. */
function PowerChange({ of: g, state }: { of: Resource; state: string }) {
	if (isUp(g) && /^(stopped|disabled)$/.test(state)) return <p class="alert warn">{t("haStops", nameOf(g))}</p>;
	return g.status === "stopped" && state === "started" ? <p class="alert warn">{t("haStarts", nameOf(g))}</p> : null;
}

const resourceForm: Partial<Form> = {
	body: ({ before, values, set }) => (
		<Part>
			{!before.sid && !values.guest && (
				<Setting
					name="sid"
					help=""
					set={(sid) => set({ sid, state: presentState(sid) })}
					choices={snapshot()
						.resources?.filter((g) => isGuest(g) && !g.hastate && !g.template)
						.map((g) => ({ value: serviceID(g), text: nameOf(g) }))}
				/>
			)}
			<Setting name="state" label={t("requestedState")} help="" choices={named("ha.state", "started stopped disabled ignored")} />
			<Settings names="max_restart max_relocate comment failback" />
		</Part>
	),
	extra: ({ sid, guest, state }) => {
		const g = guestOf(sid ?? guest);
		return (
			g && (
				<>
					<PowerChange of={g} state={state || "started"} />
					<RecoveryObstacles of={g} />
				</>
			)
		);
	},
	brief: true,
	wide: true,
};

/** Puts a guest under high availability, or changes what is asked of it. */
export async function editResource(sid: string, managed: boolean) {
	const title = `${guestName(sid)}: ${t("highAvailability")}`;
	const reread = () => ask<Row>("GET", at`/cluster/ha/resources/${sid}`);
	if (managed) return openForm({ ...resourceForm, title, method: "PUT /cluster/ha/resources/{sid}", of: { sid }, values: await reread(), reread });
	return openForm({
		...resourceForm,
		title,
		method: "POST /cluster/ha/resources",
		fixed: { sid },
		begin: { guest: sid, state: presentState(sid) },
		verb: t("add"),
	});
}

/** Nodes to tick, each with a priority: "n1:2,n2". */
function NodePriorities({ common, value, set }: ControlProps) {
	const chosen = new Map(listOf(value).map((entry) => entry.split(":") as [string, string]));
	const nodes = new Set([...(snapshot().resources ?? []).filter((r) => r.type === "node").map((r) => r.node), ...chosen.keys()]);
	const change = (node: string, priority?: string) => {
		if (priority === undefined) chosen.delete(node);
		else chosen.set(node, priority);
		set([...chosen].map((entry) => entry.filter(Boolean).join(":")).join(","));
	};
	const row = (node: string) => (
		<div class="bar" key={node}>
			<label>
				<input type="checkbox" name={`${common.name}:${node}`} checked={chosen.has(node)} onChange={() => change(node, chosen.has(node) ? undefined : "")} />
				{node}
			</label>
			<span class="buttons">
				<input
					type="number"
					name={`${common.name}:${node}:priority`}
					aria-label={`${node}: ${t("priority")}`}
					placeholder={t("priority")}
					min={0}
					max={1000}
					value={chosen.get(node) ?? ""}
					onInput={(e) => change(node, e.currentTarget.value)}
				/>
			</span>
		</div>
	);
	return (
		<div class="ordered" {...groupOf(common)}>
			{[...nodes].map(row)}
		</div>
	);
}

const ManagedGuests = (props: ControlProps) => (
	<GuestPicker {...props} id={serviceID} only={(g) => !!g.hastate || listOf(props.value).includes(serviceID(g))} />
);

/** The name under which the choices of a rule's affinity are translated. */
const affinityOf = (type?: string) => (type === "node-affinity" ? "node-affinity" : "affinity");

const RuleFields = ({ before, values }: Editor) => (
	<Part>
		{!before.rule && <Setting name="rule" help="" />}
		{!before.rule && <Setting name="type" help="" control={Radios} choices={named("ha.type", "node-affinity resource-affinity")} />}
		<Setting name="resources" help={t("haGuestsHelp")} long control={ManagedGuests} />
		<Setting name="nodes" help={t("priorityHelp")} control={NodePriorities} />
		<Setting
			name="affinity"
			help=""
			rule={(values.type ?? before.type) === "node-affinity" ? { default: "positive" } : {}}
			control={Radios}
			choices={named(affinityOf(values.type ?? before.type), "positive negative")}
		/>
		<Settings names="strict comment disable" />
	</Part>
);

function placementOf(rule: Row) {
	const affinity = rule.affinity ? valueName(affinityOf(textOf(rule.type)), textOf(rule.affinity)) : "";
	const nodes = textOf(rule.nodes)
		.replace(/:(\d+)/g, " ($1)")
		.replaceAll(",", ", ");
	return nodes && rule.affinity === "negative" ? `${affinity}: ${nodes}` : nodes || affinity;
}

const arm = () => sure({ to: t("highAvailability"), name: t("arm"), text: t("sureArm"), mild: true, call: ["POST", "/cluster/ha/status/arm-ha"] });
const disarm = () =>
	openForm({
		title: t("disarm"),
		method: "POST /cluster/ha/status/disarm-ha",
		text: t("sureDisarm"),
		fields: ["resource-mode"],
		begin: { "resource-mode": "freeze" },
		verb: t("disarm"),
		bad: true,
	});

/** For each node, what its local resource manager reports, and whether a loss of quorum would reset it. Without a manager, the states are old. */
function Fencing({ parts, isCurrent }: { parts: Typed[]; isCurrent: boolean }) {
	const nodes = useLoad<{ manager_status?: { node_status?: Typed } }>("/cluster/ha/status/manager_status", {}, 5).data?.manager_status?.node_status;
	const reportOf = (lrm: Typed) => /\(([^,)]*)/.exec(lrm.status ?? "")?.[1] ?? "";
	const watchdogOf = (lrm: Typed) => watchdogStates[reportOf(lrm)] ?? "unknown";
	const columns: Column<Typed>[] = [
		{ head: t("node"), cell: (lrm) => <b>{lrm.node}</b>, sort: (lrm) => lrm.node },
		{ head: t("state"), cell: (lrm) => <State of={isCurrent ? haState(nodes?.[lrm.node ?? ""]) : "unknown"} />, sort: (lrm) => nodes?.[lrm.node ?? ""] },
		{ head: t("watchdog"), cell: (lrm) => t(watchdogOf(lrm)) },
		{ head: t("guests"), cell: (lrm) => parts.filter((s) => s.type === "service" && s.node === lrm.node).length, number: true, room: 1 },
		{
			head: t("lastReport"),
			cell: (lrm) => [valueName("lrm", reportOf(lrm)).replaceAll("_", " "), lrm.timestamp && ago(Number(lrm.timestamp))].filter(Boolean).join(", "),
			room: 1,
		},
	];
	const rows = parts.filter((part) => part.type === "lrm");
	return rows.length === 0 ? null : (
		<Section name="fencing">
			<Table label={t("fencing")} rows={rows} columns={columns} id={(lrm) => lrm.node ?? ""} />
			<p class="quiet">{t("fencingHelp")}</p>
		</Section>
	);
}

/** The watchdog of a node by the state of its resource manager. Other states do not tell. */
const watchdogStates: Record<string, Text> = {
	active: "watchdogArmed",
	lost_agent_lock: "watchdogExpiring",
	idle: "watchdogIdle",
	wait_for_agent_lock: "watchdogIdle",
	stopping: "watchdogArmed",
	stopped: "watchdogIdle",
};

/** The manager's reasons for a guest's place, without the state and the node, which have columns of their own. */
const withoutState = (reasons = "") => reasons.replace(/^\w+ on [\w.-]+(; |$)/, "");

export function HA() {
	const reasons = usePlacement();
	const unprotected = useUnprotected() ?? [];
	// The problems can be a minute late, and have only running guests.
	const warnings =
		useStatus("ha/resources.cfg", 10)
			?.facts?.filter((f) => f.key === "warning")
			.map((f) => f.value) ?? [];
	const whyUnprotected = (r: Row) => unprotected.find((p) => p.vmid && p.vmid === guestOf(r.sid)?.vmid)?.text;
	const { data, failure } = useLoad<Typed[]>("/cluster/ha/status/current", {}, 5);
	useStore((s) => s.resources);
	const ofType = (type: string) => data?.filter((part) => part.type === type) ?? [];
	const [disarmed] = ofType("fencing").filter((f) => f["armed-state"]?.startsWith("disarm"));
	const [master] = ofType("master");
	const isSilent = (part?: Typed) => !part?.status?.includes("(active");
	const service = (r: Row) => ofType("service").find((s) => s.sid === r.sid);
	const offers: Offers = [
		{ name: t("failurePlan"), act: () => showPanel(t("failurePlan"), <FailurePlan />) },
		may("Sys.Console") && data && (disarmed ? { name: t("arm"), main: true, act: arm } : { name: t("disarm"), act: disarm }),
	];
	const essential = useQuorum().data?.essential?.find((node) => ofType("service").some((s) => s.node === node));
	const hasQuorum = ofType("quorum").every((part) => Number(part.quorate) === 1);
	const isCurrent = hasQuorum && !isSilent(master);
	// For a minute after its node has failed, the manager still calls a guest started.
	const stateOfService = (r: Row) => {
		const state = haState(service(r)?.state);
		const isDoubtful = guestOf(r.sid)?.unreachable && (!isCurrent || /^(started|stopped)$/.test(state));
		return !hasQuorum || isDoubtful ? "unknown" : state;
	};
	const headlines: [holds: unknown, colour: string, text: Text][] = [
		[disarmed, "warn", "haDisarmed"],
		[ofType("service").length === 0, "", "haIdle"],
		[!hasQuorum, "bad", "haNoQuorum"],
		[isSilent(master), "bad", "haNoManager"],
		[essential, "warn", "noQuorumToRecover"],
		[unprotected.length > 0 || warnings.some((text) => text.startsWith("HA cannot recover")), "warn", "haLeavesSomeOut"],
	];
	const [, colour, text] = headlines.find(([holds]) => holds) ?? [true, "good", "haArmed"];
	return (
		<>
			<Section name="state" offers={offers}>
				<Failure of={failure} />
				{data && (
					<Facts
						of={{
							[t("highAvailability")]: <span class={`state ${colour}`}>{t(text, essential ?? "")}</span>,
							[t("quorum")]: ofType("quorum")[0]?.status,
							[t("haManager")]: master?.node,
						}}
					/>
				)}
				<Complaints of={warnings.map((reason) => ({ reason }))} mild />
			</Section>
			<Fencing parts={data ?? []} isCurrent={isCurrent} />
			<Register
				name="guests"
				noun="haGuest"
				removal="sureUnmanage"
				removed={(r) => ({ kind: "ha-resource", id: textOf(r.sid).slice(3) })}
				describe={(r) => guestName(r.sid)}
				at="/cluster/ha/resources"
				file="ha/resources.cfg"
				id="sid"
				needs="Sys.Console"
				columns={["sid", "status", "node", "state", "why", "comment"]}
				cells={{
					sid: (r) => <a href={link("guest", textOf(r.sid).slice(3))}>{guestName(r.sid)}</a>,
					status: (r) => (
						<>
							<State of={stateOfService(r)} />
							{whyUnprotected(r) && <div class="state bad">{t("notProtected")}</div>}
						</>
					),
					node: (r) => service(r)?.node,
					state: (r) => valueName("ha.state", textOf(r.state ?? "started").replace("enabled", "started")),
					why: (r) => whyUnprotected(r) ?? (stateOfService(r) === "unknown" ? "" : withoutState(reasons[textOf(r.sid)])),
				}}
				form={{ ...resourceForm, labels: { state: t("requestedState"), why: t("whyThere") } }}
			/>
			<Register
				name="rules"
				noun="haRule"
				removal="sureRemoveHARule"
				at="/cluster/ha/rules"
				file="ha/rules.cfg"
				id="rule"
				needs="Sys.Console"
				columns={["rule", "resources", "nodes", "state", "comment"]}
				cells={{
					resources: (r) => listOf(textOf(r.resources)).map(guestName).join(", "),
					nodes: placementOf,
					state: (r) => (
						<span class={`state ${r.errors ? "bad" : r.state === "in use" ? "good" : ""}`}>
							{r.errors ? textOf(r.errors, "; ") : t(r.state === "in use" ? "active" : "off")}
						</span>
					),
				}}
				form={{ body: (editor) => <RuleFields {...editor} />, brief: true, wide: true, labels: { nodes: t("placement") } }}
				add={{ begin: { type: "node-affinity", affinity: "positive" } }}
			/>
			<Failovers />
		</>
	);
}

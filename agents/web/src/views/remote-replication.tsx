// Replication to other clusters: their addresses, the jobs, and each guest's role with the age of its standby.

import { at, fill } from "../api";
import { ago, span } from "../numbers";
import type { Offers } from "../parts/actions";
import { choice, guestChoices, named } from "../parts/choices";
import { textOf } from "../parts/codec";
import { Radios } from "../parts/controls";
import { showPanel } from "../parts/dialog";
import { isOn } from "../parts/field";
import { type Editor, type Form, openForm, Part, Setting, Settings, type Typed } from "../parts/form";
import { useLoad } from "../parts/load";
import { LogView } from "../parts/log";
import { Register, type Row } from "../parts/register";
import { NextRuns } from "../parts/schedule";
import { run, sure } from "../parts/task";
import { may } from "../rights";
import { guestName } from "../store";
import { labelOf, type Text, t, valueName } from "../texts";

const base = "/etcpve/replication";
const manual = "etcpve-remote-replication.7";

const endpointOf = ({ host, port, "token-id": token, secret, fingerprint }: Typed) =>
	Object.entries({ host, port, apitoken: `PVEAPIToken=${token}=${secret}`, fingerprint })
		.flatMap(([key, value]) => (value ? [`${key}=${value.trim()}`] : []))
		.join(",");

/** Adds another cluster, or replaces the connection to one. The API never shows a secret, so it has to be typed again. */
const connect = (old?: Row) =>
	openForm({
		title: old ? `${t("otherCluster")} ${old.name}` : t("addOtherCluster"),
		method: `PUT ${base}/remotes/{name}`,
		of: old && { name: old.name },
		manual,
		text: t("otherClusterHelp"),
		body: ({ errors }) => (
			<Part>
				{!old && <Setting name="name" help="" />}
				<Setting name="host" label={t("address")} rule={{}} required help={t("otherNodeHelp")} error={errors["target-endpoint"]} />
				<Setting name="port" rule={{ type: "integer", minimum: 1, maximum: 65535, default: 8006 }} />
				<Setting name="token-id" label={t("token")} rule={{}} required help={t("tokenIDHelp")} />
				<Setting name="secret" rule={{}} required />
				<Setting name="fingerprint" rule={{}} help={t("otherFingerprintHelp")} long />
			</Part>
		),
		begin: { host: textOf(old?.host), port: textOf(old?.port), "token-id": textOf(old?.token), fingerprint: textOf(old?.fingerprint) },
		prepare: (values, shown) => ({ ...values, "target-endpoint": endpointOf(shown) }),
		verb: t(old ? "replace" : "add"),
		brief: true,
		wide: true,
	});

function clusterOffers(cluster: Row): Offers {
	const name = textOf(cluster.name);
	return [
		{ name: t("edit"), act: () => connect(cluster) },
		{
			name: t("remove"),
			act: () =>
				sure({
					to: `${t("otherCluster")} ${name}`,
					name: t("remove"),
					text: t("sureRemoveOtherCluster", name),
					call: ["DELETE", fill(`${base}/remotes/{name}`, cluster)],
				}),
		},
	];
}

const OtherClusters = () => (
	<Register
		name="otherClusters"
		at={`${base}/remotes`}
		id="name"
		columns={["name", "address", "token"]}
		cells={{ address: (c) => (c.error ? <span class="state bad">{textOf(c.error)}</span> : [c.host, c.port].filter(Boolean).join(", ")) }}
		buttons={[may("Sys.Modify") && { name: t("add"), act: () => connect() }]}
		actions={may("Sys.Modify") ? clusterOffers : undefined}
	/>
);

function JobFields({ values, before, vmid }: Editor & { vmid?: number }) {
	const clusters = useLoad<Typed[]>(`${base}/remotes`).data;
	return (
		<>
			<Part>
				{!before.vmid && !vmid && <Setting name="vmid" label={t("guest")} choices={guestChoices()} />}
				<Setting name="remote" choices={clusters?.map((c) => choice(c.name ?? "", c.host))} help={clusters?.length === 0 ? t("noOtherCluster") : ""} />
				<div class="field">
					<Setting name="schedule" help="" />
					<NextRuns {...values} />
				</div>
				<Settings names="rate comment disable" />
			</Part>
			<Part title="standby">
				<Settings names="target-vmid target-storage target-bridge" />
			</Part>
			<Part title="whileUnreachable">
				<Setting name="unreachable" label={t("guestStart")} control={Radios} choices={named("unreachable", "start wait")} help="" long />
				{values.unreachable !== "wait" && <Setting name="start-wait" />}
			</Part>
		</>
	);
}

function Jobs({ vmid }: { vmid?: number }) {
	const describe = (job: Row) => `${guestName(job.vmid)} → ${job.remote}`;
	const remove = (job: Row) =>
		openForm({
			title: `${describe(job)}: ${t("remove")}`,
			method: `DELETE ${base}/jobs/{vmid}`,
			of: { vmid: job.vmid },
			text: t("sureRemoveRemoteJob", guestName(job.vmid), textOf(job.remote)),
			manual,
			fields: ["keep", "force"],
			verb: t("remove"),
			brief: true,
			bad: true,
		});
	return (
		<Register
			name="remoteJobs"
			noun="replicationJob"
			describe={describe}
			at={`${base}/jobs`}
			file="remote-replication.cfg"
			id="vmid"
			needs="Sys.Modify"
			rows={(jobs: Row[]) => jobs.filter((job) => !vmid || Number(job.vmid) === vmid)}
			columns={["vmid", "schedule", "target-vmid", "comment"]}
			cells={{
				vmid: (job) => <b>{describe(job)}</b>,
				schedule: (job) => (job.remove_job ? t("beingRemoved") : isOn(job.disable) ? t("off") : textOf(job.schedule ?? "*/15")),
				"target-vmid": (job) => textOf(job["target-vmid"] ?? job.vmid),
			}}
			form={{ body: (editor) => <JobFields {...editor} vmid={vmid} />, manual, brief: true, wide: true, labels: { vmid: t("guest") } }}
			add={{ begin: { schedule: "*/15", unreachable: "wait", vmid: textOf(vmid) } }}
			remove={remove}
			actions={(job) => [may("VM.Replicate") && { name: t("runNow"), act: () => run(describe(job), "POST", fill(`${base}/jobs/{vmid}/run`, job)) }]}
		/>
	);
}

/** What can be done with a guest in its role. Only the source cluster has the job, and so knows the other cluster. */
function guestOffers(g: Row): Offers {
	const [name, vmid, other] = [guestName(g.vmid), textOf(g.vmid), textOf(g.remote)];
	const isStandby = g.role === "standby";
	const task = (verb: Text, path: string, text: string, form: Partial<Form>) => ({
		name: t(verb),
		act: () =>
			openForm({ title: `${name}: ${t(verb)}`, method: `POST ${base}/guests/{vmid}/${path}`, of: { vmid }, text, manual, verb: t(verb), brief: true, ...form }),
	});
	const switching = { fields: ["start", "force"], bad: true };
	const age = g.age === undefined ? t("unknown") : span(Math.max(1, Number(g.age)));
	const destroy = () =>
		sure({ to: name, name: t("removeStandby"), text: t("sureRemoveStandby", name), proof: vmid, call: ["DELETE", fill(`${base}/guests/{vmid}`, { vmid })] });
	const showLog = () => showPanel(name, <LogView path={at`/etcpve/nodes/${textOf(g.node)}/replication/${vmid}/log`} />);
	return [
		!!other && { name: t("log"), act: showLog },
		isStandby && may("VM.Clone") && task("testStart", "test", t("testStartHelp", name), { fields: ["newid", "storage", "bridge"] }),
		may("VM.Migrate") && !!other && !isStandby && task("failOver", "failover", t("surePlannedFailover", name, other), switching),
		may("VM.Migrate") && !other && isStandby && task("failOver", "failover", t("sureFailover", name, age), switching),
		// After a failover during which the link was down, the guest is live in both clusters.
		may("VM.Migrate") && !!other && (isStandby || !!g.error) && task("failBack", "failback", t("sureFailback", name, other), switching),
		isStandby && may("VM.Allocate") && { name: t("removeStandby"), act: destroy },
	];
}

function LastCopy({ of: g }: { of: Row }) {
	if (g.error) return <span class="state bad">{textOf(g.error)}</span>;
	if (g.running) return <span class="state busy">{t("isRunning")}</span>;
	return g.last_sync ? <span class="state good">{ago(Number(g.last_sync))}</span> : <span class="state warn">{t("never")}</span>;
}

const Standbys = ({ vmid }: { vmid?: number }) => (
	<Register
		name="standbys"
		at={`${base}/guests`}
		seconds={5}
		id="vmid"
		rows={(all: Row[]) => all.filter((g) => !vmid || Number(g.vmid) === vmid)}
		columns={["vmid", "role", "last_sync", "remote", "notes"]}
		cells={{
			vmid: (g) => <b>{guestName(g.vmid)}</b>,
			role: (g) => valueName("replica.role", textOf(g.role)),
			last_sync: (g) => <LastCopy of={g} />,
			notes: (g) => [g.switched, g.omitted, g.kept].filter(Boolean).join("; "),
		}}
		form={{ labels: { vmid: t("guest"), role: labelOf("state") } }}
		actions={guestOffers}
	/>
);

/** All that is replicated to and from other clusters, or one guest. */
export const RemoteReplication = ({ vmid }: { vmid?: number }) => (
	<>
		{!vmid && <OtherClusters />}
		<Jobs vmid={vmid} />
		<Standbys vmid={vmid} />
	</>
);

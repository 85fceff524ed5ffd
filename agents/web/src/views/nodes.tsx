// The nodes of the cluster, and the frame and summary of one.

import { ask, at, fill } from "../api";
import { creations } from "../creations";
import { bytes, celsius, percent, span } from "../numbers";
import { Buttons, MenuButton, type Offer } from "../parts/actions";
import { Description } from "../parts/description";
import { showPanel } from "../parts/dialog";
import { Facts } from "../parts/facts";
import { openForm } from "../parts/form";
import { Graphs } from "../parts/graph";
import { once, useLoad } from "../parts/load";
import { showText } from "../parts/log";
import { quorumLoss } from "../parts/quorum";
import { Register, type Row, RowFacts, Section } from "../parts/register";
import { Gauge, Heading, Meter, State } from "../parts/state";
import { type Column, Table } from "../parts/table";
import { sure } from "../parts/task";
import { isRoot, may } from "../rights";
import { go } from "../router";
import { isGuest, isUp, namesOf, type Resource, snapshot, stateOf, subscribe, tell, useStore } from "../store";
import { labelOf, type Text, t } from "../texts";
import { Witness } from "./witness";

const columns: Column<Resource>[] = [
	{ head: t("name"), cell: (n) => <b>{n.node}</b>, sort: (n) => n.node },
	{ head: t("state"), cell: (n) => <State of={stateOf(n)} />, sort: stateOf },
	{ head: t("cpu"), cell: (n) => <Gauge text={percent(n.cpu)} part={n.cpu} />, sort: (n) => n.cpu, number: true },
	{
		head: t("memory"),
		cell: (n) => <Gauge text={`${bytes(n.mem)} / ${bytes(n.maxmem)}`} part={n.mem} whole={n.maxmem} />,
		sort: (n) => n.mem,
		number: true,
		room: 1,
	},
	{
		head: t("disk"),
		cell: (n) => <Gauge text={`${bytes(n.disk)} / ${bytes(n.maxdisk)}`} part={n.disk} whole={n.maxdisk} />,
		sort: (n) => n.disk,
		number: true,
		room: 2,
	},
	{ head: t("uptime"), cell: (n) => span(n.uptime), sort: (n) => n.uptime, number: true, room: 2 },
];

export function NodeTable() {
	const resources = useStore((s) => s.resources);
	return <Table label={t("nodes")} rows={resources?.filter((r) => r.type === "node")} columns={columns} id={(n) => n.id} open={(n) => go("node", n.node)} />;
}

async function joinInformation() {
	const { nodelist, preferred_node } = await ask<{ nodelist: Row[]; preferred_node: string }>("GET", "/cluster/config/join");
	const node = nodelist.find((n) => n.name === preferred_node);
	const copy = (key: string, value: unknown) => ({ name: `${t("copy")}: ${labelOf(key)}`, act: () => navigator.clipboard.writeText(String(value)) });
	showPanel(
		t("joinInformation"),
		<>
			<p>{t("joinAdvice")}</p>
			<RowFacts of={{ hostname: node?.pve_addr, fingerprint: node?.pve_fp }} />
			<div class="bar">
				<Buttons of={[copy("hostname", node?.pve_addr), copy("fingerprint", node?.pve_fp)]} />
			</div>
			{nodelist.length === 1 && <p class="alert warn">{t("twoNodes")}</p>}
		</>,
	);
}

/** A join ends the session, and replaces all that the page knows, including the join's own task. */
const reloadAfterLogin = () =>
	subscribe(
		(s) => !!s.expired,
		() => snapshot().expired || location.reload(),
	);

function shutDownCluster() {
	const name = snapshot().session?.clustername ?? t("datacenter");
	sure({ to: name, name: t("shutDownCluster"), text: t("sureShutDownCluster"), proof: name, call: ["POST", "/etcpve/maintenance/shutdown"] });
}

export function Nodes() {
	const parts = useLoad<Row[]>("/cluster/status").data;
	const clustered = parts?.some((part) => part.type === "cluster");
	const alone = clustered === false && isRoot();
	const offers = [
		clustered && { name: t("joinInformation"), act: joinInformation },
		clustered && may("Sys.PowerMgmt") && { name: t("shutDownCluster"), act: shutDownCluster },
		alone && {
			name: t("createCluster"),
			act: () =>
				openForm({
					title: t("createCluster"),
					method: "POST /cluster/config",
					fields: ["clustername", "link0"],
					rules: { clustername: { format: undefined } },
					verb: t("create"),
				}),
		},
		alone && {
			name: t("joinCluster"),
			act: () =>
				openForm({
					title: t("joinCluster"),
					method: "POST /cluster/config/join",
					text: t("sureJoin"),
					fields: ["hostname", "password", "fingerprint"],
					verb: t("joinCluster"),
					bad: true,
					done: reloadAfterLogin,
				}),
		},
	];
	return (
		<>
			<Section name="nodes" offers={offers}>
				<NodeTable />
			</Section>
			{clustered && <Witness nodes={parts?.filter((part) => part.type === "node").length ?? 0} />}
			{clustered && <Register name="members" at="/cluster/config/nodes" id="name" columns={["name", "ring0_addr", "ring1_addr", "nodeid", "quorum_votes"]} />}
		</>
	);
}

const showReport = async (n: Resource) => showText(`${n.node}: ${t("report")}`, await ask("GET", at`/nodes/${n.node}/report`));

export function powerOffer(n: Resource, name: Text): Offer {
	const running = () => namesOf(snapshot().resources?.filter((g) => isGuest(g) && g.node === n.node && isUp(g)) ?? []) || "0";
	return {
		name: t(name),
		icon: name,
		act: async () =>
			sure({
				to: n.node,
				name: t(name),
				text: `${t("sureNodeDown", n.node, running())} ${await quorumLoss(n.node)}`,
				call: ["POST", fill("/nodes/{node}/status", n), { command: name }],
			}),
	};
}

/** Asks with all that stays behind: guests, replication jobs, and a witness that a last node would depend on. */
async function removeNode({ node }: Resource) {
	const [jobs, witness] = await Promise.all([ask<Row[]>("GET", "/cluster/replication"), ask<Row>("GET", "/cluster/config/qdevice")]);
	const resources = snapshot().resources ?? [];
	const guests = resources.filter((g) => isGuest(g) && g.node === node);
	const jobIDs = jobs.filter((job) => job.target === node).map((job) => job.id);
	const leavesOneNode = resources.filter((r) => r.type === "node").length === 2;
	const sentences = [
		t("sureRemoveNode", node),
		guests.length > 0 && t("guestsStayBehind", namesOf(guests)),
		jobIDs.length > 0 && t("jobsStayBehind", jobIDs.join(", ")),
		leavesOneNode && !!witness["QNetd host"] && t("loneNodeWithWitness"),
	];
	sure({
		to: node,
		name: t("removeNode"),
		text: sentences.filter(Boolean).join(" "),
		proof: node,
		call: ["DELETE", fill("/cluster/config/nodes/{node}", { node })],
		done: () => go("nodes"),
	});
}

export function NodeHead({ of: n }: { of: Resource }) {
	const path = fill("/nodes/{node}", n);
	const wake = { name: t("wake"), act: async () => tell({ text: `${t("wake")}: ${await ask("POST", `${path}/wakeonlan`)}` }) };
	const versions = () =>
		showPanel(n.node, <Register name="packages" at={`${path}/apt/versions`} seconds={once} id="Package" columns={["Package", "OldVersion", "Title"]} />);
	const audits = may("Sys.Audit", n);
	return (
		<Heading of={n}>
			{may("Sys.PowerMgmt", n) && <Buttons of={n.unreachable ? [wake] : [powerOffer(n, "reboot"), powerOffer(n, "shutdown")]} />}
			{n.unreachable && isRoot() && <Buttons of={[{ name: t("removeNode"), act: () => removeNode(n) }]} />}
			{!n.unreachable && (
				<MenuButton
					name={t("more")}
					of={[...creations(n.node), audits && { name: t("packages"), act: versions }, audits && { name: t("report"), act: () => showReport(n) }]}
				/>
			)}
		</Heading>
	);
}

type Sensor = { sensor: string; disk?: string; celsius?: number; limit?: number };

type Status = {
	loadavg?: string[];
	pveversion?: string;
	kversion?: string;
	cpuinfo?: { model?: string; cpus?: number };
	memory?: { used: number; total: number };
	swap?: { used: number; total: number };
	rootfs?: { used: number; total: number };
	cpu?: number;
	uptime?: number;
	temperatures?: Sensor[];
};

function Temperatures({ of }: { of: Sensor[] }) {
	const processors = of.filter((s) => !s.disk);
	const nameOf = (s: Sensor) => s.disk ?? (processors.length > 1 ? `${t("cpu")} ${processors.indexOf(s)}` : t("cpu"));
	const reading = (s: Sensor) => (
		<span title={s.sensor}>
			{s.celsius === undefined ? t("unknown") : celsius(s.celsius)}
			{s.limit !== undefined && ` (${t("temperatureLimit", celsius(s.limit))})`}
		</span>
	);
	return (
		<section class="card">
			<h2>{t("temperatures")}</h2>
			<Facts of={Object.fromEntries(of.map((s) => [nameOf(s), reading(s)]))} />
		</section>
	);
}

export function NodeSummary({ of: n }: { of: Resource }) {
	const { data } = useLoad<Status>(at`/nodes/${n.node}/status`, {}, 5);
	return (
		<div class="cards">
			<section class="card">
				<h2>{t("state")}</h2>
				<Meter label={t("cpu")} part={data?.cpu ?? n.cpu} whole={1} share />
				<Meter label={t("memory")} part={data?.memory?.used ?? n.mem} whole={data?.memory?.total ?? n.maxmem} />
				<Meter label={t("swap")} part={data?.swap?.used} whole={data?.swap?.total} />
				<Meter label={t("disk")} part={data?.rootfs?.used ?? n.disk} whole={data?.rootfs?.total ?? n.maxdisk} />
			</section>
			<section class="card">
				<h2>{t("node")}</h2>
				<Facts
					of={{
						[t("uptime")]: span(data?.uptime ?? n.uptime),
						[t("load")]: data?.loadavg?.join("  "),
						[t("cpu")]: data?.cpuinfo && `${data.cpuinfo.cpus} × ${data.cpuinfo.model}`,
						[t("kernel")]: data?.kversion?.split(" #")[0],
						[t("version")]: data?.pveversion?.replace(/^pve-manager\/(.*)\/(.*)/, "etcpve $2 (API $1)"),
					}}
				/>
			</section>
			{data?.temperatures && <Temperatures of={data.temperatures} />}
			<Graphs path={at`/nodes/${n.node}/rrddata`} />
			<Description at="/nodes/{node}/config" of={n} needs="Sys.Modify" />
		</div>
	);
}

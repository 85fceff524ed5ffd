// Ceph: its setup until it can store something, then its health, and the sections for its parts.

import { at, fill, type Refusal } from "../api";
import { bytes, percent, span } from "../numbers";
import { Buttons } from "../parts/actions";
import { choice } from "../parts/choices";
import { textOf } from "../parts/codec";
import { Failure } from "../parts/dialog";
import { Facts } from "../parts/facts";
import { openForm, Part, Setting, Settings, type Typed } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { LogView, Output, showText } from "../parts/log";
import { Register, type Row, Section } from "../parts/register";
import { Sections } from "../parts/sections";
import { Meter } from "../parts/state";
import { Complaints, useStatus } from "../parts/status";
import { Step } from "../parts/step";
import { run, sure } from "../parts/task";
import { isRoot, may } from "../rights";
import { onlineNodes } from "../store";
import { t, taskName, valueName } from "../texts";
import { addDaemon, anyNode, type Daemon, Daemons, installCeph } from "./ceph-daemons";
import { addOSD, OSDs } from "./ceph-osds";
import { addPool, CephPools, FileSystems, isOwnPool } from "./ceph-pools";

type Check = { severity: string; muted?: boolean; summary: { message: string }; detail?: { message: string }[] };

/** The parts of the answer of "ceph status" that are shown. Rates are missing at rest. */
export type Status = {
	health: { status: string; checks: Record<string, Check> };
	quorum_names: string[];
	monmap: { mons: unknown[] };
	mgrmap: { active_name?: string };
	osdmap: Record<"num_osds" | "num_up_osds" | "num_in_osds", number>;
	pgmap: Partial<Record<string, number>> & { pgs_by_state?: { state_name: string; count: number }[] };
};

const severityColours: Record<string, string> = { HEALTH_OK: "good", HEALTH_WARN: "warn", HEALTH_ERR: "bad" };

/** The network of an address in CIDR notation, if it is IPv4: "10.0.0.0/24" for "10.0.0.5/24". */
function networkOf(cidr: string): string {
	const [address = "", length = "32"] = cidr.split("/");
	const masked = address.split(".").map((byte, i) => Number(byte) & (0xff00 >> Math.min(8, Math.max(0, Number(length) - 8 * i))));
	return masked.length === 4 ? `${masked.join(".")}/${length}` : cidr;
}

function SetupFields() {
	const interfaces = useLoad<Typed[]>("/nodes/localhost/network", {}, once).data ?? [];
	const networks = interfaces.flatMap((i) => [i.cidr, i.cidr6].flatMap((cidr) => (cidr ? [choice(networkOf(cidr), i.iface)] : [])));
	return (
		<Part>
			<Setting name="network" label={t("publicNetwork")} typable choices={networks} />
			<Setting name="cluster-network" typable choices={networks} />
			<Settings names="size min_size" />
		</Part>
	);
}

const initialize = () =>
	openForm({ title: t("cephConfigure"), method: "POST /nodes/{node}/ceph/init", of: { node: "localhost" }, body: () => <SetupFields />, verb: t("create") });

type Progress = { failure?: Refusal; monitors?: Daemon[]; osds?: number; pools?: Row[] };

/** The steps from nothing to a pool for guests. */
function Setup({ failure, monitors = [], osds = 0, pools = [] }: Progress) {
	const isInstalled = !failure?.message.includes("not installed");
	const changes = may("Sys.Modify");
	return (
		<div class="stack">
			<Step
				number={1}
				name="cephInstall"
				done={isInstalled}
				text={t("cephInstallHelp")}
				offers={[isRoot() && { name: t("install"), main: !isInstalled, act: installCeph }]}
			/>
			<Step
				number={2}
				name="cephConfigure"
				done={!failure}
				text={t("cephConfigureHelp")}
				offers={[changes && !!failure && { name: t("create"), main: isInstalled, off: !isInstalled, act: initialize }]}
			/>
			<Step
				number={3}
				name="monitors"
				done={monitors.length > 0}
				text={t("monitorsHelp", monitors.length)}
				offers={[changes && { name: t("add"), main: !failure && monitors.length === 0, off: !!failure, act: () => addDaemon("mon", monitors) }]}
			/>
			<Step
				number={4}
				name="osds"
				done={osds > 0}
				text={t("osdsHelp", osds)}
				offers={[isRoot() && { name: t("add"), main: monitors.length > 0 && osds === 0, off: monitors.length === 0, act: addOSD }]}
			/>
			<Step
				number={5}
				name="cephPool"
				done={pools.length > 0}
				text={t("cephPoolHelp")}
				offers={[changes && { name: t("add"), main: osds > 0, off: osds === 0, act: addPool }]}
			/>
		</div>
	);
}

/** Mutes a health check until it clears or gets worse, or counts it again. */
function muting(code: string, value: boolean) {
	const name = t(value ? "mute" : "unmute");
	return { name, act: () => run(`${code}: ${name}`, "PUT", fill("/cluster/ceph/health-mute/{code}", { code }), { value }) };
}

/** The health checks that complain of keys of the type aes. */
const isAboutOldKeys = (code: string) => /^AUTH_INSECURE_(SERVICE|CLIENT)_KEY_TYPE$/.test(code);

const rotateKeys = () =>
	openForm({
		title: taskName("cephrotatekeys"),
		method: "POST /etcpve/ceph/rotate-keys",
		text: t("rotateKeysHelp"),
		fields: ["clients", "force"],
		verb: t("start"),
		brief: true,
	});

function Health({ health }: Status) {
	return (
		<section class="card across">
			<h2 class={`state ${severityColours[health.status] ?? "warn"}`}>{valueName("ceph.health", health.status)}</h2>
			{Object.entries(health.checks).map(([name, { severity, muted, summary, detail = [] }]) => (
				<details key={name}>
					<summary>
						<span class={`state ${muted ? "" : severityColours[severity]}`}>{muted ? `${summary.message} (${t("silenced")})` : summary.message}</span>
					</summary>
					<div class="stack">
						<Output text={[name, ...detail.map((line) => line.message)].join("\n")} />
						<div class="bar">
							<Buttons
								of={[isRoot() && isAboutOldKeys(name) && { name: taskName("cephrotatekeys"), act: rotateKeys }, may("Sys.Modify") && muting(name, !muted)]}
								about={name}
							/>
						</div>
					</div>
				</details>
			))}
		</section>
	);
}

/** How many copies of objects are where they belong, while some are not. */
function Recovery({ pgmap: p }: Status) {
	const total = p.degraded_total ?? p.misplaced_total;
	if (!total) return null;
	const left = Math.min(total, (p.degraded_objects ?? 0) + (p.misplaced_objects ?? 0));
	const rate = p.recovering_objects_per_sec;
	return (
		<section class="card across">
			<h2>{t("cephRecovery")}</h2>
			<progress aria-label={t("cephRecovery")} max={total} value={total - left} />
			<p>
				{t("recoveryProgress", percent(Math.floor((100 * (total - left)) / total) / 100), p.degraded_objects ?? 0, p.misplaced_objects ?? 0)}{" "}
				{rate ? t("recoveryRate", bytes(p.recovering_bytes_per_sec ?? 0), span(Math.ceil(left / rate))) : t("recoveryWaits")}
			</p>
		</section>
	);
}

const groupColour = (state: string) => (!/\bactive\b/.test(state) || /stale|inconsistent/.test(state) ? "bad" : /\bclean\b/.test(state) ? "good" : "warn");

function Figures({ quorum_names: quorum, monmap, mgrmap, osdmap: osds, pgmap: p }: Status) {
	const counted = (isAll: boolean, text: string) => <span class={isAll ? "state good" : "state warn"}>{text}</span>;
	return (
		<>
			<section class="card">
				<h2>{t("services")}</h2>
				<Facts
					of={{
						[t("monitors")]: counted(quorum.length === monmap.mons.length, t("inQuorum", quorum.length, monmap.mons.length)),
						[t("manager")]: counted(!!mgrmap.active_name, mgrmap.active_name || t("absent")),
						[t("osds")]: counted(osds.num_osds > 0 && osds.num_up_osds === osds.num_osds, t("osdCounts", osds.num_osds, osds.num_up_osds, osds.num_in_osds)),
					}}
				/>
			</section>
			<section class="card">
				<h2>{t("usage")}</h2>
				<Meter label={t("rawCapacity")} part={p.bytes_used} whole={p.bytes_total} />
				<Facts
					of={{
						[t("read")]: `${bytes(p.read_bytes_sec ?? 0)}/s · ${p.read_op_per_sec ?? 0} IOPS`,
						[t("written")]: `${bytes(p.write_bytes_sec ?? 0)}/s · ${p.write_op_per_sec ?? 0} IOPS`,
					}}
				/>
			</section>
			<section class="card">
				<h2>{t("placementGroups")}</h2>
				{!p.pgs_by_state?.length && <p class="quiet">{t("empty")}</p>}
				{p.pgs_by_state?.map(({ state_name: state, count }) => (
					<p key={state} class={`state ${groupColour(state)}`}>{`${count} ${state.replaceAll("+", ", ")}`}</p>
				))}
			</section>
		</>
	);
}

function Overview({ monitors }: { monitors: Daemon[] }) {
	const { data, failure } = useLoad<Status>(monitors.length > 0 ? "/cluster/ceph/status" : "", {}, 3);
	const pools = useLoad<Row[]>(data ? `${anyNode}/pool` : "").data?.filter((pool) => !isOwnPool(pool));
	// The last answer says nothing about a Ceph that has stopped answering.
	if (failure) return <p class="failure">{t("cephSilent", failure.message)}</p>;
	if (monitors.length > 0 && !data) return <p class="quiet">{t("loading")}</p>;
	return (
		<>
			{(!data || pools?.length === 0) && <Setup monitors={monitors} osds={data?.osdmap.num_osds} pools={pools} />}
			{data && (
				<div class="cards">
					<Health {...data} />
					<Recovery {...data} />
					<Figures {...data} />
				</div>
			)}
		</>
	);
}

function Flags() {
	const toggle = ({ name, value }: Row) => {
		const verb = t(value ? "switchOff" : "switchOn");
		const text = value ? t("sureUnsetFlag", textOf(name)) : valueName("ceph.flag", textOf(name));
		const path = fill("/cluster/ceph/flags/{flag}", { flag: name });
		return { name: verb, act: () => sure({ to: `Ceph: ${name}`, name: verb, text, mild: !!value, call: ["PUT", path, { value: !value }] }) };
	};
	return (
		<Register
			name="cephFlags"
			at="/cluster/ceph/flags"
			seconds={10}
			id="name"
			columns={["name", "state", "description"]}
			cells={{
				state: (flag) => <span class={flag.value ? "state warn" : "state"}>{t(flag.value ? "active" : "off")}</span>,
				description: (flag) => valueName("ceph.flag", textOf(flag.name)),
			}}
			actions={may("Sys.Modify") ? (flag) => [toggle(flag)] : undefined}
		/>
	);
}

function Configuration() {
	const { data, failure } = useLoad<string>(`${anyNode}/cfg/raw`);
	const crush = useLoad<string>(`${anyNode}/crush`, {}, once).data;
	return (
		<>
			<Section name="cephConf" file="ceph.conf" offers={[{ name: t("crushMap"), off: !crush, act: () => showText(t("crushMap"), crush ?? "") }]}>
				<Failure of={failure} />
				{data && <Output text={data} />}
			</Section>
			<Register
				name="cephDatabase"
				at={`${anyNode}/cfg/db`}
				id="id"
				rows={(all: Row[]) => all.map((option) => ({ ...option, id: `${option.section} ${option.mask} ${option.name}` }))}
				columns={["name", "value", "section"]}
				cells={{ section: (option) => [option.section, option.mask].filter(Boolean).join("/") }}
			/>
		</>
	);
}

/** The cluster log, which only monitors have. */
function Log({ monitors }: { monitors: Daemon[] }) {
	const host = monitors.find((m) => m.quorum && onlineNodes().includes(m.host ?? ""))?.host ?? "localhost";
	return <LogView path={at`/nodes/${host}/ceph/log`} query={{ limit: 5000 }} />;
}

const sections = {
	summary: Overview,
	daemons: Daemons,
	osds: OSDs,
	pools: CephPools,
	cephFS: FileSystems,
	cephFlags: Flags,
	configuration: Configuration,
	log: Log,
};

export function Ceph() {
	const { data: monitors, failure } = useLoad<Daemon[]>(`${anyNode}/mon`, {}, 10);
	const status = useStatus(monitors && isRoot() ? "ceph/cluster.cfg" : "", 10);
	if (failure && /not (installed|initialized)/.test(failure.message)) return <Setup failure={failure} />;
	if (!monitors) return failure ? <Failure of={failure} /> : <p class="quiet">{t("loading")}</p>;
	return (
		<>
			<Complaints of={status?.errors} />
			<Complaints of={status?.pending} mild />
			<Sections at="ceph" of={monitors.length > 0 ? sections : { summary: Overview }} props={{ monitors }} />
		</>
	);
}

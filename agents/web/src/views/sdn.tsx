// The software-defined network: zones, VNets and subnets, whose changes wait and are applied together; and the addresses in them.

import { useLayoutEffect } from "preact/hooks";
import { ask, at, fill, type Names } from "../api";
import { Buttons } from "../parts/actions";
import { choice, named } from "../parts/choices";
import { textOf } from "../parts/codec";
import { Ticks } from "../parts/controls";
import { showPanel } from "../parts/dialog";
import { type Editor, openForm, Part, Setting, Settings, type Typed, useEditor } from "../parts/form";
import { once, useLoad, useResult } from "../parts/load";
import { Register, type RegisterProps, type Row, Sheet } from "../parts/register";
import { Sections } from "../parts/sections";
import { Complaints, useStatus } from "../parts/status";
import { sure } from "../parts/task";
import { isRoot, may } from "../rights";
import { link } from "../router";
import type { Properties } from "../schema";
import { nameOf, type Resource, snapshot, useStore } from "../store";
import { t, valueName, word } from "../texts";
import { Rules } from "./firewall-rules";
import { type Network, Topology } from "./sdn-topology";

const base = "/cluster/sdn";

/** Objects with their saved values in place of the applied ones. */
const asSaved = (all: Row[]): Row[] =>
	all.map(({ pending, ...applied }) =>
		Object.fromEntries(Object.entries({ ...applied, ...(pending as Row) }).filter(([key, value]) => key === "state" || value !== "deleted")),
	);

const readSaved = async (path: string) => asSaved(await ask<Row[]>("GET", base + path, { pending: 1 }));

async function readNetwork(): Promise<Network & { others: Row[] }> {
	const optional = (path: string) => readSaved(path).catch(() => []); // a user may see zones and nothing else
	const [zones, vnets, ...others] = await Promise.all([
		readSaved("/zones"),
		readSaved("/vnets"),
		...["/controllers", "/fabrics/fabric", "/fabrics/node", "/route-maps/entries", "/prefix-lists"].map(optional),
	]);
	const subnets = await Promise.all(vnets.map((v) => optional(at`/vnets/${textOf(v.vnet)}/subnets`)));
	return { zones, vnets, subnets: subnets.flat(), others: others.flat() };
}

const useNetwork = () =>
	useResult(
		readNetwork,
		useStore((s) => s.changes),
	);

/** The page takes no lock on the configuration. */
const isOffered = (name: string) => name !== "lock-token";

/** A zone or fabric as the list of resources names it: "zone/ID". */
type Observed = (row: Row) => string;

const zoneOf: Observed = (row) => `zone/${row.zone}`;

/** What the nodes report of a zone or fabric. It is green only if all of them have it in effect. */
function OnNodes({ of }: { of: string }) {
	const reports = useStore((s) => s.resources)?.filter((r) => r.id === `network/${r.node}/${of}`) ?? [];
	const failed = reports.filter((r) => r.status === "error");
	const waiting = reports.filter((r) => r.status !== "available");
	const nodes = (some: Resource[]) => some.map((r) => r.node).join(", ");
	if (failed.length > 0) return <span class="state bad">{`${t("failed")} (${nodes(failed)}): ${failed[0]?.statusmsg ?? ""}`}</span>;
	if (waiting.length > 0) return <span class="state warn">{waiting.map((r) => `${r.node}: ${word(r.status)}`).join(", ")}</span>;
	return <span class={reports.length > 0 ? "state good" : "state"}>{t("applied")}</span>;
}

/** A list whose rows say whether they wait, or else how the zone or fabric fares that they belong to. */
const Staged = ({ observed, ...props }: RegisterProps & { observed?: Observed }) => (
	<Register
		query={{ pending: 1 }}
		rows={asSaved}
		removal="sureRemoveSDN"
		needs="SDN.Allocate"
		builtIn={(row) => row.state === "deleted"}
		{...props}
		columns={props.columns.toSpliced(1, 0, "state")}
		cells={{
			...props.cells,
			state: (row) => (row.state ? <span class="state warn">{valueName("sdn.state", textOf(row.state))}</span> : <OnNodes of={observed?.(row) ?? ""} />),
		}}
		form={{ offers: isOffered, ...props.form }}
	/>
);

/** A parameter that names an object of a list. */
function Reference({ name, list, id = name, type, help = "" }: { name: string; list: string; id?: string; type?: string; help?: string }) {
	const all = useLoad<Typed[]>(base + list, {}, once).data;
	const editor = useEditor();
	// A new VNet needs a zone, and most clusters have one.
	useLayoutEffect(() => void (name === "zone" && all?.length === 1 && !editor.values.zone && editor.set({ zone: all[0]?.zone ?? "" })), [!all]);
	return (
		<Setting
			name={name}
			help={help}
			choices={all?.filter((one) => !type || one.type === type).map((one) => choice(one[id] ?? "", one.type ?? one.protocol)) ?? []}
		/>
	);
}

const nodeChoices = () =>
	snapshot()
		.resources?.filter((r) => r.type === "node")
		.map((r) => choice(r.node)) ?? [];

const ZoneFields = ({ before, values }: Editor) => (
	<>
		<Part>
			{!before.zone && <Setting name="zone" label={t("name")} help={t("sdnNameHelp")} />}
			{!before.zone && (
				<Setting name="type" help={valueName("zone.help", values.type ?? "")} choices={named("zone.type", "simple vlan qinq vxlan evpn bridge")} />
			)}
			<Settings key={values.type} names="bridge tag vlan-protocol peers vrf-vxlan" />
			<Reference name="controller" list="/controllers" type="evpn" />
			<Reference name="fabric" list="/fabrics/fabric" id="id" />
			<Setting name="exitnodes" control={Ticks} choices={nodeChoices()} />
			<Setting name="nodes" help={t("zoneNodesHelp")} control={Ticks} choices={nodeChoices()} />
			<Settings names="mtu dedicated-vrf" />
		</Part>
		<Part title="addresses">
			<Setting name="dhcp" label={t("dhcpServer")} />
			<Reference name="ipam" list="/ipams" />
			<Setting name="dnszone" />
			<Reference name="dns" list="/dns" />
			<Setting name="anycast-gateway" />
		</Part>
	</>
);

/** The settings that only some types of zones take, and whether those need them. */
const zoneRules: Properties = {
	bridge: { types: { vlan: true, qinq: true } },
	tag: { types: { qinq: true } },
	"vlan-protocol": { types: { qinq: false } },
	peers: { types: { vxlan: false } },
	fabric: { types: { vxlan: false } },
	controller: { types: { evpn: true } },
	"vrf-vxlan": { types: { evpn: true } },
	exitnodes: { types: { evpn: false } },
	"secondary-controllers": { types: { evpn: false } },
	"dedicated-vrf": { types: { simple: false } },
	"ct-zone": { types: { simple: false } },
	route: { types: { simple: false } },
	"anycast-gateway": { types: { vlan: false, qinq: false, vxlan: false } },
};

const Zones = () => (
	<Staged
		name="zones"
		noun="zone"
		observed={zoneOf}
		at={`${base}/zones`}
		file="sdn/zones.cfg"
		id="zone"
		columns={["zone", "type", "nodes", "dhcp", "mtu"]}
		cells={{ type: (z) => valueName("zone.type", textOf(z.type)), nodes: (z) => textOf(z.nodes) || t("all") }}
		form={{ body: (editor) => <ZoneFields {...editor} />, rules: zoneRules }}
		add={{ begin: { type: "simple" } }}
	/>
);

const VNetFields = ({ before }: Editor) => (
	<Part>
		{!before.vnet && <Setting name="vnet" label={t("name")} help={t("sdnNameHelp")} />}
		<Reference name="zone" list="/zones" />
		<Settings names="alias tag vlanaware isolate-ports" />
	</Part>
);

const SubnetFields = ({ before }: Editor) => (
	<>
		<Part>
			{!before.subnet && <Setting name="subnet" />}
			<Settings names="gateway snat" />
		</Part>
		<Part title="dhcpServer">
			<Settings names="dhcp-range dhcp-dns-server" />
		</Part>
	</>
);

const Subnets = ({ of }: { of: Names }) => (
	<Staged
		name="subnets"
		noun="subnet"
		observed={zoneOf}
		describe={(s) => textOf(s.cidr)}
		at={`${base}/vnets/{vnet}/subnets`}
		of={of}
		id="subnet"
		columns={["cidr", "gateway", "snat", "dhcp-range"]}
		cells={{
			snat: (s) => t(Number(s.snat) ? "yes" : "no"),
			"dhcp-range": (s) =>
				textOf(s["dhcp-range"], "\n")
					.split("\n")
					.map((range) =>
						[/start-address=([^,]+)/, /end-address=([^,]+)/]
							.map((end) => end.exec(range)?.[1])
							.filter(Boolean)
							.join(" – "),
					)
					.join(", "),
		}}
		form={{ body: (editor) => <SubnetFields {...editor} /> }}
		add={{ fixed: { type: "subnet" } }}
	/>
);

const VNetFirewall = ({ of }: { of: Names }) => (
	<>
		<Rules at={`${base}/vnets/{vnet}/firewall/rules`} of={of} needs="SDN.Allocate" />
		<Sheet
			name="options"
			at={`${base}/vnets/{vnet}/firewall/options`}
			of={of}
			needs="SDN.Allocate"
			fields={["enable", "policy_forward", "log_level_forward"]}
		/>
	</>
);

function VNets() {
	const subnets = useNetwork().data?.subnets;
	const panel = (vnet: unknown, name: string, Panel: typeof Subnets) => ({ name, act: () => showPanel(`${vnet}: ${name}`, <Panel of={{ vnet }} />) });
	return (
		<Staged
			name="vnets"
			noun="vnet"
			observed={zoneOf}
			at={`${base}/vnets`}
			file="sdn/vnets.cfg"
			id="vnet"
			columns={["vnet", "zone", "subnets", "tag", "alias"]}
			cells={{
				subnets: (v) =>
					subnets
						?.filter((s) => s.vnet === v.vnet)
						.map((s) => s.cidr)
						.join(", "),
			}}
			form={{ body: (editor) => <VNetFields {...editor} />, brief: true, wide: true }}
			actions={({ vnet }) => [panel(vnet, t("subnets"), Subnets), panel(vnet, t("firewall"), VNetFirewall)]}
		/>
	);
}

/** The addresses that the built-in IPAM has handed out, and whether their guests have taken them by DHCP. */
function Addresses() {
	const leases = useLoad<Row[]>("/etcpve/leases", {}, 10).data;
	const vnets = useLoad<Typed[]>(`${base}/vnets`).data ?? [];
	const guest = (a: Row) => snapshot().resources?.find((r) => r.vmid === Number(a.vmid));
	const ips = `${base}/vnets/{vnet}/ips`;
	const withZone = (values: Typed) => ({ zone: vnets.find((v) => v.vnet === values.vnet)?.zone });
	const reserve = () =>
		openForm({
			title: t("reserveAddress"),
			method: `POST ${ips}`,
			fields: ["vnet", "ip", "mac"],
			labels: { ip: t("address") },
			choices: { vnet: vnets.map((v) => choice(v.vnet ?? "")) },
			brief: true,
			prepare: (values, shown) => ({ ...values, ...withZone(shown) }),
			verb: t("add"),
		});
	const change = (a: Row) =>
		openForm({
			title: `${a.ip}: ${t("edit")}`,
			method: `PUT ${ips}`,
			of: { vnet: a.vnet },
			fields: ["ip"],
			labels: { ip: t("address") },
			values: { ip: a.ip },
			fixed: { zone: textOf(a.zone), mac: textOf(a.mac), vmid: textOf(a.vmid) || undefined },
			brief: true,
		});
	const release = (a: Row) =>
		sure({
			to: textOf(a.ip),
			name: t("release"),
			text: t("sureRelease", textOf(a.ip)),
			call: ["DELETE", fill("/cluster/sdn/vnets/{vnet}/ips", a), { zone: textOf(a.zone), ip: textOf(a.ip), mac: textOf(a.mac) || undefined }],
		});
	return (
		<Register
			name="addresses"
			at={`${base}/ipams/pve/status`}
			id="id"
			rows={(all: Row[]) => all.map((a) => ({ ...a, id: `${a.vnet} ${a.ip}` }))}
			columns={["ip", "guest", "lease", "vnet", "mac"]}
			cells={{
				guest: (a) => {
					const g = guest(a);
					return g ? <a href={link("guest", g.vmid ?? "")}>{nameOf(g)}</a> : a.gateway ? t("gateway") : textOf(a.hostname);
				},
				lease: (a) => {
					const lease = leases?.find((l) => l.vnet === a.vnet && l.ip === a.ip);
					return lease ? <span class="state good">{t("onNode", textOf(lease.node))}</span> : "–";
				},
			}}
			form={{ labels: { ip: t("address"), lease: t("dhcpLease") } }}
			buttons={[may("SDN.Allocate") && { name: t("reserveAddress"), act: reserve }]}
			actions={(a) =>
				may("SDN.Allocate") && !a.gateway ? [{ name: t("release"), act: () => release(a) }, !!a.mac && { name: t("edit"), act: () => change(a) }] : []
			}
		/>
	);
}

/** The settings of a fabric, and those of its nodes, that each protocol has. */
const protocolKeys: Record<string, [fabric: string, node: string]> = {
	openfabric: ["ip6_prefix hello_interval csnp_interval route_filter", "ip ip6 interfaces"],
	ospf: ["area redistribute route_filter zone", "ip interfaces"],
	bgp: ["ip6_prefix bfd redistribute route_filter route_map_in route_map_out zone", "asn ip ip6 interfaces role"],
	wireguard: ["ip6_prefix listen_port mtu persistent_keepalive", "role endpoint public_key allowed_ips ip ip6 interfaces peers"],
};

function FabricNodes({ of: f }: { of: Row }) {
	const fields = ["node_id", ...(protocolKeys[textOf(f.protocol)]?.[1].split(" ") ?? [])];
	const choices = f.protocol === "wireguard" ? undefined : { node_id: nodeChoices() }; // an outside peer has any name
	return (
		<Staged
			name="nodes"
			noun="node"
			at={`${base}/fabrics/node/{fabric_id}`}
			of={{ fabric_id: f.id }}
			id="node_id"
			columns={["node_id", "ip", "interfaces"]}
			none={f.protocol === "wireguard" && (f.ip_prefix || f.ip6_prefix) ? "noMeshNodes" : undefined}
			fields={fields}
			form={{ fixed: { protocol: textOf(f.protocol) }, choices, offers: () => false, brief: true }}
		/>
	);
}

/** What each node sees of its neighbors in a fabric. */
const Neighbors = ({ of: f }: { of: Row }) => (
	<>
		{snapshot()
			.resources?.filter((r) => r.type === "node" && r.status === "online")
			.map((r) => (
				<div key={r.node}>
					<h3>{r.node}</h3>
					<Register
						name="neighbors"
						at="/nodes/{node}/sdn/fabrics/{fabric}/neighbors"
						of={{ node: r.node, fabric: f.id }}
						seconds={10}
						id="id"
						rows={(all: Row[]) => all.map((n, i) => ({ ...n, id: i, name: n.name ?? n.neighbor }))}
						columns={["name", "status"]}
					/>
				</div>
			))}
	</>
);

const entryName = (e: Row) => `${e["route-map-id"]} ${e.order}`;

function RouteMaps() {
	const entry = `${base}/route-maps/entries/{route-map-id}/entry/{order}`;
	const fields = ["action", "match", "set"];
	const names = (e: Row) => ({ "route-map-id": e["route-map-id"], order: e.order });
	const change = (e: Row) => openForm({ title: entryName(e), method: `PUT ${entry}`, of: names(e), fields, values: e, offers: isOffered });
	const remove = (e: Row) => sure({ to: entryName(e), name: t("remove"), text: t("sureRemoveSDN", entryName(e)), call: ["DELETE", fill(entry, names(e))] });
	return (
		<Staged
			name="routeMaps"
			noun="routeMapEntry"
			at={`${base}/route-maps/entries`}
			id="id"
			rows={(all: Row[]) => asSaved(all).map((e) => ({ ...e, id: entryName(e) }))}
			columns={["route-map-id", "order", ...fields]}
			fields={["route-map-id", "order", ...fields]}
			edit={false}
			remove={remove}
			actions={(e) => [may("SDN.Allocate") && e.state !== "deleted" && { name: t("edit"), act: () => change(e) }]}
		/>
	);
}

const Routing = () => (
	<>
		<Staged
			name="controllers"
			noun="controller"
			at={`${base}/controllers`}
			id="controller"
			columns={["controller", "type", "asn", "peers", "node"]}
			fields={["controller", "type", "asn", "peers", "fabric"]}
			add={{ begin: { type: "evpn", asn: "65000" } }}
		/>
		<Staged
			name="fabrics"
			noun="fabric"
			observed={(f) => `fabric/${f.id}`}
			at={`${base}/fabrics/fabric`}
			id="id"
			columns={["id", "protocol", "ip_prefix", "area"]}
			form={{
				body: ({ before, values }) => (
					<Part>
						{!before.id && <Setting name="id" />}
						<Settings key={values.protocol} names={`protocol ip_prefix ${protocolKeys[values.protocol ?? ""]?.[0] ?? ""}`.trim()} />
					</Part>
				),
				offers: () => false,
			}}
			actions={(f) => [
				{ name: t("nodes"), act: () => showPanel(textOf(f.id), <FabricNodes of={f} />) },
				f.state !== "new" && { name: t("neighbors"), act: () => showPanel(textOf(f.id), <Neighbors of={f} />) },
			]}
		/>
		<RouteMaps />
		<Staged
			name="prefixLists"
			noun="prefixList"
			at={`${base}/prefix-lists`}
			query={{ pending: 1, verbose: 1 }}
			id="id"
			columns={["id", "entries"]}
			fields={["id", "entries"]}
		/>
	</>
);

const Servers = () => (
	<>
		<Register
			name="ipams"
			noun="ipam"
			at={`${base}/ipams`}
			id="ipam"
			needs="SDN.Allocate"
			detail
			columns={["ipam", "type", "url"]}
			fields={["ipam", "type", "url", "token", "section", "fingerprint"]}
			readOnly={(i) => i.ipam === "pve"}
			form={{ labels: { ipam: t("name") }, offers: isOffered }}
			add={{ begin: { type: "netbox" } }}
		/>
		<Register
			name="dnsServers"
			noun="dnsServer"
			at={`${base}/dns`}
			id="dns"
			needs="SDN.Allocate"
			detail
			columns={["dns", "type", "url"]}
			fields={["dns", "type", "url", "key", "ttl"]}
			form={{ labels: { dns: t("name") }, offers: isOffered }}
			add={{ begin: { type: "powerdns" } }}
		/>
	</>
);

const Overview = () => <Topology {...useNetwork()} />;

export function SDN() {
	const { data } = useNetwork();
	const status = useStatus(isRoot() && data?.zones.length ? "sdn/zones.cfg" : "", 10);
	const failures = useStore((s) => s.resources)?.flatMap((r) => (r.statusmsg ? { key: `${r.id.split("/").at(-1)} (${r.node})`, reason: r.statusmsg } : []));
	const waiting = data
		? Object.values(data)
				.flat()
				.filter((one) => one.state)
		: [];
	const names = waiting
		.map(
			(one) =>
				`${one.cidr ?? one.vnet ?? one.zone ?? one.controller ?? one.id ?? one.node_id ?? entryName(one)} (${valueName("sdn.state", textOf(one.state))})`,
		)
		.join(", ");
	const offers = [
		{ name: t("apply"), main: true, act: () => sure({ to: "SDN", name: t("apply"), text: t("sureApplySDN", names), call: ["PUT", base] }) },
		{ name: t("discard"), act: () => sure({ to: "SDN", name: t("discard"), text: t("sureDiscardSDN", names), call: ["POST", `${base}/rollback`] }) },
	];
	return (
		<>
			{waiting.length > 0 && (
				<p class="alert warn bar">
					{t("staged")} {names}
					<span class="buttons">
						<Buttons of={may("SDN.Allocate") ? offers : []} />
					</span>
				</p>
			)}
			<Complaints of={status?.errors ?? failures} />
			<Sections at="sdn" of={{ topology: Overview, zones: Zones, vnets: VNets, addresses: Addresses, routing: Routing, ipamAndDNS: Servers }} />
		</>
	);
}

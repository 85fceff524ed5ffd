// The interfaces of a node. Changes wait, are applied all at once, and are rolled back unless they are confirmed.

import { useEffect, useLayoutEffect, useMemo, useState } from "preact/hooks";
import { at, beside, explain, fill, type Result } from "../api";
import { byInterface, newAddresses } from "../interface-diff";
import { moment } from "../numbers";
import { Buttons, type Offers } from "../parts/actions";
import { choice, listOf, named } from "../parts/choices";
import { textOf } from "../parts/codec";
import { Ticks } from "../parts/controls";
import { Countdown } from "../parts/countdown";
import { Diff } from "../parts/diff";
import { isOn } from "../parts/field";
import { type Editor, openForm, Part, Setting, Settings, type Typed } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { Register, type Row } from "../parts/register";
import { Complaints } from "../parts/status";
import { sure } from "../parts/task";
import { may } from "../rights";
import { guestName, type Resource, useStore } from "../store";
import { t, valueName } from "../texts";

/** For each type that can be created: the beginning of its names, the key with its ports, and its own settings. */
const types: Record<string, [prefix: string, ports: string, settings: string]> = {
	bridge: ["vmbr", "bridge_ports", "bridge_vlan_aware"],
	bond: ["bond", "slaves", "bond_mode"],
	vlan: ["vlan", "", "vlan-id"],
	OVSBridge: ["vmbr", "ovs_ports", "ovs_options"],
	OVSBond: ["bond", "ovs_bonds", "bond_mode ovs_tag ovs_options"],
	OVSIntPort: ["int", "", "ovs_tag ovs_options"],
};

const portsOf = (i: Row) => listOf(textOf(i.bridge_ports ?? i.slaves ?? i.ovs_ports ?? i.ovs_bonds ?? i["vlan-raw-device"]));

function InterfaceFields({ node, values, before, set }: Editor & { node: string }) {
	const all = useLoad<Typed[]>(at`/nodes/${node}/network`, {}, once).data;
	const { type = "", iface } = values;
	const [, ports, settings = type === "OVSPort" ? "ovs_tag ovs_options" : ""] = types[type] ?? [];
	const others = all?.filter((i) => i.iface !== iface).sort((a, b) => textOf(a.iface).localeCompare(textOf(b.iface))) ?? [];
	const ofType = (pattern: RegExp) => others.filter((i) => pattern.test(i.type ?? "")).map((i) => choice(i.iface ?? "", i.comments?.trim()));
	const taken = others.filter((i) => i.type !== "vlan").flatMap(portsOf);
	const added = listOf(values[ports ?? ""]).filter((port) => !listOf(before[ports ?? ""]).includes(port));
	const addressed = others
		.filter((i) => added.includes(i.iface ?? "") && i.autostart && (i.cidr || i.cidr6 || i.dhcp) && i.type !== "OVSIntPort")
		.map((i) => i.iface);
	const retype = (now: string) => {
		let n = Number(now === "vlan");
		while (all?.some((i) => i.iface === `${types[now]?.[0]}${n}`)) n++;
		const own = `${ports} ${settings} bridge_vids bond-primary bond_xmit_hash_policy vlan-raw-device ovs_bridge`;
		set({
			...Object.fromEntries(listOf(own).map((key) => [key, ""])),
			type: now,
			iface: `${types[now]?.[0]}${n}`,
			bond_mode: /bond$/i.test(now) ? "active-backup" : "",
		});
	};
	// A plain effect runs a frame later, and would overwrite a name that was typed in between.
	useLayoutEffect(() => void (all && !iface && retype(type)), [!all]);
	const modes =
		type === "bond"
			? "active-backup 802.3ad balance-rr balance-xor balance-tlb balance-alb broadcast"
			: "active-backup balance-slb lacp-balance-slb lacp-balance-tcp";
	return (
		<>
			<Part>
				{!before.iface && <Setting name="type" help="" choices={named("network.type", Object.keys(types).join(" "))} set={retype} />}
				{!before.iface && <Setting name="iface" label={t("name")} help="" />}
				{ports && (
					<Setting
						name={ports}
						help=""
						long
						control={Ticks}
						choices={ofType(/bond$/i.test(type) ? /^eth$/ : /^(eth|bond|vlan|OVS(Bond|Port|IntPort))$/).filter((c) => !taken.includes(c.value))}
						set={(list) => set({ [ports]: list.replaceAll(",", " ") })}
					/>
				)}
				{addressed.length > 0 && <p class="alert">{t("networkTakeOver", addressed.join(", "))}</p>}
				{type === "vlan" && <Setting name="vlan-raw-device" help="" choices={ofType(/^(eth|bond|bridge)$/)} />}
				{/^OVS(Bond|IntPort|Port)$/.test(type) && <Setting name="ovs_bridge" help="" required choices={ofType(/^OVSBridge$/)} />}
				{listOf(settings).map((name) => (
					<Setting key={name} name={name} choices={name === "bond_mode" ? named(name, modes) : undefined} />
				))}
				{isOn(values.bridge_vlan_aware) && <Setting name="bridge_vids" />}
				{type === "bond" && values.bond_mode === "active-backup" && <Setting name="bond-primary" choices={listOf(values.slaves).map((port) => choice(port))} />}
				{type === "bond" && /802|xor/.test(values.bond_mode ?? "") && <Setting name="bond_xmit_hash_policy" />}
			</Part>
			{!/^OVS(Bond|Port)$/.test(type) && (
				<Part title="address">
					<Setting name="dhcp" set={(dhcp) => set({ dhcp, ...(isOn(dhcp) && { cidr: "", gateway: "" }) })} />
					<Settings names="cidr gateway cidr6 gateway6" />
				</Part>
			)}
			<Part title="options">
				<Settings names="mtu comments autostart" />
			</Part>
		</>
	);
}

/** The zones and guests that lose their bridge by the pending changes, one removal or a retry, and the mistakes that the node suspects. */
function Consequences({ of: n, ...change }: { of: Resource; remove?: string; retry?: boolean }) {
	const { data, failure } = useLoad<Result<"/etcpve/nodes/*/network/consequences">>(fill("/etcpve/nodes/{node}/network/consequences", n), change);
	if (!data) return failure ? <p class="alert warn">{t("dependantsUnknown", explain(failure))}</p> : <p class="quiet">{t("checking")}</p>;
	const { changes, zones = [], guests = [], warnings = [] } = data;
	const losses = [zones.length > 0 && t("zonesLoseBridge", zones.join(", ")), guests.length > 0 && t("loseTheirBridge", guests.map(guestName).join(", "))];
	return (
		<>
			{changes && <Diff lines={byInterface(changes)} />}
			<Complaints of={[...losses.filter((text) => text !== false), ...warnings].map((reason) => ({ reason }))} mild />
		</>
	);
}

const discard = (n: Resource) =>
	sure({ to: `${n.node}: ${t("network")}`, name: t("discard"), text: t("sureDiscardNetwork", n.node), call: ["DELETE", fill("/nodes/{node}/network", n)] });

type Trial = { state: string; timeout: number; remaining?: number; "waiting-for"?: string; reason?: string; time?: number; errors?: string };

/** When this page has applied changes, in seconds by the browser's clock, and the addresses at which the node may be now. */
type Applied = { time: number; addresses: string[] };

/** The seconds without an answer after which the page assumes that the change has cut it off. */
const silence = 5;

/** What has become of the last change: being tested, rolled back, or overtaken by an edit on the node itself. */
function NetworkState({ of: n, applied, isStaged }: { of: Resource; applied?: Applied; isStaged: boolean }) {
	const path = fill("/etcpve/nodes/{node}/network", n);
	const { data } = useLoad<Trial>(path, {}, 2);
	const answered = useMemo(() => Date.now() / 1000, [data]);
	const [now, setNow] = useState(0);
	useEffect(() => {
		const timer = applied && setInterval(() => setNow(Date.now() / 1000), 1000);
		return () => clearInterval(timer);
	}, [applied]);
	// The page goes on counting while the change has cut it off, even if no answer has told it of the test.
	const isTesting = data?.state === "testing";
	const deadline = isTesting ? answered + (data.remaining ?? 0) : (applied?.time ?? 0) + (data?.timeout ?? 0);
	const isUnanswered = !!applied && now < deadline && (answered < applied.time || now - answered > silence);
	const to = `${n.node}: ${t("network")}`;
	const consequences = <Consequences of={n} retry />;
	const retry = {
		name: t("tryAgain"),
		act: () => sure({ to, name: t("tryAgain"), text: t("sureNetwork", n.node), consequences, call: ["POST", `${path}/retry`] }),
	};
	const adopt = { name: t("adopt"), act: () => sure({ to, name: t("adopt"), text: t("sureAdopt", n.node), call: ["POST", `${path}/adopt`] }) };
	const alert = (text: string, offers: Offers) => (
		<p class="alert warn bar">
			{text}
			<span class="buttons">
				<Buttons of={may("Sys.Modify", n) ? offers : []} />
			</span>
		</p>
	);
	const isRolledBack = data?.state === "rolled-back";
	return (
		<>
			{(isTesting || isUnanswered) && (
				<Countdown
					what={[t("networkOnTrial"), data?.["waiting-for"] ?? (isTesting && t("nodeConfirms"))].filter(Boolean).join(": ")}
					deadline={deadline}
					confirm={`${path}/confirm`}
					rollback={`${path}/rollback`}
				/>
			)}
			{(isTesting || isUnanswered) &&
				applied?.addresses.map((address) => (
					<p key={address} class="alert">
						<a href={`${location.protocol}//${address.includes(":") ? `[${address}]` : address}:${location.port || 8006}/${location.hash}`}>
							{t("networkNewAddress", address)}
						</a>
					</p>
				))}
			{isRolledBack && alert(t("networkRolledBack", moment(data.time), data.reason ?? ""), [retry, !isStaged && { name: t("discard"), act: () => discard(n) }])}
			{/* Staged changes have their own diff and button. */}
			{isRolledBack && !isStaged && <section class="card">{consequences}</section>}
			{data?.state === "drift" && alert(t("networkDrift"), [adopt])}
			<Complaints of={data?.errors ? [{ reason: data.errors }] : []} />
		</>
	);
}

const pinNames = (n: Resource) =>
	openForm({
		title: `${n.node}: ${t("pinNames")}`,
		method: "POST /etcpve/nodes/{node}/network/pin",
		of: n,
		text: t("pinNamesHelp"),
		fields: ["prefix", "interface"],
		verb: t("pinNames"),
	});

export function NodeNetwork({ of: n }: { of: Resource }) {
	const path = fill("/nodes/{node}/network", n);
	const turn = useStore((s) => s.changes);
	const [changes, set] = useState<string>();
	const [applied, setApplied] = useState<Applied>();
	const noteApplied = () => setApplied({ time: Date.now() / 1000, addresses: newAddresses(changes ?? "") });
	useEffect(() => void beside(path, "changes").then(set, () => set(undefined)), [turn]);
	const apply = () =>
		sure({
			to: `${n.node}: ${t("network")}`,
			name: t("apply"),
			text: t("sureNetwork", n.node),
			consequences: <Consequences of={n} />,
			call: ["PUT", path],
			done: noteApplied,
		});
	const offers = [
		{ name: t("apply"), main: true, act: apply },
		{ name: t("discard"), act: () => discard(n) },
	];
	const remove = (row: Row) => {
		const iface = textOf(row.iface);
		sure({
			to: `${t("interface")} ${iface}`,
			name: t("remove"),
			text: t("sureRemoveInterface", iface),
			consequences: <Consequences of={n} remove={iface} />,
			call: ["DELETE", fill("/nodes/{node}/network/{iface}", { ...n, iface })],
		});
	};
	return (
		<section class="stack">
			<NetworkState of={n} applied={applied} isStaged={!!changes} />
			{changes && (
				<section class="card">
					<p>{t("staged")}</p>
					<Diff lines={byInterface(changes)} />
					<Consequences of={n} />
					<div class="bar">
						<Buttons of={may("Sys.Modify", n) ? offers : []} />
					</div>
				</section>
			)}
			<Register
				name="interfaces"
				noun="interface"
				remove={remove}
				at="/nodes/{node}/network"
				of={n}
				id="iface"
				needs="Sys.Modify"
				columns={["iface", "type", "cidr", "bridge_ports", "gateway", "comments"]}
				cells={{
					iface: (i) => (
						<b class={i.active ? "state good" : "state"} title={t(i.active ? "active" : "inactive")}>
							{textOf(i.iface)}
						</b>
					),
					type: (i) => [valueName("network.type", textOf(i.type)), i.bond_mode, isOn(i.bridge_vlan_aware) && "VLAN"].filter(Boolean).join(", "),
					cidr: (i) => [i.dhcp && (i.lease ? `${i.lease} (DHCP)` : "DHCP"), i.cidr, i.cidr6].filter(Boolean).join(", "),
					gateway: (i) => textOf(i.gateway ?? i["lease-gateway"]),
					bridge_ports: (i) => portsOf(i).join(", "),
				}}
				form={{ body: (editor) => <InterfaceFields node={n.node} {...editor} />, brief: true, wide: true, labels: { bridge_ports: t("ports") } }}
				add={{ begin: { type: "bridge", autostart: "1" } }}
				edit={{ whole: true }}
				buttons={[may("Sys.Modify", n) && { name: t("pinNames"), act: () => pinNames(n) }]}
			/>
		</section>
	);
}

// Sends a simulated packet through the rules of a node.

import type { Result } from "../api";
import type { Offer } from "../parts/actions";
import { named } from "../parts/choices";
import { openForm } from "../parts/form";
import { showText } from "../parts/log";
import { may } from "../rights";
import { isGuest, nameOf, type Resource, snapshot } from "../store";
import { t } from "../texts";

const zoneOf = (r: Resource) => (isGuest(r) ? `${r.type === "lxc" ? "ct" : "vm"}${r.vmid}` : "host");

function showVerdict(answer: unknown) {
	const { action = "", rules = [] } = answer as Result<"/etcpve/nodes/*/firewall-trace">;
	showText(t("testPacket"), rules.join("\n") || t("noRuleMatches"), action === "ACCEPT" ? t("packetPasses") : t("packetIsBlocked", action));
}

/** Their labels say enough. */
const fields = ["from", "to", "protocol", "dport", "source", "dest"];

function trace(to: Resource) {
	const guests = snapshot().resources?.filter((g) => isGuest(g) && g.node === to.node) ?? [];
	const zones = [...named("firewall.zone", "outside host"), ...guests.map((g) => ({ value: zoneOf(g), text: nameOf(g) }))];
	return openForm({
		title: t("testPacket"),
		method: "GET /etcpve/nodes/{node}/firewall-trace",
		manual: "pve-firewall.8",
		of: { node: to.node },
		text: t("testPacketHelp"),
		fields,
		rules: Object.fromEntries(fields.map((name) => [name, { description: "" }])),
		labels: { from: t("packetFrom") },
		choices: { from: zones, to: zones, protocol: named("protocol", "tcp udp") },
		begin: { to: zoneOf(to) },
		verb: t("test"),
		brief: true,
		done: showVerdict,
	});
}

/** The action for the firewall of a node or guest. */
export const traceOffer = (of: Resource): Offer | false => may("Sys.Audit") && { name: t("testPacket"), act: () => trace(of) };

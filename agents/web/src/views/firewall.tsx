// The firewall of the cluster, a node or a guest: options, rules, aliases, IP sets, security groups and log.

import type { ComponentChildren, JSX } from "preact";
import { fill, type Names } from "../api";
import type { Offer } from "../parts/actions";
import { textOf } from "../parts/codec";
import { showPanel } from "../parts/dialog";
import { isOn } from "../parts/field";
import { LogView } from "../parts/log";
import { Register, type Row, Sheet } from "../parts/register";
import { run } from "../parts/task";
import { may } from "../rights";
import { guestMethod, type Resource } from "../store";
import { type Text, t } from "../texts";

type Scope = { at: string; of?: Names; file?: string; needs: string };

const words = (...all: unknown[]) => all.filter(Boolean).join(" ");
const service = (rule: Row) => words(rule.macro, rule.proto, rule.dport);

function Rules(scope: Scope) {
	// The API inserts before a position, so one down is before the rule after the next.
	const move = (rule: Row, name: Text, by: number): Offer => ({
		name: t(name),
		off: Number(rule.pos) + by < 0,
		act: () => run(t(name), "PUT", `${fill(scope.at, scope.of)}/${rule.pos}`, { moveto: Number(rule.pos) + by, digest: textOf(rule.digest) || undefined }),
	});
	return (
		<Register
			{...scope}
			name="rules"
			id="pos"
			columns={["pos", "action", "dport", "source", "dest", "comment"]}
			cells={{
				action: (r) => (
					<>
						<span class={`state ${isOn(r.enable) ? "good" : ""}`}>{`${r.type} ${r.action}${isOn(r.enable) ? "" : ` (${t("off")})`}`}</span>
						<small class="cramped1"> {words(service(r), r.source)}</small>
						<small class="cramped2"> {words(r.dest && "→", r.dest)}</small>
					</>
				),
				dport: service,
			}}
			fields={["type", "action", "macro", "iface", "source", "dest", "proto", "dport", "enable", "comment"]}
			form={{ labels: { type: t("direction") } }}
			add={{ begin: { type: "in", action: "ACCEPT", enable: "1" } }}
			actions={may(scope.needs, scope.of as Resource) ? (rule) => [move(rule, "moveUp", -1), move(rule, "moveDown", 2)] : undefined}
		/>
	);
}

/** Lists whose items hold lists themselves. The method that adds one also changes its comment, as a rename to the same name. */
function Nested({ name, id, inner, ...scope }: Scope & { name: Text; id: string; inner: (scope: Scope) => JSX.Element }) {
	const open = (row: Row) => showPanel(textOf(row[id]), inner({ at: `${scope.at}/{${id}}`, of: { ...scope.of, [id]: row[id] }, needs: scope.needs }));
	return (
		<Register
			{...scope}
			name={name}
			id={id}
			columns={[id, "comment"]}
			fields={[id, "comment"]}
			form={{ brief: true }}
			edit={{ method: `POST ${scope.at}`, fields: ["comment"], prepare: (values) => ({ ...values, rename: values[id] }) }}
			actions={(row) => [{ name: t("content"), act: () => open(row) }]}
		/>
	);
}

const Addresses = ({ at: base, of, needs }: Scope) => (
	<>
		<Register
			name="aliases"
			at={`${base}/aliases`}
			of={of}
			needs={needs}
			id="name"
			columns={["name", "cidr", "comment"]}
			fields={["name", "cidr", "comment"]}
			edit={{ whole: true }}
		/>
		<Nested
			name="ipSets"
			at={`${base}/ipset`}
			of={of}
			needs={needs}
			id="name"
			inner={(scope) => (
				<Register {...scope} name="members" id="cidr" columns={["cidr", "nomatch", "comment"]} fields={["cidr", "nomatch", "comment"]} edit={{ whole: true }} />
			)}
		/>
	</>
);

function Firewall({ children, ...scope }: Scope & { children?: ComponentChildren }) {
	const log = () =>
		showPanel(t("log"), <LogView path={`${fill(scope.at, scope.of)}/log`} query={{ limit: 5000, since: Math.floor(Date.now() / 1000) - 3600 }} />);
	return (
		<>
			<Sheet
				{...scope}
				name="options"
				at={`${scope.at}/options`}
				fields={["enable", "policy_in", "policy_out", "log_level_in"]}
				buttons={[scope.of && { name: t("log"), act: log }]}
			/>
			<Rules {...scope} at={`${scope.at}/rules`} />
			{children}
		</>
	);
}

export const ClusterFirewall = () => (
	<Firewall at="/cluster/firewall" file="firewall/cluster.fw" needs="Sys.Modify">
		<Nested name="securityGroups" at="/cluster/firewall/groups" needs="Sys.Modify" id="group" inner={(scope) => <Rules {...scope} />} />
		<Addresses at="/cluster/firewall" needs="Sys.Modify" />
	</Firewall>
);

export const NodeFirewall = ({ of: n }: { of: Resource }) => (
	<Firewall at="/nodes/{node}/firewall" of={n} file={`nodes/${n.node}/host.fw`} needs="Sys.Modify" />
);

export function GuestFirewall({ of: g }: { of: Resource }) {
	const scope = { at: `${guestMethod(g)}/firewall`, of: g, needs: "VM.Config.Network" };
	return (
		<Firewall {...scope} file={`firewall/${g.vmid}.fw`}>
			<Addresses {...scope} />
		</Firewall>
	);
}

// The firewall of the cluster, a node or a guest: options, rules, aliases, IP sets, security groups and log.

import type { ComponentChildren, JSX } from "preact";
import { fill } from "../api";
import { readConfig } from "../guest-form";
import { Buttons, type Offer } from "../parts/actions";
import { textOf } from "../parts/codec";
import { showPanel } from "../parts/dialog";
import { useLoad } from "../parts/load";
import { LogView } from "../parts/log";
import { withKey } from "../parts/propertystring";
import { Register, type Row, Sheet } from "../parts/register";
import { Complaints, useStatus } from "../parts/status";
import { run, sure } from "../parts/task";
import { may } from "../rights";
import { guestMethod, guestPath, nameOf, type Resource } from "../store";
import { type Text, t } from "../texts";
import { Rules, type Scope } from "./firewall-rules";
import { traceOffer } from "./firewall-trace";

/** Lists whose items hold lists themselves. The method that adds one also changes its comment, as a rename to the same name. */
function Nested({ name, id, inner, ...scope }: Scope & { name: Text; noun: Text; id: string; inner: (scope: Scope) => JSX.Element }) {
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
			noun="alias"
			at={`${base}/aliases`}
			of={of}
			needs={needs}
			id="name"
			columns={["name", "cidr", "comment"]}
			fields={["name", "cidr", "comment"]}
			edit={{ whole: true, rules: { cidr: { optional: 0 } } }}
		/>
		<Nested
			name="ipSets"
			noun="ipSet"
			at={`${base}/ipset`}
			of={of}
			needs={needs}
			id="name"
			inner={(scope) => (
				<Register
					{...scope}
					name="members"
					noun="address"
					id="cidr"
					columns={["cidr", "nomatch", "comment"]}
					fields={["cidr", "nomatch", "comment"]}
					edit={{ whole: true }}
				/>
			)}
		/>
	</>
);

/** A reason why packets are not filtered, and what takes it away. Partial is one that leaves other devices filtered. */
type Gap = { text: string; mend?: Offer | false; partial?: boolean };

/** Known is undefined while the switch is being read, and false if it cannot be read. */
type Switch = { known?: boolean; gaps: Gap[] };

const clusterOptions = "/cluster/firewall/options";

/** The gap of a switch that is off. */
function useSwitch(path: string, usual: number, text: Text, mend: (digest: string) => Offer | false): Switch {
	const { data, failure } = useLoad<Row>(path);
	return {
		known: data ? true : failure || !path ? false : undefined,
		gaps: data && !Number(data.enable ?? usual) ? [{ text: t(text), mend: mend(textOf(data.digest)) }] : [],
	};
}

const turnOn = (to: string, name: Text, text: string, path: string, digest: string): Offer => ({
	name: t(name),
	act: () => sure({ to, name: t("switchOn"), text, mild: true, call: ["PUT", path, { enable: 1, digest: digest || undefined }] }),
});

const useDatacenterSwitch = () =>
	useSwitch(
		may("Sys.Audit") ? clusterOptions : "",
		0,
		"offForDatacenter",
		(digest) => may("Sys.Modify") && turnOn(t("firewall"), "enableForDatacenter", t("sureFirewall"), clusterOptions, digest),
	);

type FirewallProps = Scope & { switches: Switch[]; fields: string[]; children?: ComponentChildren };

/** A firewall begins with what is in effect. */
function Firewall({ switches, fields, children, ...scope }: FirewallProps) {
	const status = useStatus(scope.file ?? "", 10);
	const gaps = switches.flatMap((s) => s.gaps);
	const filtering = gaps.every((gap) => gap.partial);
	const isKnown = switches.every((s) => s.known);
	const log = () =>
		showPanel(t("log"), <LogView path={`${fill(scope.at, scope.of)}/log`} query={{ limit: 5000, since: Math.floor(Date.now() / 1000) - 3600 }} />);
	return (
		<>
			<div class="register" role="status">
				{gaps.map((gap) => (
					<p class="alert warn bar" key={gap.text}>
						<b>{t(filtering ? "partlyFiltering" : "notFiltering")}</b> {gap.text}
						<span class="buttons">
							<Buttons of={[gap.mend]} />
						</span>
					</p>
				))}
				{gaps.length === 0 && !status?.errors?.length && (
					<p class={isKnown ? "alert good" : "alert plain"}>
						{t(isKnown ? "filtering" : switches.some((s) => s.known === undefined) ? "loading" : "filteringUnknown")}
					</p>
				)}
				<Complaints of={status?.errors} />
			</div>
			<Rules {...scope} at={`${scope.at}/rules`} filtering={filtering && isKnown} />
			<Sheet
				{...scope}
				name="options"
				at={`${scope.at}/options`}
				fields={fields}
				buttons={scope.of && [traceOffer(scope.of as Resource), { name: t("log"), act: log }]}
			/>
			{children}
		</>
	);
}

export const ClusterFirewall = () => (
	<Firewall
		at="/cluster/firewall"
		file="firewall/cluster.fw"
		needs="Sys.Modify"
		switches={[useDatacenterSwitch()]}
		fields={["enable", "policy_in", "policy_out", "policy_forward"]}
	>
		<Nested name="securityGroups" noun="securityGroup" at="/cluster/firewall/groups" needs="Sys.Modify" id="group" inner={(scope) => <Rules {...scope} />} />
		<Addresses at="/cluster/firewall" needs="Sys.Modify" />
	</Firewall>
);

export function NodeFirewall({ of: n }: { of: Resource }) {
	const scope = { at: "/nodes/{node}/firewall", of: n, needs: "Sys.Modify" };
	const options = fill(`${scope.at}/options`, n);
	const own = useSwitch(options, 1, "offForNode", (digest) => may(scope.needs, n) && turnOn(n.node, "enableForNode", t("sureFirewall"), options, digest));
	return <Firewall {...scope} file={`nodes/${n.node}/host.fw`} switches={[useDatacenterSwitch(), own]} fields={["enable", "log_level_in", "log_level_out"]} />;
}

/** The network devices of a guest that bypass its firewall. */
function useCardSwitches(g: Resource): Switch {
	const { data, failure } = useLoad<Row>(`${guestPath(g)}/config`, { current: 1 });
	const cards = Object.keys(data ?? {}).filter((key) => /^net\d+$/.test(key));
	const open = cards.filter((key) => !/(^|,)firewall=(1|on|yes|true)(,|$)/.test(textOf(data?.[key])));
	const filter = async (key: string) => {
		const config = await readConfig(g);
		await run(nameOf(g), "PUT", `${guestPath(g)}/config`, { [key]: withKey({}, textOf(config[key]), "firewall", "1"), digest: textOf(config.digest) });
	};
	const gap = (key: string) => ({
		text: t("offForCard", key),
		partial: open.length < cards.length,
		mend: may("VM.Config.Network", g) && { name: t("enableForCard", key), act: () => filter(key) },
	});
	return { known: data ? true : failure && false, gaps: data && cards.length === 0 ? [{ text: t("noNetworkDevice") }] : open.map(gap) };
}

export function GuestFirewall({ of: g }: { of: Resource }) {
	const scope = { at: `${guestMethod(g)}/firewall`, of: g, needs: "VM.Config.Network" };
	const options = fill(`${scope.at}/options`, g);
	const own = useSwitch(
		options,
		0,
		"offForGuest",
		(digest) => may(scope.needs, g) && turnOn(nameOf(g), "enableForGuest", t("sureGuestFirewall", nameOf(g)), options, digest),
	);
	return (
		<Firewall
			{...scope}
			file={`firewall/${g.vmid}.fw`}
			switches={[useDatacenterSwitch(), own, useCardSwitches(g)]}
			fields={["enable", "policy_in", "policy_out", "dhcp", "ipfilter", "log_level_in"]}
		>
			<Addresses {...scope} />
		</Firewall>
	);
}

// The system below a node: its settings, services, packages and journal.

import { ask, at } from "../api";
import type { Offer } from "../parts/actions";
import { choice } from "../parts/choices";
import { textOf } from "../parts/codec";
import { Failure, showPanel } from "../parts/dialog";
import { Facts } from "../parts/facts";
import { isOn } from "../parts/field";
import { openForm } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { LogView, showText } from "../parts/log";
import { Register, type Row, Section, Sheet } from "../parts/register";
import { State } from "../parts/state";
import { run, sure } from "../parts/task";
import { isRoot, may } from "../rights";
import type { Resource } from "../store";
import { type Text, t } from "../texts";
import { Shell } from "./console";
import { showReport } from "./nodes";

export const NodeSettings = ({ of: n }: { of: Resource }) => (
	<>
		<Sheet
			name="options"
			at="/nodes/{node}/config"
			of={n}
			file={`nodes/${n.node}/config`}
			needs="Sys.Modify"
			fields={["startall-onboot-delay", "ballooning-target", "wakeonlan"]}
		/>
		<Sheet name="dns" at="/nodes/{node}/dns" of={n} needs="Sys.Modify" fields={["search", "dns1", "dns2", "dns3"]} form={{ whole: true }} />
		<Sheet name="time" at="/nodes/{node}/time" of={n} needs="Sys.Modify" fields={["timezone"]} />
		<Sheet
			name="hosts"
			at="/nodes/{node}/hosts"
			of={n}
			needs="Sys.Modify"
			fields={["data"]}
			form={{ method: "POST /nodes/{node}/hosts", labels: { data: "/etc/hosts" } }}
		/>
	</>
);

export function NodeServices({ of: n }: { of: Resource }) {
	const order = ({ service }: Row, verb: Text): Offer => ({
		name: t(verb),
		act: () => sure({ to: `${n.node}: ${service}`, name: t(verb), call: ["POST", at`/nodes/${n.node}/services/${textOf(service)}/${verb}`] }),
	});
	return (
		<Register
			name="services"
			at="/nodes/{node}/services"
			of={n}
			seconds={10}
			id="service"
			rows={(all: Row[]) => all.filter((s) => s["unit-state"] !== "not-found")}
			columns={["service", "state", "desc"]}
			cells={{ state: (s) => <State of={textOf(s.state)} /> }}
			actions={may("Sys.Modify", n) ? (s) => (s.state === "running" ? [order(s, "restart"), order(s, "stop")] : [order(s, "start")]) : undefined}
		/>
	);
}

type Sources = { digest: string; files: { path: string; repositories: Row[] }[]; "standard-repos": { handle: string; name: string }[] };

const repositories = ({ files, digest }: Sources) =>
	files.flatMap(({ path, repositories }) => repositories.map((r, index) => ({ ...r, enabled: r.Enabled, path, index, digest, id: `${path}:${index + 1}` })));

export function NodeUpdates({ of: n }: { of: Resource }) {
	const node = at`/nodes/${n.node}`;
	const sources = `${node}/apt/repositories`;
	const changelog = async (u: Row) =>
		showText(textOf(u.Package), await ask("GET", `${node}/apt/changelog`, { name: textOf(u.Package), version: textOf(u.Version) }));
	const toggle = (r: Row) =>
		run(textOf(r.id), "POST", sources, { path: textOf(r.path), index: Number(r.index), digest: textOf(r.digest), enabled: !isOn(r.enabled) });
	const add = async () => {
		const handle = (await ask<Sources>("GET", sources))["standard-repos"].map((r) => choice(r.handle, r.name));
		await openForm({
			title: t("repositories"),
			method: "PUT /nodes/{node}/apt/repositories",
			of: n,
			fields: ["handle"],
			choices: { handle },
			verb: t("add"),
			brief: true,
		});
	};
	return (
		<>
			<Register
				name="updates"
				at={`${node}/apt/update`}
				seconds={once}
				id="Package"
				columns={["Package", "version", "Title"]}
				cells={{ version: (u) => `${u.OldVersion ?? "–"} → ${u.Version}` }}
				actions={(u) => [{ name: t("changelog"), act: () => changelog(u) }]}
				buttons={[
					{ name: t("look"), act: () => run(`${n.node}: ${t("look")}`, "POST", `${node}/apt/update`) },
					isRoot() && {
						name: t("upgrade"),
						act: () => showPanel(`${n.node}: ${t("upgrade")}`, <Shell path={node} values={{ cmd: "upgrade" }} />),
					},
				]}
			/>
			<Register
				name="repositories"
				at={sources}
				seconds={once}
				id="id"
				rows={repositories}
				columns={["Suites", "enabled", "URIs", "Components"]}
				buttons={[{ name: t("add"), act: add }]}
				actions={(r) => [{ name: t(isOn(r.enabled) ? "switchOff" : "switchOn"), act: () => toggle(r) }]}
			/>
		</>
	);
}

export const NodeJournal = ({ of: n }: { of: Resource }) => <LogView path={at`/nodes/${n.node}/journal`} query={{ lastentries: 1000 }} />;

export function NodeSubscription({ of: n }: { of: Resource }) {
	const { data, failure } = useLoad<Row>(at`/nodes/${n.node}/subscription`, {}, once);
	const report = { name: t("report"), act: () => showReport(n) };
	return (
		<Section name="subscription" offers={[report]}>
			<Failure of={failure} />
			{data && <Facts of={{ [t("product")]: textOf(data.productname), [t("state")]: <State of={textOf(data.status)} /> }} />}
			<p class="quiet">{t("noSubscription")}</p>
		</Section>
	);
}

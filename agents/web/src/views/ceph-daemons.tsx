// Ceph's monitors, managers and metadata servers, and the actions that all its daemons share.

import { ask, at, explain, fill } from "../api";
import { Buttons, type Offers } from "../parts/actions";
import { choice } from "../parts/choices";
import { textOf } from "../parts/codec";
import { confirm, Proof } from "../parts/dialog";
import { openForm, Part, Setting } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { Register } from "../parts/register";
import { begun, run } from "../parts/task";
import { isRoot, may } from "../rights";
import { onlineNodes, snapshot } from "../store";
import { inSentence, type Text, t, valueName } from "../texts";

export type Daemon = { name: string; host?: string; state?: string; quorum?: number; fs_name?: string };
type Service = "mon" | "mgr" | "mds";

/** Every node answers for the whole of Ceph. */
export const anyNode = "/nodes/localhost/ceph";

const services: Record<Service, { name: Text; noun: Text; id: string; removal: Text }> = {
	mon: { name: "monitors", noun: "cephMonitor", id: "monid", removal: "sureRemoveMonitor" },
	mgr: { name: "managers", noun: "manager", id: "id", removal: "sureRemoveManager" },
	mds: { name: "metadataServers", noun: "metadataServer", id: "name", removal: "sureRemoveMetadataServer" },
};

/** Ceph's answer to whether it can do without a daemon. No answer counts as no. */
export function Safety({ service, id, action }: { service: string; id: string; action: "stop" | "destroy" }) {
	const { data, failure } = useLoad<{ safe: number; status?: string }>(`${anyNode}/cmd-safety`, { service, id, action }, once);
	if (!data && !failure) return <p class="alert plain">{t("checking")}</p>;
	return data?.safe ? <p class="alert good">{t("cephSafe")}</p> : <p class="alert bad">{t("cephUnsafe", failure ? explain(failure) : (data?.status ?? ""))}</p>;
}

/** Start, or restart and stop, for a daemon such as osd.3. */
export function serviceOffers(service: Service | "osd", id: string, host: string, isUp: boolean): Offers {
	const name = `${service}.${id}`;
	const interrupt = (verb: "stop" | "restart") => ({
		name: t(verb),
		act: () =>
			openForm({
				title: `${name}: ${t(verb)}`,
				method: `POST /nodes/{node}/ceph/${verb}`,
				of: { node: host },
				fixed: { service: name },
				text: t(verb === "stop" ? "sureStopDaemon" : "sureRestartDaemon", name, host),
				body: () =>
					service !== "mgr" && (
						<>
							<Safety service={service} id={id} action="stop" />
							<Setting name="force" />
						</>
					),
				verb: t(verb),
				brief: true,
				bad: true,
			}),
	});
	if (!may("Sys.Modify") || !onlineNodes().includes(host)) return [];
	return isUp
		? [interrupt("restart"), interrupt("stop")]
		: [{ name: t("start"), act: () => run(`${name}: ${t("start")}`, "POST", fill("/nodes/{node}/ceph/start", { node: host }), { service: name }) }];
}

/** Adds a daemon to a node that has none of its kind. It gets the name of the node. */
export function addDaemon(service: Service, existing: Daemon[]) {
	const { noun, id } = services[service];
	const free = onlineNodes().filter((node) => !existing.some((d) => d.host === node));
	return openForm({
		title: t("addOne", inSentence(t(noun))),
		method: `POST /nodes/{node}/ceph/${service}/{${id}}`,
		body: () => (
			<Part>
				<Setting name="node" help={free.length > 0 ? "" : t("everyNodeHasOne")} required choices={free.map((node) => choice(node))} />
			</Part>
		),
		offers: (name) => name !== id,
		begin: { node: free[0] ?? "" },
		prepare: (values) => ({ ...values, [id]: values.node }),
		wide: false,
		verb: t("add"),
	});
}

function remove(service: Service, { name, host = "localhost" }: Daemon) {
	const title = `${service}.${name}: ${t("remove")}`;
	const node = onlineNodes().includes(host) ? host : "localhost";
	confirm({
		title,
		text: t(services[service].removal, name),
		more: service !== "mgr" && <Safety service={service} id={name} action={service === "mon" ? "destroy" : "stop"} />,
		verb: t("remove"),
		act: async () => begun(title, await ask("DELETE", at`/nodes/${node}/ceph/${service}/${name}`)),
	});
}

const isRunning = (d: Daemon) => !!d.state && !/^(stopped|unknown)$/.test(d.state);

export function DaemonList({ service }: { service: Service }) {
	const add = async () => addDaemon(service, await ask<Daemon[]>("GET", `${anyNode}/${service}`));
	const state = (d: Daemon) => (
		<span class={`state ${!isRunning(d) ? "bad" : service !== "mon" || d.quorum ? "good" : "warn"}`}>
			{valueName("ceph.state", service === "mon" && isRunning(d) && !d.quorum ? "no-quorum" : (d.state ?? "unknown"))} {d.fs_name && `(${d.fs_name})`}
		</span>
	);
	const offers = (d: Daemon) => [...serviceOffers(service, d.name, d.host ?? "", isRunning(d)), { name: t("remove"), act: () => remove(service, d) }];
	return (
		<Register
			name={services[service].name}
			at={`${anyNode}/${service}`}
			seconds={5}
			id="id"
			rows={(all: Daemon[]) => all.map((d) => ({ ...d, id: `${service}.${d.name}` }))}
			columns={["name", "state", "node", "address", "version"]}
			cells={{
				state: (d) => state(d as Daemon),
				node: (d) => textOf(d.host),
				address: (d) => textOf(d.addr).replace(/\/\d+$/, ""),
				version: (d) => textOf(d.ceph_version_short),
			}}
			buttons={[may("Sys.Modify") && { name: t("add"), act: add }]}
			actions={may("Sys.Modify") ? (d) => offers(d as Daemon) : undefined}
		/>
	);
}

const restartAll = () =>
	openForm({
		title: t("rollingRestart"),
		method: "POST /cluster/ceph/restart-bulk",
		text: t("rollingRestartHelp"),
		fields: ["service-type", "only-outdated"],
		verb: t("restart"),
	});

export const installCeph = () =>
	openForm({
		title: t("cephInstall"),
		method: "POST /etcpve/nodes/{node}/ceph/install",
		text: t("cephInstallHelp"),
		fields: ["node"],
		choices: { node: onlineNodes().map((node) => choice(node)) },
		begin: { node: onlineNodes()[0] ?? "" },
		verb: t("install"),
		brief: true,
	});

/** A node that has left the cluster is in no list of nodes, so its name can be typed. */
function removeDeadNode() {
	const offline = snapshot().resources?.filter((r) => r.type === "node" && r.unreachable) ?? [];
	return openForm({
		title: t("removeDeadNode"),
		method: "DELETE /etcpve/ceph/nodes/{name}",
		text: t("sureRemoveDeadNode"),
		body: ({ values }) => (
			<>
				<Setting name="name" label={t("node")} help="" typable choices={offline.map((n) => choice(n.node))} />
				{values.name && <Proof key={values.name} of={values.name} />}
			</>
		),
		verb: t("remove"),
		brief: true,
		bad: true,
	});
}

export const Daemons = () => (
	<>
		<DaemonList service="mon" />
		<DaemonList service="mgr" />
		<div class="bar">
			<Buttons
				of={[
					may("Sys.Modify") && { name: t("rollingRestart"), act: restartAll },
					isRoot() && { name: t("cephInstall"), act: installCeph },
					isRoot() && { name: t("removeDeadNode"), act: removeDeadNode },
				]}
			/>
		</div>
	</>
);

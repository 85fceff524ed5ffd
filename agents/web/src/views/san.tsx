// The SAN: each LUN with its paths on each node, the names by which the array knows the nodes, their NVMe connections, and multipath.cfg.

import { useState } from "preact/hooks";
import { ask, fill, type Item } from "../api";
import { bytes } from "../numbers";
import { actionColumn } from "../parts/actions";
import { Failure } from "../parts/dialog";
import { useLoad, useResult } from "../parts/load";
import { isOlderNode } from "../parts/preview";
import { Register } from "../parts/register";
import { State } from "../parts/state";
import { type Column, Table } from "../parts/table";
import { sure } from "../parts/task";
import { may } from "../rights";
import { onlineNodes } from "../store";
import { labelOf, t, word } from "../texts";

type Paths = { state: string; "paths-active"?: number; "paths-total"?: number; "paths-expected"?: number };
type LUN = {
	wwid: string;
	state: string;
	name?: string;
	size?: number;
	"used-by-storage"?: string;
	"multipath-storage"?: string;
	nodes: Record<string, Paths>;
};
type Host = { state: string; "iscsi-initiator-name"?: string; "nvme-host-nqn"?: string; "apply-error"?: string };
type Status = { luns: LUN[]; nodes: Record<string, Host> };

const seconds = 5;

function describe(paths: Paths) {
	const total = paths["paths-total"];
	const count = total === undefined ? "" : ` · ${t("pathCount", paths["paths-active"] ?? 0, Math.max(total, paths["paths-expected"] ?? 0))}`;
	return (
		<span>
			<State of={paths.state} />
			{count}
		</span>
	);
}

/** The single paths from one node to a LUN, which only that node knows. */
function PathsOn({ node, wwid }: { node: string; wwid: string }) {
	const { data, failure } = useLoad<Item<"/nodes/*/san/luns">[]>(fill("/nodes/{node}/san/luns", { node }), {}, 2 * seconds);
	const label = t("pathsOn", wwid, node);
	return (
		<section>
			<h2>{label}</h2>
			<Table
				label={label}
				rows={data && (data.find((lun) => lun.wwid === wwid)?.["path-list"] ?? [])}
				failure={failure}
				id={(path) => path.device ?? ""}
				columns={[
					{ head: labelOf("portal"), cell: (path) => path.address ?? path["target-wwpn"] },
					{ head: labelOf("device"), cell: (path) => path.device },
					{ head: t("state"), cell: (path) => [word(path.state), path["ana-state"]].filter(Boolean).join(" · ") },
				]}
			/>
		</section>
	);
}

type Row = { lun: LUN; node: string; paths: Paths };

const lunColumns: Column<Row>[] = [
	{ head: labelOf("wwid"), cell: ({ lun }) => (lun.name && lun.name !== lun.wwid ? `${lun.wwid} (${lun.name})` : lun.wwid), width: 24 },
	{ head: t("node"), cell: (row) => row.node, width: 9 },
	{ head: t("paths"), cell: (row) => describe(row.paths), sort: (row) => row.paths.state, width: 15 },
	{ head: t("storage"), cell: ({ lun }) => lun["used-by-storage"] ?? lun["multipath-storage"], room: 1, width: 9 },
	{ head: t("size"), cell: ({ lun }) => lun.size && bytes(lun.size), sort: ({ lun }) => lun.size, number: true, room: 2, width: 7 },
];

const hostColumns: Column<[string, Host]>[] = [
	{ head: t("node"), cell: ([node]) => node, width: 6 },
	{ head: t("initiatorName"), cell: ([, host]) => host["iscsi-initiator-name"], width: 24 },
	{ head: t("hostNQN"), cell: ([, host]) => host["nvme-host-nqn"], width: 40 },
];

type Controller = Item<"/nodes/*/san/nvmeof/controller"> & { node: string };

async function controllersOn(node: string): Promise<Controller[]> {
	const all = await ask<Controller[]>("GET", fill("/nodes/{node}/san/nvmeof/controller", { node })).catch((e) => (isOlderNode(e) ? [] : Promise.reject(e)));
	return all.map((c) => ({ ...c, node }));
}

const controllerName = (c: Controller) => `${c.node}: ${c.controller}`;

/** The kernel reuses the names of controllers, so the request also says where this one leads. */
const disconnect = (c: Controller) =>
	sure({
		to: controllerName(c),
		name: t("disconnect"),
		text: `${t("sureDisconnect", c.node, c.subsysnqn ?? "", c.portal ?? "")} ${c["used-by-storage"] ? t("storageMayReconnect", c["used-by-storage"]) : ""}`,
		call: ["DELETE", fill("/nodes/{node}/san/nvmeof/controller/{controller}", c), { subsysnqn: c.subsysnqn, portal: c.portal }],
	});

const controllerColumns: Column<Controller>[] = [
	{ head: t("controller"), cell: controllerName },
	{ head: labelOf("portal"), cell: (c) => c.portal },
	{ head: labelOf("subsysnqn"), cell: (c) => c.subsysnqn, room: 2 },
	{ head: t("state"), cell: (c) => word(c.state), room: 1 },
	{ head: t("storage"), cell: (c) => c["used-by-storage"] ?? "–", room: 1 },
	actionColumn(controllerName, (c) => [may("Sys.Modify") && { name: t("disconnect"), act: () => disconnect(c) }]),
];

/** The connections of the nodes to NVMe subsystems. They outlast the removal of their storage. */
function Controllers() {
	const nodes = onlineNodes();
	const { data, failure } = useResult(async () => (await Promise.all(nodes.map(controllersOn))).flat(), nodes.join());
	if (!data?.length) return <Failure of={failure} />;
	return (
		<section>
			<h2>{t("nvmeConnections")}</h2>
			<Table label={t("nvmeConnections")} rows={data} id={controllerName} columns={controllerColumns} />
		</section>
	);
}

export function SAN() {
	const { data, failure } = useLoad<Status>("/cluster/san/status", {}, seconds);
	const [opened, open] = useState<Row>();
	const rows = data?.luns.flatMap((lun) => Object.entries(lun.nodes).map(([node, paths]) => ({ lun, node, paths })));
	const hosts = Object.entries(data?.nodes ?? {});
	const named = hosts.filter(([, host]) => host["iscsi-initiator-name"] || host["nvme-host-nqn"]);
	return (
		<>
			{hosts.map(
				([node, host]) =>
					host["apply-error"] && (
						<p class="alert bad" key={node}>
							{node}: {host["apply-error"]}
						</p>
					),
			)}
			<section>
				<h2>{t("luns")}</h2>
				<Table
					label={t("luns")}
					rows={rows}
					failure={failure}
					id={(row) => `${row.lun.wwid} ${row.node}`}
					columns={lunColumns}
					open={open}
					none={t("noLUNs")}
				/>
			</section>
			{opened && <PathsOn node={opened.node} wwid={opened.lun.wwid} />}
			<Controllers />
			{named.length > 0 && (
				<section>
					<h2>{t("namesOnSAN")}</h2>
					<Table label={t("namesOnSAN")} rows={named} id={([node]) => node} columns={hostColumns} />
				</section>
			)}
			<Register
				name="multipathEntries"
				noun="multipathEntry"
				removal="sureRemoveMultipathEntry"
				at="/cluster/multipath/wwid"
				file="multipath.cfg"
				id="wwid"
				needs="Sys.Modify"
				columns={["wwid", "alias", "nodes", "no-path-retry", "paths-expected"]}
				fields={["wwid", "alias", "nodes", "no-path-retry", "paths-expected"]}
			/>
		</>
	);
}

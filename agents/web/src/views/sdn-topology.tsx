// A picture of the software-defined network: which nodes have which zones, their VNets, and the guests on those.

import { listOf } from "../parts/choices";
import { textOf } from "../parts/codec";
import { Failure } from "../parts/dialog";
import { type Loaded, useLoad } from "../parts/load";
import type { Row } from "../parts/register";
import { link, routeOf } from "../router";
import { nameOf, type Resource, useStore } from "../store";
import { t, valueName, word } from "../texts";

export type Network = { zones: Row[]; vnets: Row[]; subnets: Row[] };

type Box = { column: number; row: number; name: string; about: string; href: string; look?: string };
type Edge = { from: Box; to: Box; look?: string };

/** Sizes in pixels, and how many guests of a VNet are drawn. */
const size = { width: 180, height: 42, column: 232, row: 52, top: 28, guests: 8 };

function layOut({ zones, vnets, subnets }: Network, resources: Resource[], guestsOn: (vnet: unknown) => Resource[]) {
	const boxes: Box[] = [];
	const edges: Edge[] = [];
	let rows = 0;
	/** Adds a box at the middle of those that it leads to. */
	const add = (box: Omit<Box, "row">, children: Box[] = []): Box => {
		const placed = { ...box, row: children.length > 0 ? ((children[0]?.row ?? 0) + (children.at(-1)?.row ?? 0)) / 2 : rows++ };
		boxes.push(placed);
		edges.push(...children.map((to) => ({ from: placed, to })));
		return placed;
	};
	const vnetBox = (v: Row) => {
		const guests = guestsOn(v.vnet);
		const shown = guests
			.slice(0, size.guests)
			.map((g) => add({ column: 3, name: nameOf(g), about: `${g.node} · ${word(g.status)}`, href: link(...routeOf(g)) }));
		if (guests.length > size.guests) shown.push(add({ column: 3, name: t("andMore", guests.length - size.guests), about: "", href: link("sdn", "addresses") }));
		const about = [v.tag && `#${v.tag}`, ...subnets.filter((s) => s.vnet === v.vnet).map((s) => s.cidr)].filter(Boolean).join(" ");
		return add({ column: 2, name: textOf(v.vnet), about, href: link("sdn", "vnets"), look: v.state ? "staged" : "" }, shown);
	};
	const zoneBoxes = zones.map((z) =>
		add(
			{ column: 1, name: textOf(z.zone), about: valueName("zone.type", textOf(z.type)), href: link("sdn", "zones"), look: z.state ? "staged" : "" },
			vnets.filter((v) => v.zone === z.zone).map(vnetBox),
		),
	);
	const nodes = resources.filter((r) => r.type === "node");
	rows = Math.max(rows, nodes.length);
	for (const [i, n] of nodes.entries()) {
		const stateOf = (z: Row) => resources.find((r) => r.id === `network/${n.node}/zone/${z.zone}`)?.status ?? "unknown";
		const own = zones.filter((z) => !z.nodes || listOf(textOf(z.nodes)).includes(n.node));
		const failing = own.filter((z) => stateOf(z) === "error").map((z) => z.zone);
		const from = {
			column: 0,
			row: ((i + 0.5) * rows) / nodes.length - 0.5,
			name: n.node,
			about: failing.length > 0 ? `${t("error")}: ${failing.join(", ")}` : word(n.status),
			href: link("node", n.node, "network"),
		};
		boxes.push(from);
		for (const z of own) edges.push({ from, to: zoneBoxes[zones.indexOf(z)] as Box, look: { available: "", ok: "", error: "broken" }[stateOf(z)] ?? "staged" });
	}
	return { boxes, edges, rows };
}

const x = (box: Box) => 1 + box.column * size.column;
const y = (box: Box) => size.top + box.row * size.row;
const cut = (text: string) => (text.length > 24 ? `${text.slice(0, 23)}…` : text);

function curve({ from, to }: Edge): string {
	const [left, right] = [x(from) + size.width, x(to)];
	const [begin, end] = [from, to].map((box) => y(box) + size.height / 2);
	return `M${left} ${begin}C${(left + right) / 2} ${begin} ${(left + right) / 2} ${end} ${right} ${end}`;
}

export function Topology({ data, failure }: Loaded<Network>) {
	const resources = useStore((s) => s.resources) ?? [];
	const cards = useLoad<{ vmid: number; bridges: string[] }[]>("/etcpve/addresses").data ?? [];
	if (!data?.zones.length) return failure ? <Failure of={failure} /> : <p class="nothing">{t(data ? "noZones" : "loading")}</p>;
	const guests = new Map(resources.map((r) => [r.vmid, r]));
	const { boxes, edges, rows } = layOut(data, resources, (vnet) =>
		cards.filter((c) => c.bridges.includes(textOf(vnet))).flatMap((c) => guests.get(c.vmid) ?? []),
	);
	return (
		<div class="card topology">
			{/* biome-ignore lint/a11y/useSemanticElements: it is a picture with links */}
			<svg width={3 * size.column + size.width + 2} height={size.top + rows * size.row} role="group" aria-label={t("topology")}>
				{(["nodes", "zones", "vnets", "guests"] as const).map((name, column) => (
					<text key={name} class="about" x={column * size.column} y={14}>
						{t(name)}
					</text>
				))}
				{edges.map((edge) => (
					<path key={curve(edge)} class={edge.look} d={curve(edge)} />
				))}
				{boxes.map((box) => (
					<a key={`${box.column} ${box.row}`} href={box.href}>
						<rect class={box.look} x={x(box)} y={y(box)} width={size.width} height={size.height} rx={8} />
						<text x={x(box) + 10} y={y(box) + 18}>
							{cut(box.name)}
						</text>
						<text class="about" x={x(box) + 10} y={y(box) + 34}>
							{cut(box.about)}
						</text>
					</a>
				))}
			</svg>
			<small>{t("topologyHelp")}</small>
		</div>
	);
}

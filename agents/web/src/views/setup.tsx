// The steps from an empty node to a guest with a network and a nightly backup. Each is done when the cluster has its result.

import { useEffect } from "preact/hooks";
import { ask, at, type Result, type Values } from "../api";
import { creations } from "../creations";
import { Buttons, type Offers } from "../parts/actions";
import { confirm } from "../parts/dialog";
import { useLoad, useResult } from "../parts/load";
import { begun } from "../parts/task";
import { useVolumes } from "../parts/volumes";
import { go } from "../router";
import { isGuest, onlineNodes, useStore } from "../store";
import { type Text, t } from "../texts";
import { addJob } from "./backup-jobs";
import { download } from "./downloads";

const nat = { zone: "nat", vnet: "nat0", network: "10.99.0" };

/** Adds an entry to a list of the SDN, unless an earlier attempt has added it. */
async function addOnce(list: string, key: string, values: Values) {
	const all = await ask<Record<string, unknown>[]>("GET", list);
	if (!all.some((entry) => entry[key] === (values[key] ?? values.subnet))) await ask("POST", list, values);
}

async function createNAT() {
	const { zone, vnet, network } = nat;
	await addOnce("/cluster/sdn/zones", "zone", { zone, type: "simple", ipam: "pve", dhcp: "dnsmasq" });
	await addOnce("/cluster/sdn/vnets", "vnet", { vnet, zone });
	await addOnce(at`/cluster/sdn/vnets/${vnet}/subnets`, "cidr", {
		type: "subnet",
		subnet: `${network}.0/24`,
		gateway: `${network}.1`,
		snat: 1,
		"dhcp-range": [`start-address=${network}.10,end-address=${network}.250`],
	});
	begun(t("natNetwork"), await ask("PUT", "/cluster/sdn"));
}

const offerNAT = () => confirm({ title: t("natNetwork"), text: t("sureNAT", nat.vnet, `${nat.network}.0/24`), verb: t("create"), mild: true, act: createNAT });

/** A step whose state is not known yet, or could not be read, is not done. */
type Step = { name: Text; help: Text; detail?: string; isDone: boolean; offers: Offers };

async function nodesWithoutBridge() {
	const lacks = async (node: string) => {
		const bridges = await ask<Result<"/nodes/*/network">>("GET", at`/nodes/${node}/network`, { type: "any_bridge" });
		return bridges.some((bridge) => bridge.active) ? [] : [node];
	};
	return (await Promise.all(onlineNodes().map(lacks))).flat();
}

/** The online nodes that have no active bridge. They are asked again with each answer about the cluster, until none is left. */
function useNodesWithoutBridge() {
	const { data, again } = useResult(nodesWithoutBridge, onlineNodes().join());
	const answered = useStore((s) => s.answered);
	useEffect(() => void (data?.length !== 0 && again()), [answered]);
	return data;
}

function useSteps(node: string): Step[] {
	const resources = useStore((s) => s.resources) ?? [];
	const lacking = useNodesWithoutBridge();
	const images = [useVolumes(node, "iso"), useVolumes(node, "vztmpl"), useVolumes(node, "import")];
	const jobs = useLoad<{ enabled?: number; storage?: string }[]>("/cluster/backup").data;
	const uncovered = useLoad<Result<"/cluster/backup-info/not-backed-up">>("/cluster/backup-info/not-backed-up").data;
	const guests = resources.filter(isGuest);
	const hasJob = !!jobs?.some((job) => job.enabled !== 0 && (!job.storage || resources.some((s) => s.storage === job.storage)));
	const left = new Set(uncovered?.map((g) => g.vmid));
	const coversGuest = !!uncovered && (guests.length === 0 || guests.some((g) => !left.has(Number(g.vmid))));
	const notified = useLoad<unknown[]>("/etcpve/notified-targets").data;
	const storage = resources.find((s) => s.type === "storage" && s.node === node && /iso|vztmpl|import/.test(s.content ?? ""));
	return [
		{
			name: "network",
			help: "setupNetwork",
			isDone: lacking?.length === 0,
			detail: lacking?.length && lacking.length < onlineNodes().length ? t("nodesWithoutBridge", lacking.join(", ")) : "",
			offers: [
				{ name: t("addBridge"), act: () => go("node", lacking?.[0] ?? node, "network") },
				{ name: t("natNetwork"), act: offerNAT },
			],
		},
		{
			name: "installMedia",
			help: "setupImages",
			isDone: images.some((kind) => !!kind.volumes?.length) || resources.some(isGuest), // a guest from the catalogue leaves no image
			offers: storage
				? [
						{ name: t("download"), act: () => download(storage) },
						{ name: t("upload"), act: () => go("storage", node, storage.storage ?? "") },
					]
				: [{ name: t("storages"), act: () => go("storages") }],
		},
		{ name: "firstGuest", help: "setupGuest", isDone: resources.some(isGuest), offers: creations(node) },
		{ name: "backups", help: "setupBackups", isDone: hasJob && coversGuest, offers: [{ name: t("addBackupJob"), act: addJob }] },
		{
			name: "notifications",
			help: "setupNotifications",
			isDone: !!notified?.length,
			offers: [{ name: t("addTarget"), act: () => go("notifications") }],
		},
	];
}

export function Setup({ hide }: { hide: () => void }) {
	const steps = useSteps(onlineNodes()[0] ?? "localhost");
	if (steps.every((step) => step.isDone)) return null;
	return (
		<section class="card">
			<header class="bar">
				<h2>{t("setup")}</h2>
				<span class="buttons">
					<Buttons of={[{ name: t("hideSetup"), act: hide }]} />
				</span>
			</header>
			<ol class="setup">
				{steps.map(({ name, help, detail, isDone, offers }) => (
					<li class="bar" key={name}>
						<b class={isDone ? "state good" : "state"}>{t(name)}</b>
						<span class="quiet">
							{t(isDone ? "isDone" : help)} {detail}
						</span>
						<span class="buttons">{!isDone && <Buttons of={offers} about={t("setup")} />}</span>
					</li>
				))}
			</ol>
		</section>
	);
}

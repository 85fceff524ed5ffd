// What keeps a guest from another node. The nodes judge that with the check that drains and HA use.

import { ask, type Item, type Result } from "../api";
import { bytes } from "../numbers";
import { guestPath, nameOf, type Resource } from "../store";
import { t } from "../texts";
import { Failure, Obstacle } from "./dialog";
import { useLoad, useResult } from "./load";
import { useQuorum } from "./quorum";

type Verdict = Required<Item<"/etcpve/nodes/*/*/*/placement">>;

const useVerdicts = (g: Resource, recovery: boolean) => useLoad<Verdict[]>(`/etcpve${guestPath(g)}/placement`, { recovery });

const Sentences = ({ of, look }: { of: string[]; look: string }) => (
	<>
		{of.map((text) => (
			<p class={look} key={text}>
				{text}
			</p>
		))}
	</>
);

/** The node's texts continue a sentence that begins with its name. */
const about = (v: Verdict, texts: string[]) => texts.map((text) => `${v.node} ${text}.`);

const obstaclesIn = (v: Verdict) => [...v["missing-storages"].map((id) => t("nodeLacksStorage", v.node, id)), ...about(v, v.obstacles)];

/** What forbids a migration, or makes it slow. */
export function MigrationObstacles({ of: g, target, mapsStorages }: { of: Resource; target: string; mapsStorages: boolean }) {
	const verdicts = useVerdicts(g, false);
	const { data, failure } = useLoad<Result<"/nodes/*/qemu/*/migrate">>(`${guestPath(g)}/migrate`);
	const v = verdicts.data?.find((one) => one.node === target);
	const missing = mapsStorages ? [] : (v?.["missing-storages"] ?? []);
	const bound = data?.local_resources ?? [];
	const copied = data?.local_disks?.filter((d) => !d.cdrom) ?? [];
	return (
		<>
			<Failure of={failure ?? verdicts.failure} />
			{missing.length > 0 && <Obstacle>{t("lacksStorage", target, missing.join(", "))}</Obstacle>}
			{/* The verdict is about the present storages, so with others it only warns. */}
			{v && !mapsStorages && about(v, v.obstacles).map((text) => <Obstacle key={text}>{text}</Obstacle>)}
			{v && <Sentences of={about(v, mapsStorages ? [...v.obstacles, ...v.warnings] : v.warnings)} look="alert warn" />}
			{bound.length > 0 && <p class="failure">{t("boundToNode", g.node, bound.join(", "))}</p>}
			<Sentences of={copied.map((d) => t("isCopied", d.volid ?? "", d.size ? bytes(d.size) : (d.drivename ?? "")))} look="alert warn" />
		</>
	);
}

/** How many guests of a selection are checked, with a request each. The task names what keeps any of the others. */
const mostChecked = 50;

/** The guests of a selection that cannot go to a node. The others still can, so this only warns. */
export function BulkMigrationObstacles({ of, target }: { of: Resource[]; target: string }) {
	const read = async (g: Resource) => ({ g, verdicts: await ask<Verdict[]>("GET", `/etcpve${guestPath(g)}/placement`) });
	const { data = [], failure } = useResult(() => Promise.all(of.slice(0, mostChecked).map(read)));
	const stays = data.flatMap(({ g, verdicts }) => {
		const reasons = verdicts.filter((v) => v.node === target && target !== g.node).flatMap(obstaclesIn);
		return reasons.length > 0 ? `${t("guestStays", nameOf(g))} ${reasons.join(" ")}` : [];
	});
	return failure ? <Failure of={failure} /> : <Sentences of={stays} look="alert warn" />;
}

/** Why HA could not start a guest on other nodes, if its own failed. */
export function RecoveryObstacles({ of: g }: { of: Resource }) {
	const { data = [], failure } = useVerdicts(g, true);
	const reasons = data.flatMap((v) => [...obstaclesIn(v), ...about(v, v.warnings)]);
	if (useQuorum().data?.essential?.includes(g.node)) reasons.unshift(t("noQuorumToRecover", g.node));
	if (reasons.length === 0) return <Failure of={failure} />;
	return (
		<div class="alert warn">
			<b>{t("obstaclesToRecovery")}</b>
			<Sentences of={reasons} look="" />
		</div>
	);
}

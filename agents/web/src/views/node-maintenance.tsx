// The maintenance of a node in four steps: drain it, upgrade it, reboot it, and bring its guests back.

import { at } from "../api";
import { span } from "../numbers";
import { once, useLoad } from "../parts/load";
import { Section } from "../parts/register";
import { Step } from "../parts/step";
import { type Column, Table } from "../parts/table";
import { sure } from "../parts/task";
import { isRoot } from "../rights";
import { guestName, isGuest, isUp, nameOf, type Resource, useStore } from "../store";
import { type Text, t, valueName } from "../texts";
import { useUpgrade } from "./node-system";
import { powerOffer } from "./nodes";
import { Policies, useProgress } from "./rolling-update";

const drain = "/etcpve/maintenance/drain";

type Move = { vmid: number; action: string; target?: string; reason?: string };

export function NodeMaintenance({ of: n }: { of: Resource }) {
	const guests = useStore((s) => s.resources)?.filter(isGuest) ?? [];
	const running = guests.filter((g) => g.node === n.node && isUp(g));
	const progress = useProgress()?.find((row) => row.node === n.node);
	const moves = useLoad<Move[]>(drain, { node: n.node }, 5).data;
	const updates = useLoad<unknown[]>(at`/nodes/${n.node}/apt/update`, {}, once).data;
	const state = progress?.drain ?? "unknown";
	const blockers = moves?.filter((m) => m.action === "block").map((m) => guestName(m.vmid)) ?? [];
	const textFor = (text: Text) => (text === "sureDrain" && blockers.length > 0 ? `${t(text)} ${t("blockDrain", blockers.join(", "))}` : t(text));
	const offer = (name: Text, text: Text, verb: "POST" | "DELETE", off: boolean, leave?: number) => ({
		name: t(name),
		off,
		act: () => sure({ to: n.node ?? "", name: t(name), text: textFor(text), call: [verb, drain, { node: n.node, leave }], mild: true }),
	});
	const sentences = (...parts: (string | false | undefined)[]) => parts.filter(Boolean).join(" · ");
	const isLeaving = state === "draining" || state === "drained";
	const columns: Column<Move>[] = [
		{ head: t("guest"), cell: (m) => guests.filter((g) => g.vmid === m.vmid).map(nameOf)[0] ?? m.vmid },
		{ head: t("action"), cell: (m) => valueName("move", m.action) },
		{ head: t("target"), cell: (m) => m.target ?? "" },
		{ head: t("reason"), cell: (m) => m.reason ?? "", room: 1 },
	];
	return (
		<div class="stack">
			<Step
				number={1}
				name="emptyNode"
				done={state === "drained"}
				text={sentences(running.length > 0 ? t("runningHere", running.map(nameOf).join(", ")) : t("noneRunning"), isLeaving && progress?.message)}
				offers={[offer("drainNode", "sureDrain", "POST", isLeaving && !progress?.failed)]}
			/>
			<Step
				number={2}
				name="upgrade"
				done={updates?.length === 0}
				text={sentences(`${t("updatesAvailable")}: ${updates?.length ?? t("unknown")}`, !isRoot() && t("upgradeIsForRoot"))}
				offers={[useUpgrade(n)]}
			/>
			<Step number={3} name="reboot" text={`${t("uptime")}: ${span(n.uptime)}`} offers={[powerOffer(n, "reboot")]} />
			<Step
				number={4}
				name="bringBack"
				text={sentences(`${t("drainState")}: ${valueName("drain", state)}`, !isLeaving && progress?.message)}
				offers={[offer("undrainNode", "sureUndrain", "DELETE", state === "no"), state !== "no" && offer("leaveThere", "sureLeaveThere", "DELETE", false, 1)]}
			/>
			<Section name="drainPlan">
				<Table label={t("drainPlan")} rows={moves} columns={columns} id={(m) => String(m.vmid)} />
			</Section>
			<Policies />
		</div>
	);
}

// The maintenance of a node in four steps: empty it, upgrade it, reboot it, and bring its guests back.

import { useState } from "preact/hooks";
import { at } from "../api";
import { isUp, migrateAll } from "../guest";
import { span } from "../numbers";
import { choice, listOf, Options } from "../parts/choices";
import { confirm } from "../parts/dialog";
import { useKept } from "../parts/kept";
import { once, useLoad } from "../parts/load";
import { Step } from "../parts/step";
import { isGuest, nameOf, onlineNodes, type Resource, useStore } from "../store";
import { t } from "../texts";
import { useUpgrade } from "./node-system";
import { powerOffer } from "./nodes";

export function NodeMaintenance({ of: n }: { of: Resource }) {
	const guests = useStore((s) => s.resources)?.filter(isGuest) ?? [];
	const others = onlineNodes().filter((node) => node !== n.node);
	const [chosen, choose] = useState("");
	const target = chosen || others[0] || "";
	// The browser remembers which guests have left, across the reboot.
	const [moved, keepMoved] = useKept(`moved from ${n.node}`, "");
	const here = guests.filter((g) => g.node === n.node && isUp(g));
	const away = guests.filter((g) => g.node !== n.node && listOf(moved).includes(String(g.vmid)));
	const updates = useLoad<unknown[]>(at`/nodes/${n.node}/apt/update`, {}, once).data;
	const names = (all: Resource[]) => all.map(nameOf).join(", ");
	const move = (all: Resource[], to: string, remember: Resource[]) =>
		confirm({
			title: `${t("migrate")}: ${to}`,
			text: t("sureMigrateAll", names(all), to),
			verb: t("migrate"),
			act: async () => {
				await migrateAll(
					all.map((g) => g.vmid),
					to,
				);
				keepMoved(remember.map((g) => g.vmid).join(","));
			},
		});
	return (
		<div class="stack">
			<Step
				number={1}
				name="emptyNode"
				done={here.length === 0}
				text={here.length > 0 ? t("runningHere", names(here)) : t("noneRunning")}
				offers={[{ name: t("migrate"), off: !target || here.length === 0, act: () => move(here, target, [...away, ...here]) }]}
			>
				{others.length > 0 && (
					<select name="target" aria-label={t("target")} value={target} onChange={(e) => choose(e.currentTarget.value)}>
						<Options of={others.map((node) => choice(node))} />
					</select>
				)}
			</Step>
			<Step
				number={2}
				name="upgrade"
				done={updates?.length === 0}
				text={`${t("updatesAvailable")}: ${updates?.length ?? t("unknown")}`}
				offers={[useUpgrade(n)]}
			/>
			<Step number={3} name="reboot" text={`${t("uptime")}: ${span(n.uptime)}`} offers={[powerOffer(n, "reboot")]} />
			<Step
				number={4}
				name="bringBack"
				text={names(away) || t("noneAway")}
				offers={[
					{ name: t("migrate"), off: away.length === 0, act: () => move(away, n.node, away) },
					away.length > 0 && { name: t("leaveThere"), act: () => keepMoved("") },
				]}
			/>
		</div>
	);
}

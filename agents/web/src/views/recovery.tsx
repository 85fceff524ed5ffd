// The ways to get a guest back whose node is offline: from shared storage, a replicated copy, or a backup.

import { at, type Item } from "../api";
import { span } from "../numbers";
import { Buttons } from "../parts/actions";
import { choice } from "../parts/choices";
import { textOf } from "../parts/codec";
import { Dialog, show, showPanel } from "../parts/dialog";
import { isOn } from "../parts/field";
import { type Form, openForm } from "../parts/form";
import { useLoad } from "../parts/load";
import { useQuorum } from "../parts/quorum";
import type { Row } from "../parts/register";
import { may } from "../rights";
import { guestName, guestOf, nameOf, type Resource, serviceID, useStore } from "../store";
import { t, valueName } from "../texts";

/** The part of a form that has the user vouch for an offline node being off. */
const fencing = (node: string): Partial<Form> => ({
	text: t("sureFenced", node),
	labels: { fenced: t("isSwitchedOff", node), force: t("useDamagedCopy") },
	check: (values) => ({ fenced: !isOn(values.fenced) && t("confirmSwitchedOff") }),
});

const editInHA = (g: Resource) =>
	may("Sys.Console") && { name: t("highAvailability"), act: async () => (await import("./ha")).editResource(serviceID(g), true) };

/** The node refuses a copy while HA manages its guest and is not waiting to recover it. */
function ManagedByHA({ of: { vmid } }: { of: Resource }) {
	const g = useStore((s) => s.resources)?.find((r) => r.vmid === vmid);
	if (!g?.hastate || /^(ignored|recovery)$/.test(g.hastate)) return null;
	return (
		<p class="alert warn">
			{t("copyOfHAGuest", valueName("ha.state", "ignored"))} <Buttons of={[editInHA(g)]} />
		</p>
	);
}

/** Makes a replicated copy the live volumes of its guest. */
export function activateCopy(copy: Row) {
	const g = guestOf(copy.guest);
	return openForm({
		title: `${guestName(copy.guest)}: ${t("activateCopy")}`,
		method: "POST /etcpve/nodes/{node}/replication/{vmid}/activate",
		of: { node: textOf(copy.node), vmid: textOf(copy.guest) },
		labels: { force: t("useDamagedCopy") },
		...(g?.unreachable && fencing(g.node)),
		fields: g?.unreachable ? ["fenced"] : [],
		extra: () => (
			<>
				<p>{copy.in_sync ? t("copyIsInSync", textOf(copy.node)) : t("copyLosesChanges", textOf(copy.node), span(Math.max(1, Number(copy.age))))}</p>
				{g && <ManagedByHA of={g} />}
				{g?.stranded && <p class="alert warn">{t("copyJobFails", g.node)}</p>}
				{!!copy.lacks && <p class="alert warn">{t("copyLacks", textOf(copy.lacks))}</p>}
			</>
		),
		verb: t("activateCopy"),
		bad: true,
	});
}

const ageOf = (source: Row) => span(Math.max(1, Number(source.age)));

/** Says what a guest loses if it comes from a source. */
function lossOf(g: Resource, source: Row) {
	const node = (source.nodes as string[])[0] ?? "";
	if (source.source === "shared") return t("unusedStayBehind", g.node);
	if (source.source === "backup") return t("backupLosesChanges", ageOf(source));
	return source.in_sync ? t("copyIsInSync", node) : t("copyLosesChanges", node, ageOf(source));
}

function recoverFrom(g: Resource, source: Row) {
	const nodes = source.nodes as string[];
	const notes = source.notes as Record<string, string[]> | undefined; // by target
	return openForm({
		title: `${nameOf(g)}: ${t("recover")}`,
		method: `POST /etcpve/nodes/{node}/${g.type}/{vmid}/recover`,
		of: g,
		...fencing(g.node),
		fields: ["target", "fenced"],
		offers: (name) => name === "storage" && source.source === "backup",
		content: g.type === "lxc" ? "rootdir" : "images",
		fixed: { source: textOf(source.source), ...(source.archive ? { archive: textOf(source.archive) } : {}) },
		extra: (values) => (
			<>
				<p>{`${t("startsAfterRecovery")} ${lossOf(g, source)}`}</p>
				{notes?.[values.target ?? ""]?.map((note) => (
					<p key={note}>{note.charAt(0).toUpperCase() + note.slice(1)}</p>
				))}
				{!!source.lacks && <p class="alert warn">{t(source.source === "backup" ? "backupLacks" : "copyLacks", textOf(source.lacks))}</p>}
				{!!source.reason && <p class="alert warn">{textOf(source.reason)}</p>}
			</>
		),
		choices: { target: nodes.map((node) => choice(node)) },
		begin: { target: textOf(source.target ?? nodes[0]) },
		verb: t("recover"),
		bad: true,
	});
}

/** Returns the label of a source's button, and the line below it. */
function describe(source: Row): [string, string] {
	if (source.source === "shared") return [t("fromSharedStorage"), t("fromSharedStorageHelp")];
	if (source.source === "backup") return [t("fromBackup"), t("backupAge", ageOf(source))];
	return [t("fromCopyOn", (source.nodes as string[])[0] ?? ""), source.in_sync ? t("inSync") : t("copyAge", ageOf(source))];
}

type Source = Item<"/etcpve/nodes/*/recovery">;

/** Whether HA recovers a guest that it manages. After a semicolon, the node's reason names commands, for which the button stands. */
function OutlookOfHA({ of: g, obstacle }: { of: Resource; obstacle?: string }) {
	if (!obstacle) return <p class="alert warn">{t("recoveredByHA")}</p>;
	return (
		<p class="alert bad">
			{t("notRecoveredByHA", obstacle.replace(/;.*/, ""))} <Buttons of={[editInHA(g)]} />
		</p>
	);
}

function Ways({ of: g, close }: { of: Resource; close: () => void }) {
	const sources = useLoad<Source[]>(at`/etcpve/nodes/${g.node}/recovery`, { vmid: textOf(g.vmid) });
	const managed = sources.data?.find((source) => source.ha);
	const lacksQuorum = useQuorum().data?.quorate === 0;
	const way = (source: Row) => {
		const [name, about] = describe(source);
		const choose = () => {
			close();
			return recoverFrom(g, source);
		};
		return (
			<div key={name} class="stack">
				<span class="buttons">
					<Buttons of={[{ name, off: !!source.ha_refuses, act: choose }]} />
				</span>
				<small>{source.ha_refuses ? t("notWhileHAManages") : about}</small>
			</div>
		);
	};
	const noWay = (source: Row) => !!source.reason && <p class="alert bad">{t("noRecoverySource", textOf(source.reason))}</p>;
	return (
		<Dialog title={`${nameOf(g)}: ${t("recover")}`} close={close}>
			<div class="stack">
				{lacksQuorum && <p class="alert bad">{t("recoveryNeedsQuorum")}</p>}
				{!lacksQuorum && managed && <OutlookOfHA of={g} obstacle={managed.ha_obstacle} />}
				{sources.failure && <p class="alert bad">{sources.failure.message}</p>}
				{sources.data?.map((source) => (source.source ? way(source) : noWay(source)))}
			</div>
		</Dialog>
	);
}

export function showRecovery(g: Resource) {
	if (may("Sys.Console")) show((close) => <Ways of={g} close={close} />);
	else showPanel(`${nameOf(g)}: ${t("recover")}`, <p>{t("recoveryIsForAdministrators", g.node)}</p>);
}

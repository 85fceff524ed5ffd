// Failures that concern every view: the connection, the quorum and nodes that are offline.

import { at, type Item } from "../api";
import { moment } from "../numbers";
import { Buttons, type Offers } from "../parts/actions";
import { Countdown } from "../parts/countdown";
import { useLoad } from "../parts/load";
import { useQuorum } from "../parts/quorum";
import { sure } from "../parts/task";
import { isRoot } from "../rights";
import { snapshot, useStore } from "../store";
import { t } from "../texts";

const goOnAlone = (offline: string) =>
	sure({ to: t("quorum"), name: t("goOnAlone"), text: t("sureGoOnAlone", offline), proof: offline, call: ["POST", "/etcpve/quorum"] });

export function Alerts() {
	const failure = useStore((s) => s.failure);
	const nodes = useStore((s) => s.resources)?.filter((r) => r.type === "node") ?? [];
	const offline = nodes
		.filter((n) => n.unreachable)
		.map((n) => n.node)
		.join(", ");
	const status = useQuorum(!!offline).data;
	const waiting = useLoad<Required<Item<"/etcpve/transactions">>[]>("/etcpve/transactions").data;
	const alert = (level: string, title: string, advice: string, offers: Offers = []) => (
		<p class={`alert ${level}`}>
			<b>{title}</b> {advice} <Buttons of={offers} />
		</p>
	);
	const since = moment((snapshot().answered ?? 0) / 1000);
	return (
		<div class="alerts" role="alert">
			{failure && alert("bad", failure.message || t("connectionLost", location.hostname), t("connectionAdvice", since))}
			{!failure &&
				status?.quorate === 0 &&
				alert("bad", t("noQuorum"), t("quorumAdvice"), [isRoot() && { name: t("goOnAlone"), act: () => goOnAlone(offline) }])}
			{!failure && offline && alert("warn", t("nodesOffline", offline), t("offlineAdvice"))}
			{waiting?.map(({ name, user, deadline }) => (
				<Countdown
					key={name}
					what={t("transactionOf", user)}
					deadline={deadline}
					confirm={at`/etcpve/transactions/${name}/confirm`}
					rollback={at`/etcpve/transactions/${name}/rollback`}
				/>
			))}
		</div>
	);
}

// The quorum, and the nodes that it depends on.

import { ask, type Result } from "../api";
import { t } from "../texts";
import { useLoad } from "./load";

type Quorum = Result<"/etcpve/quorum">;

export const useQuorum = (isWanted = true) => useLoad<Quorum>(isWanted ? "/etcpve/quorum" : "", {}, 5);

/** The sentences about what the other nodes lose when one goes down; "" if they keep their quorum. */
export async function quorumLoss(node: string): Promise<string> {
	const quorum = await ask<Quorum>("GET", "/etcpve/quorum").catch(() => undefined);
	if (!quorum?.essential) return t("quorumUnknown");
	if (!quorum.essential.includes(node)) return "";
	const parts = await ask<Result<"/cluster/ha/status/current">>("GET", "/cluster/ha/status/current").catch(() => undefined);
	if (!parts) return `${t("losesQuorum", node)} ${t("nodesReset", t("unknown"))}`;
	// A watchdog is armed as long as its resource manager is active, also if all its guests are stopped.
	const reset = parts
		.filter((part) => part.type === "lrm" && part.node !== node && /\((active|maintenance|stopping)/.test(part.status ?? ""))
		.map((lrm) => lrm.node);
	return `${t("losesQuorum", node)} ${reset.length > 0 ? t("nodesReset", reset.join(", ")) : ""}`;
}

// The question before a volume is removed from its storage.

import { ask, fill, type Result } from "../api";
import { t } from "../texts";
import { unlessOlderNode } from "./preview";
import { sure } from "./task";
import { usedBy, type Volume } from "./volumes";

/** What becomes of a volume that is removed. */
export const volumeRemovalText = (volid: string, trashDays?: number) => (trashDays ? t("sureDiskToTrash", volid, trashDays) : t("sureErase", volid));

/** The guest that a volume in the trash belonged to. */
export const formerOwner = (v: Volume) => `${v.vmid} ${v["trash-name"] ?? ""}`.trim();

export async function removeVolume(node: string, v: Volume) {
	const of = { node, storage: v.volid.split(":")[0] ?? "", volume: v.volid };
	const isBackup = v.content === "backup";
	const [{ obstacle, "trash-days": days }, users]: [Result<"/etcpve/nodes/*/storage/*/removal">, string] = isBackup
		? [{}, ""]
		: await Promise.all([
				ask<object>("GET", fill("/etcpve/nodes/{node}/storage/{storage}/removal", of), { volume: v.volid }).catch(unlessOlderNode),
				usedBy(of.storage, { volid: v.volid, node }),
			]);
	sure({
		to: v.volid,
		name: t("remove"),
		text: obstacle ? users : [volumeRemovalText(v.volid, days), v.trash && t("leavesTrashEntry", formerOwner(v)), users].filter(Boolean).join(" "),
		proof: v.trash && String(v.vmid),
		obstacle,
		call: ["DELETE", fill("/nodes/{node}/storage/{storage}/content/{volume...}", of)],
	});
}

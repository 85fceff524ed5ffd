// The tasks that put a guest's disks in order. What they have found is in their logs, so those open.

import { fill } from "../api";
import { obstacleIn, preview } from "../parts/preview";
import { sure } from "../parts/task";
import { guestPath, nameOf, type Resource } from "../store";
import { t } from "../texts";

export const rescan = (g: Resource) =>
	sure({ to: nameOf(g), name: t("rescan"), text: t("sureRescan"), mild: true, call: ["POST", `/etcpve${guestPath(g)}/rescan`], opensLog: true });

export const enrollKeys = async (g: Resource) =>
	sure({
		to: nameOf(g),
		name: t("enrollKeys"),
		text: t("sureEnrollKeys"),
		obstacle: obstacleIn(g, await preview(g, "enroll-efi-keys")),
		call: ["POST", fill("/etcpve/nodes/{node}/qemu/{vmid}/enroll-efi-keys", g)],
		opensLog: true,
	});

export const checkFileSystem = async (g: Resource, device: string) =>
	sure({
		to: `${nameOf(g)}: ${device}`,
		name: t("checkFileSystem"),
		text: t("sureCheckFileSystem"),
		obstacle: obstacleIn(g, await preview(g, "fsck", { disk: device })),
		call: ["POST", fill("/etcpve/nodes/{node}/lxc/{vmid}/fsck", g), { device, force: 1 }],
		opensLog: true,
	});

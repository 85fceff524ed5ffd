// What an action would do to a guest. The node makes the checks of the task, and the page words the answer.

import { ask, type Result, refusal, type Values } from "../api";
import { guestName, guestPath, nameOf, type Resource } from "../store";
import { t } from "../texts";
import { Obstacle } from "./dialog";

export type Preview = Result<"/etcpve/nodes/*/*/*/preview">;
type Action = "destroy" | "delete-disk" | "template" | "renumber" | "resize" | "linked-clone" | "enroll-efi-keys" | "fsck";

export const isOlderNode = (e: unknown) => refusal(e).status === 501;

/** A node with an older release has no preview. It checks the action itself, and keeps nothing on request. */
export const unlessOlderNode = (e: unknown) => (isOlderNode(e) ? {} : Promise.reject(e));

export const preview = (g: Resource, action: Action, values: Values = {}): Promise<Preview> =>
	ask<Preview>("GET", `/etcpve${guestPath(g)}/preview`, { action, ...values }).catch(unlessOlderNode);

/** Why the node would refuse the action, if it would. */
export function obstacleIn(g: Resource, { obstacle, clones = [], protected: isProtected }: Preview): string | undefined {
	if (isProtected) return t("isProtected", nameOf(g));
	if (clones.length === 0) return obstacle;
	const names = clones.map(({ vmid, trash }) => (trash ? `${vmid} (${t("inTrash")})` : guestName(vmid)));
	return t("hasLinkedClones", [...new Set(names)].join(", "));
}

/** Keeps a form from being sent that the node would refuse. */
export function PreviewObstacle({ of: g, preview }: { of: Resource; preview: Preview }) {
	const text = obstacleIn(g, preview);
	return text ? <Obstacle>{text}</Obstacle> : null;
}

// The forms of a guest's devices and single settings.

import { ask, at } from "../api";
import type { Offers } from "../parts/actions";
import { choice, storagesFor } from "../parts/choices";
import { type Form, openForm } from "../parts/form";
import type { Row } from "../parts/register";
import { newDisk, volumesOn } from "../parts/volumes";
import { diskContent, guestMethod, nameOf, type Resource, snapshot } from "../store";
import { labelOf, type Text, t } from "../texts";

/** The first key of a kind of device that a guest does not use. */
export function freeKey(values: Row, device: string): string {
	let n = 0;
	while (`${device}${n}` in values) n++;
	return `${device}${n}`;
}

/** Settings that are edited together. */
const related = [
	["memory", "balloon", "swap"],
	["cores", "sockets", "cpu", "cpulimit"],
];

const configure = (g: Resource, key: string, form: Omit<Form, "title" | "method">) =>
	openForm({
		title: `${nameOf(g)}: ${key}`,
		method: `${g.type === "lxc" ? "PUT" : "POST"} ${guestMethod(g)}/config`,
		of: g,
		content: diskContent(g.type),
		brief: true,
		...form,
	});

/** Edits a setting, or adds it from a draft. A CD drive offers the node's ISO images. */
export async function editSetting(g: Resource, values: Row, key: string, draft?: string) {
	const form = { fields: related.find((keys) => keys.includes(key)) ?? [key], values, begin: draft ? { [key]: draft } : {} };
	if (key === "boot") {
		const devices = Object.keys(values).filter((name) => /^(scsi|ide|sata|virtio|net|usb|hostpci)\d/.test(name));
		return configure(g, key, { ...form, choices: { "boot.order": devices.map((name) => choice(name, String(values[name]).split(",")[0])) } });
	}
	if (!String(draft ?? values[key]).includes("media=cdrom")) return configure(g, key, form);
	const images = await volumesOn(g.node, await ask("GET", at`/nodes/${g.node}/storage`, { content: "iso" }), "iso");
	return configure(g, key, {
		...form,

		choices: { [`${key}.file`]: [{ value: "none", text: t("noDisc") }, ...images.map((v) => choice(v.volid))] },
	});
}

/** Adds a device that needs a new volume; size is given where it is not the user's choice. */
function allocate(g: Resource, key: string, size?: string, options?: string) {
	const [first] = storagesFor(snapshot().resources ?? [], { node: g.node, content: diskContent(g.type) });
	const raw = key.startsWith("tpm") || size === "cloudinit";
	return configure(g, key, {
		fields: ["diskStorage", ...(size ? [] : ["diskSize"]), ...(g.type === "lxc" ? ["mp"] : [])],
		labels: { diskStorage: t("storage"), diskSize: labelOf("diskSize") },
		rules: { diskStorage: { format: "pve-storage-id" }, diskSize: { type: "number", minimum: 0 }, mp: {} },
		begin: { diskStorage: first?.value ?? "", diskSize: size ?? "8" },
		prepare: ({ diskStorage, diskSize, mp }) => {
			const volume = raw ? `${diskStorage}:${diskSize}` : newDisk(g.type, String(diskStorage), String(diskSize));
			return { [key]: [volume, mp && `mp=${mp},backup=1`, options].filter(Boolean).join(",") };
		},
		verb: t("add"),
	});
}

async function addCard(g: Resource, values: Row, key: string) {
	const [bridge] = await ask<{ iface: string }[]>("GET", at`/nodes/${g.node}/network`, { type: "any_bridge" });
	const card = g.type === "lxc" ? `name=${key.replace("net", "eth")},ip=dhcp` : "virtio";
	await editSetting(g, values, key, bridge ? `${card},bridge=${bridge.iface}` : card);
}

/** How devices without a volume begin. */
const drafts = { usb: "", hostpci: "", serial: "socket", audio: "device=ich9-intel-hda", rng: "/dev/urandom", virtiofs: "", dev: "", ipconfig: "ip=dhcp" };

/** The devices that can be added to a guest, of those whose key fits. */
export function additions(g: Resource, values: Row, fits: (key: string) => boolean): Offers {
	const offer = (device: string, act: (key: string) => unknown, name?: Text) => {
		const key = freeKey(values, device);
		return fits(key) && { name: `${name ? t(name) : labelOf(key)} (${key})`, act: () => act(key) };
	};
	return [
		...["scsi", "virtio", "sata", "ide", "mp"].map((bus) => offer(bus, (key) => allocate(g, key))),
		offer("ide", (key) => editSetting(g, values, key, "none,media=cdrom"), "cdDrive"),
		offer("net", (key) => addCard(g, values, key)),
		offer("ide", (key) => allocate(g, key, "cloudinit"), "cloudInit"),
		offer("efidisk", (key) => allocate(g, key, "1", "efitype=4m")),
		offer("tpmstate", (key) => allocate(g, key, "1", "version=v2.0")),
		...Object.entries(drafts).map(([device, draft]) => offer(device, (key) => editSetting(g, values, key, draft))),
	];
}

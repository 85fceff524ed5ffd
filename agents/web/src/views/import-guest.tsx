// The form that makes a VM of an OVA, OVF or .vmx file.

import { ask, fill } from "../api";
import { storagesFor } from "../parts/choices";
import { textOf } from "../parts/codec";
import { openForm, Part, Setting } from "../parts/form";
import { placeOfNewGuest, showNewGuest } from "../parts/new-guest";
import type { Row } from "../parts/register";
import { formatOn, type Volume } from "../parts/volumes";
import { type Resource, snapshot } from "../store";
import { t } from "../texts";

type Metadata = {
	"create-args": Row;
	disks?: Record<string, 1 | { volid: string }>;
	"state-disks"?: Record<string, string>;
	net?: Record<string, Row>;
	networks?: Record<string, string>;
	warnings?: Row[];
};

function Differences({ of }: { of: Row[] }) {
	if (of.length === 0) return null;
	const lines = of.map((w) => (w.type === "efi-state-lost" ? t("importEFI") : textOf(w.value)));
	return (
		<details open={lines.length <= 5}>
			<summary>{t("importDifferences", lines.length)}</summary>
			<ul>
				{lines.map((line) => (
					<li key={line}>{line}</li>
				))}
			</ul>
		</details>
	);
}

/** The drives and the boot order. With a bus, all disks move there in that order. The EFI disk is 1: it is made anew. */
function drives(found: Metadata, storage: string, format: string, bus: string, boot: string) {
	const asFormat = format && `,format=${format}`;
	const order = textOf(found["create-args"].boot).replace("order=", "").split(";");
	const moved = (key: string) => (bus && order.includes(key) ? `${bus}${order.indexOf(key)}` : key);
	const all: Record<string, string> = {};
	for (const [key, disk] of Object.entries(found.disks ?? {}))
		all[moved(key)] = disk === 1 ? `${storage}:1,efitype=4m${asFormat}` : `${storage}:0,import-from=${disk.volid}${asFormat}`;
	for (const [key, options] of Object.entries(found["state-disks"] ?? {})) all[key] = `${storage}:1,${options}${asFormat}`;
	return { all, boot: boot.replace(/\w+/g, moved) };
}

/** Puts all disks on one storage, and asks for a bridge for each network of the source. */
export async function importGuest(s: Resource, v: Volume) {
	const metadata = fill("/nodes/{node}/storage/{storage}/import-metadata", s);
	const [found, place] = await Promise.all([ask<Metadata>("GET", metadata, { volume: v.volid }), placeOfNewGuest()]);
	const firstStorage = storagesFor(snapshot().resources ?? [], { node: s.node, content: "vm-vol" })[0]?.value;
	const networkOf = (card: string) => found.networks?.[card] ?? "";
	const networks = [...new Set(Object.keys(found.net ?? {}).map(networkOf))];
	const fieldOf = (network: string) => `bridge${networks.indexOf(network) || ""}`;
	await openForm({
		title: `${s.storage}: ${t("import")}`,
		method: "POST /nodes/{node}/qemu",
		of: s,
		text: networks.length > 0 ? t("importCards") : undefined,
		extra: ({ diskStorage = "" }) => (
			<>
				{formatOn(diskStorage) && (
					<Part>
						<Setting name="diskFormat" label={t("format")} help={t("importFormatHelp")} rule={{ enum: ["qcow2", "raw"], default: formatOn(diskStorage) }} />
					</Part>
				)}
				<Differences of={found.warnings ?? []} />
			</>
		),
		fields: ["vmid", "name", "pool", "cores", "memory", "diskStorage", "diskBus", "scsihw", ...networks.map(fieldOf)],
		labels: {
			diskStorage: t("storage"),
			diskBus: t("bus"),
			...Object.fromEntries(networks.map((network) => [fieldOf(network), [t("bridge"), network].filter(Boolean).join(": ")])),
		},
		rules: {
			diskStorage: { format: "pve-storage-id" },
			diskBus: { optional: 1, enum: ["sata", "scsi", "virtio", "ide"] },
			...Object.fromEntries(networks.map((network) => [fieldOf(network), { optional: 1, format: "bridge" }])),
		},
		content: "vm-vol",
		begin: Object.fromEntries(Object.entries({ ...found["create-args"], ...place, diskStorage: firstStorage }).map(([key, value]) => [key, textOf(value)])),
		prepare: ({ diskStorage, diskBus, ...values }, { diskFormat }) => {
			const usual = formatOn(textOf(diskStorage));
			const { all, boot } = drives(found, textOf(diskStorage), usual && (diskFormat || usual), textOf(diskBus), textOf(values.boot));
			if (boot) values.boot = boot;
			for (const [key, drive] of Object.entries(all)) values[key] ??= drive;
			for (const [key, card] of Object.entries(found.net ?? {})) {
				const bridge = values[fieldOf(networkOf(key))];
				const options = Object.entries(bridge ? { ...card, bridge, firewall: 1 } : card);
				values[key] ??= options.map((option) => option.join("=")).join(",");
			}
			for (const network of networks) delete values[fieldOf(network)];
			return values;
		},
		verb: t("import"),
		done: (task, { vmid }) => showNewGuest(task, vmid),
	});
}

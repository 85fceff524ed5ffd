// Names for what differs from node to node: PCI and USB devices, directories, and CPU models.

import { useState } from "preact/hooks";
import { at, explain, pairs, type Values } from "../api";
import { textOf } from "../parts/codec";
import { Field } from "../parts/field";
import { type Editor, Part, Setting, Settings } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { Register, type Row } from "../parts/register";
import { onlineNodes } from "../store";
import { type Text, t } from "../texts";

const hex = (...ids: unknown[]) => ids.map((id) => textOf(id).replace("0x", "")).join(":");

/** A device of a node as an entry of a mapping, and its name. */
const entries = {
	pci: (d: Row): [Values, string] => [
		{
			path: textOf(d.id),
			id: hex(d.vendor, d.device),
			"subsystem-id": d.subsystem_vendor ? hex(d.subsystem_vendor, d.subsystem_device) : undefined,
			iommugroup: Number(d.iommugroup) >= 0 ? Number(d.iommugroup) : undefined,
		},
		`${d.id} ${d.device_name ?? ""}`,
	],
	usb: (d: Row): [Values, string] => [{ id: hex(d.vendid, d.prodid) }, `${hex(d.vendid, d.prodid)} ${d.product ?? ""}`],
};

/** Fills in an entry from a device that a node has. */
function DevicePicker({ bus, add }: { bus: keyof typeof entries; add: (entry: string) => void }) {
	const [node, setNode] = useState(onlineNodes()[0] ?? "");
	const { data, failure } = useLoad<Row[]>(at`/nodes/${node}/hardware/${bus}`, {}, once);
	const found = (data ?? []).map(entries[bus]).map(([keys, text]) => ({ value: textOf(Object.fromEntries(pairs({ node, ...keys }))), text }));
	return (
		<fieldset class="fields">
			<legend>{t("pickDevice")}</legend>
			<Field name="node" rule={{ format: "pve-node" }} value={node} set={setNode} />
			<Field name="device" rule={{ optional: 1 }} value="" set={add} choices={{ device: found }} error={failure && explain(failure)} />
		</fieldset>
	);
}

/** "0000:77:00.0 (1234:5678) on n1" for an entry of a mapping. */
function entryInWords(entry: string): string {
	const { node = "", path, id } = Object.fromEntries(entry.split(",").map((pair) => pair.split("=")));
	return `${path && id ? `${path} (${id})` : (path ?? id)} ${t("onNode", node)}`;
}

function Mapping({ name, type }: { name: Text; type: "pci" | "usb" | "dir" }) {
	const body = ({ values: { map }, before, set }: Editor) => (
		<Part>
			{!before.id && <Setting name="id" label={t("name")} help={t("mappingNameHelp")} />}
			{type !== "dir" && <DevicePicker bus={type} add={(entry) => set({ map: map ? `${map}\n${entry}` : entry })} />}
			<Settings names="map description" />
		</Part>
	);
	return (
		<Register
			name={name}
			noun="mapping"
			removal="sureRemoveMapping"
			at={`/cluster/mapping/${type}`}
			id="id"
			needs="Mapping.Modify"
			columns={["id", "map", "description"]}
			cells={{ map: (m) => textOf(m.map, "\n").split("\n").map(entryInWords).join("; ") }}
			form={{ body, wide: true, labels: { id: t("name") } }}
		/>
	);
}

export const Mappings = () => (
	<>
		<Mapping name="pciDevices" type="pci" />
		<Mapping name="usbDevices" type="usb" />
		<Mapping name="directories" type="dir" />
		<Register
			name="cpuModels"
			noun="cpuModel"
			at="/cluster/qemu/custom-cpu-models"
			id="cputype"
			needs="Mapping.Modify"
			columns={["cputype", "reported-model", "flags"]}
			fields={["cputype", "reported-model", "flags"]}
			form={{ labels: { cputype: t("name") } }}
		/>
	</>
);

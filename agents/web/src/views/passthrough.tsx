// The fields of a USB or PCI device, or a directory, that a node passes through to a VM.

import { useState } from "preact/hooks";
import { at } from "../api";
import { choice, named } from "../parts/choices";
import { Radios } from "../parts/controls";
import { Part, Setting, Settings, type Typed, useEditor, usePlaced } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { isRoot } from "../rights";
import { t } from "../texts";

/** For each kind of device: its type of mapping, the key that names one, and its usual options. */
const kinds = {
	usb: ["usb", "mapping", "usb3"],
	hostpci: ["pci", "mapping", "pcie x-vga rombar"],
	virtiofs: ["dir", "dirid", "cache expose-acl expose-xattr"],
} as const;

type Mapping = { id: string; description?: string; map?: string[] };

function MappingSetting({ name, type, node }: { name: string; type: string; node: string }) {
	const mappings = useLoad<Mapping[]>(`/cluster/mapping/${type}`, {}, once).data;
	const isHere = (m: Mapping) => m.map?.some((entry) => entry.split(",").includes(`node=${node}`));
	const choices = mappings?.map((m) => choice(m.id, isHere(m) ? m.description : t("notOnNode", node))) ?? [];
	return <Setting name={name} label={t("mapping")} required choices={choices} help={t(mappings?.length === 0 ? "noMappings" : "mappingHelp")} />;
}

function HostDevice({ name, bus, node }: { name: string; bus: string; node: string }) {
	const devices = useLoad<Typed[]>(at`/nodes/${node}/hardware/${bus}`, {}, once).data ?? [];
	const choices = devices.map((d) => (bus === "usb" ? choice(`${d.vendid}:${d.prodid}`, d.product) : choice(d.id ?? "", d.device_name)));
	return <Setting name={name} required typable choices={bus === "usb" ? [...choices, choice("spice")] : choices} />;
}

export function Passthrough({ name, node }: { name: string; node: string }) {
	const { get, set } = useEditor();
	const [type, key, options] = kinds[name.replace(/\d+$/, "") as keyof typeof kinds];
	const [mapping, host] = [`${name}.${key}`, `${name}.host`];
	const [source, setSource] = useState(get(host) ? "host" : "mapping");
	usePlaced(mapping, host);
	const choose = (now: string) => {
		setSource(now);
		set({ [now === "host" ? mapping : host]: "" });
	};
	return (
		<Part>
			{type !== "dir" && (isRoot() || source === "host") && (
				<Setting name="source" rule={{}} long control={Radios} choices={named("passthrough", "mapping host")} value={source} set={choose} />
			)}
			{source === "host" ? <HostDevice name={host} bus={type} node={node} /> : <MappingSetting name={mapping} type={type} node={node} />}
			<Settings of={name} names={options} />
		</Part>
	);
}

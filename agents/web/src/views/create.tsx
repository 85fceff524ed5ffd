// The dialog that makes a guest: one page with what everybody chooses, and all other settings of the API folded below.

import { useLayoutEffect } from "preact/hooks";
import { ask, at, type Properties, type Property, pairs, schema, type Values } from "../api";
import type { Offers } from "../parts/actions";
import { choice, storagesFor } from "../parts/choices";
import { Field } from "../parts/field";
import { openForm, type Typed } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { newDisk, useVolumes } from "../parts/volumes";
import { may } from "../rights";
import { diskContent, onlineNodes, useStore } from "../store";
import { labelOf, t } from "../texts";

type GuestType = "qemu" | "lxc";

export const creations = (node?: string): Offers =>
	may("VM.Allocate")
		? [
				{ name: t("createVM"), icon: "qemu", act: () => create("qemu", node) },
				{ name: t("createCT"), icon: "lxc", act: () => create("lxc", node) },
			]
		: [];

const presets: Record<GuestType, Typed> = {
	qemu: { cores: "2", memory: "2048", ostype: "l26", diskSize: "32" },
	lxc: { cores: "1", memory: "512", unprivileged: "1", diskSize: "8", ip: "dhcp" },
};

const fields = {
	qemu: ["node", "vmid", "name", "pool", "ostype", "bios", "cores", "memory"],
	lxc: ["node", "vmid", "hostname", "pool", "cores", "memory", "password", "unprivileged", "ssh-public-keys"],
};

/** Fields that are no parameters, but from which those of the first devices are made. */
const own: Properties = { medium: {}, diskStorage: {}, diskSize: {}, bridge: {}, tag: {}, ip: {}, gw: {} };

const systems = {
	l26: "Linux",
	win11: "Windows 11/2022/2025",
	win10: "Windows 10/2016/2019",
	win8: "Windows 8/2012",
	win7: "Windows 7/2008 R2",
	solaris: "Solaris",
	other: t("other"),
};

export async function create(kind: GuestType, node = onlineNodes()[0] ?? "") {
	const method = `POST /nodes/{node}/${kind}`;
	const [vmid] = await Promise.all([ask("GET", "/cluster/nextid"), schema(method)]);
	await openForm({
		title: t(kind === "lxc" ? "createCT" : "createVM"),
		method,
		fields: fields[kind],
		rules: own,
		placed: [...Object.keys(own), "ostemplate", "start"],
		choices: {
			node: onlineNodes().map((n) => choice(n)),
			ostype: kind === "qemu" ? Object.entries(systems).map(([value, text]) => ({ value, text })) : undefined,
		},
		begin: { ...presets[kind], node, vmid: String(vmid) },
		extra: (values, set) => <Devices key={values.node} kind={kind} values={values} set={set} />,
		prepare: (values) => parameters(kind, values as Typed),
		verb: t("create"),
	});
}

/** The parameters of a new guest. One that the user has set counts more than one that is derived. */
function parameters(kind: GuestType, { medium, diskStorage, diskSize = "", bridge, tag, ip, gw, ...rest }: Typed): Values {
	const disk = diskStorage && newDisk(kind, diskStorage, diskSize);
	const card = (first: string) => bridge && [first, ...pairs({ bridge, tag, ip, gw }).map((pair) => pair.join("="))].join(",");
	if (kind === "lxc") return { ostemplate: medium, rootfs: disk, net0: card("name=eth0"), ...rest };
	// The installer of Windows has no virtio drivers, and from version 11 on it insists on UEFI and a TPM.
	const [slot, model] = rest.ostype?.startsWith("win") ? ["sata0", "e1000"] : ["scsi0", "virtio"];
	const firmware: Values = rest.ostype === "win11" ? { bios: "ovmf", machine: "q35", tpmstate0: diskStorage && `${diskStorage}:1,version=v2.0` } : {};
	if (diskStorage && (rest.bios ?? firmware.bios) === "ovmf") firmware.efidisk0 = `${newDisk(kind, diskStorage, "1")},efitype=4m`;
	const order = [disk && slot, "ide2", bridge && "net0"].filter(Boolean).join(";");
	return {
		cpu: "x86-64-v2-AES",
		scsihw: "virtio-scsi-single",
		[slot]: disk,
		ide2: `${medium ?? "none"},media=cdrom`,
		net0: card(model),
		boot: `order=${order}`,
		...firmware,
		...rest,
	};
}

/** The medium, the first disk and the first network card, from what the chosen node has. */
function Devices({ kind, values, set }: { kind: GuestType; values: Typed; set: (change: Typed) => void }) {
	const { node = "" } = values;
	const container = kind === "lxc";
	const storages = storagesFor(useStore((s) => s.resources) ?? [], { node, content: diskContent(kind) });
	const media = useVolumes(node, container ? "vztmpl" : "iso").volumes?.map((v) => choice(v.volid));
	const bridges = useLoad<{ iface: string }[]>(at`/nodes/${node}/network`, { type: "any_bridge" }, once).data;
	useLayoutEffect(() => set({ diskStorage: storages[0]?.value ?? "", medium: "" }), []);
	useLayoutEffect(() => bridges && set({ bridge: values.bridge ?? bridges[0]?.iface ?? "" }), [bridges]);
	const field = (name: string, rule: Property = {}, label = labelOf(name)) => (
		<Field
			name={name}
			label={label}
			rule={{ optional: 1, ...rule }}
			value={values[name] ?? ""}
			set={(value) => set({ [name]: value })}
			choices={{ medium: media ?? [], diskStorage: storages }}
		/>
	);
	const optional = Number(!container);
	return (
		<div class="fields">
			{field("medium", { optional, description: media?.length === 0 ? t("noMedium") : "" }, t(container ? "template" : "iso"))}
			{field("start", { type: "boolean" })}
			{field("diskStorage", { optional, description: storages.length === 0 ? t("noStorage") : "" })}
			{field("diskSize", { type: "number", minimum: 0, optional: 0 })}
			{field("bridge")}
			{field("tag", { type: "integer", minimum: 1, maximum: 4094 })}
			{container && field("ip")}
			{container && field("gw")}
		</div>
	);
}

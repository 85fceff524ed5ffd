// The dialogs that create a VM or a container: one page with what everybody chooses, and all other settings folded below.

import { ask, at, type Item, schema } from "../api";
import { isCD } from "../drives";
import { clone } from "../guest";
import * as model from "../new-vm";
import { collator } from "../numbers";
import { Buttons, perform } from "../parts/actions";
import { choice, named, storagesFor } from "../parts/choices";
import { Radios } from "../parts/controls";
import { isOn } from "../parts/field";
import { type Editor, openForm, Part, Setting, useEditor, usePlaced } from "../parts/form";
import { useResult } from "../parts/load";
import { PoolSetting, placeOfNewGuest, showNewGuest } from "../parts/new-guest";
import { checkPassword, NewPassword } from "../parts/password";
import { QuotaLeft, QuotaSetting } from "../parts/quota";
import { newDisk } from "../parts/volumes";
import type { Properties } from "../schema";
import { diskContent, nameOf, onlineNodes, snapshot } from "../store";
import { t } from "../texts";
import { SystemSetting } from "./catalogue";
import { Addresses, Bus, Card, DiskSwitches, Medium, NewVolume, VolumeSetting } from "./device-fields";

const firstStorage = (kind: string, node = "") => storagesFor(snapshot().resources ?? [], { node, content: diskContent(kind) })[0]?.value ?? "";

const cards = { qemu: "virtio", lxc: "name=eth0,ip=dhcp" };

/** The bridges and VNets of a node. A user who may not list them can type one. */
const bridgesOn = async (node: string) =>
	(await ask<Required<Item<"/nodes/*/network">>[]>("GET", at`/nodes/${node}/network`, { type: "any_bridge" }).catch(() => []))
		.sort(
			(a, b) =>
				(b.active ?? 0) - (a.active ?? 0) || Number(b.iface.startsWith("vmbr")) - Number(a.iface.startsWith("vmbr")) || collator.compare(a.iface, b.iface),
		)
		.map((b) => b.iface);

const containerPresets = (storage: string) => ({ cores: "1", memory: "512", swap: "512", unprivileged: "1", features: "nesting=1", rootfs: `${storage}:8` });

const contextOf = (rules: Properties, storage: string): model.Context => ({ rules, storage, allocate: (id, size) => newDisk("qemu", id, size) });

export async function create(kind: "qemu" | "lxc", node = onlineNodes()[0] ?? "") {
	const method = `POST /nodes/{node}/${kind}`;
	const [place, [bridge], rules] = await Promise.all([placeOfNewGuest(), bridgesOn(node), schema(method)]);
	const storage = firstStorage(kind, node);
	await openForm({
		title: t(kind === "lxc" ? "createCT" : "createVM"),
		method,
		body: (editor) => (kind === "lxc" ? <Container {...editor} /> : <VM {...editor} />),
		offers: (name) => !/^(archive|restore|force|unique|allow-identity-mismatch|live-restore|lock|cdrom|bootdisk|smp|storage|unused\d+)$/.test(name),
		begin: {
			...(kind === "lxc" ? containerPresets(storage) : model.newVM(contextOf(rules, storage))),
			net0: bridge ? `${cards[kind]},bridge=${bridge},firewall=1` : "",
			node,
			...place,
		},
		check: checkPassword,
		extra: ({ pool }) => <QuotaLeft pool={pool} />,
		prepare: kind === "qemu" ? (values, vm) => ({ boot: model.bootOrder(vm), ...values }) : undefined,
		verb: t("create"),
		done: (task, { vmid }) => showNewGuest(task, vmid),
	});
}

const General = ({ name }: { name: string }) => (
	<Part title="general">
		<Setting name={name} help="" />
		<Setting name="vmid" />
		<Setting name="node" choices={onlineNodes().map((n) => choice(n))} />
		<PoolSetting />
		<Setting name="tags" help="" long />
	</Part>
);

/** The first network device, on the node's first bridge. A guest on a node without a bridge has none until one is typed. */
function Network({ kind, card }: { kind: string; card: string }) {
	const { values, set } = useEditor();
	const node = values.node ?? "";
	const bridges = useResult(() => bridgesOn(node), node).data;
	const connect = () => set({ net0: values.net0 || `${card},firewall=1`, "net0.bridge": bridges?.[0] ?? "vmbr0" });
	usePlaced(values.net0 ? "" : "net0");
	return (
		<Part title="network">
			{values.net0 ? <Card name="net0" kind={kind} /> : <p class="quiet">{t("noNetworkDevice")}</p>}
			<div class="bar">
				<Buttons of={[values.net0 ? { name: t("withoutNetwork"), act: () => set({ net0: "" }) } : { name: t("addNetworkDevice"), act: connect }]} />
			</div>
		</Part>
	);
}

const Start = () => (
	<Part title="startingOptions">
		<Setting name="onboot" />
		<Setting name="start" help="" />
	</Part>
);

function Container({ values, set }: Editor) {
	const node = values.node ?? "";
	// Only root may let a privileged container nest, and it would be unsafe.
	const confine = (unprivileged: string) => set({ unprivileged, "features.nesting": isOn(unprivileged) ? "1" : "" });
	return (
		<>
			<General name="hostname" />
			<Part title="system">
				<SystemSetting name="ostemplate" label={t("template")} node={node} content="vztmpl" required />
				<span />
				<NewPassword label={t("rootPassword")} />
				<Setting name="ssh-public-keys" help="" />
				<Setting name="unprivileged" set={confine} help={t("unprivilegedHelp")} />
				<Setting name="features.nesting" />
			</Part>
			<Part title="resources">
				<NewVolume name="rootfs" kind="lxc" node={node} pool={values.pool} />
				<QuotaSetting name="cores" pool={values.pool} />
				<QuotaSetting name="memory" pool={values.pool} />
				<Setting name="swap" help="" />
			</Part>
			<Network kind="lxc" card={cards.lxc} />
			<Start />
		</>
	);
}

function VM({ values, set, get, rules }: Editor) {
	const { node = "", source } = values;
	const where = { kind: "qemu", node };
	const disks = model.disksOf(values);
	const storage = get(`${disks[0]}.file`).split(":")[0] || firstStorage("qemu", node);
	const context = contextOf(rules, storage);
	const hasDrivers = isCD(values.ide0);
	const isWindows = model.isWindows(values.ostype);
	const disk = (key: string, i: number) => (
		<div class="fields device" key={i}>
			<NewVolume name={key} {...where} pool={values.pool} along={i === 0 ? (from, to) => model.followingSystemDisk(context, values, from, to) : undefined} />
			<Bus name={key} move={(bus) => set(model.onBus(context, values, key, bus))} />
			<DiskSwitches name={key} />
		</div>
	);
	usePlaced("scsi0", "sata0", "virtio0", "ide0", "ide2", "efidisk0", "tpmstate0");
	// A clone has the hardware of its template.
	if (source === "template")
		return (
			<>
				<General name="name" />
				<Part title="system">
					<Source context={context} />
				</Part>
			</>
		);
	return (
		<>
			<General name="name" />
			<Part title="system">
				<Source context={context} />
				<Setting
					name="ostype"
					help=""
					required
					set={(ostype) => set(model.withSystem(context, values, ostype))}
					choices={named("ostype", "l26 win11 win10 win8 win7 solaris other")}
				/>
				{isWindows && source === "iso" && (
					<VolumeSetting
						name="drivers"
						label={t("driversCD")}
						help={t("driversHelp")}
						node={node}
						content="iso"
						value={hasDrivers ? get("ide0.file") : ""}
						set={(volid) => set(model.withDrivers(context, values, volid))}
					/>
				)}
				<Setting name="bios" help="" set={(bios) => set(model.withFirmware(context, values, bios))} />
				<Setting name="machine.type" label={t("chipset")} help="" choices={[{ value: "", text: `${t("preset")} (i440fx)` }, choice("q35")]} typable />
				{values.efidisk0 && <NewVolume name="efidisk0" {...where} sized={false} label={t("efiStorage")} />}
				{values.tpmstate0 && <NewVolume name="tpmstate0" {...where} sized={false} label={t("tpmStorage")} />}
				<div class="switches">
					<Setting name="agent.enabled" label={t("guestAgent")} help={t("agentHelp")} />
					{values.efidisk0 && <Setting name="efidisk0.pre-enrolled-keys" help={t("secureBootHelp")} />}
					{storage && (
						<Setting
							name="tpm"
							label="TPM"
							help={t("tpmHelp")}
							rule={{ type: "boolean" }}
							value={values.tpmstate0 ? "1" : "0"}
							set={(on) => set(model.withTPM(context, values, isOn(on)))}
							key={values.ostype}
						/>
					)}
				</div>
			</Part>
			{source === "image" && (
				<Part title="cloudInit">
					<Setting name="ciuser" />
					<Setting name="cipassword" help="" />
					<Addresses name="ipconfig0" />
					<NewVolume name="ide2" {...where} sized={false} label={t("cloudInitStorage")} />
					<Setting name="sshkeys" />
				</Part>
			)}
			<Part title="cpuAndMemory">
				<QuotaSetting name="cores" pool={values.pool} />
				<QuotaSetting name="memory" pool={values.pool} />
				<Setting name="cpu.cputype" help={t("cpuTypeHelp")} />
			</Part>
			<Part title="disks">
				{disks.map(disk)}
				<div class="bar">
					{!storage && <span class="quiet">{t("noStorage")}</span>}
					<Buttons
						of={[
							{ name: t("addDisk"), off: !storage, act: () => set(model.addDisk(context, values)) },
							disks.length > Number(source === "image") && { name: t("removeLastDisk"), act: () => set(model.removeLastDisk(values)) },
						]}
					/>
				</div>
			</Part>
			<Network kind="qemu" card={isWindows && !hasDrivers ? "e1000" : "virtio"} />
			<Start />
		</>
	);
}

/** What the VM begins with: an installer, a disk image that cloud-init sets up, or a template. */
function Source({ context }: { context: model.Context }) {
	const { values, set, get, close } = useEditor();
	const disk = model.systemDisk(values);
	const templates = snapshot().resources?.filter((r) => r.type === "qemu" && r.template) ?? [];
	const sources = named("source", ["iso", disk && "image", templates.length > 0 && "template"].filter(Boolean).join(" "));
	const cloneOf = (id: string) => {
		const { name = "", vmid: newid = "", pool = "" } = values;
		close();
		for (const g of templates) if (g.id === id) void perform({ name: t("clone"), act: () => clone(g, { name, newid, pool }) });
	};
	return (
		<>
			<Setting name="source" rule={{}} long set={(source) => set(model.withSource(context, values, source))} control={Radios} choices={sources} />
			{values.source === "iso" && <Medium name="ide2" node={values.node ?? ""} uploads />}
			{values.source === "image" && (
				<SystemSetting
					name="image"
					label={t("diskImage")}
					node={values.node ?? ""}
					content="import"
					required
					value={get(`${disk}.import-from`)}
					set={(volid) => set(model.withImage(context, values, volid))}
				/>
			)}
			{values.source === "template" && (
				<Setting
					name="original"
					label={t("template")}
					help={t("templateHelp")}
					rule={{}}
					required
					choices={templates.map((g) => ({ value: g.id, text: nameOf(g) }))}
					set={cloneOf}
				/>
			)}
		</>
	);
}

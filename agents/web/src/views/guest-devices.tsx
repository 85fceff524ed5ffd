// The forms of a guest's devices and single settings.

import type { ComponentChildren } from "preact";
import { ask, at, type Result } from "../api";
import {
	bootDevices,
	bootingFrom,
	formerSetting,
	freeKey,
	hasCloudInitDrive,
	isCD,
	isCloudInit,
	isDrive,
	keyToAttach,
	lacksBootDisk,
	movedDisk,
	storagesOfDisks,
	usualBus,
} from "../drives";
import { configure, guestForm, readConfig } from "../guest-form";
import { bytes, sizeOf } from "../numbers";
import type { Offers } from "../parts/actions";
import { choice, listOf, storagesFor } from "../parts/choices";
import { Ordered } from "../parts/controls";
import { type Editor, type Form, Part, Setting, Settings, type Typed, useEditor } from "../parts/form";
import { checkPassword, NewPassword } from "../parts/password";
import { PreviewObstacle, preview } from "../parts/preview";
import { QuotaLeft, QuotaSetting } from "../parts/quota";
import { configFile, useBackedUpMountPoints } from "../parts/status";
import { formatOn, newDisk } from "../parts/volumes";
import { diskContent, nameOf, type Resource, snapshot } from "../store";
import { labelOf, t } from "../texts";
import { Addresses, Bus, Card, DiskSwitches, DiskTuning, ExistingVolume, Medium, NewVolume, unsharedWarning, VolumeSetting } from "./device-fields";
import { Passthrough } from "./passthrough";

const memoryKeys = ["memory", "balloon", "swap", "shares", "hugepages", "allow-ksm"];
const cpuKeys = ["cores", "sockets", "cpu", "cpulimit", "cpuunits", "vcpus", "numa", "affinity"];

export const isMount = (key: string) => /^(mp\d+|rootfs)$/.test(key);

export const deviceName = (key: string, value = "", kind?: string) =>
	!isDrive(key) ? labelOf(key, kind) : isCloudInit(value) ? t("cloudInitDrive") : isCD(value) ? t("cdDrive") : labelOf(key);

/** The form of some keys, whose rare options are folded away. */
const layout = (keys: string[], body: (editor: Editor) => ComponentChildren): Partial<Form> => ({ body, brief: false, offers: (name) => keys.includes(name) });

function BootOrder({ values, set }: Editor) {
	const devices = Object.keys(values).filter((key) => /^(scsi|ide|sata|virtio|net|usb|hostpci)\d/.test(key) && !isCloudInit(values[key]));
	const from = devices.sort().map((key) => choice(key, deviceName(key, values[key])));
	return (
		<Setting
			name="boot.order"
			label={t("bootDevices")}
			help={t(values.boot?.includes("order=") ? "bootOrderHelp" : "bootOrderUnset")}
			control={Ordered}
			choices={from}
			set={(order) => set({ boot: order && `order=${order}` })}
		/>
	);
}

function MountOptions({ of: g, name }: { of: Resource; name: string }) {
	const isBackedUp = useBackedUpMountPoints(g).includes(name);
	return (
		<>
			<Settings of={name} names="mp mountoptions" />
			<Setting name={`${name}.backup`} help="" rule={{ default: Number(isBackedUp) }} />
			<Settings of={name} names="ro replicate quota acl" />
		</>
	);
}

function balloonMistake({ balloon, memory }: Typed) {
	const size = (mebibytes?: string) => bytes(Number(mebibytes) * 2 ** 20);
	return memory && Number(balloon) > Number(memory) ? t("balloonAboveMemory", size(balloon), size(memory)) : undefined;
}

function formOf(g: Resource, key: string, value: string): Partial<Form> {
	const part = (fields: ComponentChildren) => layout([key], () => <Part>{fields}</Part>);
	if (memoryKeys.slice(0, 3).includes(key))
		return {
			...layout(memoryKeys, ({ values, errors }) => (
				<Part>
					<QuotaSetting name="memory" pool={g.pool} />
					<Setting name="balloon" help={t("balloonHelp")} error={balloonMistake(values) ?? errors.balloon} />
					<Setting name="swap" help="" />
				</Part>
			)),
			title: t("memory"),
		};
	if (cpuKeys.slice(0, 5).includes(key))
		return {
			...layout(cpuKeys, () => (
				<Part>
					<QuotaSetting name="cores" pool={g.pool} />
					<Setting name="sockets" />
					<Setting name="cpu.cputype" help={t("cpuTypeHelp")} />
					<Settings names="cpulimit cpuunits" />
				</Part>
			)),
			title: t("processors"),
		};
	if (key === "cipassword") return { body: () => <NewPassword name={key} />, check: (values) => checkPassword(values, key, value) };
	if (key === "boot") return { body: (editor) => <BootOrder {...editor} /> };
	if (/^ipconfig\d/.test(key))
		return {
			body: () => (
				<Part>
					<Addresses name={key} />
				</Part>
			),
			wide: true,
		};
	if (/^net\d/.test(key))
		return layout([key], () => (
			<>
				<Part title="connection">
					<Card name={key} kind={g.type} />
				</Part>
				<Part title="device">
					<Settings of={key} names="name macaddr hwaddr rate mtu link_down" />
				</Part>
			</>
		));
	if (/^(usb|hostpci|virtiofs)\d/.test(key)) return layout([key], () => <Passthrough name={key} node={g.node} />);
	if (isMount(key))
		return part(
			<>
				<ExistingVolume name={key} />
				<MountOptions of={g} name={key} />
			</>,
		);
	if (isDrive(key) && isCD(value) && !isCloudInit(value)) return { body: () => <Medium name={key} node={g.node} /> };
	if (isDrive(key) && !isCD(value))
		return layout([key], () => (
			<>
				<ExistingVolume name={key} />
				<DiskSwitches name={key} />
				<Part title="advanced">
					<DiskTuning name={key} />
				</Part>
			</>
		));
	return { fields: [key] };
}

function missingSerialPort(values: Typed) {
	const port = /\bserial\d/.exec(values.vga ?? "")?.[0];
	return port && !values[port] && <p class="alert warn">{t("lacksSerialPort", port)}</p>;
}

/** Edits a setting, or adds it from a draft. */
export async function editSetting(g: Resource, key: string, draft?: string) {
	const values = await readConfig(g);
	const value = draft ?? String(values[key] ?? "");
	const title = /\d$/.test(key) ? `${deviceName(key, value)} (${key})` : labelOf(key, g.type);
	const isCounted = /^(cores|sockets|cpu|memory)$/.test(key);
	const extra = key === "vga" ? missingSerialPort : isCounted ? () => <QuotaLeft pool={g.pool} /> : undefined;
	await configure(g, values, { title, extra, ...formOf(g, key, value), ...(draft !== undefined && { begin: { [key]: draft }, verb: t("add") }) });
}

/** The storage for a guest's new volume: that of its system disk, so that it can still go wherever it could, or else the node's first. */
function usualStorage(g: Resource, values: Typed): string {
	const usable = storagesFor(snapshot().resources ?? [], { node: g.node, content: diskContent(g.type) }).map((s) => s.value);
	return storagesOfDisks(values).find((storage) => usable.includes(storage)) ?? usable[0] ?? "";
}

/** The bus of a disk that a VM gets, and whether it boots from that disk. */
function BusAndBoot({ name }: { name: string }) {
	const { values, before, rules, set } = useEditor();
	const boots = bootDevices(values).includes(name);
	const move = (bus: string) => {
		const to = freeKey(values, bus);
		if (!name.startsWith(bus) && rules[to]) set({ ...movedDisk(rules, values, name, to), ...(boots && { boot: bootingFrom(before, to) }) });
	};
	const setBoots = (on: string) => set({ boot: on === "1" ? bootingFrom(before, name) : (before.boot ?? "") });
	return (
		<>
			<Bus name={name} move={move} />
			<Setting name="boots" label={t("bootFromIt")} rule={{ type: "boolean" }} value={boots ? "1" : "0"} set={setBoots} />
		</>
	);
}

/** Adds a VM's disk: an empty one, or a copy of an image, which boots if no other disk does. */
async function addDisk(g: Resource) {
	const values = await readConfig(g);
	const options = values.scsihw === "virtio-scsi-single" ? ",discard=on,iothread=1" : ",discard=on";
	const body = ({ values: now, before, get, set }: Editor) => {
		const key = Object.keys(now).find((name) => isDrive(name) && now[name] && !before[name]) ?? freeKey(before, "scsi");
		const image = get(`${key}.import-from`);
		const importFrom = (volid: string) => {
			set({ [`${key}.file`]: `${get(`${key}.file`).split(":")[0]}:${volid ? 0 : 32}`, [`${key}.import-from`]: volid });
			if (volid && lacksBootDisk(before)) set({ boot: bootingFrom(before, key) });
		};
		return (
			<>
				<Part>
					<NewVolume name={key} kind="qemu" node={g.node} pool={g.pool} isManaged={!!g.hastate} sized={!image} />
					<BusAndBoot name={key} />
					<VolumeSetting
						name="image"
						label={t("content")}
						node={g.node}
						content="import"
						help={t("diskImageHelp")}
						first={[{ value: "", text: t("emptyDisk") }]}
						value={image}
						set={importFrom}
					/>
					<DiskSwitches name={key} />
				</Part>
				<Part title="advanced">
					<DiskTuning name={key} />
				</Part>
			</>
		);
	};
	await configure(g, values, {
		title: labelOf("scsi0"),
		body,
		wide: true,
		begin: { [freeKey(values, "scsi")]: newDisk("qemu", usualStorage(g, values as Typed), "32") + options },
		verb: t("add"),
	});
}

/** How far back a guest's change history is searched for the detaching of a volume, in changes. */
const historyDepth = 200;

/** The setting that a volume had before it became unused, if the change history has it. */
async function readFormerSetting(g: Resource, volume: string) {
	type Change = { files: { diff?: string }[] };
	const changes = await ask<Change[]>("GET", "/etcpve/changes", { path: configFile(g), limit: historyDepth, patch: 1 }).catch(() => []);
	const diffs = changes.flatMap((c) => c.files.map((f) => f.diff ?? ""));
	return formerSetting(diffs, volume);
}

/** Gives an unused volume back to its guest, as it was attached before. A VM's can go to another bus, and boots if no other disk does. */
export async function attach(g: Resource, volume: string) {
	const [config, former] = await Promise.all([readConfig(g), readFormerSetting(g, volume)]);
	const settings = config as Typed;
	const key = keyToAttach(settings, g.type === "lxc" ? "mp" : usualBus(settings), former?.key);
	const value = former?.value ?? volume;
	const text = former ? t("attachesAsBefore", former.key) : t("formerOptionsUnknown");
	if (g.type === "lxc") return configure(g, config, { title: t("attach"), text, ...formOf(g, key, value), begin: { [key]: value }, verb: t("attach") });
	const body = ({ values, before }: Editor) => {
		const key = Object.keys(values).find((name) => isDrive(name) && values[name] && !before[name]) ?? "";
		return (
			<Part>
				<ExistingVolume name={key} />
				<BusAndBoot name={key} />
				<DiskSwitches name={key} />
			</Part>
		);
	};
	const begin = { [key]: value, ...(lacksBootDisk(settings) && { boot: bootingFrom(settings, key) }) };
	await configure(g, config, { title: t("attach"), text, body, wide: true, begin, verb: t("attach") });
}

/** Adds another device that needs a new volume. */
async function allocate(g: Resource, key: string, volume: string, options = "") {
	const body = () => (
		<Part>
			<NewVolume name={key} kind={g.type} node={g.node} pool={g.pool} isManaged={!!g.hastate} sized={isMount(key)} />
			{isMount(key) ? <MountOptions of={g} name={key} /> : <Settings of={key} names="efitype pre-enrolled-keys version" />}
		</Part>
	);
	await configure(g, await readConfig(g), {
		title: `${deviceName(key, volume)} (${key})`,
		body,
		wide: isMount(key),
		begin: { [key]: volume + options },
		verb: t("add"),
	});
}

async function addCard(g: Resource, key: string) {
	const [bridge] = await ask<Result<"/nodes/*/network">>("GET", at`/nodes/${g.node}/network`, { type: "any_bridge" }).catch(() => []);
	const card = g.type === "lxc" ? `name=${key.replace("net", "eth")},ip=dhcp` : "virtio";
	await editSetting(g, key, `${card}${bridge ? `,bridge=${bridge.iface}` : ""},firewall=1`);
}

/** How devices without a volume begin. */
const drafts = { usb: "", hostpci: "", serial: "socket", audio: "device=ich9-intel-hda", rng: "/dev/urandom", virtiofs: "", dev: "", ipconfig: "ip=dhcp" };

/** The devices that can be added to a guest, of those whose key fits. */
export function additions(g: Resource, values: Typed, fits: (key: string) => boolean): Offers {
	const offer = (device: string, act: (key: string) => unknown, name = labelOf(`${device}0`)) => {
		const key = freeKey(values, device);
		return fits(key) && { name, act: () => act(key) };
	};
	const storage = usualStorage(g, values);
	return [
		offer("scsi", () => addDisk(g)),
		offer("mp", (key) => allocate(g, key, `${storage}:8`, ",backup=1")),
		offer("ide", (key) => editSetting(g, key, "none,media=cdrom"), t("cdDrive")),
		offer("net", (key) => addCard(g, key)),
		!hasCloudInitDrive(values) && offer("ide", (key) => allocate(g, key, `${storage}:cloudinit`), t("cloudInitDrive")),
		offer("efidisk", (key) => allocate(g, key, newDisk("qemu", storage, "1"), ",efitype=4m,pre-enrolled-keys=1")),
		offer("tpmstate", (key) => allocate(g, key, newDisk("qemu", storage, "1"), ",version=v2.0")),
		...Object.entries(drafts).map(([device, draft]) => offer(device, (key) => editSetting(g, key, draft))),
	];
}

/** Grows a disk by a number of GiB, and shows the size that it will have. */
export async function resize(g: Resource, disk: string) {
	const [config, found] = await Promise.all([readConfig(g), preview(g, "resize", { disk })]);
	const size = sizeOf(/size=([^,]+)/.exec(String(config[disk]))?.[1]);
	const body = ({ values }: Editor) => (
		<Setting
			name="growth"
			label={t("growBy")}
			rule={{ type: "number", minimum: 0.001 }}
			required
			help={size === undefined || !values.growth ? "" : t("growsTo", bytes(size), bytes(size + Number(values.growth || 0) * 2 ** 30))}
		/>
	);
	await guestForm(g, "resize", "PUT /resize", {
		text: `${t("resizeHelp", disk)} ${g.type === "qemu" ? t("enlargePartitions") : ""}`,
		body,
		extra: () => (found.obstacle ? <PreviewObstacle of={g} preview={found} /> : <QuotaLeft pool={g.pool} />),
		fixed: { disk, digest: String(config.digest) },
		prepare: (values, { growth }) => ({ ...values, size: `+${growth}G` }),
		brief: true,
	});
}

const moving = (g: Resource) => (g.type === "lxc" ? "volume" : "disk");

export async function moveDisk(g: Resource, disk: string) {
	const config = await readConfig(g);
	const body = ({ values, set }: Editor) => (
		<Part>
			<Setting
				name="storage"
				warning={g.hastate && unsharedWarning(values.storage)}
				label={labelOf("targetstorage")}
				required
				help=""
				set={(storage) => set({ storage, format: formatOn(storage) })}
			/>
			<Settings names="format bwlimit" />
			<Setting name="delete" label={t("deleteSource")} help={t("deleteSourceHelp")} />
		</Part>
	);
	await guestForm(g, "moveDisk", `POST /move_${moving(g)}`, {
		title: `${nameOf(g)}: ${disk}: ${t("moveDisk")}`,
		body,
		brief: true,
		fixed: { [moving(g)]: disk, digest: String(config.digest) },
	});
}

/** Gives a disk to another guest of the same kind on the node, as an unused disk or in a free slot. */
export async function reassign(g: Resource, disk: string) {
	const others = snapshot().resources?.filter((r) => r.type === g.type && r.node === g.node && r.vmid !== g.vmid && !r.template) ?? [];
	const slot = `target-${moving(g)}`;
	const own = disk === "rootfs" ? "mp" : disk.replace(/\d+$/, "");
	const devices = [...new Set([own, ...(g.type === "lxc" ? ["mp"] : ["scsi", "virtio", "sata", "ide"]), "unused"])];
	const body = ({ values, rules, set }: Editor) => {
		const choose = async (vmid: string) => {
			set({ "target-vmid": vmid, [slot]: "", slots: "" });
			const other = others.find((r) => String(r.vmid) === vmid);
			const taken = other ? await readConfig(other).catch(() => ({})) : {};
			const free = devices.map((device) => freeKey(taken, device)).filter((key) => rules[slot]?.enum?.includes(key));
			if (other) set({ [slot]: free[0] ?? "", slots: free.join(" ") });
		};
		return (
			<Part>
				<Setting name="target-vmid" required help="" choices={others.map((r) => ({ value: String(r.vmid), text: nameOf(r) }))} set={choose} />
				<Setting name={slot} required help="" choices={listOf(values.slots).map((key) => choice(key))} />
			</Part>
		);
	};
	await guestForm(g, "reassign", `POST /move_${moving(g)}`, {
		title: `${nameOf(g)}: ${disk}: ${t("reassign")}`,
		body,
		brief: true,
		fixed: { [moving(g)]: disk, digest: String((await readConfig(g)).digest) },
	});
}

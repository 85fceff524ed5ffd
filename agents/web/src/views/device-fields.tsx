// The fields of a guest's disks, drives and network devices. Creating a guest and changing its hardware use the same ones.

import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";
import { at, fill, type Result } from "../api";
import { bytes, sizeOf } from "../numbers";
import type { Offers } from "../parts/actions";
import { type Choice, type ControlProps, FormSubject, named, Options, storagesFor } from "../parts/choices";
import { Field, Switch } from "../parts/field";
import { Setting, Settings, type Typed, useEditor, usePlaced } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { gatewayWarning } from "../parts/mistake";
import { useQuotaWarning } from "../parts/quota";
import { formatOn, useVolumes, type Volume } from "../parts/volumes";
import { may } from "../rights";
import { diskContent, snapshot, useStore } from "../store";
import { labelOf, t } from "../texts";
import { Arrival } from "./arrival";

export type Where = { kind: string; node: string };

type NewVolumeProps = Where & {
	name: string;
	sized?: boolean;
	label?: string;
	/** The pool whose quota it counts toward. */
	pool?: string;
	/** High availability looks after its guest. */
	isManaged?: boolean;
	/** What else changes with its storage. */
	along?: (from: string, to: string) => Typed;
};

/** What it means for a guest under high availability to have a disk on a storage. */
export function unsharedWarning(storage = ""): string | undefined {
	const isLocal = snapshot().resources?.some((s) => s.type === "storage" && s.storage === storage && !s.shared);
	return isLocal ? t("storageIsNotShared", storage) : undefined;
}

/** The storage and the size of a volume that is to be allocated. Sized is false where the size is not the user's choice. */
export function NewVolume({ name, kind, node, sized = true, label, pool, isManaged, along }: NewVolumeProps) {
	const { get, set, errors } = useEditor();
	const path = `${name}.${kind === "lxc" ? "volume" : "file"}`;
	usePlaced(path, `${name}.import-from`);
	const storages = storagesFor(useStore((s) => s.resources) ?? [], { node, content: diskContent(kind) });
	const [storage = "", size = ""] = get(path).split(":");
	const hasFormat = kind === "qemu" && size !== "cloudinit";
	const warning = useQuotaWarning(pool, "disk", Number(size) * 2 ** 30, storage);
	const choose = (id: string) => set({ ...along?.(storage, id), [path]: `${id}:${size}`, ...(hasFormat && { [`${name}.format`]: formatOn(id) }) });
	useLayoutEffect(() => {
		if (storages[0] && !storages.some((s) => s.value === storage)) choose(storages[0].value);
	}, [node, name]);
	return (
		<>
			<Field
				name={`${name}:storage`}
				label={label ?? t("storage")}
				help={storages.length === 0 ? t("noStorage") : ""}
				error={errors[name]}
				warning={isManaged ? unsharedWarning(storage) : undefined}
				rule={{}}
				choices={{ [`${name}:storage`]: storages }}
				value={storage}
				set={choose}
			/>
			{sized && (
				<Field
					name={`${name}:size`}
					label={labelOf("diskSize")}
					help={get(`${name}.import-from`) ? t("imageSizeHelp") : undefined}
					warning={warning}
					rule={{ type: "number", minimum: 0.001 }}
					value={size}
					set={(now) => set({ [path]: `${storage}:${now}` })}
				/>
			)}
		</>
	);
}

const volumeChoice = (v: Volume): Choice => ({ value: v.volid, text: `${v.volid.replace(/^[^/]*\//, "")} – ${v.volid.split(":")[0]}, ${bytes(v.size)}` });

export type VolumeProps = {
	name: string;
	label: string;
	node: string;
	content: string;
	/** Choices before and after the files. */
	first?: Choice[];
	last?: Choice[];
	/** A file can be uploaded or downloaded from the form, also in the ways of offers. */
	uploads?: boolean;
	offers?: Offers;
	required?: boolean;
	help?: string;
	set?: (value: string) => void;
	value?: string;
};

/** One of the files of a kind on a node's storages. */
export function VolumeSetting({ node, content, first = [], last = [], help = "", uploads, offers, ...setting }: VolumeProps) {
	const volumes = useVolumes(node, content).volumes?.filter((v) => !/\.(ov[af]|vmx)$/i.test(v.volid));
	const isEmpty = volumes?.length === 0 && last.length === 0;
	const advice = t(may("Datastore.AllocateTemplate") ? "noMedium" : "askForMedium");
	const { get, set } = useEditor();
	const latest = useRef(setting);
	latest.current = setting; // the form has changed by the time that a file arrives
	const choose = (volid: string) => (latest.current.set ? latest.current.set(volid) : set({ [setting.name]: volid }));
	const chosen = setting.value ?? get(setting.name);
	const isUnlisted = chosen.includes(":") && !!volumes && !volumes.some((v) => v.volid === chosen);
	const field = (
		<Setting
			{...setting}
			warning={isUnlisted ? t("notOnNode", chosen) : undefined}
			rule={{}}
			choices={[...first, ...(volumes ?? []).map(volumeChoice), ...last]}
			help={help || (isEmpty ? advice : "")}
		/>
	);
	if (!uploads) return field;
	return (
		<div class="field">
			{field}
			<Arrival node={node} content={content} label={setting.label} known={volumes} offers={offers} choose={choose} />
		</div>
	);
}

export const Medium = ({ name, node, uploads }: { name: string; node: string; uploads?: boolean }) => (
	<VolumeSetting name={`${name}.file`} label={t("iso")} node={node} content="iso" first={[{ value: "none", text: t("noDisc") }]} required uploads={uploads} />
);

const Discard = (props: ControlProps) => <Switch {...props} on="on" off="ignore" />;

/** The bus of a disk. Move is for a form that has to know of the change. */
export function Bus({ name, move }: { name: string; move: (bus: string) => void }) {
	const id = `${name}:bus`;
	return <Field name={id} label={t("bus")} rule={{}} choices={{ [id]: named("bus", "scsi virtio sata ide") }} value={name.replace(/\d+$/, "")} set={move} />;
}

/** The switches of a VM's disk that most people look at. */
export const DiskSwitches = ({ name }: { name: string }) => (
	<div class="switches">
		<Setting name={`${name}.discard`} rule={{ type: "boolean" }} control={Discard} help={t("discardHelp")} />
		<Setting name={`${name}.ssd`} />
		<Setting name={`${name}.iothread`} help={t("iothreadHelp")} />
		<Setting name={`${name}.backup`} help={t("diskBackupHelp")} />
	</div>
);

export const DiskTuning = ({ name }: { name: string }) => <Settings of={name} names="cache aio mbps_rd mbps_wr iops_rd iops_wr replicate ro" />;

/** A volume that exists: its size and place, which other actions change. */
export function ExistingVolume({ name }: { name: string }) {
	const { get } = useEditor();
	usePlaced(...["file", "volume", "media", "format", "import-from", "checksum"].map((key) => `${name}.${key}`));
	const size = sizeOf(get(`${name}.size`));
	const volume = get(`${name}.file`) || get(`${name}.volume`);
	return (
		<p>
			<b>{volume}</b> {size !== undefined && `· ${bytes(size)}`} {!volume.startsWith("/") && <small>{t("resizeElsewhere")}</small>}
		</p>
	);
}

/** An address that is given by the network, typed, or left out. */
function Address({ common, value, set }: ControlProps) {
	const modes = common.name.endsWith("6") ? "auto dhcp" : "dhcp";
	const editor = useEditor();
	const [typing, setTyping] = useState(false);
	const isStatic = typing || value.includes("/");
	const choose = (mode: string) => {
		setTyping(mode === "static");
		if (mode === "static") set("");
		else editor.set({ [common.name]: mode, [common.name.replace(/ip(6?)$/, "gw$1")]: "" });
	};
	return (
		<span class="joined">
			<select
				id={common.id}
				name={`${common.name}:mode`}
				value={isStatic ? "static" : value === "manual" ? "" : value}
				onChange={(e) => choose(e.currentTarget.value)}
			>
				<Options of={[...named("ip", `${modes} static`), { value: "", text: t("notConfigured") }]} />
			</select>
			{isStatic && (
				<input
					type="text"
					name={common.name}
					aria-label={t("address")}
					aria-invalid={common["aria-invalid"]}
					aria-describedby={common["aria-describedby"]}
					required
					placeholder={common.name.endsWith("6") ? "2001:db8::10/64" : "192.0.2.10/24"}
					value={value}
					onInput={(e) => [setTyping(true), set(e.currentTarget.value.trim())]}
				/>
			)}
		</span>
	);
}

/** The addresses of a container's network device, or those that cloud-init gives a VM. */
export function Addresses({ name }: { name: string }) {
	const { get } = useEditor();
	return (
		<>
			{["", "6"].map((family) => {
				const [ip, gateway] = [`${name}.ip${family}`, `${name}.gw${family}`];
				return [
					<Setting key={ip} name={ip} label={family ? "IPv6" : "IPv4"} help="" control={Address} />,
					(get(ip).includes("/") || get(gateway)) && <Setting key={gateway} name={gateway} help="" warning={gatewayWarning(get(gateway), get(ip))} />,
				];
			})}
		</>
	);
}

/** Why a network device would reach nothing: it has no bridge, or one that the node lacks. */
function useBridgeWarning(bridge: string): string | undefined {
	const { node } = useContext(FormSubject);
	const bridges = useLoad<Result<"/nodes/*/network">>(node ? at`/nodes/${node}/network` : "", { type: "any_bridge" }, once).data;
	if (!bridge) return t("withoutBridge");
	return bridges && !bridges.some((b) => b.iface === bridge) ? t("bridgeIsNotListed", bridge) : undefined;
}

/** Why a guest with a VLAN tag would not start. */
function useTagWarning(bridge: string, tag: string): string | undefined {
	const { node } = useContext(FormSubject);
	const path = node && bridge && tag ? fill("/etcpve/nodes/{node}/vlan-check", { node }) : "";
	const obstacle = useLoad<Result<"/etcpve/nodes/*/vlan-check">>(path, { bridge, tag }, once).data?.obstacle;
	return obstacle && t("tagKeepsFromStarting", obstacle);
}

/** What a network device is connected to. */
export function Card({ name, kind }: { name: string; kind: string }) {
	const { get } = useEditor();
	const warning = useBridgeWarning(get(`${name}.bridge`));
	const tagWarning = useTagWarning(get(`${name}.bridge`), get(`${name}.tag`));
	return (
		<>
			<Setting name={`${name}.bridge`} help={t("bridgeHelp")} warning={warning} />
			<Setting name={`${name}.tag`} help={t("vlanHelp")} warning={tagWarning} />
			{kind === "lxc" ? <Addresses name={name} /> : <Setting name={`${name}.model`} help={t("modelHelp")} />}
			<Setting name={`${name}.firewall`} help={t("cardFirewallHelp")} />
		</>
	);
}

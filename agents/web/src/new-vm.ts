// The model of a VM that is being created: its system disk, its boot order, and the presets of its operating system.
// Each change takes a draft and returns the next one. This file needs no browser, and has unit tests.

import { freeKey, isCD, isCloudInit, isDrive, movedDisk, type Settings, withOption } from "./drives";
import type { Properties } from "./schema";

/** The parameters of the request, and two fields that are not sent: "source", and "disks" with the keys of the disks in the order of the form. */
export type Draft = Settings;

/** What the model has to know of the cluster. */
export type Context = {
	rules: Properties;
	/** The storage for new volumes, or "" if there is none. */
	storage: string;
	/** The setting that allocates a disk of some GiB on a storage. */
	allocate: (storage: string, size: string) => string;
};

export const emptyDrive = "none,media=cdrom";
export const isWindows = (ostype = "") => ostype.startsWith("w");

/** What an operating system needs: memory in MiB, its disk in GiB, and whether it insists on UEFI and a TPM. */
function needsOf(ostype = "") {
	if (ostype === "win11") return { memory: "4096", size: "64", isSecure: true };
	return { memory: ostype === "win10" ? "4096" : "2048", size: "32", isSecure: false };
}

/** The keys of the disks. The first is the system's, on whatever bus. */
export const disksOf = (vm: Draft) => (vm.disks ?? "").split(" ").filter((key) => vm[key]);
export const systemDisk = (vm: Draft): string | undefined => disksOf(vm)[0];

export function newVM(context: Context): Draft {
	const vm = { source: "iso", ostype: "l26", cores: "2", memory: needsOf().memory, cpu: "x86-64-v2-AES", scsihw: "virtio-scsi-single", ide2: emptyDrive };
	return context.storage ? addDisk(context, vm) : vm;
}

export function addDisk({ storage, allocate }: Context, vm: Draft): Draft {
	const key = freeKey(vm, "scsi");
	const size = needsOf(systemDisk(vm) ? "" : vm.ostype).size;
	return { ...vm, [key]: `${allocate(storage, size)},discard=on,iothread=1`, disks: [...disksOf(vm), key].join(" ") };
}

export function removeLastDisk(vm: Draft): Draft {
	const last = disksOf(vm).at(-1);
	return last ? { ...vm, [last]: "", disks: disksOf(vm).slice(0, -1).join(" ") } : vm;
}

/** Moves a disk to another bus. It keeps its place among the disks, and leaves ide0 to the CD with the drivers. */
export function onBus({ rules }: Context, vm: Draft, key: string, bus: string): Draft {
	const to = freeKey({ ...vm, ide0: "reserved" }, bus);
	if (key.startsWith(bus) || !rules[to]) return vm;
	const disks = disksOf(vm).map((one) => (one === key ? to : one));
	return { ...vm, ...movedDisk(rules, vm, key, to), disks: disks.join(" ") };
}

/** The firmware enforces Secure Boot only on q35. */
export function withFirmware({ storage, allocate }: Context, vm: Draft, bios: string): Draft {
	if (bios !== "ovmf") return { ...vm, bios, efidisk0: "" };
	const efidisk0 = vm.efidisk0 || (storage && `${allocate(storage, "1")},efitype=4m,pre-enrolled-keys=1`);
	return { ...vm, bios, efidisk0, machine: vm.machine || "q35" };
}

export function withTPM({ storage, allocate }: Context, vm: Draft, isOn: boolean): Draft {
	return { ...vm, tpmstate0: isOn && storage ? `${allocate(storage, "1")},version=v2.0` : "" };
}

/** Chooses devices for which the installer has drivers. */
function withDevices(context: Context, vm: Draft, hasVirtIO: boolean): Draft {
	const disk = systemDisk(vm);
	const moved = disk ? onBus(context, vm, disk, hasVirtIO ? "scsi" : "sata") : vm;
	return vm.net0 ? withOption(context.rules, moved, "net0", "model", hasVirtIO ? "virtio" : "e1000") : moved;
}

/** Windows' installer has no VirtIO drivers, unless they are in a second drive. */
export const withDrivers = (context: Context, vm: Draft, volid: string): Draft =>
	withDevices(context, { ...vm, ide0: volid && `${volid},media=cdrom` }, !!volid);

/** Applies the presets of an operating system. Memory and a disk size that the user has changed stay. */
export function withSystem(context: Context, vm: Draft, ostype: string): Draft {
	const [old, needs, disk] = [needsOf(vm.ostype), needsOf(ostype), systemDisk(vm)];
	let next: Draft = { ...vm, ostype };
	if (vm.memory === old.memory) next.memory = needs.memory;
	if (disk) next[disk] = (vm[disk] ?? "").replace(new RegExp(`^([^:,]+):${old.size}(?=,|$)`), `$1:${needs.size}`);
	if (!isWindows(ostype) && isCD(vm.ide0)) next.ide0 = "";
	if (isWindows(ostype) !== isWindows(vm.ostype)) next = withDevices(context, next, !isWindows(ostype));
	if (needs.isSecure === old.isSecure) return next;
	return withTPM(context, withFirmware(context, { ...next, machine: "" }, needs.isSecure ? "ovmf" : ""), needs.isSecure);
}

/** The change that takes the cloud-init drive, the EFI disk and the TPM state along to another storage of the system disk, unless they were put elsewhere. */
export function followingSystemDisk({ allocate }: Context, vm: Draft, from: string, to: string): Draft {
	const change: Draft = {};
	if (vm.ide2 === `${from}:cloudinit`) change.ide2 = `${to}:cloudinit`;
	for (const key of ["efidisk0", "tpmstate0"]) {
		const options = (vm[key] ?? "").split(",").filter((part) => part.includes("=") && !part.startsWith("format="));
		if (vm[key]?.startsWith(`${from}:`)) change[key] = [allocate(to, "1"), ...options].join(",");
	}
	return change;
}

/** Copies an image into the system disk; "" leaves that disk empty. */
export function withImage({ rules }: Context, vm: Draft, volid: string): Draft {
	const disk = systemDisk(vm);
	return disk ? withOption(rules, vm, disk, "import-from", volid) : vm;
}

/** Chooses what the VM begins with. A disk image is set up by cloud-init. */
export function withSource(context: Context, vm: Draft, source: string): Draft {
	const cloudInit = { ide2: `${context.storage}:cloudinit`, ipconfig0: "ip=dhcp", serial0: "socket" };
	const installer = { ide2: emptyDrive, ipconfig0: "", serial0: "" };
	return { ...withImage(context, vm, ""), ...(source === "image" ? cloudInit : installer), source, ciuser: "", cipassword: "", sshkeys: "" };
}

/** The system disk boots before the installer, which starts only as long as that disk is empty. */
export function bootOrder(vm: Draft): string | undefined {
	const isDisk = (key: string) => isDrive(key) && vm[key] && !isCD(vm[key]) && !isCloudInit(vm[key]);
	const order = [systemDisk(vm) ?? Object.keys(vm).find(isDisk), isCD(vm.ide2) && "ide2", vm.net0 && "net0"].filter(Boolean);
	return order.length > 0 ? `order=${order.join(";")}` : undefined;
}

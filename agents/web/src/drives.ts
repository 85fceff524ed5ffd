// The drives among the settings of a VM. This file needs no browser, and has unit tests.

import { split, withKey } from "./parts/propertystring";
import type { Properties } from "./schema";

export type Settings = Record<string, string>;

export const isDrive = (key: string) => /^(scsi|virtio|sata|ide)\d+$/.test(key);
export const isCD = (value = "") => value.includes("media=cdrom");

/** Whether a drive is that of cloud-init: "local:cloudinit" before it is allocated, and then a volume of any format. */
export const isCloudInit = (value = "") => /^(file=)?[^,:]+:([^,]*vm-\d+-)?cloudinit(\.\w+)?(,|$)/.test(value);
export const hasCloudInitDrive = (settings: Settings) => Object.entries(settings).some(([key, value]) => isDrive(key) && isCloudInit(value));

/** The first key of a kind of device that a guest does not use. */
export function freeKey(settings: Record<string, unknown>, device: string): string {
	let n = 0;
	while (settings[`${device}${n}`]) n++;
	return `${device}${n}`;
}

function optionsOf(rules: Properties, key: string): Properties {
	const format = rules[key]?.format;
	return typeof format === "object" ? format : {};
}

/** The settings with one option of a device changed. */
export const withOption = (rules: Properties, settings: Settings, key: string, option: string, value: string): Settings => ({
	...settings,
	[key]: withKey(optionsOf(rules, key), settings[key] ?? "", option, value),
});

/** The change that moves a disk to another key. It loses the options which that bus lacks, and gets an I/O thread where the bus has one. */
export function movedDisk(rules: Properties, settings: Settings, key: string, to: string): Settings {
	if (!rules[to]) return {};
	const [from, options] = [optionsOf(rules, key), optionsOf(rules, to)];
	const lost = Object.keys(split(from, settings[key] ?? "")).filter((option) => !options[option]);
	const value = lost.reduce((text, option) => withKey(from, text, option, ""), settings[key] ?? "");
	const takesThread = to.startsWith("virtio") || settings.scsihw === "virtio-scsi-single";
	const gainsThread = !from.iothread && !!options.iothread && takesThread;
	return { [key]: "", [to]: gainsThread ? withKey(options, value, "iothread", "1") : value };
}

/** The volumes that a backup leaves out: "scsi1", "mp0 (/srv)". Paths of the node are no volumes. A container's status names the included mount points. */
export function notBackedUp(settings: Settings, included: string[] = []): string[] {
	return Object.entries(settings).flatMap(([key, value]) => {
		const { backup, mp } = split({}, String(value));
		if (isDrive(key)) return !isCD(value) && /^(0|no|off|false)$/.test(backup ?? "") ? key : [];
		const isVolume = /^mp\d+$/.test(key) && !/^(volume=)?\//.test(value);
		return isVolume && !/^(1|yes|on|true)$/.test(backup ?? String(included.includes(key))) ? `${key} (${mp})` : [];
	});
}

/** The devices that a VM is told to boot from. */
export const bootDevices = (settings: Settings) =>
	/(?:^|,)order=([^,]*)/
		.exec(settings.boot ?? "")?.[1]
		?.split(";")
		.filter(Boolean) ?? [];

const isDisk = (settings: Settings, key: string) => isDrive(key) && !!settings[key] && !isCD(settings[key]) && !isCloudInit(settings[key]);

/** Whether a disk that is attached to a VM is the only one that it could boot from. */
export const lacksBootDisk = (settings: Settings) =>
	!(bootDevices(settings).length > 0 ? bootDevices(settings) : Object.keys(settings)).some((key) => isDisk(settings, key));

/** The setting "boot" with a disk before the other devices. */
export const bootingFrom = (settings: Settings, key: string) => `order=${[key, ...bootDevices(settings)].join(";")}`;

/** The bus for another disk: that of the VM's first one. Without any, Windows gets one for which it has a driver. */
export function usualBus(settings: Settings): string {
	const first = [...bootDevices(settings), ...Object.keys(settings)].find((key) => isDisk(settings, key));
	return first?.replace(/\d+$/, "") ?? (settings.ostype?.startsWith("w") ? "sata" : "scsi");
}

/** The options of a volume's setting, which an unused disk does not have: "discard=on", "mp=/srv". Its size is the volume's own. */
export const optionsIn = (value: string) => value.split(",").filter((part) => /^(?!(file|volume|size)=)[^=]+=/.test(part));

const volumeIn = (value: string) =>
	value
		.split(",")
		.find((part) => /^(file=|volume=|[^=]+$)/.test(part))
		?.replace(/^\w+=/, "");

/** The drive or mount point that a volume was until it last became unused, by the diffs of its guest's file, newest first. */
export function formerSetting(diffs: string[], volume: string): { key: string; value: string } | undefined {
	for (const diff of diffs) {
		const lines = [...diff.matchAll(/^([-+])(\w+): (.*)$/gm)].map(([, sign, key = "", value = ""]) => ({ sign, key, value }));
		const own = lines.filter((line) => volumeIn(line.value) === volume);
		const unused = own.filter((line) => line.key.startsWith("unused"));
		if (unused.length === 0 || unused.some((line) => line.sign === "-")) continue;
		const was = own.find((line) => line.sign === "-" && (isDrive(line.key) || /^mp\d+$/.test(line.key)));
		return was && { key: was.key, value: [volume, ...optionsIn(was.value)].join(",") };
	}
}

/** The key for a volume that is attached: its former one if that is free, else the next on its former bus. */
export const keyToAttach = (settings: Settings, usual: string, former = "") =>
	former && !settings[former] ? former : freeKey(settings, former.replace(/\d+$/, "") || usual);

/** The storages that a guest's disks are on, that of its system disk first. */
export function storagesOfDisks(settings: Settings): string[] {
	const keys = ["rootfs", ...bootDevices(settings), ...Object.keys(settings).sort()];
	const disks = keys.filter((key) => (isDrive(key) || /^(rootfs|mp\d+)$/.test(key)) && !isCD(settings[key]));
	return [...new Set(disks.flatMap((key) => /^([\w.-]+):/.exec(settings[key] ?? "")?.[1] ?? []))];
}

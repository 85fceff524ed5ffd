// The settings of a guest, in four views. Each setting is shown as it is asked for and as it is in effect.

import type { Property } from "../api";
import { guestForm } from "../guest";
import { collator } from "../numbers";
import { actionColumn, Buttons, MenuButton, type Offer, type Offers, perform } from "../parts/actions";
import { useRules } from "../parts/form";
import { useLoad } from "../parts/load";
import { type Row, SettingValue } from "../parts/register";
import { State } from "../parts/state";
import { type Column, Table } from "../parts/table";
import { run, sure } from "../parts/task";
import { may } from "../rights";
import { guestMethod, guestPath, nameOf, type Resource } from "../store";
import { labelOf, t } from "../texts";
import { Complaints, configFile, type FileStatus } from "./file";
import { additions, editSetting, freeKey } from "./guest-devices";

type Entry = { key: string; value?: string | number; pending?: string | number; delete?: number };
type Part = "hardware" | "network" | "cloudInit" | "options";

/** The settings that each view shows, set or not, as far as the kind of guest has them. */
const usual: Record<Part, string[]> = {
	hardware: ["memory", "swap", "cores", "sockets", "cpu", "bios", "machine", "vga", "scsihw"],
	network: ["hostname", "nameserver", "searchdomain"],
	cloudInit: ["ciuser", "cipassword", "sshkeys", "ipconfig0", "nameserver", "searchdomain", "ciupgrade"],
	options: [
		"name",
		"onboot",
		"startup",
		"ostype",
		"boot",
		"agent",
		"protection",
		"hotplug",
		"tablet",
		"kvm",
		"localtime",
		"unprivileged",
		"features",
		"cmode",
		"tags",
	],
};

const internal = /^(digest|description|vmgenid|meta|lock|parent|snaptime)$/;
const hardware = /^(balloon|shares|vcpus|cpulimit|cpuunits|numa|rootfs|(?!smbios)[a-z]+\d+)$/;
const disk = /^(scsi|ide|sata|virtio|mp)\d+$|^rootfs$/;

function partOf(g: Resource, key: string): Part {
	if (g.type === "lxc" && (usual.network.includes(key) || /^net\d/.test(key))) return "network";
	if (usual.cloudInit.includes(key) || /^(ci|ipconfig)/.test(key)) return "cloudInit";
	return usual.hardware.includes(key) || hardware.test(key) ? "hardware" : "options";
}

export const GuestHardware = ({ of }: { of: Resource }) => <Entries of={of} part="hardware" />;
export const GuestNetwork = ({ of }: { of: Resource }) => <Entries of={of} part="network" />;
export const GuestCloudInit = ({ of }: { of: Resource }) => <Entries of={of} part="cloudInit" />;
export const GuestOptions = ({ of }: { of: Resource }) => <Entries of={of} part="options" />;

const isCD = (s: Entry) => /media=cdrom/.test(String(s.pending ?? s.value));
const waits = (s: Entry) => s.pending !== undefined || !!s.delete;

function Entries({ of: g, part }: { of: Resource; part: Part }) {
	const { data, failure } = useLoad<Entry[]>(`${guestPath(g)}/pending`);
	const status = useLoad<FileStatus>("/etcpve/status", { path: configFile(g) }, 5).data;
	const rules = useRules(`PUT ${guestMethod(g)}/config`);
	const values = Object.fromEntries((data ?? []).map((s) => [s.key, s.pending ?? s.value]));
	const keys = new Set([
		...usual[part].filter((key) => rules?.[key]),
		...Object.keys(values)
			.filter((key) => !internal.test(key) && partOf(g, key) === part)
			.sort(collator.compare),
	]);
	const rows = data && rules && [...keys].map((key) => data.find((s) => s.key === key) ?? { key });
	const changes = may("VM.Config", g);
	const edit = (s: Entry): Offer => ({ name: t("edit"), act: () => editSetting(g, values, s.key) });
	const columns: Column<Entry>[] = [
		{
			head: t("setting"),
			cell: (s) => (
				<>
					<b>{isCD(s) ? t("cdDrive") : labelOf(s.key)}</b> <code>{s.key}</code>
				</>
			),
			sort: (s) => s.key,
		},
		{ head: t("value"), cell: (s) => <Value of={s} rule={rules?.[s.key]} status={status} />, sort: (s) => String(s.value ?? "") },
	];
	if (changes)
		columns.push(
			actionColumn(
				(s) => s.key,
				(s) => [edit(s), ...offersFor(g, s, values)],
			),
		);
	const everything = () => guestForm(g, "allSettings", "PUT /config", { fields: [], values, verb: t("save") });
	const regenerate = () => run(`${nameOf(g)}: ${t("regenerate")}`, "PUT", `${guestPath(g)}/cloudinit`);
	return (
		<section class="whole">
			{changes && (
				<div class="bar">
					<MenuButton name={t("add")} of={rows ? additions(g, values, (key) => !!rules?.[key] && partOf(g, key) === part) : []} />
					<Buttons of={[{ name: t("allSettings"), off: !data, act: everything }, part === "cloudInit" && { name: t("regenerate"), act: regenerate }]} />
				</div>
			)}
			<Complaints of={status?.errors ?? []} />
			<Table label={t(part)} rows={rows} failure={failure} columns={columns} id={(s) => s.key} open={changes ? (s) => perform(edit(s)) : undefined} ordered />
		</section>
	);
}

/** The actions on a setting besides editing it. */
function offersFor(g: Resource, s: Entry, values: Row): Offers {
	const config = `${guestPath(g)}/config`;
	const to = `${nameOf(g)}: ${s.key}`;
	const isDisk = disk.test(s.key) && !isCD(s);
	const unused = s.key.startsWith("unused");
	const what = g.type === "lxc" ? "volume" : "disk";
	const name = t(isDisk ? "detach" : "remove");
	return [
		isDisk && {
			name: t("resize"),
			act: () => guestForm(g, "resize", "PUT /resize", { fields: ["size"], begin: { size: "+1G" }, fixed: { disk: s.key }, brief: true }),
		},
		isDisk && {
			name: t("moveDisk"),
			act: () => guestForm(g, "moveDisk", `POST /move_${what}`, { fields: ["storage", "format", "delete"], fixed: { [what]: s.key } }),
		},
		unused && { name: t("attach"), act: () => editSetting(g, values, freeKey(values, g.type === "lxc" ? "mp" : "scsi"), String(s.value)) },
		waits(s) && { name: t("revert"), act: () => run(to, "PUT", config, { revert: s.key }) },
		s.value !== undefined &&
			!s.delete &&
			s.key !== "rootfs" && {
				name,
				act: () => sure({ to, name, text: unused ? t("sureErase", String(s.value)) : undefined, call: ["PUT", config, { delete: s.key }] }),
			},
	];
}

/** A value, what comes in its place, and why that is not in effect. */
function Value({ of: s, rule, status }: { of: Entry; rule?: Property; status?: FileStatus }) {
	const value = (one: unknown) => <SettingValue name={s.key} rule={rule} value={one} />;
	const error = status?.errors?.find((c) => c.key === s.key);
	const reason = status?.pending?.find((c) => c.key === s.key)?.reason;
	return (
		<>
			{(error || reason || waits(s)) && (
				<span class="tag" title={error?.reason ?? reason}>
					<State of={error ? "failed" : "pending"} />
				</span>
			)}{" "}
			{waits(s) ? (
				<>
					<del>{value(s.value)}</del> → <ins>{value(s.pending)}</ins>
				</>
			) : (
				value(s.value)
			)}
		</>
	);
}

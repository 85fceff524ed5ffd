// The settings of a guest, in four views. Each setting is shown as it is asked for and as it is in effect.

import { ask, fill } from "../api";
import { bootDevices, hasCloudInitDrive, isCD, isDrive, optionsIn } from "../drives";
import { configure, readConfig } from "../guest-form";
import { collator } from "../numbers";
import { actionColumn, Buttons, MenuButton, type Offer, type Offers, perform } from "../parts/actions";
import { type Typed, useRules } from "../parts/form";
import { useLoad } from "../parts/load";
import { showText } from "../parts/log";
import { preview } from "../parts/preview";
import { State } from "../parts/state";
import { Complaints, configFile, type FileStatus, useStatus } from "../parts/status";
import { type Column, Table } from "../parts/table";
import { run, sure } from "../parts/task";
import { volumeRemovalText } from "../parts/volume-removal";
import { isRoot, may } from "../rights";
import type { Properties, Property } from "../schema";
import { guestMethod, guestPath, nameOf, type Resource } from "../store";
import { t } from "../texts";
import { additions, attach, deviceName, editSetting, isMount, moveDisk, reassign, resize } from "./guest-devices";
import { checkFileSystem, enrollKeys, rescan } from "./guest-repairs";
import { GuestValue } from "./guest-values";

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
		"after",
		"ready",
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
		"sshkeys",
		"tags",
		"use",
	],
};

const internal = /^(digest|description|vmgenid|meta|image-root|lock|parent|snaptime)$/;
/** Settings that are fixed once they exist. */
const withoutForm = /^(unused|efidisk|tpmstate|unprivileged)/;
const hardware = /^(balloon|shares|vcpus|cpulimit|cpuunits|numa|rootfs|(?!smbios)[a-z]+\d+)$/;

/** Whether the user may change a setting. One that has no effect has no rule, and can only be removed. */
function mayChangeSetting(g: Resource, rule: Property | undefined, value?: string): boolean {
	if (!rule) return may("VM.Config.Options", g);
	const needed = isCD(value) ? rule.cdPrivileges : rule.privileges;
	return needed ? may(needed.join(" "), g) : isRoot();
}

function partOf(g: Resource, key: string): Part {
	if (g.type === "lxc" && (usual.network.includes(key) || /^net\d/.test(key))) return "network";
	if (g.type === "qemu" && (usual.cloudInit.includes(key) || /^(ci|ipconfig)/.test(key))) return "cloudInit";
	return usual.hardware.includes(key) || hardware.test(key) ? "hardware" : "options";
}

export const GuestHardware = ({ of }: { of: Resource }) => <Entries of={of} part="hardware" />;
export const GuestNetwork = ({ of }: { of: Resource }) => <Entries of={of} part="network" />;
export const GuestCloudInit = ({ of }: { of: Resource }) => <Entries of={of} part="cloudInit" />;
export const GuestOptions = ({ of }: { of: Resource }) => <Entries of={of} part="options" />;

/** Shows what the cloud-init drive gets when it is made next. */
async function showGenerated(g: Resource) {
	const path = fill("/nodes/{node}/qemu/{vmid}/cloudinit/dump", g);
	const parts = await Promise.all(["user", "network", "meta"].map(async (type) => `# ${type}\n${await ask("GET", path, { type })}`));
	showText(`${nameOf(g)}: ${t("generatedData")}`, parts.join("\n"));
}

const waits = (s: Entry) => s.pending !== undefined || !!s.delete;

function Entries({ of: g, part }: { of: Resource; part: Part }) {
	const { data, failure } = useLoad<Entry[]>(`${guestPath(g)}/pending`);
	const status = useStatus(configFile(g));
	const rules = useRules(`PUT ${guestMethod(g)}/config`);
	const values: Typed = Object.fromEntries((data ?? []).map((s) => [s.key, String(s.pending ?? s.value)]));
	const keys = new Set([
		...usual[part].filter((key) => rules?.[key] && (part !== "options" || partOf(g, key) === part)),
		...Object.keys(values)
			.filter((key) => !internal.test(key) && partOf(g, key) === part)
			.sort(collator.compare),
	]);
	const rows = data && rules && [...keys].map((key) => data.find((s) => s.key === key) ?? { key });
	const mayChange = (key: string) => !!rules && mayChangeSetting(g, rules[key], values[key]);
	const changes = [...keys].some(mayChange);
	const edit = (s: Entry): Offer | false =>
		mayChange(s.key) && !!rules?.[s.key] && !withoutForm.test(s.key) && { name: t("edit"), act: () => editSetting(g, s.key) };
	const columns: Column<Entry>[] = [
		{
			head: t("setting"),
			cell: (s) => (
				<>
					<b>{deviceName(s.key, values[s.key], g.type)}</b> {/\d$/.test(s.key) && <code>{s.key}</code>}
				</>
			),
			sort: (s) => s.key,
		},
		{ head: t("value"), cell: (s) => <Value of={s} rules={rules ?? {}} status={status} />, sort: (s) => String(s.value ?? "") },
	];
	if (changes)
		columns.push(
			actionColumn(
				(s) => s.key,
				(s) => (mayChange(s.key) ? [edit(s), ...offersFor(g, s, values, !rules?.[s.key])] : []),
			),
		);
	const everything = async () =>
		configure(g, await readConfig(g), { title: t("allSettings"), brief: false, offers: (key) => partOf(g, key) === part && mayChange(key) });
	const regenerate = () => run(`${nameOf(g)}: ${t("regenerate")}`, "PUT", fill("/nodes/{node}/qemu/{vmid}/cloudinit", g));
	const open = (s: Entry) => {
		const offer = edit(s);
		if (offer) void perform(offer);
	};
	return (
		<section class="whole">
			{changes && (
				<div class="bar">
					<MenuButton name={t("add")} of={rows ? additions(g, values, (key) => !!rules?.[key] && partOf(g, key) === part && mayChange(key)) : []} />
					<Buttons
						of={[
							{ name: t("allSettings"), off: !data, act: everything },
							part === "hardware" && may("VM.Config.Disk", g) && may("Datastore.Allocate") && { name: t("rescan"), act: () => rescan(g) },
							part === "cloudInit" && { name: t("regenerate"), act: regenerate },
							part === "cloudInit" && { name: t("generatedData"), act: () => showGenerated(g) },
						]}
					/>
				</div>
			)}
			{part === "cloudInit" && data && !hasCloudInitDrive(values) && <p class="alert warn">{t("noCloudInitDrive")}</p>}
			<Complaints of={status?.errors ?? []} />
			<Table label={t(part)} rows={rows} failure={failure} columns={columns} id={(s) => s.key} open={changes ? open : undefined} ordered />
		</section>
	);
}

/** The actions on a setting besides editing it. Only devices are removed, and settings that have no effect. */
function offersFor(g: Resource, s: Entry, values: Typed, ignored: boolean): Offers {
	const config = `${guestPath(g)}/config` as const;
	const value = values[s.key] ?? "";
	const device = `${deviceName(s.key, value, g.type)} (${s.key})`;
	const to = `${nameOf(g)}: ${device}`;
	const isDisk = (isDrive(s.key) || isMount(s.key)) && !isCD(value);
	const unused = s.key.startsWith("unused");
	const hasVolume = isDisk || /^(efidisk|tpmstate)/.test(s.key);
	const name = t(hasVolume ? "detach" : "remove");
	const remove = async () => {
		const now = await readConfig(g);
		const volume = String(now[s.key]).split(",")[0] ?? "";
		const found = unused ? await preview(g, "delete-disk", { disk: s.key }) : {};
		const erasure = found.removed?.length === 0 && !found.obstacle ? t("sureDropUnused", volume) : volumeRemovalText(volume, found["trash-days"]);
		const text = unused ? erasure : hasVolume ? t("sureDetach", volume) : t("sureRemoveDevice", device, String(now[s.key]));
		const boots = hasVolume && bootDevices(now as Typed).includes(s.key);
		const options = hasVolume ? optionsIn(String(now[s.key])) : [];
		const losses = [options.length > 0 && t("losesOptions", options.join(", ")), boots && t("leavesBootOrder")];
		sure({
			to,
			name,
			text: [text, ...losses].filter(Boolean).join(" "),
			obstacle: found.obstacle,
			call: ["PUT", config, { delete: s.key, digest: String(now.digest) }],
		});
	};
	return [
		isDisk && { name: t("resize"), act: () => resize(g, s.key) },
		unused && { name: t("attach"), act: () => attach(g, value.split(",")[0] ?? "") },
		hasVolume && { name: t("moveDisk"), act: () => moveDisk(g, s.key) },
		(isDisk || unused) && { name: t("reassign"), act: () => reassign(g, s.key) },
		isMount(s.key) && { name: t("checkFileSystem"), act: () => checkFileSystem(g, s.key) },
		s.key === "efidisk0" && { name: t("enrollKeys"), act: () => enrollKeys(g) },
		waits(s) && { name: t("revert"), act: () => run(to, "PUT", config, { revert: s.key }) },
		s.value !== undefined && !s.delete && (ignored || /^(?!smbios)[a-z]+\d+$/.test(s.key)) && { name, act: remove },
	];
}

/** A value, what comes in its place, and why that is not in effect. */
function Value({ of: s, rules, status }: { of: Entry; rules: Properties; status?: FileStatus }) {
	const value = (one?: string | number) => <GuestValue name={s.key} rules={rules} value={one} />;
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

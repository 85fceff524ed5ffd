// The form of a storage, with the fields that its type takes.

import { useLayoutEffect } from "preact/hooks";
import { ask } from "../api";
import { choice, listOf, named } from "../parts/choices";
import { Ticks } from "../parts/controls";
import { isOn } from "../parts/field";
import { type Editor, Part, Setting, Settings, type Typed } from "../parts/form";
import { useResult } from "../parts/load";
import { Retention } from "../parts/retention";
import { usedBy } from "../parts/volumes";
import type { Properties } from "../schema";
import { snapshot } from "../store";
import { t, valueName, word } from "../texts";

/** For each type, the fields that say where it is. */
const types: Record<string, string> = {
	dir: "path shared",
	nfs: "server export",
	cifs: "server share username password domain subdir",
	lvmthin: "vgname thinpool",
	lvm: "vgname base shared snapshot-as-volume-chain",
	zfspool: "pool sparse",
	btrfs: "path",
	pbs: "server datastore username password fingerprint namespace",
	s3: "endpoint bucket datastore region access-key secret-key object-lock",
	datastore: "path shared serve",
	rbd: "pool monhost username krbd keyring",
	cephfs: "monhost fs-name username subdir keyring",
	glusterfs: "server server2 volume",
	iscsi: "portal target managed-multipath",
	nvmeof: "portals subsysnqn",
	iscsidirect: "portal target",
	zfs: "portal target pool blocksize iscsiprovider lio_tpg sparse",
};

export const usualContent = (rules: Properties | undefined, type: string) => rules?.content?.contents?.[type]?.default.join(",") ?? "";

/** A sentence that names the backup jobs which write to a storage; "" if there are none, or the user may not see them. */
async function jobsThatNeed(storage: string): Promise<string> {
	const all = await ask<Typed[]>("GET", "/cluster/backup").catch(() => []);
	const names = all.filter((job) => job.storage === storage).map((job) => `${valueName("kind", "job")} ${job.comment ?? job.id}`);
	return names.length > 0 ? t("removalBreaks", names.join(", ")) : "";
}

/** The guests or jobs that a storage may fail when it is disabled, or loses nodes or kinds of content. */
function Users({ of, find }: { of: string; find: (storage: string) => Promise<string> }) {
	const text = useResult(() => find(of), of).data;
	return text ? <p class="alert warn">{text}</p> : null;
}

export function StorageFields({ values, before, set, rules }: Editor) {
	const { type = "" } = values;
	const fields = types[type] ?? "server";
	const content = rules.content?.contents?.[type]?.allowed ?? [];
	const holds = values.content || usualContent(rules, type);
	useLayoutEffect(() => void (!before.type && !values.content && set({ content: holds })), [type]);
	const lacks = (now: string, was?: string) => listOf(was).some((one) => !listOf(now).includes(one));
	const losesNodes = !!values.nodes && (!before.nodes || lacks(values.nodes, before.nodes));
	const isNarrowed = lacks(holds, before.content || usualContent(rules, type)) || losesNodes || (isOn(values.disable) && !isOn(before.disable));
	const losesBackups = isNarrowed && (!holds.includes("backup") || isOn(values.disable));
	const nodes =
		snapshot()
			.resources?.filter((r) => r.type === "node")
			.map((r) => choice(r.node)) ?? [];
	return (
		<>
			{!before.type && (
				<Part>
					<Setting name="storage" label={t("name")} help="" rule={{ format: undefined }} />
					<Setting
						name="type"
						help=""
						choices={named("storage.type", Object.keys(types).join(" "))}
						set={(now) => set({ type: now, content: "", "encryption-key": "" })}
					/>
				</Part>
			)}
			<Part title="location">
				<Settings key={type} names={fields} />
			</Part>
			<Part title="usage">
				<Setting
					name="content"
					help=""
					long
					control={Ticks}
					choices={content.map((value) => ({ value, text: word(value) }))}
					value={holds.replace("none", "")}
					set={(now) => set({ content: now || "none" })}
				/>
				{(nodes.length > 1 || values.nodes) && <Setting name="nodes" help={t("storageNodesHelp")} control={Ticks} choices={nodes} />}
				<Setting name="disable" />
				{!before["encryption-key"] && /^(datastore|pbs|s3)$/.test(type) && (
					<Setting
						name="encrypt"
						label={t("encrypt")}
						help={t("encryptHelp")}
						rule={{ type: "boolean" }}
						value={values["encryption-key"] ? "1" : "0"}
						set={(on) => set({ "encryption-key": isOn(on) ? "autogen" : "" })}
					/>
				)}
			</Part>
			{before.type && isNarrowed && <Users of={before.storage ?? ""} find={usedBy} />}
			{before.type && losesBackups && <Users of={before.storage ?? ""} find={jobsThatNeed} />}
			{holds.includes("backup") && <Retention help={t("retentionOfStorage")} />}
		</>
	);
}

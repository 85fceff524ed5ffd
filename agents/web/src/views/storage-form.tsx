// The form of a storage, with the fields that its type takes.

import { choice, named } from "../parts/choices";
import { Ticks } from "../parts/controls";
import { type Editor, Part, Setting, Settings } from "../parts/form";
import { Retention } from "../parts/retention";
import { snapshot } from "../store";
import { t, word } from "../texts";

const files = "images rootdir iso vztmpl backup snippets import";
const disks = "images rootdir";

/** For each type, the fields that say where it is, the content that it can hold, and the content that it holds unless it is told. */
const types: Record<string, [fields: string, content: string, usual: string]> = {
	dir: ["path shared", files, disks],
	nfs: ["server export", files, "images"],
	cifs: ["server share username password domain subdir", files, "images"],
	lvmthin: ["vgname thinpool", disks, disks],
	lvm: ["vgname base shared", disks, "images"],
	zfspool: ["pool sparse", disks, disks],
	btrfs: ["path", files, disks],
	pbs: ["server datastore username password fingerprint namespace", "backup", "backup"],
	s3: ["endpoint bucket datastore region access-key secret-key object-lock", "backup", "backup"],
	datastore: ["path shared serve", "backup", "backup"],
	rbd: ["pool monhost username krbd keyring", disks, "images"],
	cephfs: ["monhost fs-name username subdir keyring", "iso vztmpl backup snippets import", "backup"],
	glusterfs: ["server server2 volume", files, "images"],
	iscsi: ["portal target", "images", "images"],
	iscsidirect: ["portal target", "images", "images"],
	zfs: ["portal target pool blocksize iscsiprovider lio_tpg sparse", "images", "images"],
};

export const usualContent = (type: string) => (types[type]?.[2] ?? "images").replaceAll(" ", ",");

export function StorageFields({ values, before, set }: Editor) {
	const { type = "" } = values;
	const [fields, content] = types[type] ?? ["server", files];
	const holds = values.content || usualContent(type);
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
						set={(now) => set({ type: now, content: usualContent(now) })}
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
					choices={content.split(" ").map((value) => ({ value, text: word(value) }))}
					value={holds.replace("none", "")}
					set={(now) => set({ content: now || "none" })}
				/>
				{(nodes.length > 1 || values.nodes) && <Setting name="nodes" help={t("storageNodesHelp")} control={Ticks} choices={nodes} />}
				<Setting name="disable" />
			</Part>
			{holds.includes("backup") && <Retention help={t("retentionOfStorage")} />}
		</>
	);
}

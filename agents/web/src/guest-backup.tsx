// Backups that are made by hand. They delete older ones only if the user asks for that.

import { ask, at, type Result, type Values } from "./api";
import { notBackedUp } from "./drives";
import { storagesFor } from "./parts/choices";
import { Failure } from "./parts/dialog";
import { Diff } from "./parts/diff";
import { isOn } from "./parts/field";
import { openForm, Part, Setting, Settings, type Typed } from "./parts/form";
import { once, useLoad } from "./parts/load";
import { useBackedUpMountPoints } from "./parts/status";
import { guestPath, isUp, nameOf, type Resource, snapshot } from "./store";
import { t } from "./texts";

/**
 * The parameters with which a backup deletes no other. With remove=0 alone, a backup beyond the storage's retention is refused,
 * so a user who may set the retention lifts it for this run.
 */
export async function withoutPruning(storage: string): Promise<Values> {
	const path = `/storage/${storage}`;
	const held = await ask<Record<string, object>>("GET", "/access/permissions", { path });
	return { remove: 0, "prune-backups": "Datastore.Allocate" in (held[path] ?? {}) ? "keep-all=1" : undefined };
}

export async function backUp(g: Resource) {
	const storages = storagesFor(snapshot().resources ?? [], { node: g.node, content: "backup" });
	const defaultsFor = (storage?: string) => ask<Typed>("GET", at`/nodes/${g.node}/vzdump/defaults`, { storage });
	// A user may lack the right to see the node's default storage, or any.
	const usual = await defaultsFor()
		.catch(() => defaultsFor(storages[0]?.value))
		.catch((): Typed => ({}));
	const storage = (storages.find((s) => s.value === usual.storage) ?? storages[0])?.value ?? "";
	const keeping = new Map(await Promise.all(storages.map(async (s) => [s.value, await withoutPruning(s.value)] as const)));
	await openForm({
		title: `${nameOf(g)}: ${t("backUp")}`,
		method: "POST /nodes/{node}/vzdump",
		of: g,
		content: "backup",
		body: ({ values }) => (
			<>
				<Part>
					<Settings names="storage mode compress notes-template protected" />
					<Setting name="remove" label={t("pruneAfterwards")} help={t("pruneAfterwardsHelp")} />
				</Part>
				{isOn(values.remove) && <Pruning of={g} values={values} />}
				<Consequences of={g} mode={values.mode} />
			</>
		),
		begin: { storage, mode: usual.mode ?? "snapshot", compress: "zstd", "notes-template": usual["notes-template"] ?? "{{guestname}}", remove: "0" },
		fixed: { vmid: g.vmid },
		prepare: (values, shown) => (isOn(shown.remove) ? values : { ...keeping.get(shown.storage ?? ""), ...values, remove: 0 }),
		verb: t("backUp"),
	});
}

/** What a backup does to a running guest, and the volumes that it leaves out. */
function Consequences({ of: g, mode }: { of: Resource; mode?: string }) {
	const lacking = notBackedUp(useLoad<Typed>(`${guestPath(g)}/config`, { current: 1 }, once).data ?? {}, useBackedUpMountPoints(g));
	const needsSnapshots = g.type === "lxc" && isUp(g);
	const feature = useLoad<Result<"/nodes/*/*/*/feature">>(needsSnapshots ? `${guestPath(g)}/feature` : "", { feature: "snapshot" }, once).data;
	return (
		<>
			{isUp(g) && mode !== "snapshot" && <p class="alert warn">{t("backupInterrupts", nameOf(g))}</p>}
			{mode === "snapshot" && feature?.hasFeature === 0 && <p class="alert warn">{t("backupSuspends", nameOf(g))}</p>}
			{lacking.length > 0 && <p class="alert warn">{t("leftOutOfBackup", lacking.join(", "))}</p>}
		</>
	);
}

/** Names the retention, and the backups that it deletes once the new one is made. A protected one displaces none. */
function Pruning({ of: g, values }: { of: Resource; values: Typed }) {
	const { storage = "" } = values;
	const usual = useLoad<Typed>(at`/nodes/${g.node}/vzdump/defaults`, { storage }, once);
	const retention = values["prune-backups"] || usual.data?.["prune-backups"];
	const keepsAll = retention === "keep-all=1";
	const query = { vmid: g.vmid, type: g.type, "prune-backups": retention, "with-next": !isOn(values.protected) };
	const path = retention && !keepsAll ? at`/nodes/${g.node}/storage/${storage}/prunebackups` : "";
	const { data, failure } = useLoad<Result<"/nodes/*/storage/*/prunebackups">>(path, query, once);
	const lost = data?.filter((b) => b.mark === "remove").map((b) => `-${b.volid}`);
	if (keepsAll) return <p>{t("backupKeepsAll")}</p>;
	return (
		<>
			<p class="alert warn">{t("backupPrunes", nameOf(g), retention ?? t("unknown"))}</p>
			<Failure of={failure} />
			{lost && (lost.length > 0 ? <Diff lines={lost} /> : <p>{t("prunesNothing")}</p>)}
		</>
	);
}

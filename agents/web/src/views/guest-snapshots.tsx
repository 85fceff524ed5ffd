// The snapshots of a guest: taken, gone back to, described and removed.

import { at } from "../api";
import { guestForm, takeSnapshot } from "../guest";
import { moment } from "../numbers";
import { actionColumn, type Offers } from "../parts/actions";
import { useLoad } from "../parts/load";
import { Section } from "../parts/register";
import { type Column, Table } from "../parts/table";
import { sure } from "../parts/task";
import { may } from "../rights";
import { guestPath, nameOf, type Resource } from "../store";
import { t } from "../texts";

type Snapshot = { name: string; description?: string; snaptime?: number; parent?: string; vmstate?: number };

export function GuestSnapshots({ of: g }: { of: Resource }) {
	const path = `${guestPath(g)}/snapshot`;
	const { data, failure } = useLoad<Snapshot[]>(path);
	const guest = nameOf(g);
	const current = data?.find((s) => s.name === "current");
	const offers = (s: Snapshot): Offers => [
		{
			name: t("rollback"),
			off: !!g.lock,
			act: () => sure({ to: guest, name: t("rollback"), text: t("sureRollback", guest, s.name), call: ["POST", path + at`/${s.name}/rollback`] }),
		},
		{
			name: t("edit"),
			act: () =>
				guestForm(g, "edit", "PUT /snapshot/{snapname}/config", { of: { ...g, snapname: s.name }, fields: ["description"], values: s, verb: t("save") }),
		},
		{ name: t("remove"), off: !!g.lock, act: () => sure({ to: `${guest}: ${s.name}`, name: t("remove"), call: ["DELETE", path + at`/${s.name}`] }) },
	];
	const columns: Column<Snapshot>[] = [
		{ head: t("created"), cell: (s) => moment(s.snaptime), sort: (s) => s.snaptime, room: 1 },
		{
			head: t("name"),
			cell: (s) => (
				<>
					<b>{s.name}</b> {current?.parent === s.name && <span class="tag">{t("youAreHere")}</span>}
				</>
			),
			sort: (s) => s.name,
		},
		{ head: t("parent"), cell: (s) => s.parent, room: 2 },
		{ head: t("vmstate"), cell: (s) => t(s.vmstate ? "yes" : "no"), room: 2 },
		{ head: t("description"), cell: (s) => s.description, room: 1 },
	];
	if (may("VM.Snapshot", g)) columns.push(actionColumn((s) => s.name, offers));
	return (
		<Section name="snapshots" offers={[may("VM.Snapshot", g) && { name: t("take"), main: true, act: () => takeSnapshot(g) }]}>
			<Table label={t("snapshots")} rows={data?.filter((s) => s !== current)} failure={failure} columns={columns} id={(s) => s.name} />
		</Section>
	);
}

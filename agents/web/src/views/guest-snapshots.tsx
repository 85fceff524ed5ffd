// The snapshots of a guest: taken, gone back to, described and removed.

import { ask, at, fill, type Item } from "../api";
import { noSnapshots, takeSnapshot, useHasSnapshots } from "../guest";
import { guestForm } from "../guest-form";
import { moment } from "../numbers";
import { actionColumn, type Offers } from "../parts/actions";
import { Setting } from "../parts/form";
import { useLoad } from "../parts/load";
import { showText } from "../parts/log";
import { Section } from "../parts/register";
import { type Column, Table } from "../parts/table";
import { sure } from "../parts/task";
import { may } from "../rights";
import { guestMethod, guestPath, isUp, nameOf, type Resource } from "../store";
import { t } from "../texts";

type Snapshot = Item<"/nodes/*/qemu/*/snapshot"> & { name: string; depth?: number; first?: boolean };

/** The snapshots below a parent, each followed by its own. A chain stays on one level, and each branch begins another. */
function treeOf(all: Snapshot[], parent?: string, depth = 0): Snapshot[] {
	const isBelow = (s: Snapshot) => (parent ? s.parent === parent : !all.some((other) => other.name === s.parent));
	const children = all.filter(isBelow).sort((a, b) => (a.snaptime ?? Infinity) - (b.snaptime ?? Infinity));
	const level = depth + Number(!!parent && children.length > 1);
	return children.flatMap((s) => [{ ...s, depth: level, first: level > depth }, ...treeOf(all, s.name, level)]);
}

/** A snapshot with memory leaves its VM running. Any other leaves its guest off. */
const rollBack = (g: Resource, s: Snapshot) =>
	guestForm(g, "rollback", "POST /snapshot/{snapname}/rollback", {
		of: { ...g, snapname: s.name },
		text: `${t("sureRollback", nameOf(g), s.name)} ${s.vmstate ? t("rollbackResumes") : isUp(g) ? t("rollbackStops") : ""}`,
		body: () => !s.vmstate && <Setting name="start" label={t("startAfterwards")} help="" />,
		brief: true,
		bad: true,
	});

export function GuestSnapshots({ of: g }: { of: Resource }) {
	const path = `${guestPath(g)}/snapshot`;
	const { data, failure } = useLoad<Snapshot[]>(path);
	const guest = nameOf(g);
	const hasSnapshots = useHasSnapshots(g) && !g.template;
	const settings = async (s: Snapshot) => {
		const lines = Object.entries(await ask<object>("GET", path + at`/${s.name}/config`)).filter(([key]) => key !== "digest");
		showText(`${guest}: ${s.name}`, lines.map((line) => line.join(": ")).join("\n"));
	};
	const offers = (s: Snapshot): Offers =>
		s.name === "current"
			? []
			: [
					{
						name: t("rollback"),
						off: !!g.lock,
						act: () => rollBack(g, s),
					},
					{
						name: t("edit"),
						act: () =>
							guestForm(g, "edit", "PUT /snapshot/{snapname}/config", { of: { ...g, snapname: s.name }, fields: ["description"], values: s, verb: t("save") }),
					},
					{ name: t("settings"), act: () => settings(s) },
					{
						name: t("remove"),
						off: !!g.lock,
						act: () =>
							sure({
								to: `${guest}: ${s.name}`,
								name: t("remove"),
								text: t("sureRemoveSnapshot", s.name, guest),
								call: ["DELETE", fill(`${guestMethod(g)}/snapshot/{snapname}`, { ...g, snapname: s.name })],
							}),
					},
				];
	const columns: Column<Snapshot>[] = [
		{
			head: t("name"),
			cell: (s) => (
				<span class={s.first ? "branch first" : "branch"} style={{ "--depth": String(s.depth) }}>
					{s.name === "current" ? <span class="tag">{t("youAreHere")}</span> : <b>{s.name}</b>}
				</span>
			),
			sort: (s) => s.name,
		},
		{ head: t("created"), cell: (s) => s.snaptime && moment(s.snaptime), sort: (s) => s.snaptime, room: 1 },
		{ head: t("memory"), cell: (s) => s.snaptime && t(s.vmstate ? "yes" : "no"), room: 2 },
		{ head: t("description"), cell: (s) => s.snaptime && s.description, room: 1 },
	];
	if (may("VM.Snapshot", g)) columns.push(actionColumn((s) => s.name, offers));
	return (
		<Section name="snapshots" offers={[may("VM.Snapshot", g) && { name: t("take"), main: true, off: !hasSnapshots, act: () => takeSnapshot(g) }]}>
			{!hasSnapshots && <p class="alert warn">{noSnapshots(g)}</p>}
			<Table label={t("snapshots")} ordered rows={data && (data.length > 1 ? treeOf(data) : [])} failure={failure} columns={columns} id={(s) => s.name} />
		</Section>
	);
}

// The files in a backup: looked through, and downloaded one by one or as folders.

import { useEffect, useState } from "preact/hooks";
import { ask, at, explain, Refusal } from "../api";
import { bytes, moment } from "../numbers";
import { t } from "../texts";
import { Dialog } from "./dialog";
import { type Column, Table } from "./table";

type Entry = { filepath: string; text: string; type: string; leaf: number; size?: number; mtime?: number };
type Place = Pick<Entry, "filepath" | "text">;

const busy = 503; // the backup is still being read

export function BackupFiles({ node, volume, close }: { node: string; volume: string; close: () => void }) {
	const [way, go] = useState<Place[]>([{ filepath: "/", text: volume }]);
	const [rows, set] = useState<Entry[]>();
	const [failure, fail] = useState<string>();
	const here = way.at(-1)?.filepath ?? "/";
	const path = at`/nodes/${node}/storage/${volume.split(":")[0] ?? ""}/file-restore`;
	useEffect(() => {
		let gone = false;
		const look = async () => {
			try {
				const list = await ask<Entry[]>("GET", `${path}/list`, { volume, filepath: here });
				if (!gone) set(list);
			} catch (e) {
				if (gone) return;
				if (e instanceof Refusal && e.status === busy) void look();
				else fail(explain(e));
			}
		};
		set(undefined);
		fail(undefined);
		void look();
		return () => {
			gone = true;
		};
	}, [here]);
	const columns: Column<Entry>[] = [
		{ head: t("name"), cell: (e) => e.text, sort: (e) => `${e.leaf}${e.text}` },
		{ head: t("size"), cell: (e) => e.size !== undefined && bytes(e.size), sort: (e) => e.size, number: true, room: 1 },
		{ head: t("changed"), cell: (e) => !!e.mtime && moment(e.mtime), sort: (e) => e.mtime, room: 2 },
		{
			head: t("download"),
			cell: (e) =>
				(e.type === "d" || e.type === "f" || e.type === "h") && (
					<a href={`/api2/json${path}/download?${new URLSearchParams({ volume, filepath: e.filepath })}`} onClick={(click) => click.stopPropagation()} download>
						{t("download")}
					</a>
				),
		},
	];
	return (
		<Dialog title={t("files")} close={close} wide>
			<nav class="bar">
				{way.map((place, i) => (
					<button type="button" class="plain" key={place.filepath} onClick={() => go(way.slice(0, i + 1))}>
						{place.text}
					</button>
				))}
			</nav>
			{failure ? (
				<p role="alert">{failure}</p>
			) : (
				<Table label={t("files")} rows={rows} columns={columns} id={(e) => e.filepath} open={(e) => !e.leaf && go([...way, e])} />
			)}
		</Dialog>
	);
}

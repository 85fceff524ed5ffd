// The volumes on a storage, and the ways to get more: upload, URL, appliances, OCI images, import.

import { useState } from "preact/hooks";
import { ask, at, explain, fill, Refusal } from "../api";
import { bytes, moment } from "../numbers";
import { actionColumn, Buttons, MenuButton } from "../parts/actions";
import { choice, Options } from "../parts/choices";
import { textOf, unescaped } from "../parts/codec";
import { Diff } from "../parts/diff";
import { Filter } from "../parts/field";
import { type Form, openForm, type Typed } from "../parts/form";
import { once, useLoad } from "../parts/load";
import type { Row } from "../parts/register";
import { type Column, Table } from "../parts/table";
import { begun } from "../parts/task";
import type { Volume } from "../parts/volumes";
import { may } from "../rights";
import { type Resource, tell } from "../store";
import { type Text, t, word } from "../texts";
import { volumeOffers } from "./guest-backups";

const base = "/nodes/{node}/storage/{storage}";

/** The kind of content that a file is, by its name. */
const contentOf = (name: string) => (/\.(iso|img)(\.\w+)?$/i.test(name) ? "iso" : /\.(ova|qcow2|vmdk|raw)$/i.test(name) ? "import" : "vztmpl");

const storageForm = (s: Resource, name: Text, method: string, form: Omit<Form, "title" | "method">) =>
	openForm({ title: `${s.storage}: ${t(name)}`, method, of: s, verb: t("download"), ...form });

/** Downloads a file, whose name and kind follow from its URL unless they are given. */
const download = (s: Resource) =>
	storageForm(s, "fromURL", `POST ${base}/download-url`, {
		fields: ["url", "filename", "checksum-algorithm", "checksum"],
		rules: { filename: { optional: 1 }, content: { optional: 1 } },
		prepare: (values) => {
			const filename =
				textOf(values.filename) ||
				unescaped(
					textOf(values.url)
						.replace(/[?#].*/, "")
						.replace(/.*\//, ""),
				);
			return { content: contentOf(filename), ...values, filename };
		},
	});

async function appliance(s: Resource) {
	const template = (await ask<Typed[]>("GET", at`/nodes/${s.node}/aplinfo`)).map((a) => choice(a.template ?? "", a.headline));
	await storageForm(s, "appliances", "POST /nodes/{node}/aplinfo", {
		text: template.length > 0 ? undefined : t("noAppliances"),
		fields: ["template"],
		choices: { template },
		fixed: { storage: s.storage },
	});
}

const prune = (s: Resource) =>
	storageForm(s, "prune", `DELETE ${base}/prunebackups`, {
		fields: ["prune-backups", "vmid", "type"],
		extra: (values) => <Pruned of={s} values={values} />,
		verb: t("prune"),
		bad: true,
	});

/** The backups that pruning would remove. */
function Pruned({ of, values }: { of: Resource; values: Typed }) {
	const { data, failure } = useLoad<Typed[]>(fill(`${base}/prunebackups`, of), Object.fromEntries(Object.entries(values).filter(([, value]) => value)), once);
	const lines = data?.filter((b) => b.mark === "remove").map((b) => `-${b.volid}`);
	return lines?.length ? <Diff lines={lines} /> : <p>{failure ? explain(failure) : t(lines ? "nothingToDo" : "loading")}</p>;
}

type Metadata = { "create-args": Row; disks?: Record<string, 1 | { volid: string }>; net?: Record<string, { model?: string }>; warnings?: Row[] };

/** Makes a VM of an OVA or OVF file, with its disks on one storage and its cards on one bridge. The EFI disk is 1: it is made anew. */
async function importGuest(s: Resource, v: Volume) {
	const [found, vmid] = await Promise.all([ask<Metadata>("GET", fill(`${base}/import-metadata`, s), { volume: v.volid }), ask("GET", "/cluster/nextid")]);
	await storageForm(s, "import", "POST /nodes/{node}/qemu", {
		text: textOf(
			found.warnings?.map((w) => w.type),
			", ",
		),
		fields: ["vmid", "name", "cores", "memory", "diskStorage", "bridge"],
		labels: { diskStorage: t("storage") },
		rules: { diskStorage: { format: "pve-storage-id" }, bridge: { optional: 1 } },
		content: "images",
		begin: Object.fromEntries(Object.entries({ ...found["create-args"], vmid }).map(([key, value]) => [key, textOf(value)])),
		prepare: ({ diskStorage, bridge, ...values }) => {
			for (const [key, disk] of Object.entries(found.disks ?? {}))
				values[key] ??= disk === 1 ? `${diskStorage}:1,efitype=4m` : `${diskStorage}:0,import-from=${disk.volid}`;
			for (const [key, card] of Object.entries(found.net ?? {})) values[key] ??= bridge && `${card.model ?? "e1000"},bridge=${bridge}`;
			return values;
		},
		verb: t("import"),
	});
}

export function StorageContent({ of: s }: { of: Resource }) {
	const { data, failure } = useLoad<Volume[]>(fill(`${base}/content`, s));
	const [kind, setKind] = useState("");
	const [words, setWords] = useState("");
	const takes = s.content?.split(",") ?? [];
	const fetches = (...wanted: string[]) => may("Datastore.AllocateTemplate", s) && wanted.some((one) => takes.includes(one));
	const columns: Column<Volume>[] = [
		{ head: t("name"), cell: (v) => <b>{v.volid.replace(/^[^:]*:/, "")}</b>, sort: (v) => v.volid },
		{ head: t("content"), cell: (v) => word(v.content), room: 2 },
		{ head: t("size"), cell: (v) => bytes(v.size), sort: (v) => v.size, number: true, room: 1 },
		{ head: t("created"), cell: (v) => moment(v.ctime), sort: (v) => v.ctime, room: 2 },
		actionColumn(
			(v) => v.volid,
			(v) => [/\.ov[af]$/.test(v.volid) && { name: t("import"), act: () => importGuest(s, v) }, ...volumeOffers(s.node, v)],
		),
	];
	return (
		<section class="whole">
			<div class="bar">
				<select aria-label={t("content")} value={kind} onChange={(e) => setKind(e.currentTarget.value)}>
					<Options of={["", ...takes].map((value) => ({ value, text: value ? word(value) : t("everything") }))} />
				</select>
				<Filter value={words} set={setWords} />
				<span class="buttons">
					{fetches("iso", "vztmpl", "import") && <Upload path={fill(`${base}/upload`, s)} />}
					<MenuButton
						name={t("download")}
						of={[
							fetches("iso", "vztmpl", "import") && { name: t("fromURL"), act: () => download(s) },
							fetches("vztmpl") && { name: t("appliances"), act: () => appliance(s) },
							fetches("vztmpl") && {
								name: t("ociImage"),
								act: () => storageForm(s, "ociImage", `POST ${base}/oci-registry-pull`, { fields: ["reference", "filename"] }),
							},
						]}
					/>
					<Buttons of={[takes.includes("backup") && may("Datastore.Allocate", s) && { name: t("prune"), act: () => prune(s) }]} />
				</span>
			</div>
			<Table
				label={t("content")}
				rows={data?.filter((v) => (!kind || v.content === kind) && `${v.volid} ${v.notes ?? ""}`.includes(words))}
				failure={failure}
				columns={columns}
				id={(v) => v.volid}
			/>
		</section>
	);
}

/** Sends a file of the user's; only XMLHttpRequest tells how far it has come. */
function Upload({ path }: { path: string }) {
	const [running, set] = useState<{ request: XMLHttpRequest; sent: number }>();
	const send = (file?: File) => {
		if (!file) return;
		const form = new FormData();
		form.set("content", contentOf(file.name));
		form.set("filename", file);
		const request = new XMLHttpRequest();
		const fail = () =>
			tell({ text: `${file.name}: ${textOf(request.response?.errors) || explain(new Refusal(request.status, request.response?.message ?? ""))}`, bad: true });
		request.open("POST", `/api2/json${path}`);
		request.responseType = "json";
		request.upload.onprogress = (e) => set({ request, sent: e.loaded / e.total });
		request.onload = () => (request.status === 200 ? begun(`${t("upload")}: ${file.name}`, request.response.data) : fail());
		request.onerror = fail;
		request.onloadend = () => set(undefined);
		request.send(form);
	};
	if (running)
		return (
			<>
				<progress aria-label={t("upload")} value={running.sent} />
				<Buttons of={[{ name: t("cancel"), act: () => running.request.abort() }]} />
			</>
		);
	return (
		<label class="button">
			{t("upload")}
			<input type="file" onChange={(e) => send(e.currentTarget.files?.[0])} />
		</label>
	);
}

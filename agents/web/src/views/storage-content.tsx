// The volumes on a storage, and the ways to get more: upload, URL, appliances, OCI images, import.

import { useState } from "preact/hooks";
import { explain, fill } from "../api";
import { bytes, moment } from "../numbers";
import { actionColumn, Buttons, MenuButton } from "../parts/actions";
import { Options } from "../parts/choices";
import { Filter } from "../parts/controls";
import { Dialog, DialogForm, show } from "../parts/dialog";
import { Diff } from "../parts/diff";
import { Field } from "../parts/field";
import { openForm, type Typed } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { type Column, Table } from "../parts/table";
import { upload } from "../parts/upload";
import { UploadButton } from "../parts/upload-button";
import { formerOwner } from "../parts/volume-removal";
import type { Volume } from "../parts/volumes";
import { may } from "../rights";
import { type Resource, snapshot } from "../store";
import { t, word } from "../texts";
import { showCatalogue } from "./catalogue";
import { datastoreOffers } from "./datastore";
import { contentOf, download, pullImage } from "./downloads";
import { backupColumns, volumeOffers } from "./guest-backups";
import { importGuest } from "./import-guest";
import { TrashOnStorage } from "./trash";

const base = "/nodes/{node}/storage/{storage}";

const prune = (s: Resource) =>
	openForm({
		title: `${s.storage}: ${t("prune")}`,
		method: `DELETE ${base}/prunebackups`,
		of: s,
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

export function StorageContent({ of: s }: { of: Resource }) {
	const { data, failure } = useLoad<Volume[]>(fill(`${base}/content`, s));
	const [kind, setKind] = useState("");
	const [words, setWords] = useState("");
	const takes = s.content?.split(",") ?? [];
	const shown = kind || (data?.length && data.every((v) => v.content === "backup") ? "backup" : "");
	const guests = new Map(snapshot().resources?.map((r) => [r.vmid, r]));
	const owner = ({ vmid, former }: Volume) => (vmid ? `${vmid} ${former ? `(${t("ofFormerGuest")})` : (guests.get(vmid)?.name ?? "")}`.trim() : "");
	const guestName = (v: Volume) => (v.trash ? formerOwner(v) : owner(v));
	const fetches = (...wanted: string[]) => may("Datastore.AllocateTemplate", s) && wanted.some((one) => takes.includes(one));
	const uploads = fetches("iso", "vztmpl", "import") || (fetches("snippets") && may("Datastore.Allocate", s));
	const columns: Column<Volume>[] = [
		{
			head: t("name"),
			cell: (v) => (
				<>
					{!!v.trash && <span class="tag">{t("inTrash")}</span>} <b>{v.volid.replace(/^[^:]*:/, "")}</b>
				</>
			),
			sort: (v) => v.volid,
		},
		shown === "backup"
			? { head: t("guest"), cell: (v) => guestName(v), sort: (v) => v.vmid, room: 2 }
			: {
					head: t("content"),
					cell: (v) => (
						<>
							{word(v.vtype === "vm-state" ? v.vtype : v.content)}
							{!!v.vmid && ": "}
							<span class="unbroken">{guestName(v)}</span>
						</>
					),
					room: 2,
				},
		{ head: t("size"), cell: (v) => bytes(v.size), sort: (v) => v.size, number: true, room: 1 },
		{ head: t("created"), cell: (v) => <time>{moment(v.ctime)}</time>, sort: (v) => v.ctime, room: 2 },
		...(shown === "backup" ? backupColumns : []),
		actionColumn(
			(v) => v.volid,
			(v) => [/\.(ov[af]|vmt?x)$/i.test(v.volid) && { name: t("import"), act: () => importGuest(s, v) }, ...volumeOffers(s.node, v, undefined, s)],
		),
	];
	return (
		<section class="whole">
			<div class="bar">
				<select name="content" aria-label={t("content")} value={kind} onChange={(e) => setKind(e.currentTarget.value)}>
					<Options of={["", ...takes].map((value) => ({ value, text: value ? word(value) : t("everything") }))} />
				</select>
				<Filter value={words} set={setWords} />
				<span class="buttons">
					{uploads && <UploadButton to={s} contentOf={(name) => contentOf(name, s)} />}
					<Buttons
						of={[
							uploads && {
								name: t("uploadChecked"),
								roomy: true,
								act: () => show((close) => <CheckedUpload of={s} close={close} />),
							},
						]}
					/>
					<MenuButton
						name={t("download")}
						of={[
							fetches("iso", "vztmpl", "import") && { name: t("fromURL"), act: () => download(s) },
							fetches("vztmpl") && { name: t("appliances"), act: () => showCatalogue(s, "vztmpl") },
							fetches("import") && may("Sys.AccessNetwork") && { name: t("cloudImages"), act: () => showCatalogue(s, "import") },
							fetches("vztmpl") && { name: t("ociImage"), act: () => pullImage(s) },
						]}
					/>
					<Buttons of={[takes.includes("backup") && may("Datastore.Allocate", s) && { name: t("prune"), act: () => prune(s) }, ...datastoreOffers(s)]} />
				</span>
			</div>
			<TrashOnStorage of={s} volumes={data ?? []} />
			<Table
				label={t("content")}
				rows={data?.filter(
					(v) => (!kind || v.content === kind || v.vtype === kind) && `${v.volid} ${v.notes ?? ""} ${guestName(v)}`.toLowerCase().includes(words.toLowerCase()),
				)}
				none={data?.length ? t("noMatch") : undefined}
				failure={failure}
				columns={columns}
				id={(v) => v.volid}
			/>
		</section>
	);
}

/** Uploads a file that the node checks against a checksum. The algorithm follows from its length. */
function CheckedUpload({ of: s, close }: { of: Resource; close: () => void }) {
	const [file, setFile] = useState<File>();
	const [checksum, setChecksum] = useState("");
	const algorithm = { 32: "md5", 40: "sha1", 56: "sha224", 64: "sha256", 96: "sha384", 128: "sha512" }[/^[\da-f]*$/i.test(checksum) ? checksum.length : 0];
	const send = () => {
		if (file && algorithm) void upload(s, file, { content: contentOf(file.name, s), "checksum-algorithm": algorithm, checksum });
		close();
	};
	return (
		<Dialog title={t("uploadChecked")} close={close}>
			<DialogForm verb={t("upload")} busy={false} off={!algorithm} send={send} close={close}>
				<label class="field">
					{t("file")}
					<input type="file" required onChange={(e) => setFile(e.currentTarget.files?.[0])} />
				</label>
				<Field name="checksum" help={algorithm?.toUpperCase() ?? t("checksumHelp")} rule={{}} value={checksum} set={(now) => setChecksum(now.trim())} />
			</DialogForm>
		</Dialog>
	);
}

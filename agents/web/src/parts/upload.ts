// Uploads to a storage. Their progress is a note, which stays whatever view is open.

import { ask, explain, fill, Refusal, reasonsIn } from "../api";
import { forget, put, type Resource, snapshot, tell } from "../store";
import { t } from "../texts";
import { confirm } from "./dialog";
import { begun } from "./task";
import { usedBy, type Volume } from "./volumes";

type Parameters = { content: string } & Record<string, string>;

/** The names that a file can get on a storage, which replaces unusual characters, unpacks it, and gives a disk image the ending of its format. */
function storedNames(name: string): string[] {
	const safe = name.replace(/[^-a-zA-Z0-9_.]/g, "_");
	const unpacked = safe.replace(/\.(gz|zst|bz2|lzo|xz)$/, "");
	return [safe, unpacked, unpacked.replace(/\.img$/, ".qcow2"), unpacked.replace(/\.img$/, ".raw")];
}

/** Uploads a file, after a question if it replaces another. Watch gets the task that stores it, and the volume that it replaces. */
export async function upload(to: Resource, file: File, values: Parameters, watch?: (task: Promise<unknown>, replaced?: string) => void) {
	const start = async () => {
		const task = send(fill("/nodes/{node}/storage/{storage}/upload", to), file, values);
		if (watch) watch(task, old?.volid);
		else task.catch((e) => e === cancelled || tell({ text: `${t("upload")}: ${file.name}: ${explain(e)}`, bad: true }));
	};
	const there = await ask<Volume[]>("GET", fill("/nodes/{node}/storage/{storage}/content", to), { content: values.content }).catch(() => undefined);
	const old = there?.find((v) => storedNames(file.name).some((name) => v.volid.endsWith(`/${name}`)));
	if (there && !old) return start();
	const text = old
		? `${t("sureReplaceFile", old.volid)} ${await usedBy(to.storage ?? "", { volid: old.volid, node: to.node })}`
		: t("sureUploadUnlisted", file.name);
	confirm({ title: `${t("upload")}: ${file.name}`, text, verb: t("upload"), act: start });
}

const cancelled = new Refusal(0, t("uploadCancelled"));

/** Sends a file after some parameters, and returns the task that stores it. Only XMLHttpRequest tells how far it has come. */
function send(path: string, file: File, values: Parameters): Promise<unknown> {
	const { promise, resolve, reject } = Promise.withResolvers();
	const form = new FormData();
	for (const [name, value] of Object.entries(values)) form.set(name, value);
	form.set("filename", file);
	const request = new XMLHttpRequest();
	const text = `${t("upload")}: ${file.name}`;
	const cancel = () => request.abort();
	const id = tell({ text, upload: { sent: 0, cancel } });
	const fail = () => reject(new Refusal(request.status, Object.values(reasonsIn(request.response?.errors)).join(" ") || (request.response?.message ?? "")));
	request.open("POST", `/api2/json${path}`);
	request.responseType = "json";
	request.upload.onprogress = (e) => put({ notes: snapshot().notes.map((n) => (n.id === id ? { ...n, upload: { sent: e.loaded / e.total, cancel } } : n)) });
	request.onload = () => {
		if (request.status !== 200) return fail();
		begun(text, request.response.data);
		resolve(request.response.data);
	};
	request.onerror = fail;
	request.onabort = () => reject(cancelled);
	request.onloadend = () => forget(id);
	request.send(form);
	return promise;
}

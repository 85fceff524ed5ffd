// Uploads to a storage. Their progress is a note, which stays whatever view is open.

import { explain, Refusal } from "../api";
import { forget, put, snapshot, tell } from "../store";
import { t } from "../texts";
import { textOf } from "./codec";
import { begun } from "./task";

/** Sends a file after some parameters. Only XMLHttpRequest tells how far it has come. */
export function upload(path: string, file: File, values: Record<string, string>) {
	const form = new FormData();
	for (const [name, value] of Object.entries(values)) form.set(name, value);
	form.set("filename", file);
	const request = new XMLHttpRequest();
	const text = `${t("upload")}: ${file.name}`;
	const cancel = () => request.abort();
	const id = tell({ text, upload: { sent: 0, cancel } });
	const fail = () =>
		tell({ text: `${text}: ${textOf(request.response?.errors) || explain(new Refusal(request.status, request.response?.message ?? ""))}`, bad: true });
	request.open("POST", `/api2/json${path}`);
	request.responseType = "json";
	request.upload.onprogress = (e) => put({ notes: snapshot().notes.map((n) => (n.id === id ? { ...n, upload: { sent: e.loaded / e.total, cancel } } : n)) });
	request.onload = () => (request.status === 200 ? begun(text, request.response.data) : fail());
	request.onerror = fail;
	request.onloadend = () => forget(id);
	request.send(form);
}

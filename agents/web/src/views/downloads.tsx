// The forms that have a node download a file to a storage.

import { textOf, unescaped } from "../parts/codec";
import { type Form, openForm } from "../parts/form";
import type { Resource } from "../store";
import { type Text, t } from "../texts";

const base = "/nodes/{node}/storage/{storage}";

/** The kind of content that a file is, by its name. An .img is a disk image, where the storage takes those. */
export function contentOf(name: string, s: Resource) {
	const plain = name.replace(/\.(gz|zst|bz2|lzo|xz)$/, "");
	const takesImports = s.content?.split(",").includes("import");
	if (/\.(ova|qcow2|vmdk|raw)$/i.test(plain) || (takesImports && plain.endsWith(".img"))) return "import";
	if (/\.(iso|img)$/i.test(plain)) return "iso";
	return s.content?.split(",").includes("snippets") && /\.(ya?ml|json|ign|txt|cfg|conf|xml|sh|ps1)$|^[^.]+$/i.test(name) ? "snippets" : "vztmpl";
}

const downloadForm = (s: Resource, name: Text, method: string, form: Omit<Form, "title" | "method">) =>
	openForm({ title: `${s.storage}: ${t(name)}`, method, of: s, verb: t("download"), ...form });

const fileNameOf = (url: string) => unescaped(url.replace(/[?#].*/, "").replace(/.*\//, ""));

/** Downloads a file, whose name and kind follow from its URL unless they are given. Done gets the task. */
export const download = (s: Resource, done?: (task: unknown) => void, content?: string) =>
	downloadForm(s, "fromURL", `POST ${base}/download-url`, {
		fields: ["url", "filename", "checksum-algorithm", "checksum"],
		rules: { filename: { optional: 1 }, content: { optional: 1 } },
		prepare: (values) => {
			const filename = textOf(values.filename) || fileNameOf(textOf(values.url));
			return { content: content ?? contentOf(filename, s), ...values, filename };
		},
		done,
	});

export const pullImage = (s: Resource, done?: (task: unknown) => void) =>
	downloadForm(s, "ociImage", `POST ${base}/oci-registry-pull`, { fields: ["reference", "filename"], done });

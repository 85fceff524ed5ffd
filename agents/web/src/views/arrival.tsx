// The buttons that bring a file to a node from within a form, which then uses that file.

import { useState } from "preact/hooks";
import { ask, explain, fill, Refusal } from "../api";
import { MenuButton, type Offers } from "../parts/actions";
import { Options } from "../parts/choices";
import { Obstacle } from "../parts/dialog";
import { ended } from "../parts/task";
import { UploadButton } from "../parts/upload-button";
import type { Volume } from "../parts/volumes";
import { may } from "../rights";
import { allows, nameOf, type Resource, useStore } from "../store";
import { t } from "../texts";
import { download, pullImage } from "./downloads";

type Props = {
	node: string;
	content: string;
	label: string;
	/** The files that are there already. */
	known?: Volume[];
	/** More ways to download one. */
	offers?: Offers;
	choose: (volid: string) => void;
};

/** Waits for a task that stores a file, and returns the newest file of a storage that was not there before. */
async function awaitFile(s: Resource, content: string, task: unknown, known: Volume[]): Promise<string | undefined> {
	const failure = await ended(await task, 300);
	if (failure) throw new Refusal(0, failure);
	const all = await ask<Volume[]>("GET", fill("/nodes/{node}/storage/{storage}/content", s), { content });
	return all.filter((v) => !known.some((old) => old.volid === v.volid)).sort((a, b) => (b.ctime ?? 0) - (a.ctime ?? 0))[0]?.volid;
}

export function Arrival({ node, content, label, known = [], offers = [], choose }: Props) {
	const storages = useStore((s) => s.resources)?.filter((s) => s.type === "storage" && s.node === node && allows(s.content, content)) ?? [];
	const upload = useStore((s) => s.notes).findLast((n) => n.upload)?.upload;
	const [wanted, setWanted] = useState("");
	const [state, setState] = useState<{ isUnderWay?: boolean; failure?: string }>({});
	const to = may("Datastore.AllocateTemplate") ? (storages.find((s) => s.storage === wanted) ?? storages[0]) : undefined;
	const watch = async (task: unknown, replaced?: string) => {
		setState({ isUnderWay: true });
		try {
			const volid = to && (await awaitFile(to, content, task, known));
			if (replaced ?? volid) choose(replaced ?? volid ?? "");
			setState({});
		} catch (e) {
			setState({ failure: explain(e) });
		}
	};
	const downloads: Offers = [
		...offers,
		to && { name: t("fromURL"), act: () => download(to, (task) => watch(task), content) },
		to && content === "vztmpl" && { name: t("ociImage"), act: () => pullImage(to, (task) => watch(task)) },
	];
	return (
		<>
			<span class="buttons">
				{to && <UploadButton to={to} contentOf={() => content} watch={watch} />}
				<MenuButton name={t("download")} about={label} of={downloads} />
				{to && storages.length > 1 && (
					<select name={`${content}:storage`} aria-label={t("storageForFile")} value={to.storage} onChange={(e) => setWanted(e.currentTarget.value)}>
						<Options of={storages.map((s) => ({ value: nameOf(s), text: t("toStorage", nameOf(s)) }))} />
					</select>
				)}
			</span>
			{state.isUnderWay && <Obstacle mild>{t("fileIsUnderWay")}</Obstacle>}
			{state.isUnderWay && <progress aria-label={t("fileIsUnderWay")} value={upload?.sent} />}
			{state.failure && (
				<p class="failure" role="alert">
					{state.failure}
				</p>
			)}
		</>
	);
}

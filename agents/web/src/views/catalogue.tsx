// The catalogue of published container templates and cloud images: in a storage's view, and in the forms that create guests.

import { useState } from "preact/hooks";
import { at, fill } from "../api";
import { actionColumn, Buttons, type Offers } from "../parts/actions";
import { choice } from "../parts/choices";
import { Filter } from "../parts/controls";
import { Dialog, show, showPanel } from "../parts/dialog";
import { openForm, type Typed } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { type Column, Table } from "../parts/table";
import { run, sure } from "../parts/task";
import { isRoot, may } from "../rights";
import { onlineNodes, type Resource } from "../store";
import { labelOf, t } from "../texts";
import { type VolumeProps, VolumeSetting } from "./device-fields";

/** The form for a source begins with these. Neither server is contacted before the form is sent. */
const proxmox = { location: "http://download.proxmox.com/images", signers: "https://enterprise.proxmox.com/debian/proxmox-archive-keyring-trixie.gpg" };

/** The sources are those of the cluster, but each node keeps its own index. */
const updateIndexes = () =>
	Promise.all(onlineNodes().map((node) => run(`${node}: ${t("updateTemplates")}`, "POST", fill("/etcpve/nodes/{node}/aplinfo-update", { node }))));

const addSource = () =>
	openForm({
		title: t("addTemplateSource"),
		method: "POST /etcpve/template-sources",
		manual: "pveam.1",
		text: t("templateSourceHelp"),
		fields: ["location", "signers"],
		begin: proxmox,
		brief: true,
		verb: t("add"),
		done: updateIndexes,
	});

const removeSource = (location: string) =>
	sure({ to: location, name: t("remove"), text: t("sureRemoveSource", location), mild: true, call: ["DELETE", "/etcpve/template-sources", { location }] });

function Sources() {
	const { data, failure } = useLoad<Typed[]>("/etcpve/template-sources");
	const idOf = (source: Typed) => source.location ?? "";
	const columns: Column<Typed>[] = [
		{ head: t("location"), cell: idOf },
		{ head: labelOf("signers"), cell: (source) => source.signers, room: 1 },
		actionColumn(idOf, (source) => [{ name: t("remove"), act: () => removeSource(idOf(source)) }]),
	];
	return <Table label={t("templateSources")} rows={data} failure={failure} columns={columns} id={idOf} />;
}

const sourceOffers = (): Offers => [
	isRoot() && { name: t("addTemplateSource"), act: addSource },
	isRoot() && { name: t("templateSources"), act: () => showPanel(t("templateSources"), <Sources />) },
	may("Sys.Modify") && { name: t("updateTemplates"), act: updateIndexes },
];

const listPath = (node: string, content: string) => (content === "vztmpl" ? at`/nodes/${node}/aplinfo` : "/etcpve/cloud-images");

/** One of the templates or disk images on a node, or a name from the catalogue, which the node downloads when it creates the guest. */
export function SystemSetting(props: VolumeProps) {
	const { node, content } = props;
	const mayDownload = may("Sys.AccessNetwork") && (content === "vztmpl" || may("Datastore.AllocateTemplate"));
	const { data } = useLoad<Typed[]>(mayDownload ? listPath(node, content) : "", {}, once);
	const published = data?.flatMap(({ name, headline, comment }) => (name ? choice(name, t("isDownloaded", headline ?? comment ?? name)) : []));
	return <VolumeSetting {...props} last={published} uploads offers={content === "vztmpl" && published?.length === 0 ? sourceOffers() : []} />;
}

function Catalogue({ of: s, content, close }: { of: Resource; content: string; close: () => void }) {
	const isTemplates = content === "vztmpl";
	const title = t(isTemplates ? "appliances" : "cloudImages");
	const { data, failure } = useLoad<Typed[]>(listPath(s.node, content), {}, once);
	const [words, setWords] = useState("");
	const idOf = (entry: Typed) => entry.template ?? entry.name ?? "";
	const fetchOne = (id: string) => {
		close();
		const text = `${t("download")}: ${id}`;
		if (isTemplates) return run(text, "POST", fill("/nodes/{node}/aplinfo", s), { storage: s.storage, template: id });
		return run(text, "POST", fill("/etcpve/nodes/{node}/storage/{storage}/cloud-image", s), { name: id });
	};
	const columns: Column<Typed>[] = [
		{ head: t("name"), cell: (entry) => <b>{entry.package ?? idOf(entry)}</b>, sort: idOf },
		isTemplates ? { head: t("version"), cell: (entry) => entry.version, room: 1 } : { head: t("server"), cell: (entry) => entry.url?.split("/")[2], room: 1 },
		{ head: t("description"), cell: (entry) => entry.headline ?? entry.comment, room: 1 },
		actionColumn(idOf, (entry) => [{ name: t("download"), act: () => fetchOne(idOf(entry)) }]),
	];
	const fits = (entry: Typed) => [idOf(entry), entry.headline, entry.comment, entry.section].join(" ").toLowerCase().includes(words.toLowerCase());
	return (
		<Dialog title={`${s.storage}: ${title}`} close={close} wide>
			<div class="stack">
				<div class="bar">
					<Filter value={words} set={setWords} />
					<span class="buttons">{isTemplates && <Buttons of={sourceOffers()} />}</span>
				</div>
				<Table
					label={title}
					rows={data?.filter(fits)}
					failure={failure}
					columns={columns}
					id={idOf}
					none={t(isTemplates && !data?.length ? "noAppliances" : "noMatch")}
				/>
			</div>
		</Dialog>
	);
}

/** Lists what can be downloaded to a storage, of the content type vztmpl or import. */
export const showCatalogue = (s: Resource, content: string) => show((close) => <Catalogue of={s} content={content} close={close} />);

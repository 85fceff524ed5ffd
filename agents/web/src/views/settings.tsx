// The options of the datacenter, and the servers that it sends its metrics to.

import { ask } from "../api";
import { type ControlProps, listOf } from "../parts/choices";
import { groupOf, usedTags } from "../parts/controls";
import { openForm, Setting } from "../parts/form";
import { Register, type Row, Section, Sheet } from "../parts/register";
import { Tag } from "../parts/state";
import { isRoot, may } from "../rights";
import { snapshot, useStore } from "../store";
import { t } from "../texts";
import { Profiles } from "./profiles";

/** A colour for each tag: "web:000080;db:aa0000:ffffff". */
function ColourMap({ common, value, set }: ControlProps) {
	const entries = new Map(listOf(value).map((entry) => [entry.split(":")[0] ?? "", entry]));
	const change = (tag: string, colour?: string) => {
		if (colour) entries.set(tag, `${tag}:${colour.slice(1)}`);
		else entries.delete(tag);
		set([...entries.values()].join(";"));
	};
	const row = (tag: string) => (
		<div class="bar" key={tag}>
			<Tag name={tag} colours={value} />
			<span class="buttons">
				<input
					type="color"
					name={`colour:${tag}`}
					aria-label={tag}
					value={`#${entries.get(tag)?.split(":")[1] ?? "cccccc"}`}
					onInput={(e) => change(tag, e.currentTarget.value)}
				/>
				<button type="button" aria-label={`${tag}: ${t("preset")}`} disabled={!entries.has(tag)} onClick={() => change(tag)}>
					{t("preset")}
				</button>
			</span>
		</div>
	);
	return (
		<div class="ordered" {...groupOf(common)}>
			{[...new Set([...usedTags(snapshot().resources), ...entries.keys()])].map(row)}
		</div>
	);
}

function TagColours() {
	const tags = usedTags(useStore((s) => s.resources));
	const reread = () => ask<Row>("GET", "/cluster/options");
	const body = () => <Setting name="tag-style.color-map" label={t("tags")} help="" control={ColourMap} />;
	const edit = async () => openForm({ title: t("tagColours"), method: "PUT /cluster/options", body, brief: true, values: await reread(), reread });
	return (
		<Section name="tagColours" offers={[may("Sys.Modify") && { name: t("edit"), off: tags.length === 0, act: edit }]}>
			<p class="nothing chips">{tags.length === 0 ? t("empty") : tags.map((tag) => <Tag key={tag} name={tag} />)}</p>
		</Section>
	);
}

export const Settings = () => (
	<>
		<Sheet
			name="options"
			at="/cluster/options"
			file="datacenter.cfg"
			needs="Sys.Modify"
			fields={["email_from", "http_proxy", "mac_prefix", "max_workers", "migration", "ha", "next-id", "token-policy", "trash-days"]}
			form={{ rules: { "consent-text": { description: t("consentHelp") } } }}
		/>
		<TagColours />
		{isRoot() && <Profiles />}
		<Register
			name="metricServers"
			noun="metricServer"
			at="/cluster/metrics/server"
			file="status.cfg"
			id="id"
			needs="Sys.Modify"
			detail
			columns={["id", "type", "server", "port", "disable"]}
			fields={["id", "type", "server", "port", "disable"]}
			add={{ method: "POST /cluster/metrics/server/{id}", begin: { type: "influxdb" } }}
		/>
	</>
);

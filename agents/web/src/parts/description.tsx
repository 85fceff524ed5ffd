// The notes of a guest, a node or the datacenter.

import { ask, fill } from "../api";
import { may } from "../rights";
import type { Resource } from "../store";
import { t } from "../texts";
import { Buttons } from "./actions";
import { openForm } from "./form";
import { useLoad } from "./load";
import { Markdown } from "./markdown";

/** The setting "description" of the configuration at a path. */
export function Description({ at: path, of, needs }: { at: string; of?: Resource; needs: string }) {
	const { data } = useLoad<{ description?: string }>(fill(path, of));
	const edit = () =>
		openForm({
			title: t("notes"),
			method: `PUT ${path}`,
			of,
			fields: ["description"],
			labels: { description: "Markdown" },
			brief: true,
			values: data,
			reread: () => ask("GET", fill(path, of)),
		});
	return (
		<section class="card about">
			<header class="bar">
				<h2>{t("notes")}</h2>
				<span class="buttons">
					<Buttons of={[may(needs, of) && { name: t("edit"), off: !data, act: edit }]} about={t("notes")} />
				</span>
			</header>
			{data?.description ? <Markdown of={data.description} /> : <p class="quiet">{t("empty")}</p>}
		</section>
	);
}

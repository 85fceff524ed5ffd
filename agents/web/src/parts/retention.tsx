// How many backups or snapshots are kept, for a job or a storage.

import { t } from "../texts";
import { Part, Setting, useEditor } from "./form";

export function Retention({ help, name: setting = "prune-backups" }: { help: string; name?: "prune-backups" | "prune-snapshots" }) {
	const { set } = useEditor();
	const field = (period: string) => {
		const name = `${setting}.keep-${period}`;
		return <Setting key={name} name={name} help="" set={(count) => set({ [`${setting}.keep-all`]: "", [name]: count })} />;
	};
	return (
		<Part title="retention">
			<div class="fields narrow">{["last", "daily", "weekly", "monthly", "yearly"].map(field)}</div>
			<small>{setting === "prune-backups" ? `${t("retentionHelp")} ${help}` : help}</small>
		</Part>
	);
}

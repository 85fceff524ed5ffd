// How many backups or snapshots are kept, for a job or a storage.

import { t } from "../texts";
import { Part, Setting, useEditor } from "./form";

export function Retention({ help, name: setting = "prune-backups" }: { help: string; name?: "prune-backups" | "prune-snapshots" }) {
	const { set, before } = useEditor();
	const keepAll = `${setting}.keep-all`;
	const field = (period: string) => {
		const name = `${setting}.keep-${period}`;
		return <Setting key={name} name={name} help="" set={(count) => set({ [keepAll]: "", [name]: count })} />;
	};
	return (
		<Part title="retention">
			<div class="fields narrow">{["last", "hourly", "daily", "weekly", "monthly", "yearly"].map(field)}</div>
			{before[setting]?.includes("keep-all") && <Setting name={keepAll} help={t("keepAllHelp")} />}
			<small>{setting === "prune-backups" ? `${t("retentionHelp")} ${help}` : help}</small>
		</Part>
	);
}

// How many backups are kept, for a job or a storage.

import { t } from "../texts";
import { Part, Setting, useEditor } from "./form";

export function Retention({ help }: { help: string }) {
	const { set } = useEditor();
	const field = (period: string) => {
		const name = `prune-backups.keep-${period}`;
		return <Setting key={name} name={name} help="" set={(count) => set({ "prune-backups.keep-all": "", [name]: count })} />;
	};
	return (
		<Part title="retention">
			<div class="fields narrow">{["last", "daily", "weekly", "monthly", "yearly"].map(field)}</div>
			<small>{`${t("retentionHelp")} ${help}`}</small>
		</Part>
	);
}

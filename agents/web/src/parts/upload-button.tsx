// A button that uploads files to a storage.

import type { Resource } from "../store";
import { t } from "../texts";
import { upload } from "./upload";

type Props = { to: Resource; contentOf: (name: string) => string; watch?: Parameters<typeof upload>[3] };

/** With watch, it takes one file and leaves its failure to the watcher. */
export function UploadButton({ to, contentOf, watch }: Props) {
	const send = (input: HTMLInputElement) => {
		for (const file of input.files ?? []) void upload(to, file, { content: contentOf(file.name) }, watch);
		input.value = "";
	};
	return (
		<label class="button">
			{t("upload")}
			<input type="file" multiple={!watch} onChange={(e) => send(e.currentTarget)} />
		</label>
	);
}

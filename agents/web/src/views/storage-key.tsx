// The encryption key of a datastore, of which its user needs a copy outside the cluster.

import { ask } from "../api";
import { Buttons } from "../parts/actions";
import { showPanel } from "../parts/dialog";
import { saveFile } from "../parts/download";
import { t } from "../texts";

const offerKey = (storage: string, key: string) =>
	showPanel(
		`${storage}: ${t("saveKey")}`,
		<>
			<p class="alert warn">{t("saveKeyHelp", storage)}</p>
			<footer>
				<Buttons
					of={[
						{ name: t("copy"), act: () => navigator.clipboard.writeText(key) },
						{ name: t("download"), main: true, act: () => saveFile(`${storage}.enc`, key) },
					]}
				/>
			</footer>
		</>,
	);

/** Offers the key that the node has generated for a form, if it has. */
export function offerGeneratedKey(answer: unknown) {
	const { storage = "", config } = (answer ?? {}) as { storage?: string; config?: { "generated-key"?: string } };
	if (config?.["generated-key"]) offerKey(storage, config["generated-key"]);
}

/** Only root can read a key later. */
export async function offerStoredKey(storage: string) {
	const file = await ask<{ text: string }>("GET", "/etcpve/file", { path: `priv/storage/${storage}.enc` });
	offerKey(storage, file.text);
}

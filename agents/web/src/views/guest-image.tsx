// The image that a container runs, the button that updates it, and the output of its program.

import { fill } from "../api";
import { guestForm } from "../guest-form";
import { Buttons } from "../parts/actions";
import { Facts } from "../parts/facts";
import { useLoad } from "../parts/load";
import { Output } from "../parts/log";
import type { FileStatus } from "../parts/status";
import { may } from "../rights";
import type { Resource } from "../store";
import { t } from "../texts";

const tagStates = { current: "imageIsCurrent", moved: "imageHasMoved", unchecked: "imageIsUnchecked" } as const;

export function ImageCard({ of: g, status }: { of: Resource; status?: FileStatus }) {
	const fact = (key: string) => status?.facts?.find((f) => f.key === key)?.value ?? "";
	if (!fact("image")) return null;
	const state = Object.entries(tagStates).find(([word]) => fact("image-tag").startsWith(word))?.[1];
	const mayUpdate = !g.template && !g.unreachable && may("VM.Config.Disk", g) && may("VM.PowerMgmt", g);
	return (
		<section class="card">
			<h2>{t("containerImage")}</h2>
			<Facts of={{ [t("name")]: fact("image"), [t("imageDigest")]: fact("image-digest").slice(0, 19), [t("state")]: state && t(state) }} />
			<Buttons
				of={[
					mayUpdate && {
						name: t("updateImage"),
						act: () => guestForm(g, "updateImage", "POST /update", { text: t("updateImageHelp"), fields: ["check", "revert", "timeout"] }),
					},
				]}
			/>
		</section>
	);
}

/** What a program prints for a terminal: colours, movements of the cursor, and carriage returns. */
const terminalCodes = /\p{Cc}\[[\d;?]*[a-z]|\r/giu;

/** A system container has no output. */
export function OutputCard({ of: g }: { of: Resource }) {
	const { data } = useLoad<string>(fill("/etcpve/nodes/{node}/lxc/{vmid}/log", g), {}, 10);
	if (!data) return null;
	return (
		<section class="card across">
			<h2>{t("programOutput")}</h2>
			<Output text={data.replace(terminalCodes, "")} tail />
		</section>
	);
}

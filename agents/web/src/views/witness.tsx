// The witness, which gives a cluster with an even number of nodes the deciding vote.

import { Failure } from "../parts/dialog";
import { Facts } from "../parts/facts";
import { openForm } from "../parts/form";
import { useLoad } from "../parts/load";
import { Section } from "../parts/register";
import { sure } from "../parts/task";
import { isRoot } from "../rights";
import { t } from "../texts";

const add = () =>
	openForm({
		title: t("addWitness"),
		method: "POST /etcpve/witness",
		manual: "pvecm.1",
		text: t("witnessHelp"),
		fields: ["address", "fingerprint", "password"],
		brief: true,
		verb: t("add"),
	});

const remove = (address: string) => sure({ to: t("witness"), name: t("remove"), text: t("sureRemoveWitness", address), call: ["DELETE", "/etcpve/witness"] });

export function Witness({ nodes }: { nodes: number }) {
	const { data, failure } = useLoad<{ "QNetd host"?: string }>("/cluster/config/qdevice");
	const address = data?.["QNetd host"];
	const isMissing = !!data && !address && nodes % 2 === 0;
	if (!address && !isMissing && !failure) return null;
	const offers = [isMissing && { name: t("add"), act: add }, !!address && { name: t("remove"), act: () => remove(address) }];
	return (
		<Section name="witness" offers={isRoot() ? offers : []}>
			<Failure of={failure} />
			{address && <Facts of={{ [t("address")]: address }} />}
			{address && nodes === 1 && <p class="alert warn">{t("loneNodeWithWitness")}</p>}
			{isMissing && <p class={nodes === 2 ? "alert warn" : "quiet"}>{t(nodes === 2 ? "twoNodes" : "evenNodes")}</p>}
		</Section>
	);
}

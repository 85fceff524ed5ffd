// High availability: its state, its guests and rules, and why each guest is where it is.

import type { Offers } from "../parts/actions";
import { Facts } from "../parts/facts";
import { openForm, type Typed } from "../parts/form";
import { useLoad } from "../parts/load";
import { Register, Section } from "../parts/register";
import { sure } from "../parts/task";
import { may } from "../rights";
import { t } from "../texts";
import type { FileStatus } from "./file";

/** For each service, where the manager has put it and what speaks against the other nodes. */
export function usePlacement(wanted = true): Typed {
	const { data } = useLoad<FileStatus>(wanted ? "/etcpve/status" : "", { path: "ha/resources.cfg" }, 10);
	const reasons: Typed = {};
	for (const { key, value } of data?.facts ?? []) {
		if (/^(vm|ct):/.test(key)) reasons[key] = [reasons[key], value].filter(Boolean).join("\n");
	}
	return reasons;
}

const arming = (): Offers => [
	{ name: t("arm"), act: () => sure({ to: t("highAvailability"), name: t("arm"), call: ["POST", "/cluster/ha/status/arm-ha"] }) },
	{
		name: t("disarm"),
		act: () =>
			openForm({
				title: t("disarm"),
				method: "POST /cluster/ha/status/disarm-ha",
				text: t("sureDisarm"),
				fields: ["resource-mode"],
				verb: t("disarm"),
				bad: true,
			}),
	},
];

export function HA() {
	const reasons = usePlacement();
	return (
		<>
			<Register name="state" at="/cluster/ha/status/current" seconds={5} id="id" columns={["id", "status"]} buttons={may("Sys.Console") ? arming() : []} />
			{Object.keys(reasons).length > 0 && (
				<Section name="whyThere">
					<Facts of={reasons} />
				</Section>
			)}
			<Register
				name="guests"
				at="/cluster/ha/resources"
				file="ha/resources.cfg"
				id="sid"
				needs="Sys.Console"
				columns={["sid", "state", "max_restart", "max_relocate", "comment"]}
				presets={["state", "max_restart", "max_relocate"]}
				fields={["sid", "state", "max_restart", "max_relocate", "failback", "comment"]}
			/>
			<Register
				name="rules"
				at="/cluster/ha/rules"
				file="ha/rules.cfg"
				id="rule"
				needs="Sys.Console"
				columns={["rule", "type", "resources", "nodes", "comment"]}
				fields={["rule", "type", "resources", "nodes", "affinity", "strict", "comment"]}
				form={{ labels: { affinity: t("affinity") } }}
			/>
		</>
	);
}

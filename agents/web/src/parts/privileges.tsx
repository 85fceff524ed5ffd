// Privileges, grouped by the area that their names begin with.

import { t, valueName } from "../texts";
import { type ControlProps, listOf } from "./choices";
import { groupOf } from "./controls";
import { Facts } from "./facts";

/** The name of each area with its privileges. */
function byArea(privileges: string[]): [string, string[]][] {
	const areaOf = (privilege: string) => privilege.split(".")[0] ?? "";
	const areas = [...new Set(privileges.map(areaOf))].sort();
	return areas.map((area) => [valueName("privilege", area), privileges.filter((one) => areaOf(one) === area).sort()]);
}

const withinArea = (privilege: string) => privilege.replace(/^[^.]*\./, "");

/** Privileges in one line: "Guests: Audit, Console · Pools: Audit". */
export const summaryOf = (privileges: string[]) =>
	byArea(privileges)
		.map(([area, own]) => `${area}: ${own.map(withinArea).join(", ")}`)
		.join(" · ");

export const Privileges = ({ of }: { of: string[] }) => (
	<div class="register">
		{of.length > 0 ? <Facts of={Object.fromEntries(byArea(of).map(([area, own]) => [area, own.map(withinArea).join(", ")]))} /> : <p>{t("noPrivileges")}</p>}
	</div>
);

export function PrivilegeTicks({ common, from, value, set }: ControlProps) {
	const chosen = listOf(value);
	const toggle = (one: string) => set((chosen.includes(one) ? chosen.filter((other) => other !== one) : [...chosen, one]).join(","));
	return (
		<div {...groupOf(common)}>
			{byArea([...new Set([...from.map((c) => c.value), ...chosen])]).map(([area, own]) => (
				<fieldset class="part ticks" key={area}>
					<legend>{area}</legend>
					{own.map((one) => (
						<label key={one}>
							<input type="checkbox" name={`${common.name}:${one}`} checked={chosen.includes(one)} onChange={() => toggle(one)} />
							{withinArea(one)}
						</label>
					))}
				</fieldset>
			))}
		</div>
	);
}

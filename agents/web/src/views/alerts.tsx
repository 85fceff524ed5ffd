// Alerts: the present problems, silences, heartbeats, and the rules with their defaults.

import { textOf } from "../parts/codec";
import { useRules } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { Register, type Row } from "../parts/register";
import { sure } from "../parts/task";
import { useProblems } from "../problems";
import { may } from "../rights";
import { useStore } from "../store";
import { t, valueName } from "../texts";
import { ToDo } from "./to-do";

const common = { file: "alerts.cfg", id: "id", needs: "Sys.Modify" };
const names = (...keys: string[]) => Object.fromEntries(keys.map((key) => [key, (row: Row) => valueName(key, textOf(row[key]))]));

const Present = () => <ToDo resources={useStore((s) => s.resources) ?? []} problems={useProblems(10)} />;

/** The objects that have kept an unsafe default since an upgrade or takeover. Most clusters have none. */
function Inherited() {
	const hasAny = !!useLoad<Row[]>("/etcpve/inherited", {}, once).data?.length;
	const kinds = useRules("DELETE /etcpve/inherited")?.kind?.enum ?? [];
	const settle = (row: Row) =>
		sure({
			to: textOf(row.object),
			name: t("useSafeDefault"),
			text: t("sureUseSafeDefault", textOf(row.text)),
			call: ["DELETE", "/etcpve/inherited", { kind: textOf(row.kind), object: textOf(row.object) }],
		});
	if (!hasAny) return null;
	return (
		<Register
			name="unsafeDefaults"
			at="/etcpve/inherited"
			seconds={once}
			id="id"
			rows={(all: Row[]) => all.map((row) => ({ ...row, id: `${row.kind} ${row.object}` }))}
			columns={["object", "text", "remedy"]}
			form={{ labels: { object: t("name"), text: t("reason"), remedy: t("onTheCommandLine") } }}
			actions={(row) => [may("Sys.Modify") && kinds.includes(textOf(row.kind)) && { name: t("useSafeDefault"), act: () => settle(row) }]}
		/>
	);
}

export const Alerts = () => (
	<>
		<Present />
		<Inherited />
		<Register
			{...common}
			name="silences"
			noun="silence"
			at="/etcpve/alerts/silences"
			columns={["id", "until", "condition", "node", "vmid", "comment"]}
			cells={names("condition")}
			fields={["id", "until", "condition", "node", "vmid", "storage", "comment"]}
		/>
		{may("Sys.Modify") && (
			<Register
				{...common}
				name="heartbeats"
				noun="heartbeat"
				at="/etcpve/alerts/heartbeats"
				columns={["id", "interval", "disable", "comment"]}
				fields={["id", "url", "interval", "comment"]}
			/>
		)}
		<Register
			{...common}
			name="rules"
			noun="alertRule"
			at="/etcpve/alerts/rules"
			columns={["id", "condition", "action", "severity", "threshold", "duration"]}
			cells={names("condition", "action", "severity")}
			fields={["id", "condition", "action", "severity", "threshold", "duration", "comment"]}
			builtIn={(row) => !!row.builtin}
		/>
	</>
);

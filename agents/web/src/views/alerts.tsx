// Alerts: silences, heartbeats, and the rules with their defaults.

import { textOf } from "../parts/codec";
import { Register, type Row } from "../parts/register";
import { may } from "../rights";
import { valueName } from "../texts";

const common = { file: "alerts.cfg", id: "id", needs: "Sys.Modify" };
const names = (...keys: string[]) => Object.fromEntries(keys.map((key) => [key, (row: Row) => valueName(key, textOf(row[key]))]));

export const Alerts = () => (
	<>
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

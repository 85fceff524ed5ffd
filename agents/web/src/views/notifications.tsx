// Notifications: which are sent where, and the targets of each type.

import { ask, fill, type Item } from "../api";
import { choice } from "../parts/choices";
import { useLoad } from "../parts/load";
import { display, Register, type Row } from "../parts/register";
import type { Properties, Property } from "../schema";
import { tell } from "../store";
import { type Text, t } from "../texts";

/** Headers and secrets of webhooks are pairs of a name and a value. */
const pairs = (help: Text): Property => ({ description: t(help), items: { format: { name: {}, value: { optional: 1 } } } });

/** The form encodes these values, so their help does not ask for base64. */
const webhookRules = { header: pairs("headerHelp"), secret: pairs("secretHelp"), body: { description: t("bodyHelp") } };

const targets: { name: Text; type: string; fields: string[]; rules?: Properties }[] = [
	{ name: "sendmail", type: "sendmail", fields: ["mailto", "mailto-user"] },
	{ name: "mailServers", type: "smtp", fields: ["server", "mailto", "from-address", "mode", "port", "username", "password"] },
	{ name: "gotify", type: "gotify", fields: ["server", "token"] },
	{ name: "webhooks", type: "webhook", fields: ["url", "method", "body", "header", "secret"], rules: webhookRules },
];

async function test({ name }: Row) {
	await ask("POST", fill("/cluster/notifications/targets/{name}/test", { name }));
	tell({ text: `${name}: ${t("testSent")}` });
}

export function Notifications() {
	const target = useLoad<Required<Item<"/cluster/notifications/targets">>[]>("/cluster/notifications/targets").data?.map((one) => choice(one.name, one.type));
	return (
		<>
			<Register
				name="matchers"
				noun="matcher"
				at="/cluster/notifications/matchers"
				file="notifications.cfg"
				id="name"
				needs="Mapping.Modify"
				columns={["name", "target", "match-severity", "disable", "comment"]}
				cells={{ "match-severity": (m) => (m.expression ? t("byExpression") : display("match-severity", m["match-severity"])) }}
				fields={["name", "target", "match-severity", "match-field", "match-calendar", "expression", "disable", "comment"]}
				form={{ labels: { target: t("to") }, choices: { target } }}
			/>
			{targets.map(({ name, type, fields, rules }) => (
				<Register
					key={type}
					name={name}
					noun="notificationTarget"
					at={`/cluster/notifications/endpoints/${type}`}
					id="name"
					needs="Mapping.Modify"
					columns={["name", ...fields.slice(0, 1), "disable", "comment"]}
					fields={["name", "comment", ...fields]}
					form={{ rules }}
					actions={(row) => [{ name: t("test"), act: () => test(row) }]}
				/>
			))}
		</>
	);
}

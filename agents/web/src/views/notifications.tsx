// Notifications: which are sent where, and the targets of each type.

import { ask, fill, type Item } from "../api";
import { choice, listOf } from "../parts/choices";
import { base64, textOf } from "../parts/codec";
import { isOn } from "../parts/field";
import { type Form, Setting, type Typed } from "../parts/form";
import { useLoad } from "../parts/load";
import { display, Register, type Row } from "../parts/register";
import { run } from "../parts/task";
import type { Properties, Property } from "../schema";
import { forget, tell } from "../store";
import { type Text, t } from "../texts";

/** Headers and secrets of webhooks are pairs of a name and a value. */
const pairs = (help: Text): Property => ({ description: t(help), items: { format: { name: {}, value: { optional: 1 } } } });

/** The form encodes these values, so their help does not ask for base64. */
const webhookRules = { header: pairs("headerHelp"), secret: pairs("secretHelp"), body: { description: t("bodyHelp") } };

/** Without a body, a webhook would be called and told nothing. */
const newWebhook = {
	method: "post",
	header: `name=Content-Type,value=${base64.write("application/json")}`,
	body: base64.write('{"title": "{{ escape title }}", "severity": "{{ severity }}", "text": "{{ escape message }}"}'),
};

const targets: { name: Text; type: string; fields: string[]; rules?: Properties; begin?: Typed }[] = [
	{ name: "sendmail", type: "sendmail", fields: ["mailto", "mailto-user"] },
	{ name: "mailServers", type: "smtp", fields: ["server", "mailto", "from-address", "mode", "port", "username", "password"] },
	{ name: "gotify", type: "gotify", fields: ["server", "token"] },
	{ name: "webhooks", type: "webhook", fields: ["url", "method", "body", "header", "secret"], rules: webhookRules, begin: newWebhook },
];

async function test({ name }: Row) {
	const waiting = tell({ text: `${name}: ${t("testIsSending")}`, isBusy: true });
	await ask("POST", fill("/cluster/notifications/targets/{name}/test", { name })).finally(() => forget(waiting));
	tell({ text: `${name}: ${t("testSent")}` });
}

/** A target gets only what a matcher sends to it, so the form of a new one offers a matcher for everything. */
const newTarget = (begin?: Typed): Partial<Form> => ({
	begin: { ...begin, everything: "1" },
	extra: () => <Setting name="everything" label={t("sendEverything")} help={t("sendEverythingHelp")} rule={{ type: "boolean" }} />,
	done: (_, { name = "", everything }) =>
		isOn(everything) && run(t("matcher"), "POST", "/cluster/notifications/matchers", { name: `all-to-${name}`, target: [name] }),
});

export function Notifications() {
	const target = useLoad<Required<Item<"/cluster/notifications/targets">>[]>("/cluster/notifications/targets").data?.map((one) => choice(one.name, one.type));
	const matchers = useLoad<Row[]>("/cluster/notifications/matchers").data?.filter((m) => !isOn(m.disable));
	const matchersOf = ({ name }: Row) => {
		const own = matchers?.filter((m) => listOf(textOf(m.target)).includes(textOf(name))).map((m) => m.name);
		return own?.length === 0 ? <span class="state warn">{t("getsNothing")}</span> : own?.join(", ");
	};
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
			{targets.map(({ name, type, fields, rules, begin }) => (
				<Register
					key={type}
					name={name}
					noun="notificationTarget"
					at={`/cluster/notifications/endpoints/${type}`}
					id="name"
					needs="Mapping.Modify"
					columns={["name", "matchers", ...fields.slice(0, 1), "disable", "comment"]}
					cells={{ matchers: matchersOf }}
					removed={(row) => ({ kind: "notification-target", id: textOf(row.name) })}
					add={newTarget(begin)}
					fields={["name", "comment", ...fields]}
					form={{ rules }}
					actions={(row) => [{ name: t("test"), act: () => test(row) }]}
				/>
			))}
		</>
	);
}
